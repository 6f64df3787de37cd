import {
  AbortMultipartUploadCommand, ListMultipartUploadsCommand, ListObjectsV2Command, ListPartsCommand, type Part, type S3Client,
} from '@aws-sdk/client-s3'
import { failureOf, unlessDenied } from './failure'
import { decodeKey } from './objects'
import { changeFailure, wasRepeated } from './unconfirmed'

/** A multipart upload that was neither completed nor aborted. */
export type IncompleteUpload = { key: string; id: string; started?: Date }

export type UploadMarkers = { KeyMarker?: string; UploadIdMarker?: string }

/** Returns up to 1,000 incomplete uploads of a bucket, and the markers of the next page if there is one. */
export async function listUploads(s3: S3Client, Bucket: string, after?: UploadMarkers, abortSignal?: AbortSignal) {
  const page = await s3.send(new ListMultipartUploadsCommand({ Bucket, EncodingType: 'url', ...after }), { abortSignal })
  const uploads = (page.Uploads ?? []).map((u): IncompleteUpload => ({ key: decodeKey(u.Key), id: u.UploadId ?? '', started: u.Initiated }))
  const next: UploadMarkers = { KeyMarker: decodeKey(page.NextKeyMarker), UploadIdMarker: page.NextUploadIdMarker }
  return { uploads, next: page.IsTruncated ? next : undefined }
}

/** Returns all parts that an upload has stored. */
export async function listParts(s3: S3Client, Bucket: string, { key, id }: IncompleteUpload, abortSignal?: AbortSignal): Promise<Part[]> {
  const parts: Part[] = []
  let PartNumberMarker: string | undefined
  do {
    const page = await s3.send(new ListPartsCommand({ Bucket, Key: key, UploadId: id, PartNumberMarker }), { abortSignal })
    parts.push(...(page.Parts ?? []))
    PartNumberMarker = page.IsTruncated ? page.NextPartNumberMarker : undefined
  } while (PartNumberMarker)
  return parts
}

/** Aborts an upload, which deletes its parts. It returns false if the upload has already been completed or aborted. */
export async function abortUpload(s3: S3Client, Bucket: string, { key, id }: IncompleteUpload) {
  try {
    // The abort itself also succeeds for a completed upload.
    await unlessDenied(s3.send(new ListPartsCommand({ Bucket, Key: key, UploadId: id, MaxParts: 1 })))
    await s3.send(new AbortMultipartUploadCommand({ Bucket, Key: key, UploadId: id })).catch((e: unknown) => {
      // If a response is lost, the repetition finds the result of the first attempt.
      if (!wasRepeated(e) || failureOf(e).code !== 'NoSuchUpload') throw e
    })
    return true
  } catch (e) {
    if (failureOf(e).code !== 'NoSuchUpload') throw changeFailure(e)
    return false
  }
}

/**
 * Aborts an upload that another client may complete at any time. The server also accepts the abort of a
 * completed upload, so the outcome is uncertain unless the object is known to be unchanged.
 */
export async function abortForeignUpload(s3: S3Client, Bucket: string, upload: IncompleteUpload): Promise<'aborted' | 'ended' | 'uncertain'> {
  // Unlike HeadObject, a listing needs no SSE-C key.
  const describeObject = async () => {
    const page = await unlessDenied(s3.send(new ListObjectsV2Command({ Bucket, Prefix: upload.key, MaxKeys: 1, EncodingType: 'url' })))
    if (!page) return undefined
    const object = page.Contents?.find((o) => decodeKey(o.Key) === upload.key)
    return object ? `${object.ETag} ${object.LastModified?.getTime()}` : 'none'
  }
  const before = await describeObject()
  if (!(await abortUpload(s3, Bucket, upload))) return 'ended'
  const after = await describeObject().catch(() => undefined)
  return before !== undefined && after === before ? 'aborted' : 'uncertain'
}
