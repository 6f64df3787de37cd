// Read-only calls of the Iceberg REST catalog. The types contain only the fields that the console shows.
import { signedFetch } from './admin'
import { failureOf } from './failure'
import type { Session } from './session'

/** A 64-bit integer. It is a string if a number cannot represent it. */
export type ID = number | string

export type Field = { id: number; name: string; required?: boolean; type: FieldType; doc?: string }
export type FieldType =
  | string
  | { type: 'struct'; fields: Field[] }
  | { type: 'list'; 'element-id': number; element: FieldType; 'element-required'?: boolean }
  | { type: 'map'; 'key-id': number; key: FieldType; 'value-id': number; value: FieldType; 'value-required'?: boolean }
type Schema = { 'schema-id'?: number; fields: Field[] }
type PartitionField = { name: string; transform: string; 'source-id'?: number }
export type Snapshot = { 'snapshot-id': ID; 'timestamp-ms': number; summary?: Record<string, string> }

/** The metadata of a table or a view. Format version 1 may have only the singular forms of schemas and partition specs. */
export type Metadata = {
  'format-version': number
  location: string
  'last-updated-ms'?: number
  schema?: Schema
  schemas?: Schema[]
  'current-schema-id'?: number
  'partition-spec'?: PartitionField[]
  'partition-specs'?: { 'spec-id': number; fields: PartitionField[] }[]
  'default-spec-id'?: number
  properties?: Record<string, string>
  snapshots?: Snapshot[]
  'current-snapshot-id'?: ID | null
  refs?: Record<string, { 'snapshot-id': ID }>
  versions?: { 'version-id': number; 'schema-id': number; 'timestamp-ms': number; representations: { sql?: string; dialect?: string }[] }[]
  'current-version-id'?: number
}

export type Kind = 'namespace' | 'table' | 'view'
export type Child = { kind: Kind; name: string }

/** Separates the levels of a namespace, in requests and in the console's addresses. */
export const separator = '\x1f'

/** Parses JSON, and turns the integers that may not fit a number into strings. The pattern matches strings first to skip their contents. */
function parse<T>(text: string): T {
  const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g
  return JSON.parse(text.replace(tokens, (token) => (/^-?\d{16,}$/.test(token) ? `"${token}"` : token))) as T
}

const escape = (name: string) => encodeURIComponent(name).replace(/[!'()*]/g, (c) => '%' + c.charCodeAt(0).toString(16).toUpperCase())

async function get<T>(session: Session, path: string[], query: Record<string, string> = {}): Promise<T> {
  const response = await signedFetch(session.client.credentials, 'GET', '/_iceberg/v1/' + path.map(escape).join('/'), query)
  return parse<T>(await response.text())
}

/** Reports whether the catalog is enabled for a bucket. */
export async function isWarehouse(session: Session, bucket: string): Promise<boolean> {
  try {
    await get(session, ['config'], { warehouse: bucket })
    return true
  } catch (e) {
    if (failureOf(e).kind === 'missing') return false
    throw e
  }
}

export type Position = { kind: Kind; token: string }
export const firstPage: Position = { kind: 'namespace', token: '' }

/** Lists one page of a namespace's contents: first its namespaces, then its tables, then its views. The top level is ''. */
export async function listChildren(session: Session, bucket: string, namespace: string, { kind, token }: Position): Promise<{ children: Child[]; next?: Position }> {
  type Page = { namespaces?: string[][]; identifiers?: { name: string }[]; 'next-page-token'?: string | null }
  const query = { pageToken: token, pageSize: '1000' }
  const page =
    kind === 'namespace'
      ? await get<Page>(session, [bucket, 'namespaces'], { ...query, ...(namespace && { parent: namespace }) })
      : await get<Page>(session, [bucket, 'namespaces', namespace, kind + 's'], query)
  const names = page.namespaces?.map((levels) => levels[levels.length - 1]) ?? page.identifiers?.map((id) => id.name) ?? []
  const following = !namespace || kind === 'view' ? undefined : kind === 'table' ? 'view' : 'table'
  const more = page['next-page-token']
  return { children: names.map((name) => ({ kind, name })), next: more ? { kind, token: more } : following && { kind: following, token: '' } }
}

/** Loads the metadata of a table or a view. */
export const load = (session: Session, bucket: string, namespace: string, { kind, name }: Child) =>
  get<{ 'metadata-location'?: string; metadata: Metadata }>(session, [bucket, 'namespaces', namespace, kind + 's', name])
