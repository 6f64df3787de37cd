import { DeleteObjectCommand, DeleteObjectsCommand, type S3Client } from '@aws-sdk/client-s3'
import t from '#text/objects'
import { Failure } from './failure'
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
    await removePage(s3, Bucket, confirmed, task)
  }
}

async function removePage(s3: S3Client, Bucket: string, items: Item[], task: Task) {
  const Objects = items.filter((item) => fitsXML(item.key)).map((item) => ({ Key: item.key, VersionId: item.version }))
  if (Objects.length > 0) {
    const { Errors = [] } = await s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects, Quiet: true } }))
    task.succeed(Objects.length - Errors.length)
    for (const { Key = '', VersionId, Code, Message = '' } of Errors) {
      task.fail(Key, new Failure(Code === 'AccessDenied' ? 'denied' : 'refused', Message, Code), VersionId)
    }
  }

  const others = items.filter((item) => !fitsXML(item.key))
  await task.each(others, async ({ key, version }) => {
    await s3.send(new DeleteObjectCommand({ Bucket, Key: key, VersionId: version }))
    task.succeed()
  })
}
