import { Alert, Anchor, Button, Checkbox, Code, Group, Paper, PasswordInput, SegmentedControl, Stack, Text, TextInput, Title } from '@mantine/core'
import { useEffect, useState } from 'react'
import t from '#text/signin'
import type { Failure } from '../api/failure'
import { signInWithProvider } from '../api/oidc'
import { Session } from '../api/session'
import { changeRequired, credentialsForLDAP, credentialsForNewPassword, credentialsForPassword } from '../api/signin'
import { setTabTitle } from '../components/browserTab'
import { Message } from '../components/Code'
import { IconWarning, Logo } from '../components/icons'
import { Failed } from '../components/State'
import { endpoint, start } from '../start'

type Method = 'key' | 'user' | 'directory' | 'provider'

const methods = [
  { value: 'key', label: t.byKey },
  { value: 'user', label: t.byPassword },
  ...(start.ldap ? [{ value: 'directory', label: t.byDirectory }] : []),
  ...(start.oidc ? [{ value: 'provider', label: t.byProvider }] : []),
]

/** The sign-in page. Secret keys and passwords stay in the page's memory. */
export function SignIn({ expired, onSignedIn }: { expired: boolean; onSignedIn: (session: Session) => void }) {
  const [method, setMethod] = useState<Method>('key')
  const [temporary, setTemporary] = useState(false)
  const [otherAccount, setOtherAccount] = useState(false)
  const [renews, setRenews] = useState(false) // the password has to be changed
  const [error, setError] = useState<unknown>()
  const [busy, setBusy] = useState(false)
  const [popup, setPopup] = useState<AbortController>() // set while the provider's popup is open
  const waits = useReadiness()

  useEffect(() => {
    setTabTitle(t.title)
  }, [])

  async function submit(form: FormData) {
    const text = (name: string) => String(form.get(name) ?? '').trim()
    setBusy(true)
    setError(undefined)
    try {
      if (method === 'key') {
        onSignedIn(await Session.open({ accessKeyId: text('access'), secretAccessKey: text('secret'), sessionToken: text('token') || undefined }))
      } else if (method === 'provider') {
        const stop = new AbortController()
        setPopup(stop)
        const { keys, renew } = await signInWithProvider(start.oidc!.role ?? text('role'), stop.signal)
        onSignedIn(await Session.open(keys, renew))
      } else if (method === 'user') {
        const [password, next] = [String(form.get('password')), String(form.get('next') ?? '')]
        const keys = await (next ? credentialsForNewPassword : credentialsForPassword)(text('account'), text('user'), password, next)
        onSignedIn(await Session.open(keys, () => credentialsForPassword(text('account'), text('user'), next || password)))
      } else {
        const renewCredentials = () => credentialsForLDAP(text('user'), String(form.get('password')))
        onSignedIn(await Session.open(await renewCredentials(), renewCredentials))
      }
    } catch (e) {
      const needsNewPassword = (e as Failure).code === changeRequired && !renews
      if (needsNewPassword) setRenews(true)
      setError(needsNewPassword || (e as Error).name === 'AbortError' ? undefined : e)
      setBusy(false)
      setPopup(undefined)
    }
  }

  return (
    <main className="o-signin">
      <Stack gap="lg" w="100%" maw={380} miw={0}>
        <Group gap="sm" justify="center">
          <Logo size={34} />
          <Text fw={700} fz={24} component="span">
            Ostraka
          </Text>
        </Group>
        {expired && (
          <Alert color="yellow" icon={<IconWarning />} role="status">
            {t.expired}
          </Alert>
        )}
        {waits && (
          <Alert color="yellow" icon={<IconWarning />} title={t.notReady} role="status">
            <Message text={waits} />
          </Alert>
        )}
        <Paper withBorder p="lg" radius="lg" shadow="xs">
          <form
            onSubmit={(e) => {
              e.preventDefault()
              void submit(new FormData(e.currentTarget))
            }}
          >
            <Stack gap="sm">
              <div>
                <Title order={1} size="h3">
                  {t.title}
                </Title>
                <Text size="sm" c="dimmed" style={{ overflowWrap: 'anywhere' }}>
                  {t.to(new URL(endpoint).host)}
                </Text>
              </div>
              {methods.length > 1 && (
                <SegmentedControl
                  fullWidth
                  withItemsBorders={false}
                  className={methods.length > 3 ? 'o-signin-methods' : undefined}
                  value={method}
                  onChange={(v) => {
                    setMethod(v as Method)
                    setError(undefined)
                  }}
                  data={methods}
                />
              )}
              {method === 'key' ? (
                <>
                  <TextInput key="access" name="access" label={t.accessKey} required withAsterisk={false} autoFocus autoComplete="username" spellCheck={false} autoCapitalize="none" />
                  <PasswordInput key="secret" name="secret" label={t.secretKey} required withAsterisk={false} autoComplete="current-password" />
                  <Checkbox size="xs" label={t.temporary} checked={temporary} onChange={(e) => setTemporary(e.currentTarget.checked)} />
                  {temporary && <TextInput name="token" label={t.sessionToken} required withAsterisk={false} autoComplete="off" spellCheck={false} />}
                </>
              ) : method === 'provider' ? (
                <>
                  <Text size="sm">{t.provider(new URL(start.oidc!.issuer).host)}</Text>
                  {!start.oidc!.role && <TextInput key="role" name="role" label={t.role} description={t.roleWhy} required withAsterisk={false} autoComplete="on" spellCheck={false} />}
                </>
              ) : (
                <>
                  <TextInput key="user" name="user" label={t.user} required withAsterisk={false} autoFocus autoComplete="username" spellCheck={false} autoCapitalize="none" />
                  <PasswordInput key="password" name="password" label={t.password} required withAsterisk={false} autoComplete="current-password" />
                </>
              )}
              {method === 'user' && (
                <>
                  {renews && <PasswordInput name="next" label={t.newPassword} description={t.newPasswordWhy} required withAsterisk={false} autoFocus autoComplete="new-password" />}
                  <Checkbox size="xs" label={t.otherAccount} checked={otherAccount} onChange={(e) => setOtherAccount(e.currentTarget.checked)} />
                  {otherAccount && <TextInput name="account" label={t.account} description={t.accountWhy} required withAsterisk={false} autoComplete="organization" spellCheck={false} autoCapitalize="none" />}
                </>
              )}
              {open && (method === 'user' || method === 'directory') && (
                <Alert color="yellow" variant="light" icon={<IconWarning />}>
                  {t.plainPassword}
                </Alert>
              )}
              {error !== undefined && <Failed error={error} />}
              <Button type="submit" loading={busy} mt={4}>
                {t.submit}
              </Button>
              {popup && (
                <Text size="sm" role="status">
                  {t.elsewhere}{' '}
                  <Anchor component="button" type="button" size="sm" onClick={() => popup.abort()}>
                    {t.restart}
                  </Anchor>
                </Text>
              )}
            </Stack>
          </form>
        </Paper>
        <Stack gap={6}>
          <Text size="xs" c="dimmed">
            {t.memory} {open && (method === 'key' || method === 'provider') && t.plain}
          </Text>
          <Text size="xs" c="dimmed">
            {t.where} <Code style={{ whiteSpace: 'nowrap' }}>{t.whereCommand}</Code>
          </Text>
        </Stack>
      </Stack>
    </main>
  )
}

const open = location.protocol === 'http:' && !/^(localhost|127\..*|\[::1\])$/.test(location.hostname)

/**
 * Returns the reason why the server is not ready. It returns "" if the server is ready, or is
 * unreachable, which signing in reports.
 */
function useReadiness(): string {
  const [why, setWhy] = useState('')
  useEffect(() => {
    const controller = new AbortController()
    const poll = async () => {
      try {
        const answer = await fetch(endpoint + '/-/ready', { signal: controller.signal, credentials: 'omit', cache: 'no-store' })
        const { reason, status } = answer.ok ? {} : ((await answer.json()) as { reason?: string; status?: string })
        setWhy(reason ?? status ?? '')
      } catch {
        setWhy('')
      }
    }
    void poll()
    const timer = setInterval(poll, 3000)
    return () => {
      clearInterval(timer)
      controller.abort()
    }
  }, [])
  return why
}
