import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  type CompletedPart,
  CopyObjectCommand,
  CreateMultipartUploadCommand,
  HeadObjectCommand,
  type HeadObjectCommandOutput,
  ListObjectAnnotationsCommand,
  type S3Client,
  UploadPartCopyCommand,
} from '@aws-sdk/client-s3'
import t from '#text/objects'
import { isCopy } from './compare'
import { Failure, failureOf, type Kind, unlessDenied, unlessMissing } from './failure'
import { hasDotSegment } from './objects'
import { readTags } from './tags'
import { changeFailure, unmetCondition, wasRepeated } from './unconfirmed'

// Every copy, move and restore of an object goes through copyObject, so all of them keep the same
// attributes.

export type Location = { bucket: string; key: string; version?: string }

/** The state that the destination must be in. An empty condition allows replacing any object. */
export type Condition = { IfNoneMatch?: '*'; IfMatch?: string }

export const ifAbsent: Condition = { IfNoneMatch: '*' }

export type Copy = {
  from: Location
  to: Location
  condition: Condition
  /** If true, the source will be deleted, so the copy fails if it would lack the annotations. */
  move?: boolean
  /** Runs before a multipart copy is completed, because its parts can take hours. If it throws, the copy is aborted. */
  recheck?: () => Promise<void>
}

/** `conflict` means that nothing was written, because the destination does not meet the condition. */
export type Outcome = 'copied' | 'conflict' | 'canceled'

const maxCopy = 5 * 2 ** 30 // bytes that one CopyObject request can copy
const partSize = 2 ** 30
const maxParts = 10_000

/** The bytes up to which a rejected copy costs less than checking each destination first. */
const cheapCopy = 16 * 2 ** 20

/** Returns the attributes of a source object, or explains why it cannot be copied. */
export async function headSource(s3: S3Client, { bucket, key, version }: Location): Promise<HeadObjectCommandOutput> {
  if (hasDotSegment(key)) throw new Failure('refused', t.dotSegment)

  try {
    return await s3.send(new HeadObjectCommand({ Bucket: bucket, Key: key, VersionId: version }))
  } catch (e) {
    const { kind, requestId } = failureOf(e)
    const reasons: Partial<Record<Kind, string>> = t.transfer.unreadable
    const reason = reasons[kind]
    throw reason ? new Failure(kind, reason, '', requestId) : e
  }
}

/** Copies the object that `head` describes. It fails if the source has changed. */
export async function copyObject(
  s3: S3Client,
  copy: Copy,
  head: HeadObjectCommandOutput,
  stop?: AbortSignal,
): Promise<Outcome> {
  const { IfNoneMatch, IfMatch } = copy.condition
  const checkFirst = IfNoneMatch && (head.ContentLength ?? 0) > cheapCopy
  if (checkFirst && (await exists(s3, copy.to))) return 'conflict'

  try {
    await sendCopy(s3, copy, head, stop)
    return 'copied'
  } catch (e) {
    if (stop?.aborted && e === stop.reason) return 'canceled'

    const { code } = failureOf(e)
    if (code === 'ConditionalRequestConflict') throw new Failure('refused', unmetCondition(e, t.transfer.destinationChanged))

    // If-Match fails with NoSuchKey if the destination has been deleted.
    const conditionFailed = code === 'PreconditionFailed' || ((IfMatch || wasRepeated(e)) && code === 'NoSuchKey')
    if (!conditionFailed) throw changeFailure(e)

    // If the response to a copy is lost, the SDK repeats the request, and the copy itself fails the condition.
    if (wasRepeated(e)) {
      if (await isCopied(s3, copy, head, stop).catch(() => false)) return 'copied'
    } else {
      // The response does not specify whether the source or the destination has failed its condition.
      const now = await headSource(s3, copy.from)
      if ((IfNoneMatch || IfMatch) && now.ETag === head.ETag) return 'conflict'
    }
    throw new Failure('refused', unmetCondition(e, t.transfer.changed))
  }
}

