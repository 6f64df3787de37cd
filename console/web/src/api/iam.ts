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
  GetLoginProfileCommand,
  GetPolicyCommand,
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
  type Policy,
  type PolicyUsageType,
  PutGroupPolicyCommand,
  PutRolePolicyCommand,
  PutUserPolicyCommand,
  RemoveUserFromGroupCommand,
} from '@aws-sdk/client-iam'
import { createContext, use, useEffect, useRef, useState } from 'react'
import t from '#text/common'
import { useSession } from '../shell/session'
import { Failure, unlessDenied, unlessMissing } from './failure'
import { isDisabled, isSuspended, passwordOf, serviceAccountOf, withExtensions } from './iamExtensions'
import type { Identity, Kind } from './identity'
import { required } from './required'
import type { Session } from './session'
import { readCommand, sendIAMChangesOnce } from './unconfirmed'

const clients = new WeakMap<Session, IAMClient>()

const newClient = (session: Session) => sendIAMChangesOnce(withExtensions(new IAMClient(session.client)))

/** Provides the client of a page that shows one identity or policy. */
export const PageIAM = createContext<IAMClient | undefined>(undefined)

/** Returns an IAM client for the current page and session. */
export function useIAM(): IAMClient {
  const session = useSession()
  const client = clients.get(session) ?? newClient(session)
  clients.set(session, client)
  return use(PageIAM) ?? client
}

/**
 * Returns the client for the page of a user, group, role or policy. IAM addresses them by name, so
 * before each change, the client checks that the name still has the ID that the page has loaded first.
 */
export function useIAMFor(name: string, loadedID: string | undefined, readID: () => Promise<string | undefined>): IAMClient {
  const session = useSession()
  const shownID = useFirstID(loadedID)

  const [client] = useState(() => {
    const iam = newClient(session)
    iam.middlewareStack.add(
      (next, { commandName = '' }) =>
        async (args) => {
          const isChecked = shownID.current && !readCommand.test(commandName)
          if (isChecked && (await readID()) !== shownID.current) throw new Failure('refused', t.identityReplaced(name))
          return next(args)
        },
      { step: 'initialize' },
    )
    return iam
  })
  return client
}

/**
 * Returns a function that throws if the user or group that a page has loaded first now has another name.
 * IAM reports a renamed identity as missing, although it keeps its keys, password and policies.
 */
export function useRequireSameName({ kind, name }: Identity, loadedID: string | undefined): () => Promise<void> {
  const iam = useIAM()
  const shownID = useFirstID(loadedID)
  const listNames = async () => {
    if (kind === 'user') return new Map((await listUsers(iam)).map((u) => [u.UserId, u.UserName]))
    return new Map((await listGroups(iam)).map((g) => [g.GroupId, g.GroupName]))
  }

  return async () => {
    if (kind === 'role') return // A role cannot be renamed.
    const current = await unlessMissing(operations[kind].get(iam, name))
    if (current?.id === shownID.current) return

    const names = await unlessDenied(listNames())
    if (!names) throw new Failure('refused', t.identityMissing(name))
    const newName = names.get(shownID.current)
    if (newName) throw new Failure('refused', t.identityRenamed(name, newName))
  }
}

/** Remembers the first ID that a page has loaded. */
function useFirstID(loadedID: string | undefined) {
  const first = useRef<string>(undefined)
  useEffect(() => {
    first.current ??= loadedID
  }, [loadedID])
  return first
}

/** Throws if a name now has another ID. If the item is missing or the user may not read it, the change itself decides. */
async function requireSameID(name: string, shownID: string, request: Promise<string | undefined>) {
  const id = await unlessDenied(unlessMissing(request))
  if (id && id !== shownID) throw new Failure('refused', t.identityReplaced(name))
}

/** Throws if a user, group or role has been replaced since it had the given ID. */
export async function requireSameIdentity(iam: IAMClient, { kind, name }: Identity, shownID?: string) {
  if (shownID) await requireSameID(name, shownID, operations[kind].get(iam, name).then(({ id }) => id))
}

/** Throws if a managed policy has been replaced since a list of policies was loaded. */
export async function requireSamePolicy(iam: IAMClient, PolicyArn: string, listed: Policy[] = []) {
  const shown = listed.find((p) => p.Arn === PolicyArn)
  if (!shown?.PolicyId) return
  const request = iam.send(new GetPolicyCommand({ PolicyArn }))
  await requireSameID(required(shown.PolicyName), shown.PolicyId, request.then((response) => response.Policy?.PolicyId))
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

/** Returns the login profile of a user, with the ID of its password and the time at which it was set. It throws if the user has no password. */
export async function readLoginProfile(iam: IAMClient, UserName: string) {
  const login = required((await iam.send(new GetLoginProfileCommand({ UserName }))).LoginProfile)
  const password = passwordOf(login)
  return { ...login, id: password?.id, changed: password?.changed ?? required(login.CreateDate) }
}

export type IdentityDetails = {
  id?: string
  arn: string
  created?: Date
  boundary?: string
  trust?: string
  disabled?: boolean
  /** The attributes that no page shows. A deletion checks that they are unchanged. */
  others?: unknown[]
}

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
      const boundary = u.PermissionsBoundary?.PermissionsBoundaryArn
      return { id: u.UserId, arn: required(u.Arn), created: u.CreateDate, disabled: isDisabled(u), boundary, others: [u.Tags] }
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
      return { id: g.GroupId, arn: required(g.Arn), created: g.CreateDate, disabled: isDisabled(g) }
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
      const boundary = r.PermissionsBoundary?.PermissionsBoundaryArn
      const others = [r.Tags, r.Description, r.MaxSessionDuration]
      return { id: r.RoleId, arn: required(r.Arn), created: r.CreateDate, boundary, trust: decodeDocument(r.AssumeRolePolicyDocument), others }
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

/** An identity that uses a managed policy. The ID distinguishes it from others that have had its name. */
export type Holder = Identity & { id?: string }

/** Returns the identities that use a managed policy in the given way. */
export async function identitiesWithPolicy(iam: IAMClient, PolicyArn: string, PolicyUsageFilter: PolicyUsageType = 'PermissionsPolicy'): Promise<Holder[]> {
  return listAll(
    (Marker) => iam.send(new ListEntitiesForPolicyCommand({ Marker, PolicyArn, PolicyUsageFilter })),
    (p) => [
      ...(p.PolicyGroups ?? []).map((g): Holder => ({ kind: 'group', name: required(g.GroupName), id: g.GroupId })),
      ...(p.PolicyUsers ?? []).map((u): Holder => ({ kind: 'user', name: required(u.UserName), id: u.UserId })),
      ...(p.PolicyRoles ?? []).map((r): Holder => ({ kind: 'role', name: required(r.RoleName), id: r.RoleId })),
    ],
  )
}

export const addToGroup = (iam: IAMClient, UserName: string, GroupName: string) => iam.send(new AddUserToGroupCommand({ UserName, GroupName }))
export const removeFromGroup = (iam: IAMClient, UserName: string, GroupName: string) => iam.send(new RemoveUserFromGroupCommand({ UserName, GroupName }))
