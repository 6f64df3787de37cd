import { ListObjectVersionsCommand, type ListObjectVersionsCommandInput, type ObjectVersion, type S3Client } from '@aws-sdk/client-s3'
import { isTransient } from './failure'
import { byKey, type Entry, type Page, decodeKey } from './objects'
import type { Session } from './session'

/** A version or a delete marker. */
export type Listed = ObjectVersion & { marker?: boolean }

/** Identifies the data of a version. It is empty for a delete marker. */
const contentOf = (v: Listed) => (v.marker ? '' : `${v.Size} ${v.ETag}`)

/** Lists one page of versions and delete markers in the server's order: by key, and newest first. */
export async function listVersions(s3: S3Client, input: ListObjectVersionsCommandInput) {
  // The SDK returns versions and delete markers in separate lists. Their times can be equal or out of order, so the order is read from the XML.
  let elements: string[] = []
  const command = new ListObjectVersionsCommand(input)
  command.middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args)
      const response = result.response as { body: BodyInit }
      const xml = await new Response(response.body).text()
      elements = xml.match(/<(Version|DeleteMarker)>/g) ?? []
      response.body = new Blob([xml]).stream()
      return result
    },
    { step: 'deserialize', priority: 'low' },
  )
  const { Versions = [], DeleteMarkers = [], ...page } = await s3.send(command)
  const listed = elements.map((e): Listed => (e === '<Version>' ? { ...Versions.shift() } : { ...DeleteMarkers.shift(), marker: true }))
  return { ...page, listed }
}

/** Lists the versions and delete markers of one key, newest first. It stops when it has `limit` of them. */
export async function listVersionsOf(s3: S3Client, Bucket: string, key: string, limit = Infinity): Promise<Listed[]> {
  const versions: Listed[] = []
  let markers = {}
  for (;;) {
    // A key is listed before all other keys that have it as their prefix.
    const page = await listVersions(s3, { Bucket, Prefix: key, EncodingType: 'url', ...markers })
    versions.push(...page.listed.filter((v) => decodeKey(v.Key) === key))

    const continues = page.IsTruncated && decodeKey(page.NextKeyMarker) === key && page.NextVersionIdMarker
    if (!continues || versions.length >= limit) return versions
    markers = { KeyMarker: key, VersionIdMarker: page.NextVersionIdMarker }
  }
}

/**
 * Lists one page of a folder as it was at a time. As in a rewind, each key has its newest version from before that time. Subfolders are listed if
 * they contain any version, because checking them would mean reading all their versions. A page can be empty and still have a successor.
 */
export async function listAsOf({ s3, admin }: Session, bucket: string, prefix: string, asof: string, after?: string): Promise<Page> {
  const [KeyMarker, VersionIdMarker, carried] = after ? (JSON.parse(after) as string[]) : []
  const page = await listVersions(s3, { Bucket: bucket, Prefix: prefix, Delimiter: '/', EncodingType: 'url', KeyMarker, VersionIdMarker })
  const found = new Map<string, Listed>()
  const latest = new Map([[KeyMarker, carried]]) // A key's versions can span pages.
  const second = Math.floor(Date.parse(asof) / 1000)
  const isFractional = /\.\d*[1-9]/.test(asof)

  /** Listings have whole seconds, so within the second of `asof`, a dry run of a rewind decides. */
  const wasCurrent = async (key: string, v: Listed) => {
    const written = Math.floor((v.LastModified?.getTime() ?? Infinity) / 1000)
    if (written !== second || !isFractional) return written < second

    const preview = await admin.post('rewinds/preview', { bucket, prefix: key, to: asof, times: 'original' }).catch((error: unknown) => {
      if (isTransient(error)) throw error
    })
    const changed = preview?.keys?.find((k) => k.key === key)
    return changed ? changed.version_id === v.VersionId : !!preview && latest.get(key) === contentOf(v)
  }
  for (const v of page.listed) {
    const key = decodeKey(v.Key)
    if (v.IsLatest) latest.set(key, contentOf(v))
    if (!found.has(key) && (await wasCurrent(key, v))) found.set(key, v)
  }
  const since = (key: string, v: Listed) => (v.IsLatest ? 'unchanged' : latest.get(key) === contentOf(v) ? 'same' : latest.get(key) ? 'overwritten' : 'deleted')
  const folder = prefix.slice(0, prefix.lastIndexOf('/') + 1)
  const entries = [
    ...(page.CommonPrefixes ?? []).map((p): Entry => ({ key: decodeKey(p.Prefix), folder: true })),
    ...[...found]
      .filter(([, v]) => !v.marker)
      .map(([key, v]): Entry => ({ key, size: v.Size, etag: v.ETag, modified: v.LastModified, version: v.VersionId, since: since(key, v) })),
  ].filter((e) => e.key !== folder)
  // If the last key's version has been found, the next page skips the key's older versions.
  const last = decodeKey(page.NextKeyMarker)
  const next = found.has(last) || !page.NextVersionIdMarker ? [last] : [last, page.NextVersionIdMarker, latest.get(last) ?? '']
  return { entries: entries.sort(byKey), next: page.IsTruncated ? JSON.stringify(next) : undefined }
}
