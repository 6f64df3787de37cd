import { Alert, Badge, Group, SegmentedControl, Stack, Text, Title } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/activity'
import type { Top as Sample, TopDrive, TopEntry } from '../../api/schema'
import { type Column, DataTable } from '../../components/DataTable'
import { bytes, count } from '../../components/format'
import { Loaded } from '../../components/State'
import { useSession } from '../../shell/session'
import { latency } from './format'

const seconds = 3
const rate = (n: number) => (n / seconds).toFixed(1)

/** Shows the busiest users, clients and buckets, and the slowest drives. It measures only while the page is visible. */
export function Top() {
  const { admin } = useSession()
  const [sort, setSort] = useState('requests')
  const top = useQuery({
    queryKey: ['top', sort],
    queryFn: () => admin.get('top', { seconds: String(seconds), sort }),
    refetchInterval: 1000,
    gcTime: 0,
    placeholderData: (before) => before,
  })
  return (
    <Stack gap="md">
      <Group gap="xs">
        <Text size="sm">{t.sort}</Text>
        <SegmentedControl size="xs" aria-label={t.sort} value={sort} onChange={setSort} data={Object.entries(t.sorts).map(([value, label]) => ({ value, label }))} />
      </Group>
      {top.isPending && <Text size="sm">{t.measuring(seconds)}</Text>}
      <Loaded of={top}>{(sample) => <Tables sample={sample} />}</Loaded>
    </Stack>
  )
}

function Tables({ sample }: { sample: Sample }) {
  const missing = [...(sample.unreachable ?? []), ...(sample.dropped ? [t.notCounted(count(sample.dropped))] : [])]
  return (
    <>
      <Text size="sm">{t.summary(sample.seconds, count(sample.total.requests), count(sample.total.errors))}</Text>
      {missing.length > 0 && (
        <Alert color="yellow" title={t.notIncluded} role="status">
          {missing.map((reason) => (
            <div key={reason}>{reason}</div>
          ))}
        </Alert>
      )}
      <Busiest title={t.users} name={t.user} rows={sample.users ?? []} />
      <Busiest title={t.clients} name={t.client} rows={sample.clients ?? []} />
      <Busiest title={t.buckets} name={t.bucket} rows={sample.buckets ?? []} />
      <section>
        <Title order={2} size="h3">
          {t.drives}
        </Title>
        <DataTable label={t.drives} columns={driveColumns} rows={sample.drives ?? []} rowKey={(d) => d.process + d.path} />
      </section>
    </>
  )
}

function Busiest({ title, name, rows }: { title: string; name: string; rows: TopEntry[] }) {
  const columns: Column<TopEntry>[] = [
    { id: 'name', title: name, cell: (e) => <span className="o-mono">{e.name}</span> },
    { id: 'rate', title: t.rate, number: true, cell: (e) => rate(e.requests) },
    { id: 'errors', title: t.errors, number: true, cell: (e) => count(e.errors) },
    { id: 'received', title: t.received, number: true, wide: true, cell: (e) => bytes(e.received_bytes / seconds) + '/s' },
    { id: 'sent', title: t.sent, number: true, wide: true, cell: (e) => bytes(e.sent_bytes / seconds) + '/s' },
    { id: 'mean', title: t.mean, number: true, wide: true, cell: (e) => latency(e.seconds / e.requests) },
  ]
  return (
    <section>
      <Title order={2} size="h3">
        {title}
      </Title>
      {rows.length > 0 ? (
        <DataTable label={title} columns={columns} rows={rows} rowKey={(e) => e.name} />
      ) : (
        <Text size="sm" c="dimmed">
          {t.idle}
        </Text>
      )}
    </section>
  )
}

const driveColumns: Column<TopDrive>[] = [
  { id: 'drive', title: t.drive, cell: (d) => <span className="o-mono">{`${d.number} ${d.path}`}</span> },
  { id: 'process', title: t.process, cell: (d) => d.process },
  { id: 'operations', title: t.operations, number: true, wide: true, cell: (d) => rate(d.operations) },
  { id: 'mean', title: t.mean, number: true, cell: (d) => (d.stalled ? <Badge color="red">{t.stalled}</Badge> : latency(d.mean_seconds)) },
  { id: 'read', title: t.read, number: true, wide: true, cell: (d) => latency(d.read_seconds) },
  { id: 'write', title: t.write, number: true, wide: true, cell: (d) => latency(d.write_seconds) },
  { id: 'metadata', title: t.metadata, number: true, wide: true, cell: (d) => latency(d.metadata_seconds) },
]
