import { ActionIcon, Button, Select, Text, Tooltip } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/iam'
import { requireUnchanged, requireUnused } from '../../api/edits'
import { unlessMissing } from '../../api/failure'
import { groupsOf, listPolicies, operations, requireSamePolicy, useIAM } from '../../api/iam'
import type { Identity } from '../../api/identity'
import { usePermissions } from '../../api/permissions'
import { DeleteDialog, useShown } from '../../components/DeleteDialog'
import { Form } from '../../components/Form'
import { IconClose, IconPlus, IconTrash } from '../../components/icons'
import { done, failed } from '../../components/notices'
import { Link, to } from '../../components/router'
import { Failed, Loaded } from '../../components/State'
import { useAction } from '../../components/useAction'
import { isName, NameInput } from './Create'
import { formatDocument } from './documents'
import { TemplatePicker, Editor } from './Editor'
import { Section } from './Section'

const kindInAction = { user: 'User', group: 'Group', role: 'Role' } as const

/** Shows an identity's attached and inline policies, and those inherited from groups. */
export function Policies({ of: h, arn, requireSameName }: { of: Identity; arn: string; requireSameName: () => Promise<void> }) {
  const iam = useIAM()
  const queryClient = useQueryClient()
  const K = kindInAction[h.kind]
  const can = {
    attached: `iam:ListAttached${K}Policies`,
    inline: `iam:List${K}Policies`,
    read: `iam:Get${K}Policy`,
    attach: `iam:Attach${K}Policy`,
    detach: `iam:Detach${K}Policy`,
    put: `iam:Put${K}Policy`,
    remove: `iam:Delete${K}Policy`,
  }
  const may = usePermissions(Object.values(can), arn)
  const mayList = usePermissions(['iam:ListPolicies'])['iam:ListPolicies']
  const key = ['of', h.kind, h.name]
  const attached = useQuery({ queryKey: [...key, 'attached'], queryFn: () => operations[h.kind].attached(iam, h.name), enabled: may[can.attached] })
  const inline = useQuery({ queryKey: [...key, 'inline'], queryFn: () => operations[h.kind].inline(iam, h.name), enabled: may[can.inline] })
  const all = useQuery({ queryKey: ['policies'], queryFn: () => listPolicies(iam), enabled: may[can.attach] && mayList })
  const inherited = useInherited(h, arn)
  const refresh = () => queryClient.invalidateQueries({ queryKey: key })
  const [editing, setEditing] = useState<string>() // '' for a new policy
  const [deleting, setDeleting] = useState('')
  const readDocument = async (name: string) => [name, await operations[h.kind].text(iam, h.name, name)]
  const readDocuments = async () => {
    const names = await operations[h.kind].inline(iam, h.name)
    return Promise.all(names.map((name) => unlessMissing(readDocument(name))))
  }
  const mayDelete = may[can.inline] && may[can.read] && may[can.remove]
  const shownDocuments = useShown({ queryKey: [...key, 'documents'], queryFn: readDocuments, gcTime: 0 }, mayDelete)
  const change = useAction({
    mutationFn: async ({ arn, add }: { arn: string; name: string; add: boolean }) => {
      await requireSamePolicy(iam, arn, all.data)
      await (add ? operations[h.kind].attach : operations[h.kind].detach)(iam, h.name, arn)
    },
    onSuccess: (_, { name, add }) => done(add ? t.attached(name) : t.detached(name)),
    onError: failed,
    onSettled: () => Promise.all([refresh(), queryClient.invalidateQueries({ queryKey: ['iam', 'policies'] })]),
  })
  if (!may[can.attached] && !may[can.inline]) return null
  const none = attached.data?.length === 0 && inline.data?.length === 0 && (!inherited.may || inherited.by.data?.length === 0)
  return (
    <Section
      title={t.policies(h.name)}
      actions={
        may[can.put] && (
          <Button size="xs" variant="default" leftSection={<IconPlus size={14} />} onClick={() => setEditing('')}>
            {t.write}
          </Button>
        )
      }
    >
      {none && (
        <Text size="sm" c="dimmed">
          {may[can.attach] && (inherited.may || h.kind !== 'user') ? t.policiesNone : t.policiesNoneForYou}
        </Text>
      )}
      {may[can.attached] && (
        <Loaded of={attached}>
          {(list) => (
            <ul className="o-unstyled-list o-divided o-entries">
              {list.map((p) => (
                <li key={p.PolicyArn}>
                  <div>
                    <Link className="o-name" href={to('policy', p.PolicyName, { arn: p.PolicyArn })}>
                      {p.PolicyName}
                    </Link>
                    <Text size="xs" c="dimmed">
                      {t.managed}
                    </Text>
                  </div>
                  {may[can.detach] && (
                    <Tooltip label={t.detach(p.PolicyName!)}>
                      <ActionIcon variant="subtle" color="gray" aria-label={t.detach(p.PolicyName!)} onClick={() => change.mutate({ arn: p.PolicyArn!, name: p.PolicyName!, add: false })}>
                        <IconClose size={16} />
                      </ActionIcon>
                    </Tooltip>
                  )}
                </li>
              ))}
            </ul>
          )}
        </Loaded>
      )}
      {may[can.inline] && (
        <Loaded of={inline}>
          {(list) => (
            <ul className="o-unstyled-list o-divided o-entries">
              {list.map((name) => (
                <li key={name}>
                  <div>
                    {may[can.read] ? (
                      <button type="button" className="o-sort o-name" onClick={() => setEditing(name)}>
                        {name}
                      </button>
                    ) : (
                      <span className="o-name">{name}</span>
                    )}
                    <Text size="xs" c="dimmed">
                      {t.inline}
                    </Text>
                  </div>
                  {mayDelete && (
                    <Tooltip label={t.deleteInlineMore(name)}>
                      <ActionIcon variant="subtle" color="gray" aria-label={t.deleteInlineMore(name)} onClick={() => setDeleting(name)}>
                        <IconTrash size={16} />
                      </ActionIcon>
                    </Tooltip>
                  )}
                </li>
              ))}
            </ul>
          )}
        </Loaded>
      )}
      {inherited.may && (
        <Loaded of={inherited.by}>
          {(list) => (
            <ul className="o-unstyled-list o-divided o-entries">
              {list.map((p) => (
                <li key={p.group + ' ' + p.policy}>
                  <div>
                    <Link className="o-name" href={to('group', p.group)}>
                      {p.policy}
                    </Link>
                    <Text size="xs" c="dimmed">
                      {t.byGroup(p.group)}
                    </Text>
                  </div>
                </li>
              ))}
            </ul>
          )}
        </Loaded>
      )}
      {may[can.attach] && mayList && all.isError && <Failed error={all.error} retry={() => void all.refetch()} />}
      {may[can.attach] && all.data && (
        <Select
          key={attached.data?.length}
          mt="xs"
          size="sm"
          aria-label={t.attach}
          placeholder={t.attach}
          data={all.data.filter((p) => !attached.data?.some((a) => a.PolicyArn === p.Arn)).map((p) => ({ value: p.Arn!, label: p.PolicyName! }))}
          value={null}
          onChange={(arn, o) => arn && change.mutate({ arn, name: o?.label ?? arn, add: true })}
          searchable
          limit={100}
          nothingFoundMessage={t.noMore}
        />
      )}
      {editing !== undefined && <Inline of={h} name={editing} fixed={!may[can.put]} close={() => setEditing(undefined)} saved={refresh} />}
      <DeleteDialog
        open={!!deleting}
        close={() => setDeleting('')}
        title={t.deleteInlineTitle(deleting)}
        text={t.deleteInlineText(h)}
        confirmLabel={t.deleteInline}
        shown={shownDocuments}
        read={async () => [await readDocument(deleting)]}
        remove={() => operations[h.kind].remove(iam, h.name, deleting)}
        requireDeleted={requireSameName}
        deleted={async () => {
          done(t.isDeleted(deleting))
          await refresh()
        }}
      />
    </Section>
  )
}

