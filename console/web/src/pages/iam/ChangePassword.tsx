import { ChangePasswordCommand } from '@aws-sdk/client-iam'
import { PasswordInput } from '@mantine/core'
import { useState } from 'react'
import text from '#text/iam'
import { useIAM } from '../../api/iam'
import { Form } from '../../components/Form'
import { done } from '../../components/notices'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

const t = text.password

/** Changes the password of the signed-in user, which needs only iam:ChangePassword. */
export function ChangePassword({ close }: { close: () => void }) {
  const iam = useIAM()
  const session = useSession()
  const [old, setOld] = useState('')
  const [next, setNext] = useState('')
  const [repeated, setRepeated] = useState('')
  const save = useAction({
    mutationFn: () => session.changePassword(next, () => iam.send(new ChangePasswordCommand({ OldPassword: old, NewPassword: next }))),
    onSuccess: () => {
      done(t.isSet)
      close()
    },
    gcTime: 0, // The function refers to the passwords.
  })

  const ready = !!old && !!next && repeated === next
  return (
    <Form title={t.change} close={close} confirmLabel={t.change} ready={ready} busy={save.isPending} error={save.error} save={save.mutate}>
      <PasswordInput label={t.old} value={old} onChange={(e) => setOld(e.currentTarget.value)} autoComplete="current-password" data-autofocus />
      <PasswordInput label={t.next} value={next} onChange={(e) => setNext(e.currentTarget.value)} autoComplete="new-password" />
      <PasswordInput
        label={t.repeat}
        value={repeated}
        error={!next.startsWith(repeated) && t.differs}
        onChange={(e) => setRepeated(e.currentTarget.value)}
        autoComplete="new-password"
      />
    </Form>
  )
}
