import { Button } from '@mantine/core'
import { useMutation, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import text from '#text/people'
import { useIAM } from '../../calls/iam'
import { setUserDisabled } from '../../calls/iamExtensions'
import { useMay } from '../../calls/may'
import { Ask } from '../../parts/Ask'
import { done, failed } from '../../parts/notices'
import { useSession } from '../../shell/session'

const t = text.status

/** A button that disables or enables a user. Users cannot disable themselves. */
export function DisableUser({ name, arn, disabled }: { name: string; arn: string; disabled: boolean }) {
  const iam = useIAM()
  const queries = useQueryClient()
  const own = useSession().arn === arn
  const may = useMay(['iam:UpdateUser', 'iam:UpdateAccessKey'], arn)
  const [asking, setAsking] = useState(false)
  const set = async (disable: boolean) => {
    await setUserDisabled(iam, name, disable)
    done((disable ? t.disabled : t.enabled)(name))
    await Promise.all([['of', 'user', name], ['people']].map((queryKey) => queries.invalidateQueries({ queryKey })))
  }
  const enable = useMutation({ mutationFn: () => set(false), onError: failed })
  if (own || !may['iam:UpdateUser'] || !may['iam:UpdateAccessKey']) return null
  return (
    <>
      <Button variant="default" loading={enable.isPending} onClick={() => (disabled ? enable.mutate() : setAsking(true))}>
        {disabled ? t.enable : t.disable}
      </Button>
      <Ask open={asking} close={() => setAsking(false)} title={t.title(name)} text={t.why} yes={t.disable} act={() => set(true)} />
    </>
  )
}
