import {
  AddUserToGroupCommand,
  AttachGroupPolicyCommand,
  AttachRolePolicyCommand,
  AttachUserPolicyCommand,
  type AttachedPolicy,
  DeleteAccessKeyCommand,
  DeleteGroupCommand,
  DeleteGroupPolicyCommand,
  DeleteLoginProfileCommand,
  DeletePolicyCommand,
  DeletePolicyVersionCommand,
  DeleteRoleCommand,
  DeleteRolePolicyCommand,
  DeleteUserCommand,
  DeleteUserPolicyCommand,
  DetachGroupPolicyCommand,
  DetachRolePolicyCommand,
  DetachUserPolicyCommand,
  EntityType,
  GetAccountAuthorizationDetailsCommand,
  GetGroupCommand,
  GetGroupPolicyCommand,
  GetRoleCommand,
  GetRolePolicyCommand,
  GetUserCommand,
  GetUserPolicyCommand,
  IAMClient,
  ListAccessKeysCommand,
  ListAttachedGroupPoliciesCommand,
  ListAttachedRolePoliciesCommand,
  ListAttachedUserPoliciesCommand,
  ListEntitiesForPolicyCommand,
  ListGroupPoliciesCommand,
  ListGroupsCommand,
  ListGroupsForUserCommand,
  ListPoliciesCommand,
  ListPolicyVersionsCommand,
  ListRolePoliciesCommand,
  ListRolesCommand,
  ListUserPoliciesCommand,
  ListUsersCommand,
  PutGroupPolicyCommand,
  PutRolePolicyCommand,
  PutUserPolicyCommand,
  RemoveUserFromGroupCommand,
} from '@aws-sdk/client-iam'
import { useSession } from '../shell/session'
import { failureOf } from './failure'
import { isDisabled, serviceAccountOf, withExtensions } from './iamExtensions'
import type { Session } from './session'

const clients = new WeakMap<Session, IAMClient>()

/** The client of IAM that signs for the person. */
export function useIAM(): IAMClient {
  const session = useSession()
  if (!clients.has(session)) clients.set(session, withExtensions(new IAMClient(session.client)))
  return clients.get(session)!
}

type Part = { IsTruncated?: boolean; Marker?: string }

/** All of a list that IAM answers in parts. */
async function all<P extends Part, T>(part: (Marker?: string) => Promise<P>, items: (p: P) => T[] | undefined): Promise<T[]> {
  const list: T[] = []
  for (let after: string | undefined; ; ) {
    const p = await part(after)
    list.push(...(items(p) ?? []))
    if (!p.IsTruncated || !(after = p.Marker)) return list
  }
}

const MaxItems = 1000

export const listUsers = (iam: IAMClient) => all((Marker) => iam.send(new ListUsersCommand({ Marker, MaxItems })), (p) => p.Users)
export const listGroups = (iam: IAMClient) => all((Marker) => iam.send(new ListGroupsCommand({ Marker, MaxItems })), (p) => p.Groups)
export const listRoles = (iam: IAMClient) => all((Marker) => iam.send(new ListRolesCommand({ Marker, MaxItems })), (p) => p.Roles)
export const listPolicies = (iam: IAMClient) => all((Marker) => iam.send(new ListPoliciesCommand({ Marker, MaxItems })), (p) => p.Policies)
export const listKeys = (iam: IAMClient, UserName: string) => all((Marker) => iam.send(new ListAccessKeysCommand({ Marker, UserName })), (p) => p.AccessKeyMetadata?.map((k) => ({ ...k, service: serviceAccountOf(k) })))
export const groupsOf = (iam: IAMClient, UserName: string) => all((Marker) => iam.send(new ListGroupsForUserCommand({ Marker, UserName })), (p) => p.Groups)
export const membersOf = (iam: IAMClient, GroupName: string) => all((Marker) => iam.send(new GetGroupCommand({ Marker, GroupName, MaxItems })), (p) => p.Users)
export const versionsOf = (iam: IAMClient, PolicyArn: string) => all((Marker) => iam.send(new ListPolicyVersionsCommand({ Marker, PolicyArn })), (p) => p.Versions)

/** Who can have policies. */
export type Kind = 'user' | 'group' | 'role'
export type Holder = { kind: Kind; name: string }
export type Who = { arn: string; created?: Date; boundary?: string; trust?: string; disabled?: boolean }

