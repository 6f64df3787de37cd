import type { S3Client } from '@aws-sdk/client-s3'
import t from '#text/objects'
import { type Condition, type Copy, copyObject, headSource, ifAbsent, isCopied, type Location } from './copy'
import { Failure } from './failure'
import { type Listed, listVersions, listVersionsOf } from './history'
import { decodeKey, isReplaced, readVersioning, type Shown, type Versioning } from './objects'
import type { Task } from './task'
import type { Counted, Item, Pages } from './walk'

// A restore copies an old version. It removes no delete marker, so the bucket's history stays true.

/** The version to restore, as the page shows it. */
export type Source = Location & Shown

/** A restore of one object, which has not changed anything yet. */
export type Restore = Copy & {
  from: Source
  versioning: Versioning
  /** The version that the restore would permanently replace. */
  destroys?: Listed
}

/**
 * Unless versioning is enabled, a write replaces the version with the ID "null". This returns that
 * version if it has data that a copy of `from` would destroy.
 */
function destroyedBy(from: Location, versions: Listed[]): Listed | undefined {
  return from.version === 'null' ? undefined : versions.find((v) => v.VersionId === 'null' && !v.marker)
}

/** Prepares to make a version, or an object of a view, the current object of its key in a bucket. */
export async function planRestore(s3: S3Client, bucket: string, from: Source): Promise<Restore> {
  const to = { bucket, key: from.key }
  const versioning = await readVersioning(s3, bucket)
  if (versioning === 'Enabled') return { from, to, versioning, condition: {} }

  // The condition protects an object that another client writes after this listing.
  const versions = await listVersionsOf(s3, bucket, from.key)
  const current = versions.find((v) => v.IsLatest && !v.marker)
  const condition: Condition = current ? { IfMatch: current.ETag } : ifAbsent
  return { from, to, versioning, condition, destroys: destroyedBy(from, versions) }
}

/** Prepares to restore the last version of a deleted object. */
export async function planUndelete(s3: S3Client, bucket: string, key: string): Promise<Restore> {
  const versions = await listVersionsOf(s3, bucket, key)
  const last = versions.find((v) => !v.marker)
  if (!last || last.IsLatest) throw new Failure('refused', t.nothingToUndelete)

  const restore = await planRestore(s3, bucket, { bucket, key, version: last.VersionId })
  return { ...restore, condition: ifAbsent }
}

/**
 * Reports whether a restore would now destroy a version that the user has not agreed to lose. If-Match
 * cannot detect a version with the same content, or that versioning has been suspended.
 */
async function destroysUnconfirmed(s3: S3Client, { from, to, destroys }: Copy & Pick<Restore, 'destroys'>): Promise<boolean> {
  if ((await readVersioning(s3, to.bucket)) === 'Enabled') return false

  const current = destroyedBy(from, await listVersionsOf(s3, to.bucket, to.key))
  if (!current) return false
  return !destroys || isReplaced({ etag: destroys.ETag, modified: destroys.LastModified }, current)
}

export async function applyRestore(s3: S3Client, restore: Restore) {
  const head = await headSource(s3, restore.from)
  // Each write without versioning reuses the ID "null".
  if (restore.from.version === 'null' && isReplaced(restore.from, head)) throw new Failure('refused', t.restore.changed)

  const recheck = async () => {
    if (await destroysUnconfirmed(s3, restore)) throw new Failure('refused', t.restore.changed)
  }
  const outcome = (await destroysUnconfirmed(s3, restore)) ? 'conflict' : await copyObject(s3, { ...restore, recheck }, head)

  // If the user repeats a restore that got no response, its own result fails the condition.
  if (outcome !== 'copied' && !(await isCopied(s3, restore, head))) throw new Failure('refused', t.restore.changed)
}

/** Yields the last version of each object in a folder that was deleted at or after a time. */
export async function* deletedSince(s3: S3Client, Bucket: string, Prefix: string, since: Date, stop: AbortSignal): Pages {
  let markers = {}
  let searching = false // The newer versions of the current key are all markers from `since` on.
  for (;;) {
    const page = await listVersions(s3, { Bucket, Prefix, EncodingType: 'url', ...markers })
    stop.throwIfAborted()

    const found: Item[] = []
    for (const v of page.listed) {
      if (v.IsLatest) searching = !!v.marker
      if (searching && !v.marker) found.push({ key: decodeKey(v.Key), version: v.VersionId, size: v.Size })
      searching &&= !!v.marker && !!v.LastModified && v.LastModified >= since
    }
    yield found

    if (!page.IsTruncated) return
    markers = { KeyMarker: decodeKey(page.NextKeyMarker), VersionIdMarker: page.NextVersionIdMarker || undefined }
  }
}

/**
 * Restores deleted objects from their listed versions. It never replaces an object or a version. If
 * `shown` is given, it skips all other keys.
 */
export async function restoreDeleted(s3: S3Client, bucket: string, pages: Pages, task: Task, shown?: Counted) {
  for await (const items of pages) {
    await task.each(items, async ({ key, version }) => {
      if (shown && !shown.has(key)) return task.skip(key, t.restore.notShown)

      const from = { bucket, key, version }
      const copy = { from, to: { bucket, key }, condition: ifAbsent }
      if (await destroysUnconfirmed(s3, copy)) return task.skip(key, t.restore.wouldDestroy)

      const recheck = async () => {
        if (await destroysUnconfirmed(s3, copy)) throw new Failure('refused', t.restore.wouldDestroy)
      }
      const outcome = await copyObject(s3, { ...copy, recheck }, await headSource(s3, from), task.stop)
      if (outcome === 'copied') task.succeed()
      if (outcome === 'conflict') task.skip(key, t.restore.exists)
    })
  }
}
