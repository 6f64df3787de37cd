import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  type CompletedPart,
  CopyObjectCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  DeleteObjectsCommand,
  GetObjectTaggingCommand,
  HeadObjectCommand,
  type HeadObjectCommandOutput,
  ListObjectAnnotationsCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
  PutObjectTaggingCommand,
  type S3Client,
  type Tag,
  UploadPartCopyCommand,
} from '@aws-sdk/client-s3'
import t from '#text/objects'
import { Failure, failureOf } from './failure'
import { type Entry, plain } from './objects'

// Copying, renaming, tagging and restoring. Each function works through one page of a listing at a time, so its memory use does not depend on the folder's size.

export type Location = { bucket: string; key: string }

export type Transfer = {
  from: Location
  to: Location
  /** If true, the keys are prefixes, and all objects under the source are transferred. */
  folder: boolean
  /** If true, each source object is deleted after it has been copied. */
  move: boolean
  /** If false, objects that exist at the destination are skipped. */
  replace: boolean
}

export type Tally = { done: number; skipped: number }

const maxCopy = 5 * 2 ** 30 // bytes that one CopyObject request can copy
const partSize = 2 ** 30
const concurrency = 4 // Browsers open six connections to a host, and the page needs some.

/** Reports whether the source and destination overlap, so that a transfer could overwrite its source or find its own copies. */
export const overlaps = ({ from, to, folder }: Pick<Transfer, 'from' | 'to' | 'folder'>) =>
  from.bucket === to.bucket && (folder ? from.key.startsWith(to.key) || to.key.startsWith(from.key) : from.key === to.key)

/** Copies or moves an object or a folder. It stops at the first failure, or when stop is aborted. */
export async function transfer(s3: S3Client, job: Transfer, stop: AbortSignal, progress: (tally: Tally) => void): Promise<Tally> {
  const tally = { done: 0, skipped: 0 }
  for await (const keys of job.folder ? keysUnder(s3, job.from) : [[job.from.key]]) {
    await eachKey(keys, stop, async (key) => {
      const to = { bucket: job.to.bucket, key: job.to.key + key.slice(job.from.key.length) }
      tally[(await transferObject(s3, { ...job, from: { bucket: job.from.bucket, key }, to })) ? 'done' : 'skipped']++
      progress({ ...tally })
    })
    if (stop.aborted) break
  }
  return tally
}

/** Sets a tag on objects, and on all objects in folders, and keeps their other tags. It stops like transfer, and returns the number of objects. */
export async function setTag(s3: S3Client, Bucket: string, entries: Entry[], tag: Tag, stop: AbortSignal, progress: (tagged: number) => void): Promise<number> {
  let tagged = 0
  const tagObject = async (Key: string) => {
    const { TagSet = [] } = await s3.send(new GetObjectTaggingCommand({ Bucket, Key }))
    await s3.send(new PutObjectTaggingCommand({ Bucket, Key, Tagging: { TagSet: [...TagSet.filter((x) => x.Key !== tag.Key), tag] } }))
    progress(++tagged)
  }
  await eachKey(entries.filter((e) => !e.folder).map((e) => e.key), stop, tagObject)
  for (const { key } of entries.filter((e) => e.folder)) {
    for await (const keys of keysUnder(s3, { bucket: Bucket, key })) {
      if (stop.aborted) return tagged
      await eachKey(keys, stop, tagObject)
    }
  }
  return tagged
}

/** Calls act for several keys at a time, and empties `keys`. It stops at the first failure, whose message names the key, or when stop is aborted. */
async function eachKey(keys: string[], stop: AbortSignal, act: (key: string) => Promise<void>) {
  const work = async () => {
    for (let key; !stop.aborted && (key = keys.shift()) !== undefined; ) {
      try {
        await act(key)
      } catch (e) {
        keys.length = 0 // This stops the other workers.
        const f = failureOf(e)
        throw new Failure(f.kind, `${key}: ${f.message}`, f.code, f.requestId)
      }
    }
  }
  for (const result of await Promise.allSettled(Array.from({ length: concurrency }, work))) if (result.status === 'rejected') throw result.reason
}

