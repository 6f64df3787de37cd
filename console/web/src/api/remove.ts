import { DeleteObjectCommand, DeleteObjectsCommand, type S3Client } from '@aws-sdk/client-s3'
import t from '#text/objects'
import { isMissing } from './copy'
import { Failure, failureOf, type Kind } from './failure'
import type { Fingerprints } from './fingerprints'
import type { Session } from './session'
import { prepareVersionCheck } from './suspended'
import type { Task } from './task'
import { asUnconfirmed, changeFailure, unmetCondition, wasRepeated } from './unconfirmed'
import type { Counted, Item, Pages } from './walk'
import { fitsXML } from './xml'

/** The objects that the user has agreed to delete. `keys` is missing if they are too many. */
type Confirmed = { keys?: Counted; objects: Fingerprints }

/**
 * Deletes objects or versions. If `counted` is given, it skips the objects that were added or
 * replaced after the count. It never bypasses governance retention, even if the user has that
 * permission.
 */
export async function remove(s3: S3Client, Bucket: string, pages: Pages, task: Task, counted?: Confirmed) {
  for await (const items of pages) {
    const confirmed: Item[] = []
    for (const item of items) {
      const { key, version } = item
      if (!counted) confirmed.push({ key, version })
      else if (counted.objects.has(item)) confirmed.push(item)
      else task.skip(key, counted.keys?.has(key) ? t.replacedSinceShown : t.notCounted)
    }
    await removePage(s3, Bucket, confirmed, task)
  }
}

/**
 * Yields the objects whose deletion destroys no previous version, and skips the others. If `acceptsUnknown`
 * is true, it also yields the objects that the user's permissions prevent it from checking.
 */
export async function* keepingVersions(session: Session, bucket: string, pages: Pages, task: Task, acceptsUnknown: boolean): Pages {
  for await (const items of pages) {
    const effectOn = await prepareVersionCheck(session, bucket)
    const safe: Item[] = []
    await task.each(items, async (item) => {
      const effect = await effectOn(item.key)
      if (effect === 'destroyed') task.skip(item.key, t.deletionWouldDestroy)
      else if (effect === 'unknown' && !acceptsUnknown) task.skip(item.key, t.versionsUnchecked)
      else safe.push(item)
    })
    task.stop.throwIfAborted()
    yield safe
  }
}

/** The kinds of the errors that DeleteObjects reports for single keys, which have no HTTP status. */
const kinds: Partial<Record<string, Kind>> = { AccessDenied: 'denied', SlowDown: 'unavailable', InternalError: 'unavailable' }

/**
 * Deletes items. An item that has an ETag and a time is deleted only if its object still has both. The
 * time detects a new object with the same content.
 */
async function removePage(s3: S3Client, Bucket: string, items: Item[], task: Task) {
  /** Records the outcome of an unmet condition, and returns false for any other error. */
  const recordUnmet = async (key: string, code: string | undefined, response: unknown) => {
    if (code !== 'NoSuchKey' && code !== 'PreconditionFailed') return false

    // A delete marker fails the condition too, for example if a request is repeated after its response was lost.
    const wasDeleted = code === 'NoSuchKey' || (await isMissing(s3, { bucket: Bucket, key }))
    if (wasDeleted) task.succeed()
    else task.skip(key, unmetCondition(response, t.replacedSinceShown))
    return true
  }

  const Objects = items
    .filter((item) => fitsXML(item.key))
    .map((item) => ({ Key: item.key, VersionId: item.version, ETag: item.etag, LastModifiedTime: item.modified }))
  if (Objects.length > 0) {
    const response = await s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects, Quiet: true } }))
    const { Errors = [] } = response
    task.succeed(Objects.length - Errors.length)
    for (const { Key = '', VersionId, Code, Message = '' } of Errors) {
      if (await recordUnmet(Key, Code, response)) continue
      const failure = new Failure(kinds[Code ?? ''] ?? 'refused', Message, Code)
      task.fail(Key, wasRepeated(response) ? asUnconfirmed(failure) : changeFailure(failure), VersionId)
    }
  }

  const others = items.filter((item) => !fitsXML(item.key))
  await task.each(others, async ({ key, version, etag, modified }) => {
    try {
      await s3.send(new DeleteObjectCommand({ Bucket, Key: key, VersionId: version, IfMatch: etag, IfMatchLastModifiedTime: modified }))
      task.succeed()
    } catch (e) {
      if (!(await recordUnmet(key, failureOf(e).code, e))) throw changeFailure(e)
    }
  })
}
