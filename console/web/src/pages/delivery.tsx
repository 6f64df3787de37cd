import { Alert, Badge, Button, Stack, Text } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import backup from '#text/backup'
import t from '#text/delivery'
import replication from '#text/replication'
import type { NotifyTarget } from '../api/schema'
import { usePermissions } from '../api/permissions'
import { Message } from '../components/Code'
import { type Column, DataTable } from '../components/DataTable'
import { ago, bytes, count, dateTime } from '../components/format'
import { IconWarning } from '../components/icons'
import { Page } from '../components/Page'
import { Link, to } from '../components/router'
import { Loaded } from '../components/State'
import { SectionTabs } from '../shell/SectionTabs'
import { useSession } from '../shell/session'
import { Section } from './iam/Section'
import { BackUp, useMayBackUp } from './remotes/BackUp'
import { type Destination, DestinationState, describeRule, destinationsOf, excludesExisting, ExclusionHint, hasProblem, lastAnswerOf, useTransferErrors, verificationOf } from './settings/ReplicationState'
import { TargetURL } from './settings/TargetURL'

const refetchInterval = 10_000
const rowsPerPage = 100

/** Shows all replication rules and notification targets, with the failing ones first. */
export default function Delivery() {
  const { admin } = useSession()
  const may = usePermissions(['admin:GetReplication', 'admin:ListNotificationTargets'])
  const rules = useQuery({ queryKey: ['replication'], queryFn: () => admin.get('replication'), enabled: may['admin:GetReplication'], refetchInterval })
  const targets = useQuery({ queryKey: ['targets', 'all'], queryFn: () => admin.get('notify/targets'), enabled: may['admin:ListNotificationTargets'], refetchInterval })
  const { errorOf, withError, unknownNodes } = useTransferErrors()
  const mayBackUp = useMayBackUp()
  const [backingUp, setBackingUp] = useState(false)
  return (
    <Page title={t.title} actions={mayBackUp && <Button onClick={() => setBackingUp(true)}>{backup.title}</Button>}>
      {backingUp && <BackUp close={() => setBackingUp(false)} />}
      <SectionTabs />
      {unknownNodes.length > 0 && (
        <Alert color="yellow" variant="light" icon={<IconWarning />} role="status">
          {t.unknown(unknownNodes.join(', '))}
        </Alert>
      )}
      {may['admin:GetReplication'] && (
        <Section title={t.rules}>
          <Loaded of={rules}>
            {(list) => (
              <FailuresFirst
                label={t.rules}
                empty={t.noRules}
                columns={destinationColumns}
                rows={destinationsOf(list).map(withError)}
                rowKey={(d) => `${d.bucket} ${d.destination}`}
                fails={hasProblem}
              />
            )}
          </Loaded>
        </Section>
      )}
      {may['admin:ListNotificationTargets'] && (
        <Section title={t.targets}>
          <Loaded of={targets}>
            {({ targets }) => (
              <FailuresFirst
                label={t.targets}
                empty={t.noTargets}
                note={t.oneNode}
                columns={targetColumns}
                rows={(targets ?? []).map((x) => ({ ...x, error: x.error ?? errorOf(`${x.account}/${x.name}`) }))}
                rowKey={(x) => `${x.account}/${x.name}`}
                fails={(x) => !!x.error}
              />
            )}
          </Loaded>
        </Section>
      )}
    </Page>
  )
}

type ListProps<T> = { label: string; empty: string; note?: string; columns: Column<T>[]; rows: T[]; rowKey: (row: T) => string; fails: (row: T) => boolean }

function FailuresFirst<T>({ empty, note, rows, fails, ...table }: ListProps<T>) {
  const [limit, setLimit] = useState(rowsPerPage)
  if (rows.length === 0) return <Detail text={empty} />
  return (
    <Stack gap="xs" className="o-top">
      <DataTable {...table} rows={[...rows.filter(fails), ...rows.filter((row) => !fails(row))].slice(0, limit)} />
      {rows.length > limit && (
        <Button size="xs" variant="default" w="fit-content" onClick={() => setLimit(4 * limit)}>
          {t.more(count(rows.length - limit))}
        </Button>
      )}
      <Detail text={note} />
    </Stack>
  )
}

function Detail({ text, color = 'dimmed' }: { text?: string | false; color?: string }) {
  if (!text) return null
  return (
    <Text size="xs" c={color} mt={2} maw={520} className={color === 'dimmed' ? undefined : 'o-sentence'}>
      <Message text={text} />
    </Text>
  )
}

const [bad, warning] = ['var(--o-bad)', 'var(--o-warning)']

const destinationColumns: Column<Destination>[] = [
  {
    id: 'bucket',
    title: t.route,
    cell: (d) => (
      <>
        <Link className="o-name" href={to('settings', d.bucket)}>
          {d.bucket}
        </Link>{' '}
        → {d.destination}
        {d.rules.map((rule) => (
          <div key={rule.id}>
            <Detail text={`${replication.rule(rule.id)}: ${describeRule(rule, d.versioned)}`} />
            <Detail text={rule.warnings?.join('; ')} color={warning} />
          </div>
        ))}
      </>
    ),
  },
  {
    id: 'state',
    title: t.status,
    cell: (d) => {
      const example = d.failures?.[0] ?? d.misses?.[0] ?? d.stalled?.[0]
      return (
        <>
          <DestinationState of={d} rules={d.rules} />
          {d.rules.some(excludesExisting) && <ExclusionHint bucket={d.bucket} />}
          <Detail text={d.error} color={bad} />
          <Detail text={lastAnswerOf(d)} />
          <Detail text={d.state !== 'disabled' && verificationOf(d)} />
          <Detail text={d.failed > 0 && replication.failed(d.failed, count(d.failed))} color={bad} />
          <Detail text={example && `${example.key}: ${example.problem}`} />
          <Detail text={!!d.tags_dropped && replication.tagsDropped(d.tags_dropped_key)} color={warning} />
        </>
      )
    },
  },
  { id: 'pending', title: t.pending, number: true, wide: true, cell: (d) => d.surveyed && (d.pending > 0 ? `${count(d.pending)} (${bytes(d.pending_bytes)})` : '0') },
  { id: 'watermark', title: t.watermark, number: true, wide: true, cell: (d) => (d.watermark ? <span title={dateTime(d.watermark)}>{ago(d.watermark)}</span> : t.notKnown) },
]

const targetColumns: Column<NotifyTarget>[] = [
  {
    id: 'name',
    title: t.target,
    cell: (x) => (
      <>
        <span className="o-strong">{x.name}</span>
        <TargetURL url={x.url} size="xs" />
      </>
    ),
  },
  { id: 'account', title: t.account, wide: true, cell: (x) => x.account },
  {
    id: 'state',
    title: t.status,
    cell: (x) => (
      <>
        <Badge variant="light" color={x.error ? 'red' : x.sent > 0 ? undefined : 'gray'} tt="none" miw="max-content">
          {x.error ? t.failing : x.sent > 0 ? t.delivering : t.idle}
        </Badge>
        <Detail text={x.error} color={bad} />
        <Detail text={x.failing_since && t.since(dateTime(x.failing_since))} />
      </>
    ),
  },
  { id: 'pending', title: t.pending, number: true, wide: true, cell: (x) => count(x.pending) },
  { id: 'sent', title: t.sent, number: true, wide: true, cell: (x) => count(x.sent) },
  { id: 'dropped', title: t.dropped, number: true, wide: true, cell: (x) => count(x.abandoned) },
]
