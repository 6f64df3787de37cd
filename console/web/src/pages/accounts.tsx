import { ActionIcon, Badge, Button, Group, Menu, Paper, Progress, Stack, Text, TextInput, Tooltip } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { type ReactNode, useMemo, useState } from 'react'
import common from '#text/common'
import t from '#text/accounts'
import { requireUnchanged } from '../api/edits'
import { Failure } from '../api/failure'
import { changeFailure } from '../api/unconfirmed'
import type { AccountInfo, NewAccount as WithKey } from '../api/schema'
import { usePermissions } from '../api/permissions'
import { ConfirmDialog } from '../components/ConfirmDialog'
import { DeleteDialog } from '../components/DeleteDialog'
import { type Column, DataTable } from '../components/DataTable'
import { Form } from '../components/Form'
import { ago, bytes, count, exactSize, usageColor, dateTime } from '../components/format'
import { IconKey, IconLock, IconMore, IconPlus, IconRestore, IconSettings, IconTrash } from '../components/icons'
import { done, failed } from '../components/notices'
import { Page } from '../components/Page'
import { Failed, Loaded } from '../components/State'
import { useAction } from '../components/useAction'
import { useSession } from '../shell/session'
import { RateLimits } from './accounts/RateLimits'
import { showNewKey } from './iam/NewKey'

type Row = AccountInfo & { bytes?: number; quota?: number }
type Dialog = { kind: 'key' | 'quota' | 'close' | 'remove'; to: Row }

function throwKeyFailure(error: unknown): never {
  throw changeFailure(error, t.unconfirmedKey)
}

function showRootKey({ name, access_key, secret_key }: WithKey) {
  showNewKey({ UserName: t.root(name), AccessKeyId: access_key, SecretAccessKey: secret_key, Status: 'Active' })
}

