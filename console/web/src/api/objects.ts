import {
  type _Object,
  GetBucketVersioningCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
  type S3Client,
} from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { failureOf, isTransient } from './failure'

/** An entry of a folder: a subfolder or an object. */
export type Entry = {
  key: string
  folder?: boolean
  size?: number
  etag?: string
  modified?: Date
  storageClass?: string
  /** True for an object whose current version is a delete marker, and for a folder that contains only such objects. */
  deleted?: boolean
  /** In a listing as of an earlier time: the version from that time, and how the current version compares with it. */
  version?: string
  since?: 'unchanged' | 'same' | 'overwritten' | 'deleted'
}

export type Page = { entries: Entry[]; next?: string }

// Decodes a key. Listings are URL-encoded, because XML cannot represent every character.
export const decodeKey = (s = '') => decodeURIComponent(s.replaceAll('+', '%20'))

/** Reports whether a key has the segment "." or "..". A browser resolves those in a URL, so it would request another key. */
export const hasDotSegment = (key: string) => /(^|\/)\.\.?(\/|$)/.test(key)

/** Returns a time with the precision of S3's headers and listings. */
export const wholeSeconds = (time?: Date) => time && Math.floor(time.getTime() / 1000)

/** The properties by which a page identifies an object. The time distinguishes objects that have the same content. */
export type Shown = Pick<Entry, 'etag' | 'modified'>

/** Reports whether an object differs from the one that a page has shown. */
export function isReplaced({ etag, modified }: Shown = {}, current: { ETag?: string; LastModified?: Date }): boolean {
  if (etag && etag !== current.ETag) return true
  return !!modified && wholeSeconds(modified) !== wholeSeconds(current.LastModified)
}

export const byKey = (a: Entry, b: Entry) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0)

/** Lists up to 1,000 entries of a folder, optionally filtered by a name prefix. */
export async function listFolder(s3: S3Client, bucket: string, prefix: string, after?: string): Promise<Page> {
  const page = await s3.send(new ListObjectsV2Command({ Bucket: bucket, Prefix: prefix, Delimiter: '/', EncodingType: 'url', ContinuationToken: after }))
  const folder = prefix.slice(0, prefix.lastIndexOf('/') + 1)
  const entries = [
    ...(page.CommonPrefixes ?? []).map((p): Entry => ({ key: decodeKey(p.Prefix), folder: true })),
    ...(page.Contents ?? []).map((o: _Object): Entry => ({ key: decodeKey(o.Key), size: o.Size, etag: o.ETag, modified: o.LastModified, storageClass: o.StorageClass })),
  ].filter((e) => e.key !== folder) // the folder's own marker object
  return { entries: entries.sort(byKey), next: page.IsTruncated ? page.NextContinuationToken : undefined }
}

/** Lists a folder of a versioned bucket, including deleted objects. */
export async function listWithDeleted(s3: S3Client, bucket: string, prefix: string, after?: string): Promise<Page> {
  const [KeyMarker, VersionIdMarker] = after ? (JSON.parse(after) as string[]) : []
  const page = await s3.send(new ListObjectVersionsCommand({ Bucket: bucket, Prefix: prefix, Delimiter: '/', EncodingType: 'url', KeyMarker, VersionIdMarker }))
  const folders = (page.CommonPrefixes ?? []).map((p) => decodeKey(p.Prefix))
  const current = await withCurrentObjects(s3, bucket, prefix, folders)
  const entries = [
    ...folders.map((key): Entry => ({ key, folder: true, deleted: !current.has(key) })),
    ...(page.Versions ?? []).filter((v) => v.IsLatest).map((v): Entry => ({ key: decodeKey(v.Key), size: v.Size, etag: v.ETag, modified: v.LastModified, storageClass: v.StorageClass })),
    ...(page.DeleteMarkers ?? [])
      .filter((v) => v.IsLatest)
      .map((v): Entry => ({ key: decodeKey(v.Key), modified: v.LastModified, deleted: true })),
  ].filter((e) => e.key !== prefix || !prefix.endsWith('/')) // A folder's own marker is not one of its entries.
  return { entries: entries.sort(byKey), next: page.IsTruncated ? JSON.stringify([decodeKey(page.NextKeyMarker), page.NextVersionIdMarker].filter(Boolean)) : undefined }
}

/** Compares keys in the order of S3's listings, which is that of their UTF-8 bytes. */
function compareKeys(a: string, b: string): number {
  const [x, y] = [a, b].map((key) => new TextEncoder().encode(key))
  const i = x.findIndex((byte, i) => byte !== y[i])
  return i < 0 ? x.length - y.length : x[i] - (y[i] ?? -1)
}

/** Returns the folders of a listing's page that contain current objects. If the user may not list those, it returns all folders. */
async function withCurrentObjects(s3: S3Client, Bucket: string, Prefix: string, folders: string[]): Promise<Set<string>> {
  const found = new Set<string>()
  if (folders.length === 0) return found
  const range = { Bucket, Prefix, Delimiter: '/', StartAfter: folders[0].slice(0, -1) || undefined }
  const lastFolder = folders[folders.length - 1]
  try {
    let ContinuationToken: string | undefined
    do {
      const page = await s3.send(new ListObjectsV2Command({ ...range, EncodingType: 'url', ContinuationToken }))
      const prefixes = (page.CommonPrefixes ?? []).map((p) => decodeKey(p.Prefix))
      for (const key of prefixes) found.add(key)
      const lastKeys = [prefixes.at(-1) ?? '', decodeKey(page.Contents?.at(-1)?.Key)]
      ContinuationToken = lastKeys.some((key) => compareKeys(key, lastFolder) >= 0) ? undefined : page.NextContinuationToken
    } while (ContinuationToken)
    return found
  } catch (e) {
    if (failureOf(e).kind === 'denied') return new Set(folders)
    throw e
  }
}

/** A bucket's versioning status. It is unknown if the user may not read it, or if the request has failed. */
export type Versioning = 'Enabled' | 'Suspended' | 'Unversioned' | 'Unknown'

/** Reads a bucket's versioning status. It throws if a retry may succeed, so that a check does not take an outage for a change. */
export const readVersioning = (s3: S3Client, bucket: string): Promise<Versioning> =>
  s3.send(new GetBucketVersioningCommand({ Bucket: bucket })).then(
    ({ Status }) => Status ?? 'Unversioned',
    (error: unknown) => {
      if (isTransient(error)) throw error
      return 'Unknown'
    },
  )

/** Returns a presigned URL that allows reading an object until it expires. */
export function presignedURL(s3: S3Client, bucket: string, key: string, seconds: number, o: { version?: string; save?: boolean; as?: string; etag?: string } = {}): Promise<string> {
  const name = encodeURIComponent(key.split('/').pop() || 'object').replace(/['()*]/g, (c) => '%' + c.charCodeAt(0).toString(16).toUpperCase())
  const command = new GetObjectCommand({
    Bucket: bucket,
    Key: key,
    VersionId: o.version,
    ResponseContentType: o.as,
    // A preview must not come from the cache, because the object may have been replaced. A page
    // reuses an image even despite no-store, so the ETag makes the URL differ within the same second.
    ResponseCacheControl: o.as ? `no-store, etag=${o.etag ?? '""'}` : undefined,
    ResponseContentDisposition: o.save ? `attachment; filename*=UTF-8''${name}` : undefined,
    // A download has the stored bytes, which a browser would otherwise decompress.
    ResponseContentEncoding: o.save ? 'identity' : undefined,
  })
  return getSignedUrl(s3, command, { expiresIn: seconds })
}
