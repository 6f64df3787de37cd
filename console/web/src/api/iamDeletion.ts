// IAM deletes an identity or a policy only after everything that depends on it has been removed.
// These functions first check that every step can succeed, so that a rejected deletion changes
// nothing. If a step still fails, the error says that the deletion is incomplete. They remove only
// the confirmed contents, so IAM rejects the last step if another client has added anything.

import {
  DeleteAccessKeyCommand,
  DeleteGroupCommand,
  DeleteLoginProfileCommand,
  DeletePolicyCommand,
  DeletePolicyVersionCommand,
  DeleteRoleCommand,
  DeleteUserCommand,
  type IAMClient,
} from '@aws-sdk/client-iam'
import common from '#text/common'
import t from '#text/iam'
import { runInOrder } from './edits'
import { Failure, failureOf, unlessDenied, unlessMissing } from './failure'
import { groupsOf, type Holder, identitiesWithPolicy, listKeys, membersOf, operations, readLoginProfile, removeFromGroup, requireSameIdentity, versionsOf } from './iam'
import type { Identity, Kind } from './identity'
import { requirePermissions } from './permissions'
import { required } from './required'
import type { Session } from './session'

/** The permissions that deleting an identity needs on the identity itself. */
export const deleteActions: Record<Kind, string[]> = {
  user: ['iam:DeleteUser', 'iam:DeleteAccessKey', 'iam:DeleteLoginProfile', 'iam:DetachUserPolicy', 'iam:DeleteUserPolicy', 'iam:ListAccessKeys', 'iam:ListGroupsForUser', 'iam:ListUserPolicies', 'iam:ListAttachedUserPolicies'],
  group: ['iam:DeleteGroup', 'iam:RemoveUserFromGroup', 'iam:DetachGroupPolicy', 'iam:DeleteGroupPolicy', 'iam:GetGroup', 'iam:ListGroupPolicies', 'iam:ListAttachedGroupPolicies'],
  role: ['iam:DeleteRole', 'iam:DetachRolePolicy', 'iam:DeleteRolePolicy', 'iam:ListRolePolicies', 'iam:ListAttachedRolePolicies'],
}

/** The permissions that deleting a managed policy needs on the policy itself. */
export const deletePolicyActions = ['iam:DeletePolicy', 'iam:DeletePolicyVersion', 'iam:ListPolicyVersions', 'iam:ListEntitiesForPolicy']

const detachActions: Record<Kind, string> = { user: 'iam:DetachUserPolicy', group: 'iam:DetachGroupPolicy', role: 'iam:DetachRolePolicy' }

/** Reads a user, group or role with everything that its deletion removes. */
export async function readIdentity(iam: IAMClient, { kind, name }: Identity) {
  const [details, attached, inline, keys, groups, members] = await Promise.all([
    operations[kind].get(iam, name),
    operations[kind].attached(iam, name),
    operations[kind].inline(iam, name),
    kind === 'user' ? listKeys(iam, name) : [],
    kind === 'user' ? groupsOf(iam, name) : [],
    kind === 'group' ? membersOf(iam, name) : [],
  ])
  return { details, attached, inline: inline.filter((policy) => kind !== 'role' || policy !== blockingPolicy), keys, groups, members }
}

/** Like readIdentity, with the password. That is null if there is none, and undefined if the user may not read it. */
export async function readIdentityContents(iam: IAMClient, identity: Identity) {
  const contents = await readIdentity(iam, identity)
  const readPassword = async () => (await unlessMissing(readLoginProfile(iam, identity.name))) ?? null
  return { ...contents, password: identity.kind === 'user' ? await unlessDenied(readPassword()) : null }
}

export type IdentityContents = Awaited<ReturnType<typeof readIdentityContents>>

/** Reads everything that the deletion of a managed policy removes. */
export async function readPolicyContents(iam: IAMClient, PolicyArn: string) {
  const [holders, versions] = await Promise.all([identitiesWithPolicy(iam, PolicyArn), versionsOf(iam, PolicyArn)])
  return { holders, versions }
}

export type PolicyContents = Awaited<ReturnType<typeof readPolicyContents>>

/** The inline policy that denies a role everything while its other policies, which may have a Deny, are removed. */
const blockingPolicy = 'OstrakaDeletionInProgress'
const denyAll = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Deny', Action: '*', Resource: '*' }] })

/** Stores blockingPolicy. If the user lacks the permission or the role has no space for it, the error says how to proceed. */
async function blockRole(iam: IAMClient, name: string) {
  try {
    return await operations.role.put(iam, name, blockingPolicy, denyAll)
  } catch (e) {
    const { kind, code } = failureOf(e)
    if (kind === 'denied' || code.startsWith('LimitExceeded')) throw new Failure('refused', t.cannotBlockRole)
    throw e
  }
}

