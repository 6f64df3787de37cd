import { Alert, Checkbox, MultiSelect, Text, TextInput } from '@mantine/core'
import { CreateAccessKeyCommand, CreateGroupCommand, CreatePolicyCommand, CreateRoleCommand, CreateUserCommand } from '@aws-sdk/client-iam'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useRef, useState } from 'react'
import t from '#text/iam'
import { isBucketName, useBucketNames } from '../../api/bucketNames'
import { useRequireSameBucket } from '../../api/buckets'
import { ConcurrentChange } from '../../api/edits'
import { unlessDenied, unlessMissing } from '../../api/failure'
import { addToGroup, listGroups, listPolicies, operations, removeFromGroup, requireSameIdentity, requireSamePolicy, useIAM } from '../../api/iam'
import type { Kind } from '../../api/identity'
import { usePermissions } from '../../api/permissions'
import { required } from '../../api/required'
import { Form } from '../../components/Form'
import { done } from '../../components/notices'
import { navigate, to } from '../../components/router'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { formatDocument, trustTemplates } from './documents'
import { type BucketAccess, BucketAccessFields, policyFor, scopeOf, TemplatePicker, TrustTemplatePicker, Editor } from './Editor'
import { showNewKey } from './NewKey'

const namePattern = /^[\w+=,.@-]{1,128}$/

export function NameInput({ name, set, fixed }: { name: string; set: (name: string) => void; fixed?: boolean }) {
  return (
    <TextInput label={t.name} value={name} onChange={(e) => set(e.currentTarget.value)} readOnly={fixed} error={name && !namePattern.test(name) && t.nameRule} data-autofocus autoComplete="off" spellCheck={false} autoCapitalize="none" />
  )
}
export const isName = (name: string) => namePattern.test(name)

type Change = (item: string) => Promise<unknown>

/** Adds the selected items, and removes those that an earlier attempt has added and the user has deselected since. */
async function applySelection(applied: Set<string>, selected: string[], add: Change, remove: Change) {
  for (const item of [...applied].filter((item) => !selected.includes(item))) {
    await unlessMissing(remove(item))
    applied.delete(item)
  }
  for (const item of selected) {
    applied.add(item) // The request may take effect even if it fails.
    await add(item)
  }
}

/**
 * Creates a user, group or role with its policies, and for a user also its groups, its access to one
 * bucket and an access key. With `forBucket`, it offers only a key for that bucket, and stays on the current page.
 */
