import { ListObjectsV2Command, ListObjectVersionsCommand, type S3Client } from '@aws-sdk/client-s3'
import { type Entry, decodeKey } from './objects'

// Recursive listings. They yield one page at a time, so memory use does not depend on the number of objects.

/** An object, or a version of one. A delete marker has no size. */
export type Item = { key: string; size?: number; etag?: string; modified?: Date; version?: string }

/** The keys that a user has confirmed a task for. */
export type Counted = ReadonlySet<string>

/** Pages of at most 1,000 items, which is the limit of DeleteObjects. */
export type Pages = AsyncIterable<Item[]>

const pageSize = 1000

/** Yields the given objects, and the current objects in the given folders and their subfolders. It throws if `stop` is aborted. */
export async function* objectsIn(s3: S3Client, Bucket: string, entries: Entry[], stop: AbortSignal): Pages {
  const objects = entries.filter((e) => !e.folder).map(({ key, size, etag, modified }) => ({ key, size, etag, modified }))
  for (let i = 0; i < objects.length; i += pageSize) {
    stop.throwIfAborted()
    yield objects.slice(i, i + pageSize)
  }

  for (const folder of entries.filter((e) => e.folder)) {
    let ContinuationToken: string | undefined
    do {
      const command = new ListObjectsV2Command({ Bucket, Prefix: folder.key, EncodingType: 'url', ContinuationToken })
      const page = await s3.send(command, { abortSignal: stop })
      stop.throwIfAborted()
      yield (page.Contents ?? []).map((o) => ({ key: decodeKey(o.Key), size: o.Size, etag: o.ETag, modified: o.LastModified }))
      ContinuationToken = page.NextContinuationToken
    } while (ContinuationToken)
  }
}

/**
 * Yields all object versions in a bucket, oldest first within a page, and then all delete markers. A strict undo window rejects the removal
 * of a marker that has a version below it.
 */
export async function* versionsToDelete(s3: S3Client, Bucket: string, stop: AbortSignal): Pages {
  let hasMarkers = false
  for await (const items of versionsIn(s3, Bucket, stop)) {
    hasMarkers ||= items.some(isMarker)
    yield items.filter((item) => !isMarker(item)).reverse()
  }
  if (!hasMarkers) return
  for await (const items of versionsIn(s3, Bucket, stop)) yield items.filter(isMarker).reverse()
}

/** Yields pages, and awaits `check` before each. If that throws, the task that reads them stops. */
export async function* checkingEach(pages: Pages, check: () => Promise<void>): Pages {
  for await (const items of pages) {
    await check()
    yield items
  }
}

const isMarker = (item: Item) => item.size === undefined

/** Yields all versions and delete markers in a bucket. It throws if `stop` is aborted. */
export async function* versionsIn(s3: S3Client, Bucket: string, stop: AbortSignal): Pages {
  let markers = {}
  for (;;) {
    const page = await s3.send(new ListObjectVersionsCommand({ Bucket, EncodingType: 'url', ...markers }), { abortSignal: stop })
    stop.throwIfAborted()
    yield [
      ...(page.Versions ?? []).map((v) => ({ key: decodeKey(v.Key), version: v.VersionId, size: v.Size })),
      ...(page.DeleteMarkers ?? []).map((m) => ({ key: decodeKey(m.Key), version: m.VersionId })),
    ]
    if (!page.IsTruncated) return
    markers = { KeyMarker: decodeKey(page.NextKeyMarker), VersionIdMarker: page.NextVersionIdMarker || undefined }
  }
}
