import { Alert, Box, Button, Group, Stack, Text, TextInput } from '@mantine/core'
import { useState } from 'react'
import t from '#text/activity'
import { Message } from '../../components/Code'
import { type Column, DataTable } from '../../components/DataTable'
import { bytes, count } from '../../components/format'
import { Failed } from '../../components/State'
import { latency } from './format'
import { maxRows, type TraceFilter, type TraceRow, useTrace } from './useTrace'

const fields: { name: keyof TraceFilter; label: string; example?: string }[] = [
  { name: 'bucket', label: t.bucket },
  { name: 'prefix', label: t.prefix },
  { name: 'user', label: t.user, example: t.examples.user },
  { name: 'status', label: t.status, example: t.examples.status },
  { name: 'min_duration', label: t.minDuration, example: t.examples.min_duration },
]

/** Removes the spaces around each value except the prefix, because keys can contain spaces. */
const trimmed = (f: TraceFilter): TraceFilter => ({ ...f, bucket: f.bucket.trim(), user: f.user.trim(), status: f.status.trim(), min_duration: f.min_duration.trim() })

/** Shows the S3 requests of the whole cluster as they complete. */
export function Trace() {
  const [draft, setDraft] = useState<TraceFilter>({ bucket: '', prefix: '', user: '', status: '', min_duration: '' })
  const [filter, setFilter] = useState<TraceFilter>()
  const { rows, dropped, unreachable, ended, error } = useTrace(filter)
  const running = filter !== undefined && ended === undefined && error === undefined
  const warnings = [
    ...[...unreachable].map(([process, reason]) => t.unreachable(process, reason)),
    ...(dropped > 0 ? [t.dropped(count(dropped))] : []),
    ...(ended === undefined ? [] : [t.ended(ended)]),
  ]
  return (
    <Stack gap="md">
      <form
        onSubmit={(event) => {
          event.preventDefault()
          setFilter(running ? undefined : trimmed(draft))
        }}
      >
        <Group align="flex-end" gap="xs">
          {fields.map(({ name, label, example }) => (
            <TextInput
              key={name}
              label={label}
              w={170}
              placeholder={example}
              value={draft[name]}
              disabled={running}
              onChange={(event) => setDraft({ ...draft, [name]: event.currentTarget.value })}
            />
          ))}
          <Button type="submit" variant={running ? 'default' : 'filled'}>
            {running ? t.stop : t.start}
          </Button>
        </Group>
      </form>
      {error !== undefined && <Failed error={error} />}
      {warnings.length > 0 && (
        <Alert color="yellow" role="status">
          {warnings.map((warning) => (
            <div key={warning}>{warning}</div>
          ))}
        </Alert>
      )}
      {rows.length > 0 && <DataTable label={t.trace} columns={columns} rows={rows} rowKey={(r) => r.id} />}
      <Text size="sm" c="dimmed">
        {rows.length === 0 && (running ? t.waiting : t.notStarted)}
        {rows.length === maxRows && <Message text={t.newest(maxRows)} />}
      </Text>
    </Stack>
  )
}

const columns: Column<TraceRow>[] = [
  { id: 'time', title: t.time, cell: (r) => new Date(r.time).toLocaleTimeString() },
  { id: 'status', title: t.status, cell: (r) => <span title={r.error}>{`${r.status} ${r.code ?? ''}`}</span> },
  { id: 'operation', title: t.operation, cell: (r) => <span title={r.id}>{r.operation || r.method}</span> },
  { id: 'resource', title: t.resource, cell: (r) => <Box className="o-mono" miw={180}>{(r.bucket ?? '/') + (r.key ? '/' + r.key : '')}</Box> },
  { id: 'duration', title: t.duration, number: true, cell: (r) => latency(r.seconds) },
  { id: 'received', title: t.received, number: true, wide: true, cell: (r) => bytes(r.received_bytes) },
  { id: 'sent', title: t.sent, number: true, wide: true, cell: (r) => bytes(r.sent_bytes) },
  { id: 'user', title: t.user, wide: true, cell: (r) => <Box className="o-mono" miw={70} title={r.user}>{r.user?.replace(/^arn:([^:]*:){4}/, '')}</Box> },
  { id: 'client', title: t.client, wide: true, cell: (r) => r.client },
  { id: 'process', title: t.process, wide: true, cell: (r) => r.process },
]
