import {
  AddUserToGroupCommand,
  AttachGroupPolicyCommand,
  AttachRolePolicyCommand,
  AttachUserPolicyCommand,
  type AttachedPolicy,
  DeleteGroupPolicyCommand,
  DeleteRolePolicyCommand,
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
  type PolicyUsageType,
  PutGroupPolicyCommand,
  PutRolePolicyCommand,
  PutUserPolicyCommand,
  RemoveUserFromGroupCommand,
} from '@aws-sdk/client-iam'
import { useSession } from '../shell/session'
import { isDisabled, isSuspended, serviceAccountOf, withExtensions } from './iamExtensions'
import type { Identity, Kind } from './identity'
import { required } from './required'
import type { Session } from './session'

const clients = new WeakMap<Session, IAMClient>()

/** Returns an IAM client for the current session. */
export function useIAM(): IAMClient {
  const session = useSession()
  const client = clients.get(session) ?? withExtensions(new IAMClient(session.client))
  clients.set(session, client)
  return client
}

type ListPage = { IsTruncated?: boolean; Marker?: string }

/** Returns the items of all pages of an IAM listing. */
async function listAll<P extends ListPage, T>(fetchPage: (Marker?: string) => Promise<P>, items: (p: P) => T[] | undefined): Promise<T[]> {
  const list: T[] = []
  for (let after: string | undefined; ; ) {
    const p = await fetchPage(after)
    list.push(...(items(p) ?? []))
    if (!p.IsTruncated || !(after = p.Marker)) return list
  }
}

const MaxItems = 1000

export const listUsers = (iam: IAMClient) => listAll((Marker) => iam.send(new ListUsersCommand({ Marker, MaxItems })), (p) => p.Users)
export const listGroups = (iam: IAMClient) => listAll((Marker) => iam.send(new ListGroupsCommand({ Marker, MaxItems })), (p) => p.Groups)
export const listRoles = (iam: IAMClient) => listAll((Marker) => iam.send(new ListRolesCommand({ Marker, MaxItems })), (p) => p.Roles)
export const listPolicies = (iam: IAMClient) => listAll((Marker) => iam.send(new ListPoliciesCommand({ Marker, MaxItems })), (p) => p.Policies)
export const listKeys = (iam: IAMClient, UserName: string) => listAll((Marker) => iam.send(new ListAccessKeysCommand({ Marker, UserName })), (p) => p.AccessKeyMetadata?.map((k) => ({ ...k, service: serviceAccountOf(k), suspended: isSuspended(k) })))
export const groupsOf = (iam: IAMClient, UserName: string) => listAll((Marker) => iam.send(new ListGroupsForUserCommand({ Marker, UserName })), (p) => p.Groups)
export const membersOf = (iam: IAMClient, GroupName: string) => listAll((Marker) => iam.send(new GetGroupCommand({ Marker, GroupName, MaxItems })), (p) => p.Users)
export const versionsOf = (iam: IAMClient, PolicyArn: string) => listAll((Marker) => iam.send(new ListPolicyVersionsCommand({ Marker, PolicyArn })), (p) => p.Versions)

export type IdentityDetails = { arn: string; created?: Date; boundary?: string; trust?: string; disabled?: boolean }

/** The operations that IAM provides separately for users, groups and roles. */
type Operations = {
  get: (iam: IAMClient, name: string) => Promise<IdentityDetails>
  inline: (iam: IAMClient, name: string) => Promise<string[]>
  attached: (iam: IAMClient, name: string) => Promise<AttachedPolicy[]>
  text: (iam: IAMClient, name: string, PolicyName: string) => Promise<string>
  put: (iam: IAMClient, name: string, PolicyName: string, PolicyDocument: string) => Promise<unknown>
  remove: (iam: IAMClient, name: string, PolicyName: string) => Promise<unknown>
  attach: (iam: IAMClient, name: string, PolicyArn: string) => Promise<unknown>
  detach: (iam: IAMClient, name: string, PolicyArn: string) => Promise<unknown>
}

/** Decodes a policy document, which IAM returns URL-encoded. */
export const decodeDocument = (text: string | undefined) => decodeURIComponent(text ?? '')

