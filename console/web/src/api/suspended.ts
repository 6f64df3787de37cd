// If versioning is suspended, any write or deletion of a key destroys its version with the ID "null",
// even if that is a previous version, which the user does not see in the folder.

import { GetBucketVersioningCommand } from '@aws-sdk/client-s3'
import t from '#text/objects'
import type { Location } from './copy'
import { Failure, unlessDenied } from './failure'
import { listVersionsOf } from './history'
import type { Session } from './session'

/**
 * Reports whether versioning is suspended. The list of usable buckets tells users who may not read the status.
 * The result is undefined if the list omits the bucket, as it does for a public bucket of another account.
 */
async function isSuspended({ s3, admin }: Session, Bucket: string): Promise<boolean | undefined> {
  const versioning = await unlessDenied(s3.send(new GetBucketVersioningCommand({ Bucket })))
  if (versioning) return versioning.Status === 'Suspended'

  const { buckets } = await admin.get('buckets/mine')
  const listed = buckets?.find((b) => b.bucket === Bucket)
  return listed && !!listed.versioning_suspended
}

/** The effect of a write or a deletion on the previous versions of its key. It is unknown if the user's permissions deny the check. */
export type VersionEffect = 'kept' | 'destroyed' | 'unknown'

/** Reads a bucket's versioning status once, and returns versionEffect for a batch of its keys. */
export async function prepareVersionCheck(session: Session, bucket: string) {
  const suspended = await isSuspended(session, bucket)
  return async (key: string): Promise<VersionEffect> => {
    if (suspended === false) return 'kept'

    const versions = await unlessDenied(listVersionsOf(session.s3, bucket, key))
    if (!versions) return 'unknown'
    if (!versions.some((v) => v.VersionId === 'null' && !v.marker && !v.IsLatest)) return 'kept'
    return suspended ? 'destroyed' : 'unknown'
  }
}

/** Returns the effect of a write or a deletion of a key. Call it just before each one, because a task can take long. */
export async function versionEffect(session: Session, { bucket, key }: Location): Promise<VersionEffect> {
  const effectOn = await prepareVersionCheck(session, bucket)
  return effectOn(key)
}

/** Reports whether a write or a deletion of a key would destroy a previous version. It throws if that is unknown. */
export async function wouldDestroyVersion(session: Session, location: Location): Promise<boolean> {
  const effect = await versionEffect(session, location)
  if (effect === 'unknown') throw new Failure('denied', t.versionsUnchecked)
  return effect === 'destroyed'
}
