import { signedFetch } from './admin'
import { type Entry, decodeKey } from './objects'
import type { Session } from './session'

/** The conditions of a search, as the query parameters of the server's SearchObjects extension. */
export type Conditions = Partial<Record<'name' | 'min-size' | 'max-size' | 'modified-since' | 'modified-before' | 'tag' | 'meta', string>>

export type SearchPage = { entries: Entry[]; scanned: number; next?: string }

/** Examines the next keys of a folder and its subfolders. A page can be empty although more matches follow. */
export async function searchFolder(session: Session, bucket: string, prefix: string, conditions: Conditions, token: string | undefined, signal: AbortSignal): Promise<SearchPage> {
  const query = { 'ostraka-search': '', 'encoding-type': 'url', prefix, ...conditions, ...(token && { 'continuation-token': token }) }
  const response = await signedFetch(session.client.credentials, 'GET', `/${encodeURIComponent(bucket)}/`, query, undefined, { signal })
  const result = new DOMParser().parseFromString(await response.text(), 'application/xml').documentElement
  const field = (of: Element, name: string) => of.getElementsByTagName(name)[0]?.textContent ?? undefined
  const entries = [...result.getElementsByTagName('Contents')].map((o): Entry => ({ key: decodeKey(field(o, 'Key')), size: Number(field(o, 'Size')), etag: field(o, 'ETag'), modified: new Date(field(o, 'LastModified') ?? 0) }))
  // Folder markers are omitted. As folders, they would extend a selection to objects that do not match.
  return { entries: entries.filter((e) => !e.key.endsWith('/')), scanned: Number(field(result, 'ScannedCount')), next: field(result, 'NextContinuationToken') }
}
