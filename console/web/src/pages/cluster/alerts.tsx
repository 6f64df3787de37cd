import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import text from '#text/cluster'
import { usePermissions } from '../../api/permissions'
import type { AlertTarget } from '../../api/schema'
import { Message } from '../../components/Code'
import { dateTime } from '../../components/format'
import { useSession } from '../../shell/session'

const t = text.alerts

/** Returns the rows that show whether alerts and the heartbeat are configured, and their last deliveries. */
export function useAlertFacts(): [string, ReactNode][] {
  const { admin } = useSession()
  const may = usePermissions(['admin:GetStatus'])['admin:GetStatus']
  const status = useQuery({ queryKey: ['alerts'], queryFn: () => admin.get('alerts'), enabled: may, refetchInterval: 10_000 })
  if (status.isError) return [[t.title, text.safeguards.unknown]]
  if (!status.data) return []
  const targets = status.data.targets ?? []
  const receivers = targets.filter((target) => target.kind !== 'heartbeat')
  const heartbeat = targets.find((target) => target.kind === 'heartbeat')
  const lines = receivers.map((target) => (
    <div key={target.name}>
      {t.kinds[target.kind] ?? target.kind}: <Delivery of={target} />
    </div>
  ))
  return [
    [t.title, lines.length > 0 ? lines : <Message text={t.noAlerts} />],
    [t.heartbeat, heartbeat ? <Delivery of={heartbeat} /> : <Message text={t.noHeartbeat} />],
  ]
}

function Delivery({ of: target }: { of: AlertTarget }) {
  return (
    <>
      {target.last_delivered ? t.delivered(dateTime(target.last_delivered)) : t.nothingSent}
      {target.last_tested && ` ${t.tested(dateTime(target.last_tested))}`}
      {target.error && <span className="o-bad"> {t.failing(target.error)}</span>}
    </>
  )
}