async function* keysUnder(s3: S3Client, { bucket, key }: Location) {
  let token: string | undefined
  do {
    const page = await s3.send(new ListObjectsV2Command({ Bucket: bucket, Prefix: key, EncodingType: 'url', ContinuationToken: token }))
    yield (page.Contents ?? []).map((o) => plain(o.Key))
    token = page.NextContinuationToken
  } while (token)
}

/** Transfers one object, and returns false if it was skipped. */
async function transferObject(s3: S3Client, job: Transfer): Promise<boolean> {
  const { from, to } = job
  if (!to.key) return false // A folder marker has no counterpart at the root of a bucket.
  const head = await s3.send(new HeadObjectCommand({ Bucket: from.bucket, Key: from.key }))
  if (!job.replace && (await exists(s3, to))) return false
  // The conditions protect against concurrent writers: a new destination is not overwritten, and a changed source is not deleted.
  const IfNoneMatch = job.replace ? undefined : '*'
  const source = { CopySource: `${from.bucket}/${from.key}`.split('/').map(encodeURIComponent).join('/'), CopySourceIfMatch: head.ETag }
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
  if (job.move) await s3.send(new DeleteObjectCommand({ Bucket: from.bucket, Key: from.key, IfMatch: head.ETag }))
  return true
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
  const at = { Bucket: from.bucket, Key: from.key }
  const { TagSet = [] } = await s3.send(new GetObjectTaggingCommand(at))
  if (move && (await s3.send(new ListObjectAnnotationsCommand(at))).Annotations?.length) throw new Failure('refused', t.transfer.annotated)
  const { CacheControl, ContentDisposition, ContentEncoding, ContentLanguage, ContentType, Metadata, ExpiresString } = head
  const Tagging = TagSet.map((tag) => `${encodeURIComponent(tag.Key ?? '')}=${encodeURIComponent(tag.Value ?? '')}`).join('&') || undefined
  const Expires = ExpiresString && !Number.isNaN(Date.parse(ExpiresString)) ? new Date(ExpiresString) : undefined
  return { CacheControl, ContentDisposition, ContentEncoding, ContentLanguage, ContentType, Metadata, Tagging, Expires }
}

/** Restores the objects in a folder that were deleted after a time, by removing their delete markers. It returns the number of restored objects. */
export async function restoreFolder(s3: S3Client, folder: Location, since: Date, stop: AbortSignal, progress: (restored: number) => void): Promise<number> {
  let restored = 0
  let KeyMarker: string | undefined
  let pending = new Set<string | undefined>() // keys whose current delete marker has just been removed
  while (!stop.aborted) {
    const page = await s3.send(new ListObjectVersionsCommand({ Bucket: folder.bucket, Prefix: folder.key, EncodingType: 'url', KeyMarker }))
    progress((restored += (page.Versions ?? []).filter((v) => v.IsLatest && pending.has(v.Key)).length))
    const markers = (page.DeleteMarkers ?? []).filter((m) => m.IsLatest && m.LastModified && m.LastModified >= since)
    pending = new Set(markers.map((m) => m.Key))
    if (markers.length > 0) {
      // The same page is listed again afterward, because an object that was deleted twice has another delete marker underneath.
      const Objects = markers.map((m) => ({ Key: plain(m.Key), VersionId: m.VersionId }))
      const [error] = (await s3.send(new DeleteObjectsCommand({ Bucket: folder.bucket, Delete: { Objects, Quiet: true } }))).Errors ?? []
      if (error) throw new Failure(error.Code === 'AccessDenied' ? 'denied' : 'refused', `${error.Key}: ${error.Message}`, error.Code)
    } else if (page.IsTruncated) KeyMarker = plain(page.NextKeyMarker) // The remaining versions of that key are not current.
    else break
  }
  return restored
}