/** What IAM has an operation of its own for, for each kind of holder. */
type Operations = {
  get: (iam: IAMClient, name: string) => Promise<Who>
  inline: (iam: IAMClient, name: string) => Promise<string[]>
  attached: (iam: IAMClient, name: string) => Promise<AttachedPolicy[]>
  text: (iam: IAMClient, name: string, PolicyName: string) => Promise<string>
  put: (iam: IAMClient, name: string, PolicyName: string, PolicyDocument: string) => Promise<unknown>
  remove: (iam: IAMClient, name: string, PolicyName: string) => Promise<unknown>
  attach: (iam: IAMClient, name: string, PolicyArn: string) => Promise<unknown>
  detach: (iam: IAMClient, name: string, PolicyArn: string) => Promise<unknown>
}

/** IAM writes documents as parts of an address. */
export const document = (text: string | undefined) => decodeURIComponent(text ?? '')

export const of: Record<Kind, Operations> = {
  user: {
    get: async (iam, UserName) => {
      const u = (await iam.send(new GetUserCommand({ UserName }))).User!
      return { arn: u.Arn!, created: u.CreateDate, disabled: isDisabled(u), boundary: u.PermissionsBoundary?.PermissionsBoundaryArn }
    },
    inline: (iam, UserName) => all((Marker) => iam.send(new ListUserPoliciesCommand({ Marker, UserName })), (p) => p.PolicyNames),
    attached: (iam, UserName) => all((Marker) => iam.send(new ListAttachedUserPoliciesCommand({ Marker, UserName })), (p) => p.AttachedPolicies),
    text: async (iam, UserName, PolicyName) => document((await iam.send(new GetUserPolicyCommand({ UserName, PolicyName }))).PolicyDocument),
    put: (iam, UserName, PolicyName, PolicyDocument) => iam.send(new PutUserPolicyCommand({ UserName, PolicyName, PolicyDocument })),
    remove: (iam, UserName, PolicyName) => iam.send(new DeleteUserPolicyCommand({ UserName, PolicyName })),
    attach: (iam, UserName, PolicyArn) => iam.send(new AttachUserPolicyCommand({ UserName, PolicyArn })),
    detach: (iam, UserName, PolicyArn) => iam.send(new DetachUserPolicyCommand({ UserName, PolicyArn })),
  },
  group: {
    get: async (iam, GroupName) => {
      const g = (await iam.send(new GetGroupCommand({ GroupName, MaxItems: 1 }))).Group!
      return { arn: g.Arn!, created: g.CreateDate, disabled: isDisabled(g) }
    },
    inline: (iam, GroupName) => all((Marker) => iam.send(new ListGroupPoliciesCommand({ Marker, GroupName })), (p) => p.PolicyNames),
    attached: (iam, GroupName) => all((Marker) => iam.send(new ListAttachedGroupPoliciesCommand({ Marker, GroupName })), (p) => p.AttachedPolicies),
    text: async (iam, GroupName, PolicyName) => document((await iam.send(new GetGroupPolicyCommand({ GroupName, PolicyName }))).PolicyDocument),
    put: (iam, GroupName, PolicyName, PolicyDocument) => iam.send(new PutGroupPolicyCommand({ GroupName, PolicyName, PolicyDocument })),
    remove: (iam, GroupName, PolicyName) => iam.send(new DeleteGroupPolicyCommand({ GroupName, PolicyName })),
    attach: (iam, GroupName, PolicyArn) => iam.send(new AttachGroupPolicyCommand({ GroupName, PolicyArn })),
    detach: (iam, GroupName, PolicyArn) => iam.send(new DetachGroupPolicyCommand({ GroupName, PolicyArn })),
  },
  role: {
    get: async (iam, RoleName) => {
      const r = (await iam.send(new GetRoleCommand({ RoleName }))).Role!
      return { arn: r.Arn!, created: r.CreateDate, boundary: r.PermissionsBoundary?.PermissionsBoundaryArn, trust: document(r.AssumeRolePolicyDocument) }
    },
    inline: (iam, RoleName) => all((Marker) => iam.send(new ListRolePoliciesCommand({ Marker, RoleName })), (p) => p.PolicyNames),
    attached: (iam, RoleName) => all((Marker) => iam.send(new ListAttachedRolePoliciesCommand({ Marker, RoleName })), (p) => p.AttachedPolicies),
    text: async (iam, RoleName, PolicyName) => document((await iam.send(new GetRolePolicyCommand({ RoleName, PolicyName }))).PolicyDocument),
    put: (iam, RoleName, PolicyName, PolicyDocument) => iam.send(new PutRolePolicyCommand({ RoleName, PolicyName, PolicyDocument })),
    remove: (iam, RoleName, PolicyName) => iam.send(new DeleteRolePolicyCommand({ RoleName, PolicyName })),
    attach: (iam, RoleName, PolicyArn) => iam.send(new AttachRolePolicyCommand({ RoleName, PolicyArn })),
    detach: (iam, RoleName, PolicyArn) => iam.send(new DetachRolePolicyCommand({ RoleName, PolicyArn })),
  },
}

