import { GetObjectTaggingCommand, HeadObjectCommand, PutObjectTaggingCommand, type S3Client, type Tag } from '@aws-sdk/client-s3'
import t from '#text/objects'
import type { Location } from './copy'
import { isTransient, unlessDenied } from './failure'
import { type Entry, hasDotSegment, isReplaced } from './objects'
import type { Task } from './task'
import { objectsIn } from './walk'

/** Returns the tags of an object or a version. */
export async function readTags(s3: S3Client, { bucket, key, version }: Location): Promise<Tag[]> {
  const { TagSet = [] } = await s3.send(new GetObjectTaggingCommand({ Bucket: bucket, Key: key, VersionId: version }))
  return TagSet
}

/**
 * Applies a change to the tags that an object has now. S3 can only replace all tags, so writing a
 * set that was read earlier would erase the changes of other clients.
 */
export async function updateTags(s3: S3Client, at: Location, change: (current: Tag[]) => Tag[]) {
  const object = { Bucket: at.bucket, Key: at.key }
  const { TagSet = [], VersionId } = await s3.send(new GetObjectTaggingCommand({ ...object, VersionId: at.version }))
  const Tagging = { TagSet: change(TagSet) }

  // The version ID protects the tags of a newer version, but needs the permission s3:PutObjectVersionTagging.
  const isSaved = VersionId && (await unlessDenied(s3.send(new PutObjectTaggingCommand({ ...object, VersionId, Tagging }))))
  if (!isSaved) await s3.send(new PutObjectTaggingCommand({ ...object, Tagging }))
}

export const withoutTag = (tags: Tag[], key: Tag['Key']) => tags.filter((tag) => tag.Key !== key)

export const withTag = (tags: Tag[], tag: Tag) => [...withoutTag(tags, tag.Key), tag]

/** Reports whether the object of a row is known to have been replaced. An object can be tagged even if it cannot be read. */
async function isRowReplaced(s3: S3Client, Bucket: string, row?: Entry): Promise<boolean> {
  if (!row || row.folder) return false
  try {
    return isReplaced(row, await s3.send(new HeadObjectCommand({ Bucket, Key: row.key })))
  } catch (e) {
    if (isTransient(e)) throw e
    return false
  }
}

/** Sets a tag on objects, and on all objects in folders, and keeps their other tags. */
export async function setTag(s3: S3Client, bucket: string, entries: Entry[], tag: Tag, task: Task) {
  const shown = new Map(entries.map((e) => [e.key, e]))
  for await (const objects of objectsIn(s3, bucket, entries, task.stop)) {
    await task.each(objects, async ({ key }) => {
      if (hasDotSegment(key)) return task.skip(key, t.dotSegment)
      if (await isRowReplaced(s3, bucket, shown.get(key))) return task.skip(key, t.replacedRow)

      await updateTags(s3, { bucket, key }, (current) => withTag(current, tag))
      task.succeed()
    })
  }
}