/**
 * Returns the policies that a user inherits from groups. It sends no request for other identities.
 */
function useInherited({ kind, name }: Identity, arn: string) {
  const iam = useIAM()
  const mayListGroups = usePermissions(kind === 'user' ? ['iam:ListGroupsForUser'] : [], arn)['iam:ListGroupsForUser']
  const groups = usePermissions(kind === 'user' ? ['iam:ListAttachedGroupPolicies', 'iam:ListGroupPolicies'] : [], arn.replace(/:user\/.*/, ':group/*'))
  const may = kind === 'user' && mayListGroups && Object.values(groups).every(Boolean)
  const by = useQuery({
    queryKey: ['of', kind, name, 'inherited'],
    enabled: may,
    queryFn: async () => {
      const each = (await groupsOf(iam, name)).map(async ({ GroupName: group }) => {
        const [attached, inline] = await Promise.all([operations.group.attached(iam, group!), operations.group.inline(iam, group!)])
        return [...attached.map((p) => p.PolicyName!), ...inline].map((policy) => ({ policy, group: group! }))
      })
      return (await Promise.all(each)).flat()
    },
  })
  return { may, by }
}

/** Creates or edits an inline policy. */
function Inline({ of: h, name: old, fixed, close, saved }: { of: Identity; name: string; fixed: boolean; close: () => void; saved: () => Promise<unknown> }) {
  const iam = useIAM()
  const [name, setName] = useState(old)
  const [typed, setTyped] = useState<string | undefined>(old ? undefined : '')
  const read = async () => formatDocument(await operations[h.kind].text(iam, h.name, old))
  // The policy is read once for each dialog, because the edit is based on that text.
  const stored = useQuery({ queryKey: ['inline', h.kind, h.name, old], queryFn: read, enabled: !!old, staleTime: Infinity, gcTime: 0 })
  const text = typed ?? stored.data
  const save = useAction({
    mutationFn: async () => {
      if (old) {
        requireUnchanged(stored.data, await read())
      } else {
        const existing = await operations[h.kind].inline(iam, h.name)
        requireUnused(name.toLowerCase(), existing.map((other) => other.toLowerCase())) // IAM ignores the case of names.
      }
      await operations[h.kind].put(iam, h.name, name, text!)
    },
    onSuccess: () => {
      done(t.editor.saved(name))
      close()
      return saved()
    },
  })
  return (
    <Form title={old || t.editor.newInline(h)} close={close} confirmLabel={t.editor.save} ready={!fixed && isName(name) && !!text?.trim()} busy={save.isPending} error={save.error} save={() => save.mutate()} size="lg">
      {!old && (
        <>
          <NameInput name={name} set={setName} />
          <TemplatePicker text={text ?? ''} set={setTyped} />
        </>
      )}
      {text === undefined ? <Loaded of={stored}>{() => null}</Loaded> : <Editor text={text} set={setTyped} fixed={fixed} />}
    </Form>
  )
}