export const operations: Record<Kind, Operations> = {
  user: {
    get: async (iam, UserName) => {
      const u = required((await iam.send(new GetUserCommand({ UserName }))).User)
      return { arn: required(u.Arn), created: u.CreateDate, disabled: isDisabled(u), boundary: u.PermissionsBoundary?.PermissionsBoundaryArn }
    },
    inline: (iam, UserName) => listAll((Marker) => iam.send(new ListUserPoliciesCommand({ Marker, UserName })), (p) => p.PolicyNames),
    attached: (iam, UserName) => listAll((Marker) => iam.send(new ListAttachedUserPoliciesCommand({ Marker, UserName })), (p) => p.AttachedPolicies),
    text: async (iam, UserName, PolicyName) => decodeDocument((await iam.send(new GetUserPolicyCommand({ UserName, PolicyName }))).PolicyDocument),
    put: (iam, UserName, PolicyName, PolicyDocument) => iam.send(new PutUserPolicyCommand({ UserName, PolicyName, PolicyDocument })),
    remove: (iam, UserName, PolicyName) => iam.send(new DeleteUserPolicyCommand({ UserName, PolicyName })),
    attach: (iam, UserName, PolicyArn) => iam.send(new AttachUserPolicyCommand({ UserName, PolicyArn })),
    detach: (iam, UserName, PolicyArn) => iam.send(new DetachUserPolicyCommand({ UserName, PolicyArn })),
  },
  group: {
    get: async (iam, GroupName) => {
      const g = required((await iam.send(new GetGroupCommand({ GroupName, MaxItems: 1 }))).Group)
      return { arn: required(g.Arn), created: g.CreateDate, disabled: isDisabled(g) }
    },
    inline: (iam, GroupName) => listAll((Marker) => iam.send(new ListGroupPoliciesCommand({ Marker, GroupName })), (p) => p.PolicyNames),
    attached: (iam, GroupName) => listAll((Marker) => iam.send(new ListAttachedGroupPoliciesCommand({ Marker, GroupName })), (p) => p.AttachedPolicies),
    text: async (iam, GroupName, PolicyName) => decodeDocument((await iam.send(new GetGroupPolicyCommand({ GroupName, PolicyName }))).PolicyDocument),
    put: (iam, GroupName, PolicyName, PolicyDocument) => iam.send(new PutGroupPolicyCommand({ GroupName, PolicyName, PolicyDocument })),
    remove: (iam, GroupName, PolicyName) => iam.send(new DeleteGroupPolicyCommand({ GroupName, PolicyName })),
    attach: (iam, GroupName, PolicyArn) => iam.send(new AttachGroupPolicyCommand({ GroupName, PolicyArn })),
    detach: (iam, GroupName, PolicyArn) => iam.send(new DetachGroupPolicyCommand({ GroupName, PolicyArn })),
  },
  role: {
    get: async (iam, RoleName) => {
      const r = required((await iam.send(new GetRoleCommand({ RoleName }))).Role)
      return { arn: required(r.Arn), created: r.CreateDate, boundary: r.PermissionsBoundary?.PermissionsBoundaryArn, trust: decodeDocument(r.AssumeRolePolicyDocument) }
    },
    inline: (iam, RoleName) => listAll((Marker) => iam.send(new ListRolePoliciesCommand({ Marker, RoleName })), (p) => p.PolicyNames),
    attached: (iam, RoleName) => listAll((Marker) => iam.send(new ListAttachedRolePoliciesCommand({ Marker, RoleName })), (p) => p.AttachedPolicies),
    text: async (iam, RoleName, PolicyName) => decodeDocument((await iam.send(new GetRolePolicyCommand({ RoleName, PolicyName }))).PolicyDocument),
    put: (iam, RoleName, PolicyName, PolicyDocument) => iam.send(new PutRolePolicyCommand({ RoleName, PolicyName, PolicyDocument })),
    remove: (iam, RoleName, PolicyName) => iam.send(new DeleteRolePolicyCommand({ RoleName, PolicyName })),
    attach: (iam, RoleName, PolicyArn) => iam.send(new AttachRolePolicyCommand({ RoleName, PolicyArn })),
    detach: (iam, RoleName, PolicyArn) => iam.send(new DetachRolePolicyCommand({ RoleName, PolicyArn })),
  },
}

/** The groups and policies of all users, groups or roles, by ARN. */
export async function grants(iam: IAMClient, kind: Kind): Promise<Map<string, { groups: string[]; policies: string[] }>> {
  const Filter: EntityType[] = [{ user: EntityType.User, group: EntityType.Group, role: EntityType.Role }[kind]]
  const list = await listAll(
    (Marker) => iam.send(new GetAccountAuthorizationDetailsCommand({ Marker, MaxItems, Filter })),
    (p) => [
      ...(p.UserDetailList ?? []).map((u) => ({ ...u, inline: u.UserPolicyList })),
      ...(p.GroupDetailList ?? []).map((g) => ({ ...g, inline: g.GroupPolicyList, GroupList: [] })),
      ...(p.RoleDetailList ?? []).map((r) => ({ ...r, inline: r.RolePolicyList, GroupList: [] })),
    ],
  )
  return new Map(list.map((d) => [required(d.Arn), { groups: d.GroupList ?? [], policies: [...(d.AttachedManagedPolicies ?? []), ...(d.inline ?? [])].map((p) => required(p.PolicyName)) }]))
}

/** Returns the descriptions of the account's managed policies by ARN. ListPolicies omits them. */
export async function descriptions(iam: IAMClient): Promise<Map<string, string | undefined>> {
  const Filter = [EntityType.LocalManagedPolicy]
  const list = await listAll((Marker) => iam.send(new GetAccountAuthorizationDetailsCommand({ Marker, MaxItems, Filter })), (p) => p.Policies)
  return new Map(list.map((p) => [required(p.Arn), p.Description]))
}

/** Returns the identities that use a managed policy in the given way. */
export async function identitiesWithPolicy(iam: IAMClient, PolicyArn: string, PolicyUsageFilter: PolicyUsageType = 'PermissionsPolicy'): Promise<Identity[]> {
  return listAll(
    (Marker) => iam.send(new ListEntitiesForPolicyCommand({ Marker, PolicyArn, PolicyUsageFilter })),
    (p) => [
      ...(p.PolicyGroups ?? []).map((g): Identity => ({ kind: 'group', name: required(g.GroupName) })),
      ...(p.PolicyUsers ?? []).map((u): Identity => ({ kind: 'user', name: required(u.UserName) })),
      ...(p.PolicyRoles ?? []).map((r): Identity => ({ kind: 'role', name: required(r.RoleName) })),
    ],
  )
}

export const addToGroup = (iam: IAMClient, UserName: string, GroupName: string) => iam.send(new AddUserToGroupCommand({ UserName, GroupName }))
export const removeFromGroup = (iam: IAMClient, UserName: string, GroupName: string) => iam.send(new RemoveUserFromGroupCommand({ UserName, GroupName }))
