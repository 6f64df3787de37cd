import { Button, Checkbox, Group, Paper, PasswordInput, Select, Stack, Text, Textarea, TextInput } from '@mantine/core'
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/settings'
import type { NotifyTarget } from '../../api/schema'
import { ifNew, ifRevision } from '../../api/admin'
import { requireSameRevision, requireUnused } from '../../api/edits'
import { usePermissions } from '../../api/permissions'
import { DeleteDialog } from '../../components/DeleteDialog'
import { Form } from '../../components/Form'
import { done } from '../../components/notices'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { TargetURL } from './TargetURL'

const x = t.notifications
const y = x.targets

const types = {
  webhook: { start: 'https://', pattern: /^https?:\/\/./i },
  kafka: { start: 'kafka://', pattern: /^kafka(\+tls)?:\/\/./i },
  nats: { start: 'nats://', pattern: /^nats(\+tls)?:\/\/./i },
  amqp: { start: 'amqp://', pattern: /^amqps?:\/\/./i },
}
type Type = keyof typeof types
const typeNames = Object.keys(types) as Type[]
const typeOf = (url: string) => typeNames.find((type) => types[type].pattern.test(url))
const plainText = { autoComplete: 'off', spellCheck: false, autoCapitalize: 'none' }

/** Lists the account's targets, with buttons to test, edit and remove them. */
export function TargetList({ targets, edit, remove }: { targets: NotifyTarget[]; edit: (target: NotifyTarget) => void; remove: (target: NotifyTarget) => void }) {
  const { admin, account } = useSession()
  const may = usePermissions(['admin:PutNotificationTarget', 'admin:RemoveNotificationTarget', 'admin:TestNotificationTarget'])
  const test = useAction({ mutationFn: (name: string) => admin.post('notify/test', { account, name }), onSuccess: (_, name) => done(y.tested(name)) })
  const startEditing = (target: NotifyTarget) => {
    test.reset() // The result does not apply to the new settings.
    edit(target)
  }
  return targets.map((target) => (
    <Paper key={target.name} withBorder p="sm" component="section" aria-label={y.title(target.name)}>
      <Stack gap="xs">
        <Text size="sm" fw={600}>
          {y.title(target.name)}
        </Text>
        <TargetURL url={target.url} size="sm" />
        <Text size="sm" c="dimmed">
          {target.error ? x.failing(target.error) : y.counts(target.sent, target.pending)}
        </Text>
        {!!test.error && test.variables === target.name && <Failed error={test.error} heading={y.testFailed} />}
        <Group gap="xs">
          {may['admin:TestNotificationTarget'] && (
            <Button size="xs" variant="default" loading={test.isPending && test.variables === target.name} onClick={() => test.mutate(target.name)}>
              {y.test}
            </Button>
          )}
          {may['admin:PutNotificationTarget'] && (
            <Button size="xs" variant="default" onClick={() => startEditing(target)}>
              {y.edit}
            </Button>
          )}
          {may['admin:RemoveNotificationTarget'] && (
            <Button size="xs" variant="default" onClick={() => remove(target)}>
              {y.remove}
            </Button>
          )}
        </Group>
      </Stack>
    </Paper>
  ))
}

/** Asks for confirmation, and removes a target. */
export function RemoveTarget({ target, close }: { target: NotifyTarget; close: () => void }) {
  const { admin, account } = useSession()
  const queries = useQueryClient()
  const { name } = target
  const read = async () => {
    const { targets } = await admin.get('notify/targets')
    return targets?.filter((other) => other.account === account && other.name === name).map((other) => other.revision) ?? []
  }
  const deleted = async () => {
    await queries.invalidateQueries({ queryKey: ['targets'] })
    done(y.removed(name))
  }
  return (
    <DeleteDialog
      open
      close={close}
      title={y.removeTitle(name)}
      text={y.removeWhy}
      permanent
      confirmLabel={y.remove}
      shown={[target.revision]}
      read={read}
      remove={() => admin.post('notify/remove', { account, name })}
      deleted={deleted}
    />
  )
}

