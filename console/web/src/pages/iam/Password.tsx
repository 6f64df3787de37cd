import { Button, Checkbox, Group, Text, TextInput } from '@mantine/core'
import { CreateLoginProfileCommand, DeleteLoginProfileCommand, GetLoginProfileCommand, UpdateLoginProfileCommand } from '@aws-sdk/client-iam'
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/iam'
import { failureOf } from '../../api/failure'
import { useIAM } from '../../api/iam'
import { passwordDateOf } from '../../api/iamExtensions'
import { usePermissions } from '../../api/permissions'
import { required } from '../../api/required'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { Copy } from '../../components/Copy'
import { Form } from '../../components/Form'
import { ago } from '../../components/format'
import { done } from '../../components/notices'
import { Loaded } from '../../components/State'
import { useSession } from '../../shell/session'
import { ChangePassword } from './ChangePassword'
import { Section, CurrentUserBadge } from './Section'

const x = t.password

/**
 * Generates four groups of unambiguous letters and digits. The password includes every character
 * class and a symbol, as some password policies require.
 */
function generatePassword(): string {
  const letters = 'ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz23456789'
  for (;;) {
    const characters = [...crypto.getRandomValues(new Uint32Array(20))].map((n) => letters[n % letters.length]).join('')
    if (/[A-Z]/.test(characters) && /[a-z]/.test(characters) && /[0-9]/.test(characters)) return characters.replace(/(.{5})(?=.)/g, '$1-')
  }
}

/** Manages the password with which a user signs in to the console. */
export function Password({ user, arn }: { user: string; arn: string }) {
  const iam = useIAM()
  const queryClient = useQueryClient()
  const own = useSession().arn === arn
  const may = usePermissions(['iam:GetLoginProfile', 'iam:CreateLoginProfile', 'iam:UpdateLoginProfile', 'iam:DeleteLoginProfile', 'iam:ChangePassword'], arn)
  const queryKey = ['of', 'user', user, 'password']
  const profile = useQuery({
    queryKey,
    enabled: may['iam:GetLoginProfile'],
    queryFn: async () => {
      try {
        const login = required((await iam.send(new GetLoginProfileCommand({ UserName: user }))).LoginProfile)
        return { ...login, changed: passwordDateOf(login) ?? required(login.CreateDate) }
      } catch (e) {
        if (failureOf(e).kind === 'missing') return null
        throw e
      }
    },
  })
  const [dialog, setDialog] = useState<'set' | 'change' | 'remove'>()
  const close = () => {
    setDialog(undefined)
    return queryClient.invalidateQueries({ queryKey })
  }
  if (!may['iam:GetLoginProfile']) return null
  const has = profile.data
  const mayChange = own && may['iam:ChangePassword'] && !!has
  return (
    <Section
      title={x.title}
      actions={
        profile.isSuccess && (
          <>
            {mayChange && (
              <Button size="xs" variant="default" onClick={() => setDialog('change')}>
                {x.change}
              </Button>
            )}
            {!mayChange && may[has ? 'iam:UpdateLoginProfile' : 'iam:CreateLoginProfile'] && (
              <Button size="xs" variant="default" onClick={() => setDialog('set')}>
                {has ? x.setAnother : x.set}
              </Button>
            )}
            {has && may['iam:DeleteLoginProfile'] && (
              <Button size="xs" variant="default" onClick={() => setDialog('remove')}>
                {x.remove}
              </Button>
            )}
          </>
        )
      }
    >
      <Loaded of={profile}>
        {(p) => (
          <Text size="sm" c={p ? undefined : 'dimmed'}>
            {p ? x.has(ago(p.changed)) + (p.PasswordResetRequired ? ' ' + x.mustChange : '') : x.none}
          </Text>
        )}
      </Loaded>
      {dialog === 'set' && <SetPassword user={user} has={!!has} close={close} />}
      {dialog === 'change' && <ChangePassword close={close} />}
      <ConfirmDialog
        open={dialog === 'remove'}
        close={() => setDialog(undefined)}
        title={x.removeTitle(user)}
        text={x.removeText}
        permanent
        confirmLabel={x.remove}
        act={async () => {
          await iam.send(new DeleteLoginProfileCommand({ UserName: user }))
          done(x.removed)
          await close()
        }}
      >
        <CurrentUserBadge arn={arn} />
      </ConfirmDialog>
    </Section>
  )
}

function SetPassword({ user, has, close }: { user: string; has: boolean; close: () => Promise<unknown> }) {
  const iam = useIAM()
  const [password, setPassword] = useState(generatePassword)
  const [mustChange, setMustChange] = useState(true)
  const save = useMutation({
    mutationFn: async () => {
      const input = { UserName: user, Password: password, PasswordResetRequired: mustChange }
      await (has ? iam.send(new UpdateLoginProfileCommand(input)) : iam.send(new CreateLoginProfileCommand(input)))
    },
    onSuccess: () => {
      done(x.isSet)
      return close()
    },
  })
  return (
    <Form title={x.setTitle(user)} close={() => void close()} confirmLabel={has ? x.setAnother : x.set} ready={!!password} busy={save.isPending} error={save.error} save={() => save.mutate()}>
      <Group gap="xs" align="flex-end" wrap="nowrap">
        <TextInput className="o-grow" label={x.title} description={x.copyHint} classNames={{ input: 'o-mono' }} value={password} onChange={(e) => setPassword(e.currentTarget.value)} autoComplete="off" spellCheck={false} data-autofocus />
        <Copy text={password} />
      </Group>
      <Checkbox label={x.once} checked={mustChange} onChange={(e) => setMustChange(e.currentTarget.checked)} />
    </Form>
  )
}
