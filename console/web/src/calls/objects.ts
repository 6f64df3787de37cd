import {
  type _Object,
  DeleteObjectCommand,
  DeleteObjectsCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
  type S3Client,
} from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { Failure } from './failure'

/** A row of a folder: a folder in it, or an object. */
export type Entry = {
  key: string
  folder?: boolean
  size?: number
  modified?: Date
  storageClass?: string
  /** The version that deletes the object; undefined: it is there. */
  deletedBy?: string
  /** In a listing as of an earlier time: the version from that time, and how the current version compares with it. */
  version?: string
  since?: 'unchanged' | 'same' | 'overwritten' | 'deleted'
}

export type Page = { entries: Entry[]; next?: string }

// Keys may have characters that XML cannot, so that they are asked for as in addresses.
export const plain = (s = '') => decodeURIComponent(s.replaceAll('+', '%20'))

export const byKey = (a: Entry, b: Entry) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0)

/** A thousand entries of a folder, or of what in it begins with more. */
export async function listFolder(s3: S3Client, bucket: string, prefix: string, after?: string): Promise<Page> {
  const page = await s3.send(new ListObjectsV2Command({ Bucket: bucket, Prefix: prefix, Delimiter: '/', EncodingType: 'url', ContinuationToken: after }))
  const folder = prefix.slice(0, prefix.lastIndexOf('/') + 1)
  const entries = [
    ...(page.CommonPrefixes ?? []).map((p): Entry => ({ key: plain(p.Prefix), folder: true })),
    ...(page.Contents ?? []).map((o: _Object): Entry => ({ key: plain(o.Key), size: o.Size, modified: o.LastModified, storageClass: o.StorageClass })),
  ].filter((e) => e.key !== folder) // which stands for the folder itself
  return { entries: entries.sort(byKey), next: page.IsTruncated ? page.NextContinuationToken : undefined }
}

/** The same with the objects that were deleted in a bucket that keeps versions. */
export async function listWithDeleted(s3: S3Client, bucket: string, prefix: string, after?: string): Promise<Page> {
  const [KeyMarker, VersionIdMarker] = after ? (JSON.parse(after) as string[]) : []
  const page = await s3.send(new ListObjectVersionsCommand({ Bucket: bucket, Prefix: prefix, Delimiter: '/', EncodingType: 'url', KeyMarker, VersionIdMarker }))
  const entries = [
    ...(page.CommonPrefixes ?? []).map((p): Entry => ({ key: plain(p.Prefix), folder: true })),
    ...(page.Versions ?? []).filter((v) => v.IsLatest).map((v): Entry => ({ key: plain(v.Key), size: v.Size, modified: v.LastModified, storageClass: v.StorageClass })),
    ...(page.DeleteMarkers ?? []).filter((v) => v.IsLatest).map((v): Entry => ({ key: plain(v.Key), modified: v.LastModified, deletedBy: v.VersionId })),
  ].filter((e) => e.key !== prefix || !prefix.endsWith('/')) // A folder's own marker is not one of its entries.
  return { entries: entries.sort(byKey), next: page.IsTruncated ? JSON.stringify([plain(page.NextKeyMarker), page.NextVersionIdMarker].filter(Boolean)) : undefined }
}

/** Deletes objects, and folders with their contents, until stop is aborted. It returns the number of deleted objects. */
export async function remove(s3: S3Client, bucket: string, entries: Entry[], stop: AbortSignal, progress: (deleted: number) => void): Promise<number> {
  let gone = 0
  const some = async (keys: string[]) => {
    for (let i = 0; i < keys.length && !stop.aborted; i += 1000) {
      const objects = keys.slice(i, i + 1000).map((Key) => ({ Key }))
      const { Errors } = await s3.send(new DeleteObjectsCommand({ Bucket: bucket, Delete: { Objects: objects, Quiet: true } }))
      if (Errors?.length) {
        const [first] = Errors
        throw new Failure(first.Code === 'AccessDenied' ? 'denied' : 'refused', `${first.Key}: ${first.Message}`, first.Code)
      }
      progress((gone += objects.length))
    }
  }
  await some(entries.filter((e) => !e.folder).map((e) => e.key))
  for (const folder of entries.filter((e) => e.folder)) {
    for (let after: string | undefined; !stop.aborted; ) {
      const page = await s3.send(new ListObjectsV2Command({ Bucket: bucket, Prefix: folder.key, EncodingType: 'url', ContinuationToken: after }))
      await some((page.Contents ?? []).map((o) => plain(o.Key)))
      if (!(after = page.IsTruncated ? page.NextContinuationToken : undefined)) break
    }
  }
  return gone
}

/** Brings an object back that was deleted: its delete marker goes. */
export const bringBack = (s3: S3Client, bucket: string, key: string, marker: string) => s3.send(new DeleteObjectCommand({ Bucket: bucket, Key: key, VersionId: marker }))

/** An address that anybody can read an object by until it ends. */
export function link(s3: S3Client, bucket: string, key: string, seconds: number, o: { version?: string; save?: boolean; as?: string } = {}): Promise<string> {
  const name = encodeURIComponent(key.split('/').pop() || 'object').replace(/['()*]/g, (c) => '%' + c.charCodeAt(0).toString(16).toUpperCase())
  return getSignedUrl(
    s3,
    new GetObjectCommand({ Bucket: bucket, Key: key, VersionId: o.version, ResponseContentType: o.as, ResponseContentDisposition: o.save ? `attachment; filename*=UTF-8''${name}` : undefined }),
    { expiresIn: seconds },
  )
}
