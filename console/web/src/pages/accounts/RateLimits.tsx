import { ActionIcon, Button, Group, Paper, Radio, Stack, Text, TextInput, Title } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/ratelimits'
import type { AdminClient } from '../../api/admin'
import { useRequireSameBucket } from '../../api/buckets'
import { requireUnchanged, same } from '../../api/edits'
import { Failure } from '../../api/failure'
import type { RateLimit } from '../../api/schema'
import { usePermissions } from '../../api/permissions'
import { limitsOf, type Subject } from '../../api/rateLimits'
import { required } from '../../api/required'
import { DeleteDialog } from '../../components/DeleteDialog'
import { type Column, DataTable } from '../../components/DataTable'
import { Form } from '../../components/Form'
import { bytes, count, exactSize } from '../../components/format'
import { IconPlus, IconSettings, IconTrash } from '../../components/icons'
import { done } from '../../components/notices'
import { Loaded } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

const queryKey = ['accounts', 'rate-limits']
const scopes = ['bucket', 'account', 'user'] as const

const subject = ({ bucket, account, user }: RateLimit): Subject => ({ bucket, account, user })

/** Throws if a removed limit may belong to a user who was renamed. A limit has no user ID, so any new user limit in the account counts. */
async function requireNotRenamed(admin: AdminClient, removed: RateLimit, shown: RateLimit[]) {
  if (!removed.user) return
  const { limits } = await admin.get('rate-limits')
  const isShown = (l: RateLimit) => shown.some((other) => same(subject(other), subject(l)))
  const added = limits?.find((l) => l.user && l.account === removed.account && !isShown(l))
  if (added) throw new Failure('refused', t.mayBeRenamed(describe(added)))
}

function describe(l: RateLimit) {
  if (l.bucket) return t.ofBucket(l.bucket)
  return l.user ? t.ofUser(l.user, l.name ?? '') : t.ofAccount(l.name ?? '')
}

/** Lists and edits the rate limits of all buckets, accounts and users. */
export function RateLimits() {
  const { admin } = useSession()
  const queries = useQueryClient()
  const may = usePermissions(['admin:GetQuotas', 'admin:SetQuota'])
  const list = useQuery({ queryKey, queryFn: () => admin.get('rate-limits'), enabled: may['admin:GetQuotas'] })
  const [editing, setEditing] = useState<RateLimit | 'new'>()
  const [removing, setRemoving] = useState<RateLimit>()
  const [listed, setListed] = useState<RateLimit[]>([]) // the list when the removal started
  const startRemoving = (l: RateLimit) => {
    setRemoving(l)
    setListed(list.data?.limits ?? [])
  }
  const requireSameBucket = useRequireSameBucket(removing?.bucket ?? '')
  const remove = async (limit: RateLimit) => {
    if (limit.bucket) await requireSameBucket()
    await admin.post('rate-limits/set', { ...subject(limit), requests_per_second: 0, bytes_per_second: 0 })
  }
  if (!may['admin:GetQuotas']) return null

  const actions = (l: RateLimit) =>
    may['admin:SetQuota'] && (
      <Group gap={4} justify="flex-end" wrap="nowrap">
        <ActionIcon variant="subtle" color="gray" aria-label={t.editOf(describe(l))} onClick={() => setEditing(l)}>
          <IconSettings size={16} />
        </ActionIcon>
        <ActionIcon variant="subtle" color="gray" aria-label={t.removeOf(describe(l))} onClick={() => startRemoving(l)}>
          <IconTrash size={16} />
        </ActionIcon>
      </Group>
    )
  const columns: Column<RateLimit>[] = [
    { id: 'scope', title: t.scope, by: describe, cell: (l) => <span className="o-name">{describe(l)}</span> },
    { id: 'requests', title: t.requests, number: true, cell: (l) => (l.requests_per_second ? count(l.requests_per_second) : t.unlimited) },
    { id: 'bytes', title: t.bytes, number: true, cell: (l) => (l.bytes_per_second ? bytes(l.bytes_per_second) : t.unlimited) },
    { id: 'actions', title: common.actions, hideTitle: true, number: true, cell: actions },
  ]
  return (
    <Stack component="section" gap="xs" mt="lg" aria-labelledby="rate-limits">
      <Group justify="space-between">
        <Title order={2} size="h4" id="rate-limits">
          {t.title}
        </Title>
        {may['admin:SetQuota'] && (
          <Button variant="default" leftSection={<IconPlus />} onClick={() => setEditing('new')}>
            {t.add}
          </Button>
        )}
      </Group>
      <Text size="sm" c="dimmed">
        {t.why}
      </Text>
      <Loaded of={list}>
        {({ limits }) =>
          limits?.length ? (
            <Paper withBorder>
              <DataTable label={t.title} columns={columns} rows={limits} rowKey={(l) => JSON.stringify(subject(l))} />
            </Paper>
          ) : (
            <Text size="sm">{t.none}</Text>
          )
        }
      </Loaded>
      {editing && <Edit of={editing === 'new' ? undefined : editing} close={() => setEditing(undefined)} />}
      <DeleteDialog
        open={!!removing}
        close={() => setRemoving(undefined)}
        title={t.remove}
        text={removing ? t.removeText(describe(removing)) : ''}
        confirmLabel={t.remove}
        shown={[removing]}
        read={() => limitsOf(admin, subject(required(removing)))}
        remove={() => remove(required(removing))}
        requireDeleted={() => requireNotRenamed(admin, required(removing), listed)}
        deleted={() => {
          done(t.removed)
          return queries.invalidateQueries({ queryKey })
        }}
      />
    </Stack>
  )
}

