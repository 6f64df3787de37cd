import { GetBucketVersioningCommand } from '@aws-sdk/client-s3'
import { useQuery } from '@tanstack/react-query'
import { arn, usePermissions } from '../../api/permissions'
import { useSession } from '../../shell/session'

/** A bucket's versioning status. It is unknown if the user may not read it, or if the request has failed. */
export type Versioning = 'Enabled' | 'Suspended' | 'Unversioned' | 'Unknown'

/** Returns a bucket's versioning status, or undefined while it loads. With `fresh`, a cached status is not used. */
export function useVersioning(bucket: string, fresh = false): Versioning | undefined {
  const { s3 } = useSession()
  const { data, isFetchedAfterMount } = useQuery({
    queryKey: ['versioning', bucket],
    enabled: !!bucket,
    staleTime: 60_000,
    refetchOnMount: fresh ? 'always' : true,
    queryFn: (): Promise<Versioning> =>
      s3.send(new GetBucketVersioningCommand({ Bucket: bucket })).then(
        ({ Status }) => Status ?? 'Unversioned',
        () => 'Unknown',
      ),
  })
  return fresh && !isFetchedAfterMount ? undefined : data
}

/** Reports whether a bucket can have previous versions, and the user may list them. */
export function useShowsVersions(bucket: string): boolean {
  const versioning = useVersioning(bucket)
  const mayList = usePermissions(['s3:ListBucketVersions'], arn(bucket))['s3:ListBucketVersions']
  return mayList && versioning !== undefined && versioning !== 'Unversioned'
}
