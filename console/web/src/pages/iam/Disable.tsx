import { Button } from '@mantine/core'
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import text from '#text/iam'
import { useIAM } from '../../api/iam'
import { setUserDisabled } from '../../api/iamExtensions'
import { usePermissions } from '../../api/permissions'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { done, failed } from '../../components/notices'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

const t = text.status

/** A button that disables or enables a user. Users cannot disable themselves. */
export function DisableUser({ name, arn, disabled }: { name: string; arn: string; disabled: boolean }) {
  const iam = useIAM()
  const queries = useQueryClient()
  const own = useSession().arn === arn
  const may = usePermissions(['iam:UpdateUser', 'iam:UpdateAccessKey'], arn)
  const [confirming, setConfirming] = useState(false)
  const set = async (disable: boolean) => {
    await setUserDisabled(iam, name, disable)
    done((disable ? t.disabled : t.enabled)(name))
    await Promise.all([['of', 'user', name], ['iam']].map((queryKey) => queries.invalidateQueries({ queryKey })))
  }
  const enable = useAction({ mutationFn: () => set(false), onError: failed })
  if (own || !may['iam:UpdateUser'] || !may['iam:UpdateAccessKey']) return null
  return (
    <>
      <Button variant="default" loading={enable.isPending} onClick={() => (disabled ? enable.mutate() : setConfirming(true))}>
        {disabled ? t.enable : t.disable}
      </Button>
      <ConfirmDialog open={confirming} close={() => setConfirming(false)} title={t.title(name)} text={t.why} confirmLabel={t.disable} act={() => set(true)} />
    </>
  )
}
