import { Button, Checkbox, Group, Text, TextInput } from '@mantine/core'
import { CreateLoginProfileCommand, DeleteLoginProfileCommand, UpdateLoginProfileCommand } from '@aws-sdk/client-iam'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useRef, useState } from 'react'
import t from '#text/iam'
import { requireUnchanged, same } from '../../api/edits'
import { Failure, unlessMissing } from '../../api/failure'
import { readLoginProfile, useIAM } from '../../api/iam'
import { usePermissions } from '../../api/permissions'
import { DeleteDialog } from '../../components/DeleteDialog'
import { Copy } from '../../components/Copy'
import { Form } from '../../components/Form'
import { ago } from '../../components/format'
import { done } from '../../components/notices'
import { Loaded } from '../../components/State'
import { useAction } from '../../components/useAction'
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
export function Password({ user, arn, requireSameName }: { user: string; arn: string; requireSameName: () => Promise<void> }) {
  const iam = useIAM()
  const queryClient = useQueryClient()
  const own = useSession().arn === arn
  const may = usePermissions(['iam:GetLoginProfile', 'iam:CreateLoginProfile', 'iam:UpdateLoginProfile', 'iam:DeleteLoginProfile', 'iam:ChangePassword'], arn)
  const queryKey = ['of', 'user', user, 'password']
  const readProfile = () => readLoginProfile(iam, user)
  const profile = useQuery({ queryKey, enabled: may['iam:GetLoginProfile'], queryFn: async () => (await unlessMissing(readProfile())) ?? null })
  const [dialog, setDialog] = useState<'set' | 'change' | 'remove'>()
  const close = () => {
    setDialog(undefined)
    return queryClient.invalidateQueries({ queryKey: ['of', 'user', user] })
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
      {dialog === 'set' && <SetPassword user={user} existing={has ?? undefined} close={close} />}
      {dialog === 'change' && <ChangePassword close={close} />}
      <DeleteDialog
        open={dialog === 'remove'}
        close={() => setDialog(undefined)}
        title={x.removeTitle(user)}
        text={x.removeText}
        permanent
        confirmLabel={x.remove}
        shown={[has]}
        read={async () => [await readProfile()]}
        remove={() => iam.send(new DeleteLoginProfileCommand({ UserName: user }))}
        requireDeleted={requireSameName}
        deleted={async () => {
          done(x.removed)
          await close()
        }}
      >
        <CurrentUserBadge arn={arn} />
      </DeleteDialog>
    </Section>
  )
}

/** Sets a user's password. `existing` is the current login profile, if there is one. */
function SetPassword({ user, existing, close }: { user: string; existing?: object; close: () => Promise<unknown> }) {
  const iam = useIAM()
  const [shown] = useState(existing)
  const has = !!shown
  const attempted = useRef(false)
  const confirmed = useRef(existing) // the password that the user has agreed to replace
  const [password, setPassword] = useState(generatePassword)
  const [mustChange, setMustChange] = useState(true)
  const save = useAction({
    mutationFn: async () => {
      const current = await unlessMissing(readLoginProfile(iam, user))
      if (!attempted.current) requireUnchanged(shown, current)

      // After a lost response, the change may be the user's own, and only a repetition makes the password certain.
      if (!same(confirmed.current, current)) {
        confirmed.current = current
        throw new Failure('refused', x.changedMeanwhile)
      }
      attempted.current = true

      const input = { UserName: user, Password: password, PasswordResetRequired: mustChange }
      await (current ? iam.send(new UpdateLoginProfileCommand(input)) : iam.send(new CreateLoginProfileCommand(input)))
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
