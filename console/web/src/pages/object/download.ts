import { HeadObjectCommand, type S3Client } from '@aws-sdk/client-s3'
import t from '#text/objects'
import type { AdminClient } from '../../api/admin'
import { Failure } from '../../api/failure'
import { presignedURL } from '../../api/objects'

/**
 * Lets the browser download an object of any size. Read access is checked first, because the user
 * would not see a rejected download.
 */
export async function download(s3: S3Client, bucket: string, key: string, version?: string) {
  await s3.send(new HeadObjectCommand({ Bucket: bucket, Key: key, VersionId: version }))
  save(key, await presignedURL(s3, bucket, key, 3600, { version, save: true }))
}

/** Has the browser save a folder, or the given keys and subfolders in it, as a ZIP file that the server streams. */
export async function downloadFolder(admin: AdminClient, bucket: string, prefix: string, keys: string[] = []) {
  const { url, objects } = await admin.archive(bucket, prefix, keys.map((key) => key.slice(prefix.length)))
  if (objects === 0) throw new Failure('missing', t.emptyFolder)
  save(prefix || bucket, url)
}

function save(title: string, url: string) {
  const frame = document.createElement('iframe')
  frame.hidden = true
  frame.title = title
  frame.src = url
  document.body.append(frame)
  setTimeout(() => frame.remove(), 60_000)
}