/** The operator's page for managing accounts. */
export default function Accounts() {
  const { admin } = useSession()
  const queryClient = useQueryClient()
  const may = usePermissions(['admin:CreateAccount', 'admin:CreateAccountKey', 'admin:CloseAccount', 'admin:OpenAccount', 'admin:RemoveAccount', 'admin:GetUsage', 'admin:GetQuotas', 'admin:SetQuota'])
  const list = useQuery({ queryKey: ['accounts'], queryFn: () => admin.get('accounts') })
  const usage = useQuery({
    queryKey: ['accounts', 'usage'],
    queryFn: () => admin.get('usage'),
    enabled: may['admin:GetUsage'],
  })
  const quotas = useQuery({
    queryKey: ['accounts', 'quotas'],
    queryFn: () => admin.get('quotas'),
    enabled: may['admin:GetQuotas'],
  })
  const [creating, setCreating] = useState(false)
  const [dialog, setDialog] = useState<Dialog>()
  const stop = () => setDialog(undefined)
  const refresh = () => queryClient.invalidateQueries({ queryKey: ['accounts'] })
  const change = async (path: 'open' | 'close', of: AccountInfo, notice: string) => {
    await admin.post(`accounts/${path}`, { account: of.id })
    done(notice)
    await refresh()
  }
  const reopen = useAction({
    mutationFn: async (of: AccountInfo) => {
      const closed = (await admin.get('accounts')).accounts?.find((a) => a.id === of.id)?.closed
      if (closed) requireUnchanged(of.closed, closed) // Another client may have opened the account, and closed it again.
      await change('open', of, t.isOpen(of.name))
    },
    onError: failed,
    onSettled: refresh,
  })
  const replaceKey = async (of: Row) => {
    const current = (await admin.get('accounts')).accounts?.find((a) => a.id === of.id)?.root_keys ?? []
    if (current.some((id) => !of.root_keys?.includes(id))) {
      setDialog({ kind: 'key', to: { ...of, root_keys: current } })
      throw new Failure('refused', t.keyIssued)
    }
    showRootKey(await admin.secret('accounts/key', { account: of.id }).catch(throwKeyFailure))
    await refresh()
  }

  const rows = useMemo(() => {
    const bytesByAccount = new Map<string | undefined, number>()
    for (const b of usage.data?.buckets ?? []) bytesByAccount.set(b.owner, (bytesByAccount.get(b.owner) ?? 0) + b.bytes)
    const bounds = new Map(quotas.data?.quotas?.map((q) => [q.account, q.quota_bytes]))
    return list.data?.accounts?.map((a): Row => ({ ...a, bytes: usage.data && (bytesByAccount.get(a.canonical_id) ?? 0), quota: bounds.get(a.id) })) ?? []
  }, [list.data, usage.data, quotas.data])

  const item = (kind: Dialog['kind'], of: Row, title: string, icon: ReactNode, color?: string) => (
    <Menu.Item leftSection={icon} color={color} onClick={() => setDialog({ kind, to: of })}>
      {title}
    </Menu.Item>
  )
  const menu = (a: Row) => {
    const items = [
      may['admin:SetQuota'] && may['admin:GetQuotas'] && item('quota', a, t.quota, <IconSettings size={16} />),
      may['admin:CreateAccountKey'] && !a.closed && item('key', a, t.key, <IconKey size={16} />),
      may['admin:OpenAccount'] && a.closed && (
        <Menu.Item leftSection={<IconRestore size={16} />} onClick={() => reopen.mutate(a)}>
          {t.open}
        </Menu.Item>
      ),
      may['admin:CloseAccount'] && !a.closed && !a.operator && item('close', a, t.close, <IconLock size={16} />, 'red'),
      may['admin:RemoveAccount'] && a.closed && a.buckets === 0 && item('remove', a, t.remove, <IconTrash size={16} />, 'red'),
    ].filter(Boolean)
    return (
      items.length > 0 && (
        <Menu position="bottom-end">
          <Menu.Target>
            <ActionIcon variant="subtle" color="gray" aria-label={t.more(a.name)}>
              <IconMore />
            </ActionIcon>
          </Menu.Target>
          <Menu.Dropdown>{...items}</Menu.Dropdown>
        </Menu>
      )
    )
  }
  const columns: Column<Row>[] = [
    {
      id: 'name',
      title: t.name,
      by: (a) => a.name,
      cell: (a) => (
        <Group gap={8}>
          <span className="o-name">{a.name}</span>
          {a.operator && <StatusBadge text={t.operator} />}
          {a.closed && (
            <Tooltip label={t.closedWhy(dateTime(a.closed)) + (a.buckets ? ' ' + t.removeFirst : '')} multiline maw={300}>
              <span>
                <StatusBadge text={t.closed} color="yellow" />
              </span>
            </Tooltip>
          )}
        </Group>
      ),
    },
    { id: 'id', title: t.id, wide: true, cell: (a) => <span className="o-mono">{a.id}</span> },
    { id: 'buckets', title: t.buckets, number: true, wide: true, by: (a) => a.buckets, cell: (a) => count(a.buckets) },
    { id: 'size', title: t.size, number: true, by: (a) => a.bytes ?? -1, cell: (a) => <Size of={a} /> },
    { id: 'created', title: t.created, wide: true, by: (a) => a.created ?? '', cell: (a) => a.created && <Text span size="sm" c="dimmed" title={dateTime(a.created)}>{ago(a.created)}</Text> },
    { id: 'more', title: common.actions, hideTitle: true, number: true, cell: menu },
  ]

  const to = dialog?.to
  return (
    <Page
      title={t.title}
      actions={
        may['admin:CreateAccount'] && (
          <Button leftSection={<IconPlus />} onClick={() => setCreating(true)}>
            {t.create}
          </Button>
        )
      }
    >
      <Text size="sm" c="dimmed">
        {t.why}
      </Text>
      {usage.isError && <Failed error={usage.error} retry={() => void usage.refetch()} />}
      {quotas.isError && <Failed error={quotas.error} retry={() => void quotas.refetch()} />}
      <Loaded of={list}>
        {() => (
          <Paper withBorder>
            <DataTable label={t.title} columns={columns} rows={rows} rowKey={(a) => a.id} />
          </Paper>
        )}
      </Loaded>
      <RateLimits />
      {creating && <Create close={() => setCreating(false)} />}
      {dialog?.kind === 'quota' && <Quota of={dialog.to} close={stop} />}
      <ConfirmDialog
        open={dialog?.kind === 'key'}
        close={stop}
        title={t.keyTitle(to?.name ?? '')}
        text={t.keyText}
        permanent
        confirmLabel={t.key}
        act={() => replaceKey(to!)}
      >
        {!!to?.root_keys?.length && <Text size="sm">{t.revokedKeys(to.root_keys)}</Text>}
      </ConfirmDialog>
      <ConfirmDialog open={dialog?.kind === 'close'} close={stop} title={t.closeTitle(to?.name ?? '')} text={t.closeText} confirmLabel={t.close} type={to?.name} act={() => change('close', to!, t.isClosed(to!.name))} />
      <DeleteDialog
        open={dialog?.kind === 'remove'}
        close={stop}
        title={t.removeTitle(to?.name ?? '')}
        text={t.removeText}
        confirmLabel={t.remove}
        type={to?.name}
        shown={[to?.closed]} // An account that was reopened can have new users.
        read={async () => (await admin.get('accounts')).accounts?.filter((a) => a.id === to!.id).map((a) => a.closed) ?? []}
        remove={() => admin.post('accounts/remove', { account: to!.id })}
        requireDeleted={async () => {
          const isReplaced = (await admin.get('accounts')).accounts?.some((a) => a.name === to?.name)
          if (isReplaced) throw new Failure('refused', common.changedSinceShown).withConsequence(common.nothingDeleted)
        }}
        deleted={() => {
          done(t.removed(to!.name))
          return refresh()
        }}
      />
    </Page>
  )
}

