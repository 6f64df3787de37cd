import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  type CompletedPart,
  CopyObjectCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectTaggingCommand,
  HeadObjectCommand,
  type HeadObjectCommandOutput,
  ListObjectAnnotationsCommand,
  PutObjectTaggingCommand,
  type S3Client,
  type Tag,
  UploadPartCopyCommand,
} from '@aws-sdk/client-s3'
import t from '#text/objects'
import { Failure, failureOf, type Kind } from './failure'
import { type Entry, hasDotSegment } from './objects'
import type { Task } from './task'
import { objectsIn } from './walk'

// Copying, moving and tagging.

export type Location = { bucket: string; key: string; version?: string }

export type Transfer = {
  /** The objects and folders to transfer. */
  entries: Entry[]
  /** The source bucket, and a prefix that all entries have. */
  from: Location
  /** The destination bucket, and the prefix that replaces the source's. */
  to: Location
  /** If true, each source object is deleted after it has been copied. */
  move: boolean
  /** If false, objects that exist at the destination are skipped. */
  replace: boolean
}

const maxCopy = 5 * 2 ** 30 // bytes that one CopyObject request can copy
const partSize = 2 ** 30
const cheapCopy = 16 * 2 ** 20 // bytes up to which a rejected copy costs less than checking each destination first

const destinationOf = ({ from, to }: Transfer, key: string) => to.key + key.slice(from.key.length)