/** Deletes a user, group or role with its keys, memberships and policies. */
export async function deleteIdentity(session: Session, iam: IAMClient, identity: Identity, confirmed: IdentityContents) {
  const { kind, name } = identity
  const { details, attached, inline, keys, groups, members, password } = confirmed
  await requireIndependence(session, iam, identity)
  await requirePermissions(session.admin, deleteActions[kind], details.arn)
  for (const group of groups) await requirePermissions(session.admin, ['iam:RemoveUserFromGroup'], required(group.Arn))

  const last = {
    user: () => iam.send(new DeleteUserCommand({ UserName: name })),
    group: () => iam.send(new DeleteGroupCommand({ GroupName: name })),
    role: () => iam.send(new DeleteRoleCommand({ RoleName: name })),
  }
  const needsBlock = kind === 'role' && attached.length + inline.length > 1
  const preparation = [
    ...(needsBlock ? [() => blockRole(iam, name)] : []),
    ...keys.map((key) => () => iam.send(new DeleteAccessKeyCommand({ UserName: name, AccessKeyId: key.AccessKeyId }))),
    ...(password !== null ? [() => iam.send(new DeleteLoginProfileCommand({ UserName: name }))] : []),
    ...groups.map((group) => () => removeFromGroup(iam, name, required(group.GroupName))),
    ...members.map((user) => () => removeFromGroup(iam, required(user.UserName), name)),
    ...attached.map((policy) => () => operations[kind].detach(iam, name, required(policy.PolicyArn))),
    ...inline.map((policy) => () => operations[kind].remove(iam, name, policy)),
    ...(kind === 'role' ? [() => operations.role.remove(iam, name, blockingPolicy)] : []),
  ]
  const consequence = needsBlock ? `${t.deletionIncomplete} ${t.roleIsBlocked(blockingPolicy)}` : t.deletionIncomplete
  const hasChanged = await runInOrder(preparation.map(skipIfMissing), consequence)

  // If the identity is missing at the end, it may have been renamed, so the last step reports that.
  await finishDeletion(last[kind], hasChanged, kind === 'role' ? `${t.deletionIncomplete} ${t.roleIsUnblocked}` : t.deletionIncomplete)
}

/** Detaches a managed policy from all identities, and deletes it with its versions. */
export async function deletePolicy(session: Session, iam: IAMClient, PolicyArn: string, { holders, versions }: PolicyContents) {
  const bounded = await identitiesWithPolicy(iam, PolicyArn, 'PermissionsBoundary')
  if (bounded.length > 0) throw new Failure('refused', t.isBoundary(bounded.map(t.named).join(', ')))
  await requirePermissions(session.admin, deletePolicyActions, PolicyArn)
  for (const holder of holders) {
    await requireIndependence(session, iam, holder)
    await requirePermissions(session.admin, [detachActions[holder.kind]], await arnOf(session, iam, holder))
  }

  const detach = async (holder: Holder) => {
    await requireSameIdentity(iam, holder, holder.id)
    return operations[holder.kind].detach(iam, holder.name, PolicyArn)
  }
  const oldVersions = versions.filter((v) => !v.IsDefaultVersion)
  const preparation = [
    ...holders.map((holder) => () => detach(holder)),
    ...oldVersions.map(({ VersionId }) => () => iam.send(new DeletePolicyVersionCommand({ PolicyArn, VersionId }))),
  ]
  const hasChanged = await runInOrder(preparation.map(skipIfMissing), t.deletionIncomplete)

  const last = () => iam.send(new DeletePolicyCommand({ PolicyArn }))
  await finishDeletion(skipIfMissing(last), hasChanged, t.deletionIncomplete)
}

/** Runs the last step of a deletion. If it fails after the earlier steps have changed something, the error has the given consequence. */
async function finishDeletion(step: () => Promise<unknown>, hasChanged: boolean, consequence: string) {
  try {
    await runInOrder([step], consequence, hasChanged)
  } catch (e) {
    // The confirmed contents have been removed, so a conflict means that another client has added some.
    if (!failureOf(e).code.startsWith('DeleteConflict')) throw e
    throw new Failure('refused', common.changedSinceShown).withConsequence(hasChanged ? consequence : common.nothingDeleted)
  }
}

/** Returns a step that counts as done if its resource does not exist. */
const skipIfMissing = (step: () => Promise<unknown>) => () => unlessMissing(step())

/**
 * Throws if the session gets permissions from an identity. Removing them could stop the deletion
 * halfway, and leave the user unable to finish or undo it.
 */
async function requireIndependence(session: Session, iam: IAMClient, identity: Identity) {
  const { kind, name } = identity
  const isUser = session.arn.includes(':user/')
  const groups = kind === 'group' && isUser ? await unlessDenied(groupsOf(iam, session.name)) : undefined
  const isOwn = {
    user: isUser && session.name.toLowerCase() === name.toLowerCase(),
    group: groups?.some((g) => g.GroupName?.toLowerCase() === name.toLowerCase()),
    role: session.arn.toLowerCase().includes(`:assumed-role/${name.toLowerCase()}/`),
  }
  if (isOwn[kind]) throw new Failure('refused', t.ownPermissions(identity))
}

/** Returns the ARN of an identity. If the user may not read the identity, it assumes the default path. */
async function arnOf({ account }: Session, iam: IAMClient, { kind, name }: Identity): Promise<string> {
  const details = await unlessDenied(operations[kind].get(iam, name))
  return details?.arn ?? `arn:aws:iam::${account}:${kind}/${name}`
}