/** Edits the given target, or creates one. A new target cannot have a name in `taken`, because it would replace a target that is in use. */
export function TargetForm({ target, taken, close }: { target?: NotifyTarget; taken: string[]; close: () => void }) {
  const { admin, account } = useSession()
  const queries = useQueryClient()
  const [type, setType] = useState<Type>(typeOf(target?.url ?? '') ?? 'webhook')
  const [name, setName] = useState(target?.name ?? '')
  const [url, setURL] = useState(target?.url ?? types.webhook.start)
  const [format, setFormat] = useState<string | null>(target?.format ?? null)
  const [token, setToken] = useState('')
  const [credentials, setCredentials] = useState('')
  const [tls, setTLS] = useState({ tls_ca: target?.tls_ca ?? '', tls_cert: target?.tls_cert ?? '', tls_secret_key: '', tls_skip_verify: target?.tls_skip_verify ?? false })
  const [showTLS, setShowTLS] = useState(!!(tls.tls_ca || tls.tls_cert || tls.tls_skip_verify))
  const usesTLS = /^(https|amqps|\w+\+tls):/i.test(url.trim())
  const secret = (type === 'nats' && credentials.trim()) || token.trim()
  const dropsSecret = !!target?.has_token && !secret // The route replaces all settings, and the console cannot read the secret.
  const [mayDropSecret, setMayDropSecret] = useState(false)
  const save = useAction({
    mutationFn: async () => {
      const current = ((await admin.get('notify/targets')).targets ?? []).filter((other) => other.account === account)
      if (target) requireSameRevision(target, current.find((other) => other.name === name), ['url', 'format', 'has_token', 'tls_ca', 'tls_cert', 'tls_skip_verify'])
      else requireUnused(name, current.map((other) => other.name))

      const request = { account, name, url: url.trim(), token: secret, format: format ?? undefined, ...(usesTLS && showTLS ? tls : {}) }
      return admin.secret('notify/put', request, target ? ifRevision(target.revision) : ifNew)
    },
    onSuccess: async () => {
      await queries.invalidateQueries({ queryKey: ['targets'] })
      done(target ? y.saved(name) : x.created(name))
      close()
    },
    onError: () => queries.invalidateQueries({ queryKey: ['targets'] }),
  })
  const isTaken = !target && taken.includes(name)
  const ready = !!name && !isTaken && !!typeOf(url.trim()) && (!dropsSecret || mayDropSecret)
  const changeType = (value: string | null) => {
    const next = typeNames.find((n) => n === value) ?? type
    if (next !== type) setURL(types[next].start)
    setType(next)
  }
  const changeURL = (value: string) => {
    setURL(value)
    setType(typeOf(value.trim()) ?? type)
  }
  const pem = (field: 'tls_ca' | 'tls_cert' | 'tls_secret_key') => (
    <Textarea label={y.pem[field]} description={field === 'tls_secret_key' && target?.tls_cert && y.keyAgain} rows={3} value={tls[field]} onChange={(e) => setTLS({ ...tls, [field]: e.currentTarget.value })} {...plainText} />
  )
  return (
    <Form title={target ? y.editTitle(name) : x.create} close={close} confirmLabel={target ? y.save : x.create} ready={ready} busy={save.isPending} error={save.error} save={save.mutate}>
      {!target && <TextInput label={x.name} description={x.nameWhy} value={name} error={isTaken && x.taken} onChange={(e) => setName(e.currentTarget.value.trim())} data-autofocus {...plainText} />}
      <Select label={y.type} data={typeNames.map((value) => ({ value, label: y.types[value].label }))} value={type} onChange={changeType} allowDeselect={false} />
      <TextInput label={y.types[type].url} description={y.types[type].urlWhy} inputMode="url" value={url} onChange={(e) => changeURL(e.currentTarget.value)} {...plainText} />
      <PasswordInput label={y.types[type].secret} description={target?.has_token ? y.secretAgain : y.types[type].secretWhy} value={token} onChange={(e) => setToken(e.currentTarget.value)} autoComplete="new-password" />
      {type === 'nats' && <Textarea label={y.credentials} description={y.credentialsWhy} rows={3} value={credentials} onChange={(e) => setCredentials(e.currentTarget.value)} {...plainText} />}
      {dropsSecret && <Checkbox label={y.dropSecret} checked={mayDropSecret} onChange={(e) => setMayDropSecret(e.currentTarget.checked)} />}
      <Select label={y.format} placeholder={y.defaultFormat} data={Object.entries(y.formats).map(([value, label]) => ({ value, label }))} value={format} onChange={setFormat} allowDeselect={false} />
      {usesTLS && <Checkbox label={y.customTLS} checked={showTLS} onChange={(e) => setShowTLS(e.currentTarget.checked)} />}
      {usesTLS && showTLS && (
        <>
          {pem('tls_ca')}
          {pem('tls_cert')}
          {pem('tls_secret_key')}
          <Checkbox label={y.skipVerify} checked={tls.tls_skip_verify} onChange={(e) => setTLS({ ...tls, tls_skip_verify: e.currentTarget.checked })} />
        </>
      )}
    </Form>
  )
}
