// If versioning is suspended, any write or deletion of a key destroys its version with the ID "null",
// even if that is a previous version, which the user does not see in the folder.

import { GetBucketVersioningCommand } from '@aws-sdk/client-s3'
import type { Location } from './copy'
import { unlessDenied } from './failure'
import { listVersionsOf } from './history'
import type { Session } from './session'

/** Reports whether versioning is suspended. The list of usable buckets tells users who may not read the status. */
async function isSuspended({ s3, admin }: Session, Bucket: string): Promise<boolean> {
  const versioning = await unlessDenied(s3.send(new GetBucketVersioningCommand({ Bucket })))
  if (versioning) return versioning.Status === 'Suspended'

  const { buckets } = await admin.get('buckets/mine')
  return (buckets ?? []).some((b) => b.bucket === Bucket && b.versioning_suspended)
}

type Options = {
  /** If true, a user who may not list versions passes the check. Otherwise, the check throws. */
  ignoreDenied?: boolean
}

/** Reads a bucket's versioning status once, and returns wouldDestroyVersion for a batch of its keys. */
export async function prepareVersionCheck(session: Session, bucket: string, { ignoreDenied }: Options = {}) {
  const suspended = await isSuspended(session, bucket)
  return async (key: string): Promise<boolean> => {
    if (!suspended) return false

    const listing = listVersionsOf(session.s3, bucket, key)
    const versions = await (ignoreDenied ? unlessDenied(listing) : listing)
    return (versions ?? []).some((v) => v.VersionId === 'null' && !v.marker && !v.IsLatest)
  }
}

/** Reports whether a write or a deletion of a key would destroy a previous version. Call it just before each one, because a task can take long. */
export async function wouldDestroyVersion(session: Session, { bucket, key }: Location, options?: Options): Promise<boolean> {
  const wouldDestroy = await prepareVersionCheck(session, bucket, options)
  return wouldDestroy(key)
}
