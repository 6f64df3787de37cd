// The checks and the steps that protect a bucket against ransomware.

import {
  GetBucketVersioningCommand,
  GetObjectLockConfigurationCommand,
  type LifecycleRule,
  ListObjectVersionsCommand,
  PutBucketVersioningCommand,
  PutObjectLockConfigurationCommand,
} from '@aws-sdk/client-s3'
import t from '#text/protect'
import { requireUnchanged, same } from './edits'
import { Failure, orNone } from './failure'
import { readStoredLifecycle, withFilter, writeLifecycle } from './lifecycle'
import { arn, requirePermissions } from './permissions'
import type { UndoWindow } from './schema'
import type { Session } from './session'

export const defaultUndoDays = 30
export const maxUndoDays = 3650

/** The state of a bucket that can be protected. */
export type Protection = {
  versioned: boolean
  locked: boolean
  window?: UndoWindow
  /** The destinations of the rules that must be replaced, because the bucket is unversioned. */
  mirrors: string[]
  /** The lifecycle rules as they are stored. */
  rules: LifecycleRule[]
  /** The reason why the lifecycle rule could delete history that the user wants to keep. */
  history?: 'hasHistory' | 'mayHaveHistory' | 'hasRule'
}

export type Choices = { days: number; cleanUp: boolean }

export type Step = 'versioning' | 'mirror' | 'lock' | 'window' | 'cleanUp'

const coversOldVersions = (rule: LifecycleRule) => !!(rule.NoncurrentVersionExpiration || rule.NoncurrentVersionTransitions?.length)

/** Reports whether a rule must be converted to have a Filter before another rule can be added. */
export const needsConversion = (rule: LifecycleRule) => !rule.Filter

/** Throws if the clean-up rule would convert or override a rule that the dialog has not taken into account. */
function requireSeenRules(shown: Protection, current: LifecycleRule[]) {
  const affected = current.filter((rule) => needsConversion(rule) || coversOldVersions(rule))
  if (!affected.every((rule) => shown.rules.some((other) => same(other, rule)))) throw new Failure('refused', t.newHistory)
}

async function isLocked({ s3 }: Session, Bucket: string): Promise<boolean> {
  const lock = await orNone(s3.send(new GetObjectLockConfigurationCommand({ Bucket })), 'ObjectLockConfigurationNotFoundError', undefined)
  return lock?.ObjectLockConfiguration?.ObjectLockEnabled === 'Enabled'
}

/** Returns a bucket's undo window, and throws if the server would reject a strict one. */
async function checkWindow({ admin }: Session, bucket: string): Promise<UndoWindow | undefined> {
  const { windows } = await admin.post('undo-windows/set', { bucket, days: defaultUndoDays, strict: true, dry_run: true })
  return windows?.find((w) => w.bucket === bucket)
}

/** Reads the state of a bucket, and throws if the server would reject a step. It changes nothing. */
export async function checkProtection(session: Session, bucket: string): Promise<Protection> {
  const { s3, admin } = session
  await requirePermissions(admin, ['s3:PutBucketVersioning', 's3:PutBucketObjectLockConfiguration', 's3:PutLifecycleConfiguration'], arn(bucket))
  const [versioning, locked, lifecycle, usable, window] = await Promise.all([
    s3.send(new GetBucketVersioningCommand({ Bucket: bucket })),
    isLocked(session, bucket),
    readStoredLifecycle(s3, bucket),
    admin.get('buckets/mine'),
    checkWindow(session, bucket),
  ])
  if (usable.buckets?.some((b) => b.bucket === bucket && b.read_only)) throw new Failure('refused', t.importing)

  const state: Protection = {
    versioned: versioning.Status === 'Enabled',
    locked,
    window,
    mirrors: versioning.Status ? [] : await checkMirrors(session, bucket),
    rules: lifecycle.rules,
  }
  if (lifecycle.rules.some(coversOldVersions)) state.history = 'hasRule'
  else if (versioning.Status) state.history = await findHistory(session, bucket)
  return state
}

/** Returns the destinations of an unversioned bucket, and throws if one cannot receive versions. */
async function checkMirrors({ admin }: Session, bucket: string): Promise<string[]> {
  const { buckets } = await admin.get('replication', { bucket })
  const destinations = buckets?.[0]?.destinations?.map((d) => d.destination) ?? []
  if (destinations.length > 0) await admin.post('replication/enable-versioning', { bucket, dry_run: true })
  return destinations
}