export function CreateIdentity({ kind, forBucket, close }: { kind: Kind; forBucket?: string; close: () => void }) {
  const iam = useIAM()
  const { account } = useSession()
  const queryClient = useQueryClient()
  const at = `arn:aws:iam::${account}:`
  const mayAttach = usePermissions([{ user: 'iam:AttachUserPolicy', group: 'iam:AttachGroupPolicy', role: 'iam:AttachRolePolicy' }[kind], 'iam:ListPolicies'], `${at}${kind}/*`)
  const mayKey = usePermissions(['iam:CreateAccessKey'], at + 'user/*')['iam:CreateAccessKey']
  const mayJoin = usePermissions(['iam:AddUserToGroup', 'iam:ListGroups'], at + 'group/*')
  const withBucket = usePermissions(['iam:PutUserPolicy'], at + 'user/*')['iam:PutUserPolicy'] && kind === 'user'
  const withPolicies = !forBucket && Object.values(mayAttach).every(Boolean)
  const withGroups = !forBucket && kind === 'user' && Object.values(mayJoin).every(Boolean)
  const policies = useQuery({ queryKey: ['policies'], queryFn: () => listPolicies(iam), enabled: withPolicies })
  const groups = useQuery({ queryKey: ['groups'], queryFn: () => listGroups(iam), enabled: withGroups })

  const [name, setName] = useState(forBucket ? `${forBucket.slice(0, 60)}-app` : '')
  const [access, setAccess] = useState<BucketAccess>({ template: 'write', bucket: forBucket ?? '', folder: '' })
  const { bucket, prefix } = scopeOf(access)
  const bucketExists = useBucketNames().includes(bucket)
  const validBucket = bucket ? bucketExists || isBucketName(bucket) : !prefix // A wildcard would cover other buckets.
  const [granted, setGranted] = useState('') // the bucket whose policy an earlier attempt may have stored
  const [trust, setTrust] = useState(trustTemplates.account(account))
  const [arns, setArns] = useState<string[]>([])
  const [into, setInto] = useState<string[]>([])
  const [withKey, setWithKey] = useState(true)
  const [created, setCreated] = useState(false) // The identity exists, and a later step failed.
  const [attached] = useState(new Set<string>()) // the policies that an earlier attempt has attached
  const [joined] = useState(new Set<string>()) // the groups that an earlier attempt has added the user to

  const [sentPolicies] = useState(new Set<string>())
  const storedPolicy = useRef<string | undefined>('') // undefined if an earlier attempt has left the inline policy in an unknown state
  /** Stores the inline policy for the selected bucket. It replaces or removes only the policy of an earlier attempt. */
  const storePolicy = async () => {
    const policy = policyFor(access)
    if (policy === storedPolicy.current) return
    for (const policyName of created ? [granted, bucket].filter(Boolean) : []) {
      const current = await unlessDenied(unlessMissing(operations.user.text(iam, name, policyName)))
      if (current && !sentPolicies.has(formatDocument(current))) throw new ConcurrentChange()
    }
    storedPolicy.current = undefined
    if (granted && granted !== bucket) await unlessMissing(operations.user.remove(iam, name, granted))
    setGranted(bucket)
    if (policy) {
      sentPolicies.add(formatDocument(policy))
      await operations.user.put(iam, name, bucket, policy)
    }
    storedPolicy.current = policy
  }
  const createdID = useRef<string>(undefined)
  const requireSameBucket = useRequireSameBucket(forBucket ?? '')
  const requireSameItems = async () => {
    if (forBucket) await requireSameBucket()
    await requireSameIdentity(iam, { kind, name }, createdID.current)
    for (const arn of arns) await requireSamePolicy(iam, arn, policies.data)
    for (const group of into) await requireSameIdentity(iam, { kind: 'group', name: group }, groups.data?.find((g) => g.GroupName === group)?.GroupId)
  }
  const create = useAction({
    mutationFn: async () => {
      await requireSameItems()
      if (!created) {
        if (kind === 'user') createdID.current = (await iam.send(new CreateUserCommand({ UserName: name }))).User?.UserId
        if (kind === 'group') createdID.current = (await iam.send(new CreateGroupCommand({ GroupName: name }))).Group?.GroupId
        if (kind === 'role') createdID.current = (await iam.send(new CreateRoleCommand({ RoleName: name, AssumeRolePolicyDocument: trust }))).Role?.RoleId
        setCreated(true)
      }
      await storePolicy()
      await applySelection(attached, arns, (arn) => operations[kind].attach(iam, name, arn), (arn) => operations[kind].detach(iam, name, arn))
      await applySelection(joined, into, (group) => addToGroup(iam, name, group), (group) => removeFromGroup(iam, name, group))
      if (kind === 'user' && withKey && mayKey) return (await iam.send(new CreateAccessKeyCommand({ UserName: name }))).AccessKey
    },
    onSuccess: (k) => {
      done(t.isCreated(name))
      close()
      const showIdentity = () => navigate(to(kind, name))
      if (k) showNewKey(k, { bucket: bucket || undefined, prefix }, forBucket ? undefined : showIdentity)
      else showIdentity()
    },
    onSettled: () => queryClient.invalidateQueries({ queryKey: ['iam'] }),
  })

  const x = t.bucketAccess
  return (
    <Form
      title={forBucket ? x.title(forBucket) : t.create[kind]}
      close={close}
      confirmLabel={forBucket ? t.createKey : t.create[kind]}
      ready={isName(name) && validBucket}
      busy={create.isPending}
      error={create.error}
      save={() => create.mutate()}
      size={kind === 'group' ? undefined : 'lg'}
    >
      {forBucket && <Text size="sm">{x.why}</Text>}
      <NameInput name={name} set={setName} fixed={created} />
      {withBucket && (
        <div>
          <BucketAccessFields value={access} set={setAccess} placeholder={x.noBucket} error={!validBucket && x.oneBucket} fixed={!!forBucket} />
          <Text size="xs" c="dimmed" mt={6}>
            {!bucket ? x.hint : prefix ? x.folderEffects[access.template](`${bucket}/${prefix}`) : x.effects[access.template]} {bucket && validBucket && !bucketExists && x.missing}
          </Text>
        </div>
      )}
      {kind === 'role' && (
        <>
          {!created && <TrustTemplatePicker text={trust} set={setTrust} />}
          <Editor text={trust} set={setTrust} trust fixed={created} />
        </>
      )}
      {withGroups && !!groups.data?.length && <MultiSelect label={t.inGroups} description={t.inGroupsWhy} data={groups.data.map((g) => required(g.GroupName))} value={into} onChange={setInto} searchable hidePickedOptions />}
      {withPolicies && (
        <MultiSelect
          label={t.withPolicies}
          description={t.withPoliciesWhy}
          data={policies.data?.map((p) => ({ value: required(p.Arn), label: required(p.PolicyName) })) ?? []}
          value={arns}
          onChange={setArns}
          searchable
          hidePickedOptions
          limit={100}
        />
      )}
      {kind === 'user' && mayKey && !forBucket && <Checkbox label={t.withKey} description={t.withKeyWhy} checked={withKey} onChange={(e) => setWithKey(e.currentTarget.checked)} />}
      {created && create.isError && <Alert color="yellow" variant="light">{t.incompleteSetup(name)}</Alert>}
    </Form>
  )
}

/** Creates a managed policy. */
export function CreatePolicy({ close }: { close: () => void }) {
  const iam = useIAM()
  const queryClient = useQueryClient()
  const [name, setName] = useState('')
  const [description, setDescription] = useState('')
  const [text, setText] = useState('')
  const create = useAction({
    mutationFn: async () => required((await iam.send(new CreatePolicyCommand({ PolicyName: name, Description: description || undefined, PolicyDocument: text }))).Policy),
    onSuccess: (p) => {
      done(t.isCreated(name))
      void queryClient.invalidateQueries({ queryKey: ['iam'] })
      void queryClient.invalidateQueries({ queryKey: ['policies'] })
      close()
      navigate(to('policy', name, { arn: p.Arn }))
    },
  })
  return (
    <Form title={t.create.policy} close={close} confirmLabel={t.create.policy} ready={isName(name) && !!text.trim()} busy={create.isPending} error={create.error} save={() => create.mutate()} size="lg">
      <NameInput name={name} set={setName} />
      <TextInput label={t.editor.description} value={description} onChange={(e) => setDescription(e.currentTarget.value)} maxLength={1000} />
      <TemplatePicker text={text} set={setText} />
      <Editor text={text} set={setText} />
    </Form>
  )
}
