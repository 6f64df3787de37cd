// IAM deletes an identity or a policy only after everything that depends on it has been removed.
// These functions first check that every step can succeed, so that a rejected deletion changes
// nothing.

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
import t from '#text/iam'
import { Failure, failureOf, unlessDenied } from './failure'
import { groupsOf, identitiesWithPolicy, listKeys, membersOf, operations, removeFromGroup, versionsOf } from './iam'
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

/** Deletes a user, group or role with its keys, memberships and policies. */
export async function deleteIdentity(session: Session, iam: IAMClient, identity: Identity) {
  const { kind, name } = identity
  const [details, attached, inline, keys, groups, members] = await Promise.all([
    operations[kind].get(iam, name),
    operations[kind].attached(iam, name),
    operations[kind].inline(iam, name),
    kind === 'user' ? listKeys(iam, name) : [],
    kind === 'user' ? groupsOf(iam, name) : [],
    kind === 'group' ? membersOf(iam, name) : [],
  ])
  await requireIndependence(session, iam, identity)
  await requirePermissions(session.admin, deleteActions[kind], details.arn)
  for (const group of groups) await requirePermissions(session.admin, ['iam:RemoveUserFromGroup'], required(group.Arn))

  for (const key of keys) await ignoreMissing(iam.send(new DeleteAccessKeyCommand({ UserName: name, AccessKeyId: key.AccessKeyId })))
  if (kind === 'user') await ignoreMissing(iam.send(new DeleteLoginProfileCommand({ UserName: name })))
  for (const group of groups) await ignoreMissing(removeFromGroup(iam, name, required(group.GroupName)))
  for (const user of members) await ignoreMissing(removeFromGroup(iam, required(user.UserName), name))
  for (const policy of attached) await ignoreMissing(operations[kind].detach(iam, name, required(policy.PolicyArn)))
  for (const policy of inline) await ignoreMissing(operations[kind].remove(iam, name, policy))

  if (kind === 'user') await iam.send(new DeleteUserCommand({ UserName: name }))
  if (kind === 'group') await iam.send(new DeleteGroupCommand({ GroupName: name }))
  if (kind === 'role') await iam.send(new DeleteRoleCommand({ RoleName: name }))
}

/** Detaches a managed policy from all identities, and deletes it with its versions. */
export async function deletePolicy(session: Session, iam: IAMClient, PolicyArn: string) {
  const [holders, bounded, versions] = await Promise.all([
    identitiesWithPolicy(iam, PolicyArn),
    identitiesWithPolicy(iam, PolicyArn, 'PermissionsBoundary'),
    versionsOf(iam, PolicyArn),
  ])
  if (bounded.length > 0) throw new Failure('refused', t.isBoundary(bounded.map(t.named).join(', ')))
  await requirePermissions(session.admin, deletePolicyActions, PolicyArn)
  for (const holder of holders) {
    await requireIndependence(session, iam, holder)
    await requirePermissions(session.admin, [detachActions[holder.kind]], await arnOf(session, iam, holder))
  }

  for (const { kind, name } of holders) await ignoreMissing(operations[kind].detach(iam, name, PolicyArn))
  for (const { VersionId } of versions.filter((v) => !v.IsDefaultVersion)) {
    await ignoreMissing(iam.send(new DeletePolicyVersionCommand({ PolicyArn, VersionId })))
  }
  await iam.send(new DeletePolicyCommand({ PolicyArn }))
}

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

/** Waits for a deletion, and ignores the error if the resource does not exist. */
async function ignoreMissing(call: Promise<unknown>) {
  try {
    await call
  } catch (e) {
    if (failureOf(e).kind !== 'missing') throw e
  }
}
