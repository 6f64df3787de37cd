import type { S3Client } from '@aws-sdk/client-s3'
import t from '#text/objects'
import { Failure } from './failure'
import { listVersions } from './history'
import { decodeKey } from './objects'
import type { Task } from './task'
import { copyVersionBack } from './transfer'

// A strict undo window keeps delete markers, so these functions restore deleted objects by copying their last version.

type Deleted = { key: string; version?: string }

/** Yields, page by page, the last version of each object that was deleted at or after a time. `last` is the page's last key. */
async function* deletedSince(s3: S3Client, Bucket: string, Prefix: string, since: Date): AsyncIterable<{ found: Deleted[]; last?: string }> {
  let markers = {}
  let searching = false // The newer versions of the current key are all delete markers from `since` or later.
  for (;;) {
    const page = await listVersions(s3, { Bucket, Prefix, EncodingType: 'url', ...markers })
    const found: Deleted[] = []
    let last: string | undefined
    for (const v of page.listed) {
      last = decodeKey(v.Key)
      if (v.IsLatest) searching = !!v.marker
      if (searching && !v.marker) found.push({ key: last, version: v.VersionId })
      searching &&= !!v.marker && !!v.LastModified && v.LastModified >= since
    }
    yield { found, last }
    if (!page.IsTruncated) return
    markers = { KeyMarker: decodeKey(page.NextKeyMarker), VersionIdMarker: page.NextVersionIdMarker || undefined }
  }
}

/** Restores one deleted object. */
export async function undeleteByCopy(s3: S3Client, bucket: string, key: string) {
  for await (const { found, last } of deletedSince(s3, bucket, key, new Date(0))) {
    if (found[0]?.key === key) return copyVersionBack(s3, { bucket, ...found[0] }, new AbortController().signal)
    if (last !== key) break
  }
  throw new Failure('refused', t.nothingToUndelete)
}

/** Restores the objects in a folder that were deleted after a time. */
export async function restoreFolderByCopy(s3: S3Client, bucket: string, prefix: string, since: Date, task: Task) {
  for await (const { found } of deletedSince(s3, bucket, prefix, since)) {
    await task.each(found, async (deleted) => {
      const outcome = await copyVersionBack(s3, { bucket, ...deleted }, task.stop)
      if (outcome === 'copied') task.succeed()
      if (outcome === 'exists') task.skip(deleted.key, t.transfer.exists)
    })
    if (task.stop.aborted) return
  }
}
