import { DeleteObjectCommand, DeleteObjectsCommand, ListObjectVersionsCommand, type S3Client } from '@aws-sdk/client-s3'
import t from '#text/objects'
import { Failure } from './failure'
import { decodeKey } from './objects'
import type { Task } from './task'
import type { Item, Pages } from './walk'
import { fitsXML } from './xml'

/**
 * Deletes objects or versions. If `counted` is given, it skips all other keys. It never bypasses governance retention, even if the user
 * has that permission.
 */
export async function remove(s3: S3Client, Bucket: string, pages: Pages, task: Task, counted?: ReadonlySet<string>) {
  for await (const items of pages) {
    const confirmed: Item[] = []
    for (const item of items) {
      if (counted && !counted.has(item.key)) task.skip(item.key, t.notCounted)
      else confirmed.push(item)
    }
    await removePage(s3, Bucket, confirmed, task, (n) => task.succeed(n))
  }
}

async function removePage(s3: S3Client, Bucket: string, items: Item[], task: Task, removed?: (items: number) => void) {
  const Objects = items.filter((item) => fitsXML(item.key)).map((item) => ({ Key: item.key, VersionId: item.version }))
  if (Objects.length > 0) {
    const { Errors = [] } = await s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects, Quiet: true } }))
    removed?.(Objects.length - Errors.length)
    for (const { Key = '', VersionId, Code, Message = '' } of Errors) {
      task.fail(Key, new Failure(Code === 'AccessDenied' ? 'denied' : 'refused', Message, Code), VersionId)
    }
  }

  const others = items.filter((item) => !fitsXML(item.key))
  await task.each(others, async ({ key, version }) => {
    await s3.send(new DeleteObjectCommand({ Bucket, Key: key, VersionId: version }))
    removed?.(1)
  })
}

/** Restores the objects in a folder that were deleted after a time, by removing their delete markers. */
export async function restoreFolder(s3: S3Client, Bucket: string, Prefix: string, since: Date, task: Task) {
  let KeyMarker: string | undefined
  const tried = new Map<string, string | undefined>() // for each key of this page, the delete marker whose removal was last requested
  for (;;) {
    const page = await s3.send(new ListObjectVersionsCommand({ Bucket, Prefix, EncodingType: 'url', KeyMarker }))
    const restored = (page.Versions ?? []).filter((v) => v.IsLatest && tried.has(decodeKey(v.Key)))
    for (const v of restored) tried.delete(decodeKey(v.Key))
    task.succeed(restored.length)
    if (task.stop.aborted) return

    const markers = (page.DeleteMarkers ?? [])
      .filter((m) => m.IsLatest && m.LastModified && m.LastModified >= since)
      .map((m) => ({ key: decodeKey(m.Key), version: m.VersionId }))
      .filter((m) => tried.get(m.key) !== m.version)
    if (markers.length > 0) {
      // The same page is listed again afterward, because an object that was deleted twice has another delete marker underneath.
      for (const m of markers) tried.set(m.key, m.version)
      await removePage(s3, Bucket, markers, task)
    } else if (page.IsTruncated) {
      KeyMarker = decodeKey(page.NextKeyMarker) // The remaining versions of that key are not current.
      tried.clear()
    } else return
  }
}
