import { Anchor, Button, Group, Paper, Text, Title } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/backup'
import replication from '#text/replication'
import type { ReplicationList } from '../../api/schema'
import { ago, count, exactTime } from '../../components/format'
import { Link, to } from '../../components/router'
import { Loaded } from '../../components/State'
import { useSession } from '../../shell/session'
import { BackUp, useMayBackUp } from '../remotes/BackUp'
import { type Destination, DestinationState, destinationsOf, excludesExisting, ExclusionHint, lastAnswerOf, useTransferErrors } from '../settings/ReplicationState'

const maxShown = 5

/** Shows how old the copies of the replicated buckets are, starting with the oldest. It is hidden if there are none. */
export function Backups() {
  const { admin } = useSession()
  const list = useQuery({ queryKey: ['replication'], queryFn: () => admin.get('replication'), refetchInterval: 10_000 })
  const mayBackUp = useMayBackUp()
  const [open, setOpen] = useState(false)
  const isEmpty = !list.data || destinationsOf(list.data).length === 0
  if (isEmpty && !list.isError) return null
  return (
    <section aria-label={t.list}>
      <Group justify="space-between" mb="xs">
        <Title order={2} size="h3">
          {t.list}
        </Title>
        {mayBackUp && (
          <Button size="xs" variant="default" onClick={() => setOpen(true)}>
            {t.title}
          </Button>
        )}
      </Group>
      <Paper withBorder p="sm">
        <Loaded of={list}>{(all) => <Copies of={all} />}</Loaded>
      </Paper>
      {open && <BackUp close={() => setOpen(false)} />}
    </section>
  )
}

function Copies({ of }: { of: ReplicationList }) {
  const timeOf = (watermark?: string) => (watermark ? Date.parse(watermark) : 0)
  const { withError } = useTransferErrors()
  const copies = destinationsOf(of).map(withError).sort((a, b) => timeOf(a.watermark) - timeOf(b.watermark))
  return (
    <>
      <ul className="o-unstyled-list o-divided o-copies">
        {copies.slice(0, maxShown).map((d) => (
          <li key={`${d.bucket} ${d.destination}`}>
            <div>
              <span className="o-name">{d.bucket}</span> → {d.destination}
              {d.rules.some(excludesExisting) && <ExclusionHint bucket={d.bucket} />}
              <Gaps of={d} />
            </div>
            <span title={d.watermark && exactTime(d.watermark)}>{d.watermark ? t.age(ago(d.watermark)) : t.noAge}</span>
            <DestinationState of={d} rules={d.rules} />
          </li>
        ))}
      </ul>
      <Anchor component={Link} href={to('delivery')} size="sm">
        {t.viewAll(copies.length - maxShown)}
      </Anchor>
    </>
  )
}

/** States what a copy is missing even when it is up to date. */
function Gaps({ of: d }: { of: Destination }) {
  const enabled = d.rules.filter((r) => !r.disabled)
  const filtered = enabled.length > 0 && enabled.every((r) => r.prefix || Object.keys(r.tags ?? {}).length > 0)
  const gaps = [
    lastAnswerOf(d),
    filtered && t.filtered,
    !!d.lost_versions && replication.lost(d.lost_versions, count(d.lost_versions)),
    d.not_verified && replication.notVerified(d.not_verified),
  ].filter(Boolean)
  if (gaps.length === 0) return null
  return (
    <Text size="xs" mt={2} className="o-warning-text">
      {gaps.join(' ')}
    </Text>
  )
}
