import { Button, NativeSelect, PasswordInput, Stack, Textarea, TextInput } from '@mantine/core'
import { type ChangeEvent, useState } from 'react'
import t from '#text/remotes'
import type { RemoteRequest } from '../../api/schema'
import { ifNew } from '../../api/admin'
import { Failure } from '../../api/failure'
import { usePermissions } from '../../api/permissions'
import { Form } from '../../components/Form'
import { IconPlus } from '../../components/icons'
import { done } from '../../components/notices'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { plainText, remotesNamed, useSetRemotes } from './remotes'

/** Shows a button that opens the form for a new remote, if the user may add one. The user must be able to list remotes. */
export function AddRemote({ small }: { small?: boolean }) {
  const may = usePermissions(['admin:SetRemote'])
  const [open, setOpen] = useState(false)
  if (!may['admin:SetRemote']) return null
  return (
    <>
      <Button {...(small && { size: 'xs', variant: 'default' })} leftSection={<IconPlus size={14} />} onClick={() => setOpen(true)}>
        {t.add}
      </Button>
      {open && <RemoteForm close={() => setOpen(false)} />}
    </>
  )
}

function RemoteForm({ close }: { close: () => void }) {
  const remote = useNewRemote(close)
  const { ready, save } = remote
  return (
    <Form title={t.add} size="lg" close={close} confirmLabel={t.save} ready={ready} busy={save.isPending} error={save.error} save={save.mutate}>
      <RemoteFields of={remote} />
    </Form>
  )
}

/** Holds the state of a form for a new remote. It calls `added` once the remote is saved. */
export function useNewRemote(added: (name: string) => void) {
  const { admin } = useSession()
  const setRemotes = useSetRemotes()
  const [values, setValues] = useState<RemoteRequest>({})
  const request: RemoteRequest = Object.fromEntries(Object.entries(values).map(([name, value]) => [name, value.trim()]))
  request.secret_key = values.secret_key // A secret key may start or end with a space.
  const save = useAction({
    mutationFn: async () => {
      // The route would replace an existing remote, which imports and rules may be using.
      const existing = await remotesNamed(admin, request.name)
      if (existing.length > 0) throw new Failure('refused', t.taken)
      return admin.secret('remotes/set', request, ifNew)
    },
    onSuccess: (list) => {
      setRemotes(list)
      done(t.added(request.name ?? ''))
      setValues({})
      added(request.name ?? '')
    },
    gcTime: 0, // The function refers to the secret key.
  })
  const field = (name: keyof RemoteRequest) => ({
    ...plainText,
    value: values[name] ?? '',
    onChange: (e: ChangeEvent<{ value: string }>) => setValues({ ...values, [name]: e.currentTarget.value }),
  })
  const ready = !!(request.name && request.url && request.access_key && request.secret_key)
  return { values, field, ready, save }
}

export function RemoteFields({ of: { values, field } }: { of: ReturnType<typeof useNewRemote> }) {
  const styles = Object.entries(t.styles).map(([value, label]) => ({ value, label }))
  return (
    <>
      <TextInput label={t.name} description={t.nameWhy} data-autofocus {...field('name')} />
      <TextInput label={t.url} description={t.urlWhy} placeholder={t.urlExample} inputMode="url" {...field('url')} />
      <TextInput label={t.accessKey} {...field('access_key')} />
      <PasswordInput label={t.secretKey} description={t.secretKeyWhy} {...field('secret_key')} autoComplete="new-password" />
      <details className="o-details">
        <summary>{t.advanced}</summary>
        <Stack mt="sm">
          <TextInput label={t.region} description={t.regionWhy} {...field('region')} />
          <NativeSelect label={t.addressing} data={styles} {...field('addressing')} value={values.addressing ?? 'auto'} />
          <PasswordInput label={t.sessionToken} {...field('session_token')} autoComplete="new-password" />
          <TextInput label={t.proxy} inputMode="url" {...field('proxy')} />
          <Textarea label={t.ca} description={t.caWhy} rows={3} classNames={{ input: 'o-code' }} {...field('ca')} />
        </Stack>
      </details>
    </>
  )
}
