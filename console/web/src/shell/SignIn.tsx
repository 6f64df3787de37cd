import { Alert, Anchor, Button, Checkbox, Code, Group, Paper, PasswordInput, SegmentedControl, Stack, Text, TextInput, Title } from '@mantine/core'
import { useEffect, useState } from 'react'
import t from '#text/signin'
import type { Failure } from '../calls/failure'
import { signInByProvider } from '../calls/oidc'
import { Session } from '../calls/session'
import { changeRequired, keysOfDirectory, keysOfUser } from '../calls/signin'
import { Message } from '../parts/Code'
import { IconWarning, Mark } from '../parts/icons'
import { Failed } from '../parts/State'
import { endpoint, start } from '../start'

type Way = 'key' | 'user' | 'directory' | 'provider'

const ways = [
  { value: 'key', label: t.byKey },
  { value: 'user', label: t.byPassword },
  ...(start.ldap ? [{ value: 'directory', label: t.byDirectory }] : []),
  ...(start.oidc ? [{ value: 'provider', label: t.byProvider }] : []),
]

/** The sign-in page. Secret keys and passwords stay in the page's memory. */
export function SignIn({ expired, enter }: { expired: boolean; enter: (session: Session) => void }) {
  const [way, setWay] = useState<Way>('key')
  const [temporary, setTemporary] = useState(false)
  const [elseAccount, setElseAccount] = useState(false)
  const [renews, setRenews] = useState(false) // the password has to be changed
  const [error, setError] = useState<unknown>()
  const [busy, setBusy] = useState(false)
  const [elsewhere, setElsewhere] = useState<AbortController>() // the person signs in in another window
  const waits = useReadiness()

  useEffect(() => {
    document.title = t.title + ' · Ostraka'
  }, [])

  async function submit(form: FormData) {
    const text = (name: string) => String(form.get(name) ?? '').trim()
    setBusy(true)
    setError(undefined)
    try {
      if (way === 'key') {
        enter(await Session.open({ accessKeyId: text('access'), secretAccessKey: text('secret'), sessionToken: text('token') || undefined }))
      } else if (way === 'provider') {
        const stop = new AbortController()
        setElsewhere(stop)
        const { keys, renew } = await signInByProvider(start.oidc!.role ?? text('role'), stop.signal)
        enter(await Session.open(keys, renew))
      } else if (way === 'user') {
        const [password, next] = [String(form.get('password')), String(form.get('next') ?? '')]
        const keys = await keysOfUser(text('account'), text('user'), password, next)
        enter(await Session.open(keys, () => keysOfUser(text('account'), text('user'), next || password)))
      } else {
        const again = () => keysOfDirectory(text('user'), String(form.get('password')))
        enter(await Session.open(await again(), again))
      }
    } catch (e) {
      const asks = (e as Failure).code === changeRequired && !renews
      if (asks) setRenews(true)
      setError(asks || (e as Error).name === 'AbortError' ? undefined : e)
      setBusy(false)
      setElsewhere(undefined)
    }
  }

  return (
    <main className="o-signin">
      <Stack gap="lg" w="100%" maw={380} miw={0}>
        <Group gap="sm" justify="center">
          <Mark size={34} />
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
              {ways.length > 1 && (
                <SegmentedControl
                  fullWidth
                  withItemsBorders={false}
                  className={ways.length > 3 ? 'o-ways' : undefined}
                  value={way}
                  onChange={(v) => {
                    setWay(v as Way)
                    setError(undefined)
                  }}
                  data={ways}
                />
              )}
              {way === 'key' ? (
                <>
                  <TextInput key="access" name="access" label={t.accessKey} required withAsterisk={false} autoFocus autoComplete="username" spellCheck={false} autoCapitalize="none" />
                  <PasswordInput key="secret" name="secret" label={t.secretKey} required withAsterisk={false} autoComplete="current-password" />
                  <Checkbox size="xs" label={t.temporary} checked={temporary} onChange={(e) => setTemporary(e.currentTarget.checked)} />
                  {temporary && <TextInput name="token" label={t.sessionToken} required withAsterisk={false} autoComplete="off" spellCheck={false} />}
                </>
              ) : way === 'provider' ? (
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
              {way === 'user' && (
                <>
                  {renews && <PasswordInput name="next" label={t.newPassword} description={t.newPasswordWhy} required withAsterisk={false} autoFocus autoComplete="new-password" />}
                  <Checkbox size="xs" label={t.otherAccount} checked={elseAccount} onChange={(e) => setElseAccount(e.currentTarget.checked)} />
                  {elseAccount && <TextInput name="account" label={t.account} description={t.accountWhy} required withAsterisk={false} autoComplete="organization" spellCheck={false} autoCapitalize="none" />}
                </>
              )}
              {open && (way === 'user' || way === 'directory') && (
                <Alert color="yellow" variant="light" icon={<IconWarning />}>
                  {t.plainPassword}
                </Alert>
              )}
              {error !== undefined && <Failed error={error} />}
              <Button type="submit" loading={busy} mt={4}>
                {t.go}
              </Button>
              {elsewhere && (
                <Text size="sm" role="status">
                  {t.elsewhere}{' '}
                  <Anchor component="button" type="button" size="sm" onClick={() => elsewhere.abort()}>
                    {t.restart}
                  </Anchor>
                </Text>
              )}
            </Stack>
          </form>
        </Paper>
        <Stack gap={6}>
          <Text size="xs" c="dimmed">
            {t.memory} {open && (way === 'key' || way === 'provider') && t.plain}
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

/** Why the store is not ready, if it says so; "": it is, or does not answer, which signing in will tell. */
function useReadiness(): string {
  const [why, setWhy] = useState('')
  useEffect(() => {
    const asking = new AbortController()
    const ask = async () => {
      try {
        const answer = await fetch(endpoint + '/-/ready', { signal: asking.signal, credentials: 'omit', cache: 'no-store' })
        setWhy(answer.ok ? '' : ((await answer.json()).reason ?? answer.statusText))
      } catch {
        setWhy('')
      }
    }
    void ask()
    const timer = setInterval(ask, 3000)
    return () => {
      clearInterval(timer)
      asking.abort()
    }
  }, [])
  return why
}
