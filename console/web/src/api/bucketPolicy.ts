// Bucket policies, and the steps that make one folder public.

import {
  GetBucketPolicyCommand,
  GetBucketPolicyStatusCommand,
  GetPublicAccessBlockCommand,
  type PublicAccessBlockConfiguration,
  PutBucketPolicyCommand,
  PutPublicAccessBlockCommand,
  type S3Client,
} from '@aws-sdk/client-s3'
import t from '#text/publicFolder'
import { requireUnchanged, same } from './edits'
import { Failure, failureOf, orNone } from './failure'
import { keysUnder } from './folders'
import { arn, requirePermissions } from './permissions'
import type { Session } from './session'
import { changeFailure } from './unconfirmed'

export type OneOrMany = string | string[]
export type Statement = {
  Effect?: string
  Principal?: '*' | Record<string, OneOrMany>
  NotPrincipal?: '*' | Record<string, OneOrMany>
  Action?: OneOrMany
  NotAction?: OneOrMany
  Resource?: OneOrMany
  NotResource?: OneOrMany
  Condition?: Record<string, Record<string, OneOrMany>>
}
export type PolicyDocument = { Version?: string; Statement?: Statement | Statement[] }

export const list = <T>(of: T | T[] | undefined): T[] => (of === undefined ? [] : Array.isArray(of) ? of : [of])

/** Returns a bucket's policy, or undefined if it has none. */
export async function readPolicy(s3: S3Client, Bucket: string): Promise<PolicyDocument | undefined> {
  const stored = await orNone(s3.send(new GetBucketPolicyCommand({ Bucket })), 'NoSuchBucketPolicy', undefined)
  return stored?.Policy ? (JSON.parse(stored.Policy) as PolicyDocument) : undefined
}

/** Returns a bucket's Block Public Access settings. */
export async function readBlock(s3: S3Client, Bucket: string): Promise<PublicAccessBlockConfiguration> {
  const request = s3.send(new GetPublicAccessBlockCommand({ Bucket }))
  const stored = await orNone(request, 'NoSuchPublicAccessBlockConfiguration', undefined)
  return stored?.PublicAccessBlockConfiguration ?? {}
}

/** The state of a bucket in which a folder can be made public. */
export type PublicFolderPlan = {
  policy?: PolicyDocument
  block: PublicAccessBlockConfiguration
  /** The existing statements that Block Public Access suspends, and that would take effect. */
  unblocked: Statement[]
}

export const blocksPolicies = (block: PublicAccessBlockConfiguration) => !!(block.BlockPublicPolicy || block.RestrictPublicBuckets)

/** Reads the state of a bucket, and throws if the server would reject a step. It changes nothing. */
export async function planPublicFolder(session: Session, bucket: string): Promise<PublicFolderPlan> {
  const { s3, admin, account } = session
  const [policy, block, usable] = await Promise.all([readPolicy(s3, bucket), readBlock(s3, bucket), admin.get('buckets/mine')])

  const state = usable.buckets?.find((b) => b.bucket === bucket)
  if (state?.account_blocks_public_policy) throw new Failure('refused', t.accountBlocks)
  if (state?.closed) throw new Failure('refused', t.closed)
  const actions = ['s3:GetBucketPolicyStatus', 's3:PutBucketPolicy']
  if (blocksPolicies(block)) actions.push('s3:PutBucketPublicAccessBlock')
  await requirePermissions(admin, actions, arn(bucket))

  // RestrictPublicBuckets has an effect only while the policy is public. It then suspends every
  // grant to a principal outside the account, including those to single accounts.
  if (!policy || !block.RestrictPublicBuckets) return { policy, block, unblocked: [] }
  const { PolicyStatus } = await s3.send(new GetBucketPolicyStatusCommand({ Bucket: bucket }))
  const statements = PolicyStatus?.IsPublic ? list(policy.Statement) : []
  return { policy, block, unblocked: statements.filter((s) => s.Effect === 'Allow' && reachesOutside(s, account)) }
}

/** Reports whether a statement may apply to a principal other than a service or the account's own. */
function reachesOutside({ Principal }: Statement, account: string): boolean {
  if (!Principal || Principal === '*') return true
  const isOwn = (name: string) => name === account || name.split(':')[4] === account
  return Object.entries(Principal).some(([kind, names]) => kind !== 'Service' && !list(names).every(isOwn))
}

/** Lets everyone download the objects with a prefix, if the bucket is still as the user has seen it. */
export async function makeFolderPublic(session: Session, Bucket: string, prefix: string, shown: PublicFolderPlan) {
  const { s3 } = session
  requireUnchanged(shown, await planPublicFolder(session, Bucket))

  const { block } = shown
  const grant: Statement = { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: `${arn(Bucket)}/${keysUnder(prefix)}` }
  const putPolicy = async () => {
    const policy = await readPolicy(s3, Bucket) // Another client may have added a Deny during the earlier steps.
    const others = list(policy?.Statement).filter((s) => !same(s, grant))
    // Raising the version changes no statement, because the server rejects `${…}` in a policy with an older one.
    const Policy = JSON.stringify({ ...policy, Version: '2012-10-17', Statement: [...others, grant] })
    await s3.send(new PutBucketPolicyCommand({ Bucket, Policy }))
  }
  const putBlock = (next: PublicAccessBlockConfiguration) =>
    s3.send(new PutPublicAccessBlockCommand({ Bucket, PublicAccessBlockConfiguration: next }))
  if (!blocksPolicies(block)) return putPolicy()

  await putBlock({ ...block, BlockPublicPolicy: false, RestrictPublicBuckets: false }).catch((error: unknown) => {
    throw changeFailure(error, t.mayBeUnblocked)
  })
  try {
    await putPolicy()
  } catch (error) {
    // Another client may have turned settings on during the request, so none is turned off.
    const restoreBlock = async () => {
      const current = await readBlock(s3, Bucket)
      await putBlock({
        ...current,
        BlockPublicPolicy: block.BlockPublicPolicy || current.BlockPublicPolicy,
        RestrictPublicBuckets: block.RestrictPublicBuckets || current.RestrictPublicBuckets,
      })
    }
    await restoreBlock().catch(() => {
      const { message, consequence } = failureOf(error)
      throw new Failure('refused', t.leftUnblocked(message)).withConsequence(consequence && t.mayBeSaved)
    })
    throw changeFailure(error, `${t.blockRestored} ${t.mayBeSaved}`)
  }
}
