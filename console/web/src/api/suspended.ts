// If versioning is suspended, any write or deletion of a key destroys its version with the ID "null",
// even if that is a previous version, which the user does not see in the folder.

import { GetBucketVersioningCommand, type S3Client } from '@aws-sdk/client-s3'
import type { Location } from './copy'
import { unlessDenied } from './failure'
import { listVersionsOf } from './history'
import type { Session } from './session'

/** Reports whether versioning is suspended. The list of usable buckets tells users who may not read the status. */
export async function isSuspended({ s3, admin }: Session, Bucket: string): Promise<boolean> {
  const versioning = await unlessDenied(s3.send(new GetBucketVersioningCommand({ Bucket })))
  if (versioning) return versioning.Status === 'Suspended'

  const { buckets } = await admin.get('buckets/mine')
  return (buckets ?? []).some((b) => b.bucket === Bucket && b.versioning_suspended)
}

/** Reports whether a key has a previous version with the ID "null". */
export async function hasOldNullVersion(s3: S3Client, { bucket, key }: Location): Promise<boolean> {
  const versions = await listVersionsOf(s3, bucket, key)
  return versions.some((v) => v.VersionId === 'null' && !v.marker && !v.IsLatest)
}

/** Reports whether a write or a deletion of a key would destroy a previous version. Call it just before each one, because a task can take long. */
export async function wouldDestroyVersion(session: Session, location: Location): Promise<boolean> {
  return (await isSuspended(session, location.bucket)) && hasOldNullVersion(session.s3, location)
}
