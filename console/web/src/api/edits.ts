// The rules for every form that saves something: creating never replaces, and an edit applies to
// the current state. S3 and IAM have no conditional writes for settings, so each form reads the
// current state immediately before it writes.

import { HeadObjectCommand, type HeadObjectCommandOutput, type S3Client } from '@aws-sdk/client-s3'
import t from '#text/common'
import { Failure, failureOf } from './failure'

export const same = (a: unknown, b: unknown) => JSON.stringify(a) === JSON.stringify(b)

/** Reports that another client has changed the value that the user is editing. */
export class ConcurrentChange extends Failure {
  constructor() {
    super('refused', t.concurrentChange)
  }
}

/** Throws if a new item would replace one of the existing items. */
export function requireUnused(name: string, existing: string[]) {
  if (existing.includes(name)) throw new Failure('refused', t.alreadyExists(name))
}

/** Throws if a value is no longer the one on which an edit is based. */
export function requireUnchanged<T>(before: T, current: T) {
  if (!same(before, current)) throw new ConcurrentChange()
}

/** Like requireUnchanged, for an item of the admin API. A node of release 0.8.0 lists no revision, so `fields` are compared instead. */
export function requireSameRevision<T extends { revision?: number }>(before: T, current: T | undefined, fields: (keyof T)[]) {
  const compared: (keyof T)[] = before.revision && current?.revision ? ['revision'] : fields
  const valuesOf = (item?: T) => item && compared.map((field) => item[field])
  requireUnchanged(valuesOf(before), valuesOf(current))
}

/**
 * Runs the steps of a change, and reports whether any has returned a response. If one fails after
 * that, the error has the given consequence. `hasChanged` is the result of the earlier steps, if any.
 */
export async function runInOrder(steps: (() => Promise<unknown>)[], consequence: string, hasChanged = false): Promise<boolean> {
  try {
    for (const step of steps) {
      const response = await step()
      hasChanged ||= response !== undefined
    }
  } catch (e) {
    const failure = failureOf(e) // It has a consequence of its own if the failed step may have taken effect.
    throw hasChanged ? failure.withConsequence(`${consequence} ${failure.consequence}`.trim()) : e
  }
  return hasChanged
}

/** Throws if a key has another object than the one that the user sees. */
export async function requireSameObject(s3: S3Client, Bucket: string, Key: string, shown: HeadObjectCommandOutput) {
  const identityOf = (o: HeadObjectCommandOutput) => [o.VersionId, o.ETag, o.LastModified]
  const current = await s3.send(new HeadObjectCommand({ Bucket, Key }))
  if (!same(identityOf(shown), identityOf(current))) throw new Failure('refused', t.objectReplaced).withConsequence(t.checkObject)
}

/**
 * Applies the user's edit, from `before` to `next`, to the current value of a setting. Lists keep
 * the items that another client has added, changed or removed. It throws if both have changed the
 * same item, or if the edit concerns anything but lists and the setting has changed at all.
 */
export function applyEdit<T extends object>(before: T, next: T, current: T): T {
  if (same(before, current) || same(next, current)) return next

  const merged = { ...current }
  for (const field of Object.keys(next) as (keyof T)[]) {
    const [from, to, now] = [before[field], next[field], current[field]]
    if (same(from, to)) continue
    if (!Array.isArray(from) || !Array.isArray(to) || !Array.isArray(now)) throw new ConcurrentChange()
    merged[field] = applyListEdit<Item>(from, to, now) as T[keyof T]
  }
  return merged
}

/** A tag or a rule. S3 has several spellings for the field that identifies it. */
type Item = { Key?: string; ID?: string; Id?: string; id?: string }

const idOf = (item: Item) => item.Key ?? item.ID ?? item.Id ?? item.id

function applyListEdit<I extends Item>(before: I[], next: I[], current: I[]): I[] {
  const contains = (list: I[], item: I) => list.some((other) => same(other, item))
  const removed = before.filter((item) => !contains(next, item))
  const added = next.filter((item) => !contains(before, item) && !contains(current, item))
  if (!removed.every((item) => contains(current, item))) throw new ConcurrentChange()

  const keptIDs = current.filter((item) => !contains(removed, item)).map(idOf)
  if (added.some((item) => idOf(item) && keptIDs.includes(idOf(item)))) throw new ConcurrentChange()

  // An edited item takes the position of its old value, because the order of CORS rules matters.
  // Both values follow the same number of items that the user has not touched.
  const isUntouched = (item: I) => contains(before, item) && contains(next, item)
  const positionIn = (list: I[], item: I) => list.slice(0, list.findIndex((other) => same(other, item))).filter(isUntouched).length
  const edited = current.flatMap((item) => {
    if (!contains(removed, item)) return [item]
    const index = added.findIndex((other) => positionIn(next, other) === positionIn(before, item))
    return index < 0 ? [] : added.splice(index, 1)
  })
  return [...edited, ...added]
}
