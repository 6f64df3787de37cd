// A change that gets no definite response may still have taken effect. The console says so, and does
// not send it again: a repetition could create a second key, or report the first one's result as an error.

import type { IAMClient } from '@aws-sdk/client-iam'
import type { S3Client } from '@aws-sdk/client-s3'
import t from '#text/common'
import { failureOf, isTransient } from './failure'

/**
 * Returns the error of a change. If the change may have taken effect, the result says so. That includes
 * SlowDown, which the server also returns if it does not know the outcome, and the rejection of a
 * request that the SDK has repeated. Without `consequence`, an error keeps the one that it has.
 */
export function changeFailure(error: unknown, consequence?: string): unknown {
  return isTransient(error) || wasRepeated(error) ? asUnconfirmed(error, consequence) : error
}

/** Returns an error that says that its change may have taken effect. */
export function asUnconfirmed(error: unknown, consequence?: string) {
  const failure = failureOf(error)
  return failure.withConsequence(consequence ?? (failure.consequence || t.unconfirmed), true)
}

/** Reports whether the SDK has sent a request more than once. `response` is its result or its error. */
export const wasRepeated = (response: unknown) => ((response as { $metadata?: { attempts?: number } }).$metadata?.attempts ?? 1) > 1

/** Returns the message for a failed condition. `unchanged` says that nothing was changed, which is unknown if the request was repeated. */
export const unmetCondition = (response: unknown, unchanged: string) => (wasRepeated(response) ? t.unconfirmedRepeat : unchanged)

/** Returns the header by which the server rejects a browser's own repetition of a request. The SDK adds it to its requests. */
export const newAttempt = () => ({ 'amz-sdk-invocation-id': crypto.getRandomValues(new Uint32Array(4)).join('-') })

export const readCommand = /^(Get|Head|List|Simulate)/

/** Runs the attempt of an SDK command. The SDK does not retry the errors that changeFailure replaces. */
async function attempt<T>(command: string, send: () => Promise<T>): Promise<T> {
  try {
    return await send()
  } catch (e) {
    if (readCommand.test(command)) throw e
    throw changeFailure(e, command === 'CreateAccessKeyCommand' ? t.unconfirmedKey : t.unconfirmed)
  }
}

const aroundEachAttempt = { step: 'finalizeRequest', priority: 'low' } as const

/** Makes a client send each change only once. */
export function sendIAMChangesOnce(iam: IAMClient): IAMClient {
  iam.middlewareStack.add((next, { commandName = '' }) => (args) => attempt(commandName, () => next(args)), aroundEachAttempt)
  return iam
}

type Input = {
  IfMatch?: string
  IfNoneMatch?: string
  IfMatchLastModifiedTime?: Date
  Delete?: { Objects: { ETag?: string; VersionId?: string }[] }
}

/** Reports whether the repetition of a command cannot undo another client's write, because it concerns one upload or has a condition. */
function isRepeatable(command: string, input: Input): boolean {
  if (/^(UploadPart(Copy)?|\w+MultipartUpload)Command$/.test(command)) return true
  if (input.Delete) return input.Delete.Objects.every((o) => o.ETag || (o.VersionId && o.VersionId !== 'null'))
  return !!(input.IfMatch || input.IfNoneMatch || input.IfMatchLastModifiedTime)
}

/** Makes a client send each change only once, unless a repetition is safe. */
export function sendS3ChangesOnce(s3: S3Client): S3Client {
  s3.middlewareStack.add(
    (next, { commandName = '' }) =>
      (args) => (isRepeatable(commandName, args.input as Input) ? next(args) : attempt(commandName, () => next(args))),
    aroundEachAttempt,
  )
  return s3
}
