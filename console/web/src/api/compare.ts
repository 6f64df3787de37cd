import {
  GetObjectAnnotationCommand,
  GetObjectCommand,
  HeadObjectCommand,
  type HeadObjectCommandOutput,
  ListObjectAnnotationsCommand,
  type S3Client,
} from '@aws-sdk/client-s3'
import type { Location } from './copy'
import { unlessDenied } from './failure'
import { required } from './required'
import { readTags } from './tags'

type Head = HeadObjectCommandOutput

/** An object, and the response to a HEAD request that asked for its checksums. */
type Described = Location & { head: Head }

const chunkSize = 8 * 2 ** 20 // bytes of each object that are in memory at a time

const checksums = [
  'ChecksumSHA256',
  'ChecksumSHA1',
  'ChecksumCRC64NVME',
  'ChecksumCRC32C',
  'ChecksumCRC32',
] as const

const copiedHeaders = [
  'ContentLength',
  'CacheControl',
  'ContentDisposition',
  'ContentEncoding',
  'ContentLanguage',
  'ContentType',
  'ExpiresString',
  'StorageClass',
  'WebsiteRedirectLocation',
] as const

/**
 * Reports whether the object at `to` has the content, metadata, tags and annotations that a copy of
 * the object at `from` would have. Equal ETags are no proof, because an ETag need not be a hash of
 * the content. It returns false if either object is not the one that it began to compare, and
 * `etag` is the ETag that the source must have.
 */
export async function isCopy(
  s3: S3Client,
  from: Location,
  etag: string | undefined,
  to: Location,
  stop: AbortSignal,
): Promise<boolean> {
  const source = await describe(s3, from)
  const copy = await describe(s3, to)
  if (source.head.ETag !== etag || !sameAttributes(source.head, copy.head)) return false

  const sameContent = sameChecksum(source.head, copy.head) ?? (await sameBytes(s3, source, copy, stop))
  if (!sameContent) return false

  // Comparing the bytes can take long, so everything that can change meanwhile is checked last.
  if (!(await sameTags(s3, source, copy))) return false
  if (!(await sameAnnotations(s3, source, copy))) return false

  const now = await describe(s3, to)
  return now.head.ETag === copy.head.ETag && sameAttributes(source.head, now.head)
}

/**
 * Reports whether the source has tags or annotations that differ from those of its copy. Changing
 * them changes neither the ETag nor the time. It compares only those that the user may read.
 */
export async function annotationsOrTagsDiffer(s3: S3Client, from: Location, to: Location): Promise<boolean> {
  const results = await Promise.all([unlessDenied(sameTags(s3, from, to)), unlessDenied(sameAnnotations(s3, from, to))])
  return results.includes(false)
}

async function describe(s3: S3Client, at: Location): Promise<Described> {
  const command = new HeadObjectCommand({ Bucket: at.bucket, Key: at.key, VersionId: at.version, ChecksumMode: 'ENABLED' })
  return { ...at, head: await s3.send(command) }
}

function sameEntries(a: Record<string, unknown> = {}, b: Record<string, unknown> = {}): boolean {
  const names = Object.keys(a)
  return names.length === Object.keys(b).length && names.every((name) => a[name] === b[name])
}

function sameAttributes(source: Head, copy: Head): boolean {
  // The copy of an unencrypted object gets the default encryption of its bucket.
  const sameEncryption =
    !source.ServerSideEncryption ||
    (source.ServerSideEncryption === copy.ServerSideEncryption && source.SSEKMSKeyId === copy.SSEKMSKeyId)
  const sameHeaders = copiedHeaders.every((name) => source[name] === copy[name])
  return sameEncryption && sameHeaders && sameEntries(source.Metadata, copy.Metadata)
}

/** Compares full-object checksums. It returns undefined if the objects have none in common. */
function sameChecksum(a: Head, b: Head): boolean | undefined {
  if (a.ChecksumType !== 'FULL_OBJECT' || b.ChecksumType !== 'FULL_OBJECT') return undefined
  const shared = checksums.find((name) => a[name] && b[name])
  return shared && a[shared] === b[shared]
}

const equalBytes = (a: Uint8Array, b: Uint8Array) =>
  a.length === b.length && a.every((byte, i) => byte === b[i])

async function sameBytes(s3: S3Client, a: Described, b: Described, stop: AbortSignal): Promise<boolean> {
  const read = async ({ bucket, key, version, head }: Described, offset: number) => {
    const command = new GetObjectCommand({
      Bucket: bucket,
      Key: key,
      VersionId: version,
      IfMatch: head.ETag,
      Range: `bytes=${offset}-${offset + chunkSize - 1}`,
      // The browser must neither cache nor decompress the range.
      ResponseCacheControl: 'no-store',
      ResponseContentEncoding: 'identity',
    })
    const { Body } = await s3.send(command)
    return required(Body).transformToByteArray()
  }

  const size = required(a.head.ContentLength)
  for (let offset = 0; offset < size; offset += chunkSize) {
    stop.throwIfAborted()
    if (!equalBytes(await read(a, offset), await read(b, offset))) return false
  }
  return true
}

async function sameTags(s3: S3Client, a: Location, b: Location): Promise<boolean> {
  const read = async (at: Location) => {
    const tags = await readTags(s3, at)
    return Object.fromEntries(tags.map((tag) => [tag.Key, tag.Value]))
  }
  return sameEntries(await read(a), await read(b))
}

async function sameAnnotations(s3: S3Client, a: Location, b: Location): Promise<boolean> {
  const list = async ({ bucket, key, version }: Location) => {
    const { Annotations = [] } = await s3.send(new ListObjectAnnotationsCommand({ Bucket: bucket, Key: key, VersionId: version }))
    return Annotations.map((annotation) => annotation.AnnotationName)
  }
  const read = async ({ bucket, key, version }: Location, AnnotationName: string | undefined) => {
    const command = new GetObjectAnnotationCommand({ Bucket: bucket, Key: key, VersionId: version, AnnotationName })
    const { AnnotationPayload } = await s3.send(command)
    return required(AnnotationPayload).transformToByteArray()
  }

  const names = await list(a)
  if (names.length === 0) return true

  const copied = new Set(await list(b))
  for (const name of names) {
    if (!copied.has(name) || !equalBytes(await read(a, name), await read(b, name))) return false
  }
  return true
}
