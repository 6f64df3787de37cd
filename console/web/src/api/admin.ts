import { Sha256 } from '@aws-crypto/sha256-js'
import { HttpRequest } from '@smithy/protocol-http'
import { SignatureV4 } from '@smithy/signature-v4'
import common from '#text/common'
import t from '#text/objects'
import { endpoint, start } from '../start'
import type { GetResponses, PostRequests, PostResponses, TraceLine } from './schema'
import { clockFailure, Failure, failureOf, type Kind } from './failure'
import type { Keys } from './keys'
import { changeFailure, newAttempt } from './unconfirmed'
import { withoutControls } from './xml'

type Query = Record<string, string | string[]>
type HeaderValues = Record<string, string>
type Options = { region?: string; signal?: AbortSignal; headers?: HeaderValues }

/** The condition that a request creates an item, and replaces none. */
export const ifNew: HeaderValues = { 'if-none-match': '*' }

/** Returns the condition that an item still has a revision. A node of release 0.8.0 lists no revisions. */
export const ifRevision = (revision?: number): HeaderValues => (revision ? { 'if-match': `"${revision}"` } : {})

export const signer = (service: string, credentials: Keys | (() => Promise<Keys>), region = start.region) =>
  new SignatureV4({ service, region, credentials, sha256: Sha256, uriEscapePath: false })

/** Returns a request to the S3 address, for signing. */
export function requestTo(method: string, path: string, query: Query, body?: string, type = 'application/json') {
  const { protocol, hostname, port, host } = new URL(endpoint)
  const headers = { host, ...(body === undefined ? {} : { 'content-type': type }) }
  return new HttpRequest({ method, protocol, hostname, port: port ? Number(port) : undefined, path, query, headers, body })
}

const base = '/-/admin/v1/'
const search = (query: Query) =>
  new URLSearchParams(Object.entries(query).flatMap(([name, values]) => [values].flat().map((value) => [name, value]))).toString().replaceAll('+', '%20')

/** Matches the POST routes that store nothing. */
const checkRoute = /\/(preview|plan|try|check|test)$/

/** The codes of the errors that leave the outcome of a change open. The code is empty if the server has not responded. */
const indefiniteCodes = ['', 'outcome unknown', 'timeout', 'canceled', 'internal', 'SlowDown', 'RequestRepeated']

/** Matches the error of a node that does not support a field of a request, as during a rolling upgrade. */
const unknownField = /invalid request body: unknown field "(\w+)"/

const maxSelection = 48 << 10 // bytes of encoded names in a ZIP download's URL; the server accepts 64 KiB of headers

/** Calls the admin API. The path selects the request and response types, which are generated from admin/openapi.json. */
export class AdminClient {
  /** Whether any request has succeeded. If none has, a reverse proxy may block the admin API. */
  hasResponded = false

  constructor(private readonly keys: () => Promise<Keys>) {}

  get<P extends keyof GetResponses>(path: P, query: Record<string, string> = {}): Promise<GetResponses[P]> {
    return this.send('GET', path, query)
  }

  post<P extends keyof PostRequests>(path: P, body?: PostRequests[P]): Promise<PostResponses[P]> {
    return this.send('POST', path, {}, body ?? {})
  }

  /**
   * Sends a request that involves a secret. It is signed for a separate region, which gateways
   * cannot sign for. A node of release 0.8.0 ignores `headers` with a condition, so the caller must also check it first.
   */
  secret<P extends keyof PostRequests>(path: P, body: PostRequests[P], headers?: HeaderValues): Promise<PostResponses[P]> {
    return this.send('POST', path, {}, body, { region: 'ostraka-secrets', headers })
  }

