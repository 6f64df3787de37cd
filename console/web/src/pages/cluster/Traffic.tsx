import { Group, Paper, SegmentedControl, SimpleGrid, Text, Title } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useMemo, useState } from 'react'
import t from '#text/cluster'
import type { Past } from '../../api/schema'
import { bytes } from '../../components/format'
import { Loaded } from '../../components/State'
import { useSession } from '../../shell/session'
import { Chart, type Line } from './Chart'

const rate = (v: number) => (v >= 100 ? Math.round(v).toLocaleString() : v >= 10 ? v.toFixed(1) : String(Math.round(v * 100) / 100))
const byteRate = (v: number) => bytes(v) + '/s'
const time = (v: number) => (v >= 1 ? v.toFixed(1) + ' s' : v * 1000 >= 10 ? Math.round(v * 1000) + ' ms' : Math.round(v * 10_000) / 10 + ' ms')

const green: Line['color'] = ['#1c7c54', '#5fc99a']
export const blue: Line['color'] = ['#2f6f9f', '#7fb3d9']
const red: Line['color'] = ['#c4312b', '#f5766e']
const gold: Line['color'] = ['#a8761a', '#d9b25f']

/** Shows the server's request statistics for the last hours. */
export function Traffic() {
  const { admin } = useSession()
  const [hours, setHours] = useState('1')
  const past = useQuery({ queryKey: ['history', hours], queryFn: () => admin.get('history', { hours, all: 'true' }), refetchInterval: 30_000, placeholderData: (before) => before })
  const unreachable = past.data?.silent ?? []
  const scope = [t.trafficOf(past.data?.processes ?? 1), unreachable.length > 0 && t.unreachable(unreachable)].filter(Boolean).join(' ')
  return (
    <section aria-label={t.traffic}>
      <Group justify="space-between" mb="xs">
        <Title order={2} size="h3">
          {t.traffic}
        </Title>
        <SegmentedControl size="xs" aria-label={t.range} value={hours} onChange={setHours} data={Object.entries(t.hours).map(([value, label]) => ({ value, label }))} />
      </Group>
      <Loaded of={past}>{(p) => (!p.at || p.at.length < 2 ? <Text c="dimmed" size="sm">{t.collecting}</Text> : <Charts of={p} />)}</Loaded>
      {scope && (
        <Text size="xs" c="dimmed" mt={6}>
          {scope}
        </Text>
      )}
    </section>
  )
}

function Charts({ of: p }: { of: Past }) {
  const [requests, throughput, latency] = useMemo(
    (): Line[][] => [
      [
        { name: t.all, values: p.requests_per_second ?? [], color: blue, fill: true },
        { name: t.refused, values: p.refused_per_second ?? [], color: gold },
        { name: t.failed, values: p.failed_per_second ?? [], color: red },
      ],
      [
        { name: t.received, values: p.received_bytes_per_second ?? [], color: green, fill: true },
        { name: t.sent, values: p.sent_bytes_per_second ?? [], color: blue, fill: true },
      ],
      [
        { name: t.median, values: p.median_seconds ?? [], color: blue },
        { name: t.p99, values: p.p99_seconds ?? [], color: green },
      ],
    ],
    [p],
  )
  return (
    <SimpleGrid cols={{ base: 1, md: 3 }} spacing="sm">
      <Paper withBorder p="sm">
        <Chart title={t.requests} at={p.at ?? []} lines={requests} show={rate} />
      </Paper>
      <Paper withBorder p="sm">
        <Chart title={t.throughput} at={p.at ?? []} lines={throughput} show={byteRate} binary />
      </Paper>
      <Paper withBorder p="sm">
        <Chart title={t.latency} at={p.at ?? []} lines={latency} show={time} />
      </Paper>
    </SimpleGrid>
  )
}