/** The groups and policies of all users, groups or roles, by ARN. */
export async function grants(iam: IAMClient, kind: Kind): Promise<Map<string, { groups: string[]; policies: string[] }>> {
  const Filter: EntityType[] = [{ user: EntityType.User, group: EntityType.Group, role: EntityType.Role }[kind]]
  const list = await all(
    (Marker) => iam.send(new GetAccountAuthorizationDetailsCommand({ Marker, MaxItems, Filter })),
    (p) => [
      ...(p.UserDetailList ?? []).map((u) => ({ ...u, inline: u.UserPolicyList })),
      ...(p.GroupDetailList ?? []).map((g) => ({ ...g, inline: g.GroupPolicyList, GroupList: [] })),
      ...(p.RoleDetailList ?? []).map((r) => ({ ...r, inline: r.RolePolicyList, GroupList: [] })),
    ],
  )
  return new Map(list.map((d) => [d.Arn!, { groups: d.GroupList ?? [], policies: [...(d.AttachedManagedPolicies ?? []), ...(d.inline ?? [])].map((p) => p.PolicyName!) }]))
}

/** What the account's own managed policies are for, by ARN. Lists of policies leave it out. */
export async function descriptions(iam: IAMClient): Promise<Map<string, string | undefined>> {
  const Filter = [EntityType.LocalManagedPolicy]
  const list = await all((Marker) => iam.send(new GetAccountAuthorizationDetailsCommand({ Marker, MaxItems, Filter })), (p) => p.Policies)
  return new Map(list.map((p) => [p.Arn!, p.Description]))
}

/** Who has a managed policy. */
export async function holdersOf(iam: IAMClient, PolicyArn: string): Promise<Holder[]> {
  return all(
    (Marker) => iam.send(new ListEntitiesForPolicyCommand({ Marker, PolicyArn, PolicyUsageFilter: 'PermissionsPolicy' })),
    (p) => [
      ...(p.PolicyGroups ?? []).map((g): Holder => ({ kind: 'group', name: g.GroupName! })),
      ...(p.PolicyUsers ?? []).map((u): Holder => ({ kind: 'user', name: u.UserName! })),
      ...(p.PolicyRoles ?? []).map((r): Holder => ({ kind: 'role', name: r.RoleName! })),
    ],
  )
}

/** Passes over what was not there to be removed. */
async function gone(call: Promise<unknown>) {
  try {
    await call
  } catch (e) {
    if (failureOf(e).kind !== 'missing') throw e
  }
}

/** Deletes a user, group or role. IAM wants everything that belongs to it deleted first. */
export async function deleteHolder(iam: IAMClient, { kind, name }: Holder) {
  if (kind === 'user') {
    for (const k of await listKeys(iam, name)) await gone(iam.send(new DeleteAccessKeyCommand({ UserName: name, AccessKeyId: k.AccessKeyId })))
    for (const g of await groupsOf(iam, name)) await gone(iam.send(new RemoveUserFromGroupCommand({ UserName: name, GroupName: g.GroupName })))
    await gone(iam.send(new DeleteLoginProfileCommand({ UserName: name })))
  }
  if (kind === 'group') for (const u of await membersOf(iam, name)) await gone(iam.send(new RemoveUserFromGroupCommand({ UserName: u.UserName, GroupName: name })))
  for (const p of await of[kind].attached(iam, name)) await gone(of[kind].detach(iam, name, p.PolicyArn!))
  for (const p of await of[kind].inline(iam, name)) await gone(of[kind].remove(iam, name, p))
  if (kind === 'user') await iam.send(new DeleteUserCommand({ UserName: name }))
  if (kind === 'group') await iam.send(new DeleteGroupCommand({ GroupName: name }))
  if (kind === 'role') await iam.send(new DeleteRoleCommand({ RoleName: name }))
}

/** Deletes a managed policy, and takes it from who has it. */
export async function deletePolicy(iam: IAMClient, PolicyArn: string) {
  for (const h of await holdersOf(iam, PolicyArn)) await gone(of[h.kind].detach(iam, h.name, PolicyArn))
  for (const v of await versionsOf(iam, PolicyArn)) if (!v.IsDefaultVersion) await gone(iam.send(new DeletePolicyVersionCommand({ PolicyArn, VersionId: v.VersionId })))
  await iam.send(new DeletePolicyCommand({ PolicyArn }))
}

export const join = (iam: IAMClient, UserName: string, GroupName: string) => iam.send(new AddUserToGroupCommand({ UserName, GroupName }))
export const leave = (iam: IAMClient, UserName: string, GroupName: string) => iam.send(new RemoveUserFromGroupCommand({ UserName, GroupName }))
