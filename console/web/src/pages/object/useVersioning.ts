import { useQuery } from '@tanstack/react-query'
import { readVersioning, type Versioning } from '../../api/objects'
import { arn, usePermissions } from '../../api/permissions'
import { useSession } from '../../shell/session'

/** Returns a bucket's versioning status, or undefined while it loads. With `fresh`, a cached status is not used. */
export function useVersioning(bucket: string, fresh = false): Versioning | undefined {
  const { s3 } = useSession()
  const { data, isFetchedAfterMount } = useQuery({
    queryKey: ['versioning', bucket],
    enabled: !!bucket,
    staleTime: 60_000,
    refetchOnMount: fresh ? 'always' : true,
    queryFn: () => readVersioning(s3, bucket).catch((): Versioning => 'Unknown'),
  })
  return fresh && !isFetchedAfterMount ? undefined : data
}

/** Reports whether a bucket can have previous versions, and the user may list them. */
export function useShowsVersions(bucket: string): boolean {
  const versioning = useVersioning(bucket)
  const mayList = usePermissions(['s3:ListBucketVersions'], arn(bucket))['s3:ListBucketVersions']
  return mayList && versioning !== undefined && versioning !== 'Unversioned'
}