const StatusBadge = ({ text, color = 'gray' }: { text: string; color?: string }) => (
  <Badge variant="light" color={color} tt="none">
    {text}
  </Badge>
)

function Size({ of }: { of: Row }) {
  if (of.bytes === undefined) return '–'
  if (!of.quota) return bytes(of.bytes)
  const part = (100 * of.bytes) / of.quota
  return (
    <Stack gap={3} align="flex-end">
      {t.ofQuota(bytes(of.bytes), bytes(of.quota))}
      <Progress value={part} color={usageColor(part)} size={4} w={90} aria-label={t.quotaUsed(Math.round(part))} />
    </Stack>
  )
}

function Create({ close }: { close: () => void }) {
  const { admin } = useSession()
  const queryClient = useQueryClient()
  const [name, setName] = useState('')
  const create = useAction({
    mutationFn: () => admin.secret('accounts/create', { name: name.trim() }).catch(throwKeyFailure),
    onSuccess: (account) => {
      showRootKey(account)
      close()
    },
    onSettled: () => queryClient.invalidateQueries({ queryKey: ['accounts'] }),
  })
  return (
    <Form title={t.create} close={close} confirmLabel={t.create} ready={!!name.trim()} busy={create.isPending} error={create.error} save={create.mutate}>
      <TextInput label={t.name} description={t.nameWhy} maxLength={50} value={name} onChange={(e) => setName(e.currentTarget.value)} data-autofocus autoComplete="off" spellCheck={false} />
    </Form>
  )
}

function Quota({ of, close }: { of: Row; close: () => void }) {
  const { admin } = useSession()
  const queryClient = useQueryClient()
  const [size, setSize] = useState(exactSize(of.quota ?? 0))
  const save = useAction({
    mutationFn: async () => {
      const { quotas } = await admin.get('quotas')
      requireUnchanged(of.quota ?? 0, quotas?.find((q) => q.account === of.id)?.quota_bytes ?? 0)
      await admin.post('quotas/set', { account: of.id, quota_bytes: size.replaceAll(/\s/g, '') || 0 })
    },
    onSuccess: () => {
      done(t.saved(of.name))
      close()
    },
    onSettled: () => queryClient.invalidateQueries({ queryKey: ['accounts'] }),
  })
  return (
    <Form title={t.quotaTitle(of.name)} close={close} confirmLabel={t.save} busy={save.isPending} error={save.error} save={save.mutate}>
      <TextInput label={t.quotaSize} description={t.quotaWhy} value={size} onChange={(e) => setSize(e.currentTarget.value)} data-autofocus autoComplete="off" spellCheck={false} />
    </Form>
  )
}