/** Looks for noncurrent versions. The usage counters can lag, so only a complete listing proves that there are none. */
async function findHistory({ s3 }: Session, Bucket: string): Promise<Protection['history']> {
  const page = await s3.send(new ListObjectVersionsCommand({ Bucket, EncodingType: 'url' }))
  if (page.Versions?.some((v) => !v.IsLatest)) return 'hasHistory'
  return page.IsTruncated ? 'mayHaveHistory' : undefined
}

/** Returns the steps that remain, in their order. */
export function stepsFor({ versioned, mirrors, locked, window }: Protection, { days, cleanUp }: Choices): Step[] {
  const steps: Step[] = []
  if (!versioned) steps.push(mirrors.length > 0 ? 'mirror' : 'versioning')
  if (!locked) steps.push('lock')
  if (!window?.strict || window.pending || window.days < days) steps.push('window')
  if (cleanUp) steps.push('cleanUp') // Without the window, the rule would delete versions after one day.
  return steps
}

/**
 * Checks the bucket again, runs the remaining steps, and returns the window's length and the server's advice.
 * `shown` is the state that the user has seen.
 */
export async function protect(session: Session, bucket: string, shown: Protection, choices: Choices) {
  const { s3, admin } = session
  const state = await checkProtection(session, bucket)
  const hasUnseenHistory = state.history && state.history !== shown.history
  if (choices.cleanUp && hasUnseenHistory) throw new Failure('refused', t.newHistory)
  if (choices.cleanUp) requireSeenRules(shown, state.rules)
  const replacedBySteps = ({ mirrors, window }: Protection) => [mirrors, window?.days, window?.pending]
  requireUnchanged(replacedBySteps(shown), replacedBySteps(state))

  let days = state.window?.days ?? 0
  let advice: string[] = []
  // The earlier steps can take long, so each step reads the setting that it would replace.
  const actions: Record<Step, () => Promise<unknown>> = {
    versioning: () => s3.send(new PutBucketVersioningCommand({ Bucket: bucket, VersioningConfiguration: { Status: 'Enabled' } })),
    // The server completes this request even if the browser is closed, so the bucket cannot lose its rules.
    mirror: () => admin.post('replication/enable-versioning', { bucket }),
    lock: async () => {
      if (await isLocked(session, bucket)) return
      await s3.send(new PutObjectLockConfigurationCommand({ Bucket: bucket, ObjectLockConfiguration: { ObjectLockEnabled: 'Enabled' } }))
    },
    window: async () => {
      days = Math.max(choices.days, (await checkWindow(session, bucket))?.days ?? 0)
      advice = (await admin.post('undo-windows/set', { bucket, days, strict: true })).advice ?? []
    },
    cleanUp: () => addCleanUpRule(session, bucket, shown),
  }
  for (const step of stepsFor(state, choices)) await actions[step]()
  return { days, advice }
}

function isCleanUpRule(rule: LifecycleRule) {
  const { Status, Filter, NoncurrentVersionExpiration: expiration, Expiration } = withFilter(rule)
  const coversAll = Object.values(Filter ?? {}).every((condition) => !condition)
  const deletesVersions = expiration?.NoncurrentDays === 1 && !expiration.NewerNoncurrentVersions
  return Status === 'Enabled' && coversAll && deletesVersions && !!Expiration?.ExpiredObjectDeleteMarker
}

/** Adds a rule that deletes each noncurrent version as soon as the window releases it. The other rules stay. */
async function addCleanUpRule({ s3 }: Session, bucket: string, shown: Protection) {
  const { rules, smallest } = await readStoredLifecycle(s3, bucket)
  if (rules.some(isCleanUpRule)) return // An earlier attempt has added it.
  requireSeenRules(shown, rules)

  let ID = 'cleanup'
  for (let n = 2; rules.some((r) => r.ID === ID); n++) ID = `cleanup-${n}`
  const rule: LifecycleRule = {
    ID,
    Status: 'Enabled',
    Filter: { Prefix: '' },
    NoncurrentVersionExpiration: { NoncurrentDays: 1 },
    Expiration: { ExpiredObjectDeleteMarker: true },
  }
  await writeLifecycle(s3, bucket, { rules: [...rules.map(withFilter), rule], smallest })
}