/** Reports whether any of `inner` is one of `outer`, or is inside one of its folders. */
function contains(outer: Entry[], inner: Entry[]): boolean {
  const keys = new Set(outer.map((e) => e.key))
  const foldersOf = (key: string) => ['', ...[...key.matchAll(/\//g)].map((slash) => key.slice(0, slash.index + 1))]
  return inner.some(({ key }) => keys.has(key) || foldersOf(key).some((folder) => keys.has(folder)))
}

/** Reports whether the sources and destinations overlap, so that a transfer could overwrite a source or find its own copies. */
export function overlaps(job: Transfer): boolean {
  if (job.from.bucket !== job.to.bucket) return false
  const destinations = job.entries.map((e) => ({ key: destinationOf(job, e.key) }))
  return contains(job.entries, destinations) || contains(destinations, job.entries)
}

/** Copies or moves objects and folders. */
export async function transfer(s3: S3Client, job: Transfer, task: Task) {
  for await (const objects of objectsIn(s3, job.from.bucket, job.entries, task.stop)) {
    await task.each(objects, async ({ key }) => {
      const from = { bucket: job.from.bucket, key }
      const to = { bucket: job.to.bucket, key: destinationOf(job, key) }
      if (!to.key) return task.skip(key, t.transfer.markerAtRoot)
      if (hasDotSegment(key)) return task.skip(key, t.dotSegment)
      const head = await headSource(s3, from)
      const outcome = await copyObject(s3, { ...job, from, to }, head, task.stop)
      if (outcome === 'canceled') return
      if (outcome === 'exists') return task.skip(key, t.transfer.exists)
      if (job.move) await deleteIfUnchanged(s3, from, head)
      task.succeed()
    })
  }
}

/** Makes a copy of an old version the current object, unless the key has a current object. */
export async function copyVersionBack(s3: S3Client, from: Location, stop: AbortSignal) {
  if (hasDotSegment(from.key)) throw new Failure('refused', t.dotSegment)
  const to = { bucket: from.bucket, key: from.key }
  return copyObject(s3, { from, to, entries: [], move: false, replace: false }, await headSource(s3, from), stop)
}

/** Sets a tag on objects, and on all objects in folders, and keeps their other tags. */
export async function setTag(s3: S3Client, Bucket: string, entries: Entry[], tag: Tag, task: Task) {
  for await (const objects of objectsIn(s3, Bucket, entries, task.stop)) {
    await task.each(objects, async ({ key: Key }) => {
      if (hasDotSegment(Key)) return task.skip(Key, t.dotSegment)
      const { TagSet = [] } = await s3.send(new GetObjectTaggingCommand({ Bucket, Key }))
      await s3.send(new PutObjectTaggingCommand({ Bucket, Key, Tagging: { TagSet: [...TagSet.filter((x) => x.Key !== tag.Key), tag] } }))
      task.succeed()
    })
  }
}

/** Returns the attributes of a source object. It explains failures itself, because the response to HEAD has no error message. */
async function headSource(s3: S3Client, { bucket, key, version }: Location): Promise<HeadObjectCommandOutput> {
  try {
    return await s3.send(new HeadObjectCommand({ Bucket: bucket, Key: key, VersionId: version }))
  } catch (e) {
    const { kind, requestId } = failureOf(e)
    const reasons: Partial<Record<Kind, string>> = t.transfer.unreadable
    const reason = reasons[kind]
    throw reason ? new Failure(kind, reason, '', requestId) : e
  }
}

/** Deletes the source of a move, unless it was overwritten after `head`. The time detects a new object with the same content. */
async function deleteIfUnchanged(s3: S3Client, { bucket, key }: Location, head: HeadObjectCommandOutput) {
  try {
    await s3.send(new DeleteObjectCommand({ Bucket: bucket, Key: key, IfMatch: head.ETag, IfMatchLastModifiedTime: head.LastModified }))
  } catch (e) {
    const f = failureOf(e)
    if (f.code === 'NoSuchKey') return // The copy exists and the source does not, as intended.
    if (f.code === 'PreconditionFailed') throw new Failure('refused', t.transfer.changedAfterCopy)
    throw new Failure(f.kind, t.transfer.notDeleted(f.message), f.code, f.requestId)
  }
}

/** Copies the object that `head` describes. It fails if the source has changed. */
async function copyObject(s3: S3Client, job: Transfer, head: HeadObjectCommandOutput, stop: AbortSignal) {
  if (!job.replace && (head.ContentLength ?? 0) > cheapCopy && (await exists(s3, job.to))) return 'exists'
  try {
    await sendCopy(s3, job, head, stop)
    return 'copied'
  } catch (e) {
    if (e === stop.reason) return 'canceled'
    if (failureOf(e).code !== 'PreconditionFailed') throw e
    // The response does not specify which of the two conditions has failed.
    const now = await headSource(s3, job.from)
    if (!job.replace && now.ETag === head.ETag) return 'exists'
    throw new Failure('refused', t.transfer.changed)
  }
}

async function sendCopy(s3: S3Client, job: Transfer, head: HeadObjectCommandOutput, stop: AbortSignal) {
  const { from, to } = job
  const IfNoneMatch = job.replace ? undefined : '*'
  const path = `${from.bucket}/${from.key}`.split('/').map(encodeURIComponent).join('/')
  const source = { CopySource: from.version ? `${path}?versionId=${encodeURIComponent(from.version)}` : path, CopySourceIfMatch: head.ETag }
  const target = {
    Bucket: to.bucket,
    Key: to.key,
    StorageClass: head.StorageClass,
    WebsiteRedirectLocation: head.WebsiteRedirectLocation,
    // An encrypted object stays encrypted with the same key. For others, the destination bucket's default applies.
    ServerSideEncryption: head.ServerSideEncryption,
    SSEKMSKeyId: head.SSEKMSKeyId,
  }
  if ((head.ContentLength ?? 0) <= maxCopy) await s3.send(new CopyObjectCommand({ ...target, ...source, IfNoneMatch }))
  else {
    const upload = await s3.send(new CreateMultipartUploadCommand({ ...target, ...(await attributes(s3, job, head)) }))
    const at = { Bucket: to.bucket, Key: to.key, UploadId: upload.UploadId }
    try {
      const size = head.ContentLength ?? 0
      const step = Math.max(partSize, Math.ceil(size / 10_000))
      const Parts: CompletedPart[] = []
      for (let offset = 0; offset < size; offset += step) {
        stop.throwIfAborted()
        const PartNumber = Parts.length + 1
        const CopySourceRange = `bytes=${offset}-${Math.min(offset + step, size) - 1}`
        const part = await s3.send(new UploadPartCopyCommand({ ...at, ...source, PartNumber, CopySourceRange }))
        Parts.push({ PartNumber, ETag: part.CopyPartResult?.ETag })
      }
      await s3.send(new CompleteMultipartUploadCommand({ ...at, MultipartUpload: { Parts }, IfNoneMatch }))
    } catch (e) {
      await s3.send(new AbortMultipartUploadCommand(at)).catch(() => undefined) // The first error is the one to report.
      throw e
    }
  }
}

/** Reports whether an object is known to exist. If the user may not read it, the copy's condition decides. */
async function exists(s3: S3Client, at: Location): Promise<boolean> {
  try {
    await s3.send(new HeadObjectCommand({ Bucket: at.bucket, Key: at.key }))
    return true
  } catch (e) {
    if (['missing', 'denied'].includes(failureOf(e).kind)) return false
    throw e
  }
}

/** Returns the attributes that CopyObject would copy, for a multipart copy. It fails if moving the object would lose its annotations. */
async function attributes(s3: S3Client, { from, move }: Transfer, head: HeadObjectCommandOutput) {
  const at = { Bucket: from.bucket, Key: from.key, VersionId: from.version }
  const { TagSet = [] } = await s3.send(new GetObjectTaggingCommand(at))
  if (move && (await s3.send(new ListObjectAnnotationsCommand(at))).Annotations?.length) throw new Failure('refused', t.transfer.annotated)
  const { CacheControl, ContentDisposition, ContentEncoding, ContentLanguage, ContentType, Metadata, ExpiresString } = head
  const Tagging = TagSet.map((tag) => `${encodeURIComponent(tag.Key ?? '')}=${encodeURIComponent(tag.Value ?? '')}`).join('&') || undefined
  const Expires = ExpiresString && !Number.isNaN(Date.parse(ExpiresString)) ? new Date(ExpiresString) : undefined
  return { CacheControl, ContentDisposition, ContentEncoding, ContentLanguage, ContentType, Metadata, Tagging, Expires }
}