/** Edits an existing limit, or adds one if `of` is absent. */
function Edit({ of, close }: { of?: RateLimit; close: () => void }) {
  const { admin, account: ownAccount } = useSession()
  const queries = useQueryClient()
  const [scope, setScope] = useState<string>('bucket')
  const [form, setForm] = useState({
    bucket: '',
    account: '',
    user: '',
    requests: String(of?.requests_per_second || ''),
    bytes: exactSize(of?.bytes_per_second ?? 0),
  })
  const field = (name: keyof typeof form) => ({
    value: form[name],
    onChange: (e: { currentTarget: { value: string } }) => setForm({ ...form, [name]: e.currentTarget.value }),
    autoComplete: 'off',
    spellCheck: false,
  })
  const entered = {
    bucket: scope === 'bucket' ? form.bucket.trim() : undefined,
    account: scope === 'bucket' ? undefined : form.account.trim(),
    user: scope === 'user' ? form.user.trim() : undefined,
  }
  const size = form.bytes.replaceAll(/\s/g, '').replace(/\/s$/, '')
  const validRequests = /^\s*\d*\s*$/.test(form.requests)
  const complete = !!of || (!!(scope === 'user' ? entered.user : (entered.bucket ?? entered.account)) && !!(form.requests.trim() || size))
  const requireSameBucket = useRequireSameBucket(of?.bucket ?? '')
  const save = useAction({
    mutationFn: async () => {
      if (of?.bucket) await requireSameBucket()
      const target = of ? subject(of) : entered
      const [current] = await limitsOf(admin, { ...target, account: target.account || ownAccount })
      if (of) requireUnchanged(of, current)
      else if (current) throw new Failure('refused', t.taken)

      await admin.post('rate-limits/set', { ...target, requests_per_second: Number(form.requests), bytes_per_second: size || 0 })
    },
    onSuccess: () => {
      done(t.saved)
      close()
    },
    onSettled: () => queries.invalidateQueries({ queryKey }),
  })
  return (
    <Form title={of ? t.edit : t.add} close={close} confirmLabel={t.save} ready={complete && validRequests} busy={save.isPending} error={save.error} save={save.mutate}>
      {of ? (
        <Text className="o-name">{describe(of)}</Text>
      ) : (
        <>
          <Radio.Group label={t.scope} value={scope} onChange={setScope}>
            <Group mt={6}>
              {scopes.map((s) => (
                <Radio key={s} value={s} label={t[s]} />
              ))}
            </Group>
          </Radio.Group>
          {scope === 'bucket' && <TextInput label={t.bucketName} data-autofocus {...field('bucket')} />}
          {scope !== 'bucket' && <TextInput label={t.accountName} description={scope === 'user' && t.operatorByDefault} {...field('account')} />}
          {scope === 'user' && <TextInput label={t.userName} {...field('user')} />}
        </>
      )}
      <TextInput label={t.requests} description={t.requestsWhy} error={!validRequests && t.requestsInvalid} inputMode="numeric" {...field('requests')} />
      <TextInput label={t.bytes} description={t.bytesWhy} {...field('bytes')} />
    </Form>
  )
}
