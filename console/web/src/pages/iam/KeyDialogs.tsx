import { NativeSelect } from '@mantine/core'
import type { AccessKey } from '@aws-sdk/client-iam'
import { useState } from 'react'
import t from '#text/iam'
import { useIAM } from '../../api/iam'
import { createExpiringKey, rotateKey } from '../../api/iamExtensions'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { CurrentUserBadge } from './Section'

const hour = 60 * 60 // in seconds
const day = 24 * hour

type Props = { user: string; issued: (key?: AccessKey) => void; close: () => void }

/** Asks how long an access key should keep working, and then replaces it. */
export function RotateKeyDialog({ user, arn, id, requireSameKey, issued, close }: Props & { arn: string; id: string; requireSameKey: () => Promise<void> }) {
  const iam = useIAM()
  const [keep, setKeep] = useState(0)
  const periods = [
    { value: '0', label: t.rotate.immediately },
    { value: String(hour), label: t.rotate.afterAnHour },
    ...[1, 7, 30].map((days) => ({ value: String(days * day), label: t.afterDays(days) })),
  ]
  const rotate = async () => {
    await requireSameKey()
    issued(await rotateKey(iam, user, id, keep))
  }
  return (
    <ConfirmDialog open close={close} title={t.rotate.title(id)} text={t.rotate.why} confirmLabel={t.rotate.action} act={rotate}>
      <NativeSelect label={t.rotate.period} description={t.rotate.periodWhy} data={periods} value={String(keep)} onChange={(e) => setKeep(Number(e.currentTarget.value))} />
      <CurrentUserBadge arn={arn} />
    </ConfirmDialog>
  )
}

/** Asks for a lifetime, and then creates an access key that expires. */
export function ExpiringKeyDialog({ user, issued, close }: Props) {
  const iam = useIAM()
  const [days, setDays] = useState(7)
  const lifetimes = [1, 7, 30, 90, 365].map((n) => ({ value: String(n), label: t.afterDays(n) }))
  const create = async () => issued(await createExpiringKey(iam, user, new Date(Date.now() + days * day * 1000)))
  return (
    <ConfirmDialog open close={close} title={t.expiring.title(user)} text={t.expiring.why} confirmLabel={t.expiring.confirm} act={create}>
      <NativeSelect label={t.expiring.lifetime} data={lifetimes} value={String(days)} onChange={(e) => setDays(Number(e.currentTarget.value))} />
    </ConfirmDialog>
  )
}
