// One error type for the failures of all APIs.

import t from '#text/common'
import { maxSkew, skewOf } from './clock'

export type Kind =
  | 'unreachable'
  | 'denied'
  | 'unsigned'
  | 'expired'
  | 'missing'
  | 'unavailable'
  | 'refused'
  | 'provider'
  | 'password'
  | 'quota'
  | 'clock'

export class Failure extends Error {
  constructor(
    readonly kind: Kind,
    message: string,
    readonly code = '',
    readonly requestId = '',
    /** What the failure means for the user's change. If it is set, the page may be out of date, and is reloaded. */
    readonly consequence = '',
    /** True if the change may have taken effect nevertheless. */
    readonly isUnconfirmed = false,
  ) {
    super(message)
  }

  withConsequence(consequence: string, isUnconfirmed = this.isUnconfirmed): Failure {
    return new Failure(this.kind, this.message, this.code, this.requestId, consequence, isUnconfirmed)
  }
}

const unsigned = ['InvalidAccessKeyId', 'SignatureDoesNotMatch', 'InvalidClientTokenId', 'IncompleteSignature', 'InvalidToken']
const expired = ['ExpiredToken', 'ExpiredTokenException', 'RequestExpired']

/** Matches the SDK's messages for a response that has no error document. */
const sdkPlaceholder = /^Unknown(Error)?$|Deserialization error/

type ClientError = {
  name?: string
  message?: string
  Code?: string
  code?: string
  $metadata?: { httpStatusCode?: number; requestId?: string }
  $response?: { headers: Record<string, string | undefined> }
}

/** Reports whether an error of the SDK has a response that is not the server's. The server's errors are XML, or have a request ID. */
const isFromProxy = ({ $response, $metadata }: ClientError = {}) => !!$response && !$metadata?.requestId && !$response.headers['content-type']?.includes('xml')

/** Converts an error from the SDK, the admin client or the browser to a Failure. */
export function failureOf(error: unknown): Failure {
  if (error instanceof Failure) return error
  const e = error as ClientError | undefined
  const status = e?.$metadata?.httpStatusCode
  if (status === 404 && isFromProxy(e)) return new Failure('refused', t.failed.notRouted)

  let code = e?.Code ?? e?.code ?? e?.name ?? ''
  let message = e?.message || code
  if (status !== undefined && sdkPlaceholder.test(message)) {
    code = ''
    message = t.failed.withoutMessage[status] ?? t.failed.status(status)
  }

  const withKind = (kind: Kind) => new Failure(kind, message, code, e?.$metadata?.requestId)
  if (status === undefined) {
    // The browser gives no details about a request that got no response.
    return e?.name === 'TypeError' || e?.name === 'TimeoutError' ? new Failure('unreachable', e.message ?? '') : withKind('refused')
  }
  if (unsigned.includes(code)) return withKind('unsigned')
  if (expired.includes(code)) return withKind('expired')
  if (code === 'QuotaExceeded') return withKind('quota')
  if (code === 'RequestTimeTooSkewed') return withKind('clock')
  if (status === 403 || code === 'AccessDenied') return withKind('denied')
  if (status === 404) return withKind('missing')
  if (status >= 500) return withKind('unavailable')
  return withKind('refused')
}

/**
 * Returns a failure if a response rejects a request because this device's clock is wrong. The admin API and presigned URLs have no error
 * code for that, so the response's Date header decides.
 */
export function clockFailure(status: number, date: string | null): Failure | undefined {
  return status === 403 && Math.abs(skewOf(date) ?? 0) > maxSkew ? new Failure('clock', '') : undefined
}

/** Reports whether a retry may succeed. */
export const isTransient = (error: unknown) => ['unreachable', 'unavailable'].includes(failureOf(error).kind)

/**
 * Returns the result of a call, or `none` if it fails with the code that means "not configured".
 * Other failures are rethrown.
 */
export async function orNone<T, N>(call: Promise<T>, code: string, none: N): Promise<T | N> {
  try {
    return await call
  } catch (e) {
    if (failureOf(e).code === code) return none
    throw e
  }
}

/** Returns the result of a call, or undefined if the user lacks the permission for it. */
export const unlessDenied = <T>(call: Promise<T>) => unless('denied', call)

/** Returns the result of a call, or undefined if the resource does not exist. */
export const unlessMissing = <T>(call: Promise<T>) => unless('missing', call)

async function unless<T>(kind: Kind, call: Promise<T>): Promise<T | undefined> {
  try {
    return await call
  } catch (e) {
    if (failureOf(e).kind !== kind) throw e
  }
}