/** Reports whether the destination is proven to be a copy of the source that `head` describes. */
export async function isCopied(s3: S3Client, { from, to }: Copy, head: HeadObjectCommandOutput, stop = new AbortController().signal) {
  return (await unlessDenied(unlessMissing(isCopy(s3, from, head.ETag, to, stop)))) ?? false
}

function copySource({ bucket, key, version }: Location): string {
  const path = `${bucket}/${key}`.split('/').map(encodeURIComponent).join('/')
  return version ? `${path}?versionId=${encodeURIComponent(version)}` : path
}

async function sendCopy(s3: S3Client, copy: Copy, head: HeadObjectCommandOutput, stop?: AbortSignal) {
  const { from, to, condition } = copy
  const source = { CopySource: copySource(from), CopySourceIfMatch: head.ETag }
  const target = {
    Bucket: to.bucket,
    Key: to.key,
    StorageClass: head.StorageClass,
    WebsiteRedirectLocation: head.WebsiteRedirectLocation,
    // An encrypted object stays encrypted with the same key. For others, the destination bucket's
    // default applies.
    ServerSideEncryption: head.ServerSideEncryption,
    SSEKMSKeyId: head.SSEKMSKeyId,
  }

  const size = head.ContentLength ?? 0
  if (size <= maxCopy) {
    await s3.send(new CopyObjectCommand({ ...target, ...source, ...condition }))
    return
  }

  const upload = await s3.send(new CreateMultipartUploadCommand({ ...target, ...(await attributes(s3, copy, head)) }))
  const at = { Bucket: to.bucket, Key: to.key, UploadId: upload.UploadId }
  try {
    const step = Math.max(partSize, Math.ceil(size / maxParts))
    const Parts: CompletedPart[] = []
    for (let offset = 0; offset < size; offset += step) {
      stop?.throwIfAborted()
      const PartNumber = Parts.length + 1
      const CopySourceRange = `bytes=${offset}-${Math.min(offset + step, size) - 1}`
      const part = await s3.send(new UploadPartCopyCommand({ ...at, ...source, PartNumber, CopySourceRange }))
      Parts.push({ PartNumber, ETag: part.CopyPartResult?.ETag })
    }
    await copy.recheck?.()
    await s3.send(new CompleteMultipartUploadCommand({ ...at, MultipartUpload: { Parts }, ...condition }))
  } catch (e) {
    // The first error is the one to report.
    await s3.send(new AbortMultipartUploadCommand(at)).catch(() => undefined)
    throw e
  }
}

/** Reports whether an object is known to exist. If the user may not read it, the copy decides. */
async function exists(s3: S3Client, at: Location): Promise<boolean> {
  try {
    await s3.send(new HeadObjectCommand({ Bucket: at.bucket, Key: at.key }))
    return true
  } catch (e) {
    if (['missing', 'denied'].includes(failureOf(e).kind)) return false
    throw e
  }
}

/** Reports whether an object is known not to exist. */
export async function isMissing(s3: S3Client, at: Location): Promise<boolean> {
  try {
    await s3.send(new HeadObjectCommand({ Bucket: at.bucket, Key: at.key }))
    return false
  } catch (e) {
    return failureOf(e).kind === 'missing'
  }
}

/** Returns the attributes that CopyObject would copy, for a multipart copy. */
async function attributes(s3: S3Client, { from, move }: Copy, head: HeadObjectCommandOutput) {
  if (move) {
    const { Annotations = [] } = await s3.send(new ListObjectAnnotationsCommand({ Bucket: from.bucket, Key: from.key }))
    if (Annotations.length > 0) throw new Failure('refused', t.transfer.annotated)
  }

  const tags = await readTags(s3, from)
  const pairs = tags.map(({ Key = '', Value = '' }) => `${encodeURIComponent(Key)}=${encodeURIComponent(Value)}`)
  const Tagging = pairs.join('&') || undefined

  const { CacheControl, ContentDisposition, ContentEncoding, ContentLanguage, ContentType, Metadata, ExpiresString } = head
  const Expires = ExpiresString && !Number.isNaN(Date.parse(ExpiresString)) ? new Date(ExpiresString) : undefined
  return { CacheControl, ContentDisposition, ContentEncoding, ContentLanguage, ContentType, Metadata, Tagging, Expires }
}