  /**
   * Returns a presigned URL that downloads a folder as a ZIP file. If `item` is not empty, the file has only those objects and subfolders.
   * A dry run comes first, because a browser does not show why a download failed.
   */
  async archive(bucket: string, prefix: string, item: string[]): Promise<{ url: string; objects: number }> {
    if (search({ item }).length > maxSelection) throw new Failure('refused', t.selectionTooLarge)
    const query = { bucket, prefix, ...(item.length > 0 && { item }) }
    const { objects } = await this.send<{ objects: number }>('GET', 'archive', { ...query, dry_run: 'true' })
    const request = requestTo('GET', base + 'archive', { ...query, 'X-Amz-Content-Sha256': 'UNSIGNED-PAYLOAD' })
    request.headers['x-amz-content-sha256'] = 'UNSIGNED-PAYLOAD'
    const hidden = new Set(['x-amz-content-sha256'])
    const signed = await signer('s3', this.keys).presign(request, { expiresIn: 300, unhoistableHeaders: hidden, unsignableHeaders: hidden })
    return { url: `${endpoint}${signed.path}?${search(signed.query as Query)}`, objects }
  }

  /** Calls onLine for each line of a request trace, until the server ends it or the signal aborts it. */
  async trace(filter: Record<string, string>, signal: AbortSignal, onLine: (line: TraceLine) => void): Promise<void> {
    const response = await signedFetch(this.keys, 'GET', base + 'trace', filter, undefined, { signal })
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader()
    for (let partial = ''; reader; ) {
      const chunk = await reader.read().catch((e: Error) => {
        throw new Failure('unreachable', e.message)
      })
      if (chunk.done) return
      const lines = (partial + chunk.value).split('\n')
      partial = lines.pop() ?? ''
      for (const line of lines) onLine(JSON.parse(line) as TraceLine)
    }
  }

  private async send<T>(method: string, path: string, query: Query, body?: unknown, options?: Options): Promise<T> {
    const isChange = method === 'POST' && !checkRoute.test(path) && !(body as { dry_run?: boolean }).dry_run
    const headers = { ...options?.headers, ...(isChange && newAttempt()) }
    try {
      const response = await signedFetch(this.keys, method, base + path, query, JSON.stringify(body), { ...options, headers })
      const result = JSON.parse(await response.text()) as T
      this.hasResponded = true
      return result
    } catch (e) {
      const { code, message } = failureOf(e)
      const newField = unknownField.exec(message)?.[1]
      if (newField) throw new Failure('refused', common.olderNode(newField))

      const hasNoVerdict = indefiniteCodes.includes(code)
      throw isChange && hasNoVerdict ? changeFailure(e) : e
    }
  }
}

/** Sends a signed request to the S3 address, and returns the response if it is successful. */
export async function signedFetch(keys: () => Promise<Keys>, method: string, path: string, query: Query, body?: string, options: Options = {}) {
  const { region, signal } = options
  const unsigned = requestTo(method, path, query, body)
  Object.assign(unsigned.headers, options.headers)
  const request = await signer('s3', keys, region).sign(unsigned)
  const headers = { ...request.headers }
  delete headers.host // The browser sets this header.
  const parameters = search(query)
  let answer: Response
  try {
    answer = await fetch(endpoint + request.path + (parameters && '?' + parameters), { method, headers, body, cache: 'no-store', credentials: 'omit', signal })
  } catch (e) {
    throw new Failure('unreachable', (e as Error).message)
  }
  if (answer.ok) return answer
  const skewed = clockFailure(answer.status, answer.headers.get('Date'))
  if (skewed) throw skewed
  const text = await answer.text()
  if (text.startsWith('<?xml')) {
    const error = new DOMParser().parseFromString(withoutControls(text), 'application/xml')
    const field = (name: string) => error.querySelector(name)?.textContent ?? undefined
    throw failureOf({ Code: field('Code'), message: field('Message'), $metadata: { httpStatusCode: answer.status, requestId: field('RequestId') } })
  }
  let errorBody: { kind?: string; message?: string } = {}
  try {
    errorBody = JSON.parse(text).error ?? {}
  } catch {
    // A proxy may return its own error format.
  }
  if (answer.status === 404 && !errorBody.message) throw new Failure('refused', common.failed.notRouted)
  throw new Failure(kinds[answer.status] ?? (answer.status >= 500 ? 'unavailable' : 'refused'), errorBody.message ?? `${answer.status} ${answer.statusText}`, errorBody.kind)
}

const kinds: Record<number, Kind> = { 403: 'denied', 404: 'missing' }
