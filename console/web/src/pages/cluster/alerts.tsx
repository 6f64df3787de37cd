import { Button, Paper, Text } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import text from '#text/cluster'
import { usePermissions } from '../../api/permissions'
import type { AlertTarget } from '../../api/schema'
import { CodeBlock, Message } from '../../components/Code'
import { dateTime } from '../../components/format'
import { done, failed, warn } from '../../components/notices'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

const t = text.alerts

function useAlerts() {
  const { admin } = useSession()
  const may = usePermissions(['admin:GetStatus'])['admin:GetStatus']
  const status = useQuery({ queryKey: ['alerts'], queryFn: () => admin.get('alerts'), enabled: may, refetchInterval: 10_000 })
  const targets = status.data?.targets ?? []
  return {
    status,
    receivers: targets.filter((target) => target.kind !== 'heartbeat'),
    heartbeat: targets.find((target) => target.kind === 'heartbeat'),
  }
}

/** Explains how to set up alerts, as long as they have no target. */
export function AlertSetup() {
  const { status, receivers } = useAlerts()
  if (!status.data || receivers.length > 0) return null
  return (
    <Paper withBorder px="sm" py="xs" component="section" aria-label={t.missing} className="o-alert-setup">
      <Text size="sm">
        <strong>{t.missing}</strong> {t.setUp}
      </Text>
      <CodeBlock text={t.example} label={t.copy} />
    </Paper>
  )
}

/** Sends a test message to each target, if there are any. */
export function TestAlertsButton() {
  const { admin } = useSession()
  const may = usePermissions(['admin:TestNotificationTarget'])['admin:TestNotificationTarget']
  const { status, receivers } = useAlerts()
  const test = useAction({
    mutationFn: () => admin.post('alerts/test'),
    onSuccess: ({ targets }) => {
      const failures = targets?.filter((target) => target.result === 'failed') ?? []
      if (failures.length === 0) done(t.testSent)
      for (const target of failures) warn(t.testFailed(target.name), target.error ?? '')
    },
    onError: failed,
    onSettled: () => status.refetch(),
  })
  if (!may || receivers.length === 0) return null
  return (
    <Button size="xs" variant="default" loading={test.isPending} onClick={() => test.mutate()}>
      {t.test}
    </Button>
  )
}

/** Returns the rows that show the last deliveries of the alerts and the heartbeat. */
export function useAlertFacts(): [string, ReactNode][] {
  const { status, receivers, heartbeat } = useAlerts()
  if (status.isError) return [[t.title, text.safeguards.unknown]]
  if (!status.data) return []
  const lines = receivers.map((target) => (
    <div key={target.name}>
      {t.kinds[target.kind] ?? target.kind}: <Delivery of={target} />
    </div>
  ))
  return [
    [t.title, lines.length > 0 && lines],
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
