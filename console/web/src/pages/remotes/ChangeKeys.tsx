import { PasswordInput, Text, TextInput } from '@mantine/core'
import { useState } from 'react'
import t from '#text/remotes'
import { ifRevision } from '../../api/admin'
import { requireSameRevision } from '../../api/edits'
import type { Remote } from '../../api/schema'
import { Form } from '../../components/Form'
import { done } from '../../components/notices'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { plainText, remotesNamed, useSetRemotes } from './remotes'

/** Replaces the credentials of a remote, if the remote accepts the new ones. */
export function ChangeKeys({ remote, close }: { remote: Remote; close: () => void }) {
  const { admin } = useSession()
  const setRemotes = useSetRemotes()
  const [shown] = useState(remote)
  const [accessKey, setAccessKey] = useState(remote.access_key)
  const [secretKey, setSecretKey] = useState('')
  const [token, setToken] = useState('')
  const save = useAction({
    mutationFn: async () => {
      const [current] = await remotesNamed(admin, remote.name)
      requireSameRevision(shown, current, ['url', 'access_key'])

      const request = {
        name: remote.name,
        access_key: accessKey.trim(),
        secret_key: secretKey, // A secret key may start or end with a space.
        session_token: token.trim(),
      }
      return admin.secret('remotes/set-keys', request, ifRevision(shown.revision))
    },
    onSuccess: (list) => {
      setRemotes(list)
      done(t.keysChanged(remote.name))
      close()
    },
    gcTime: 0, // The function refers to the secret key.
  })

  const ready = !!accessKey.trim() && !!secretKey
  return (
    <Form title={t.changeKeysTitle(remote.name)} close={close} confirmLabel={t.saveKeys} ready={ready} busy={save.isPending} error={save.error} save={save.mutate}>
      <Text size="sm">{t.changeKeysWhy}</Text>
      <TextInput label={t.accessKey} value={accessKey} onChange={(e) => setAccessKey(e.currentTarget.value)} data-autofocus {...plainText} />
      <PasswordInput label={t.secretKey} description={t.secretKeyWhy} value={secretKey} onChange={(e) => setSecretKey(e.currentTarget.value)} autoComplete="new-password" />
      <PasswordInput label={t.sessionToken} description={t.sessionTokenWhy} value={token} onChange={(e) => setToken(e.currentTarget.value)} autoComplete="new-password" />
    </Form>
  )
}
