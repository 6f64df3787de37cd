import { Alert, Badge, Group, List, Paper, Progress, Stack, Text, Title } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import t from '#text/imports'
import type { Import, ImportBucket } from '../api/schema'
import { Message } from '../components/Code'
import { type Column, DataTable } from '../components/DataTable'
import { ago, bytes, count, duration } from '../components/format'
import { IconDownload, IconWarning } from '../components/icons'
import { Page } from '../components/Page'
import { Loaded, EmptyState } from '../components/State'
import { SectionTabs } from '../shell/SectionTabs'
import { useSession } from '../shell/session'
import { ImportActions } from './remotes/ImportActions'
import { StartImport } from './remotes/StartImport'

const isRunning = (x: Import) => ['copying', 'finishing', 'releasing'].includes(x.state)

/** Shows the progress and problems of imports from other S3 stores. */
export default function Imports() {
  const { admin } = useSession()
  const list = useQuery({
    queryKey: ['imports'],
    queryFn: () => admin.get('imports'),
    refetchInterval: (query) => (query.state.data?.imports?.some(isRunning) ? 2000 : 10_000),
  })
  return (
    <Page title={t.title} actions={<StartImport />}>
      <SectionTabs />
      <Text c="dimmed" size="sm">
        {t.why}
      </Text>
      <Loaded of={list}>
        {({ imports }) =>
          imports?.length ? (
            imports.map((x) => <ImportCard key={x.remote} of={x} />)
          ) : (
            <EmptyState icon={<IconDownload size={32} />} title={t.none} text={t.noneWhy} />
          )
        }
      </Loaded>
    </Page>
  )
}

const wrapped = { whiteSpace: 'pre-wrap', overflowWrap: 'anywhere' } as const

const colors: Record<string, string> = { failed: 'red', incomplete: 'red', canceled: 'yellow', stopped: 'yellow', released: 'yellow' }

const State = ({ of }: { of: string }) => (
  <Badge variant="light" color={colors[of]} tt="none" miw="max-content">
    {t.state(of)}
  </Badge>
)

function partOf(b: ImportBucket, part: number, total: number, format: (n: number) => string) {
  return b.counted && b.versions < b.total_versions ? t.partOf(format(part), format(total)) : format(part)
}

const columns: Column<ImportBucket>[] = [
  { id: 'name', title: t.bucket, by: (b) => b.name, cell: (b) => b.name },
  { id: 'state', title: t.status, by: (b) => b.state, cell: (b) => <State of={b.state} /> },
  { id: 'access', title: t.access, wide: true, cell: (b) => (b.read_only ? t.readOnly : t.writable) },
  { id: 'versions', title: t.versions, number: true, wide: true, by: (b) => b.versions, cell: (b) => partOf(b, b.versions, b.total_versions, count) },
  { id: 'size', title: t.size, number: true, by: (b) => b.bytes, cell: (b) => partOf(b, b.bytes, b.total_bytes, bytes) },
  { id: 'problems', title: t.problems, number: true, wide: true, by: (b) => b.problem_count, cell: (b) => count(b.problem_count) },
]

/** Returns each warning once, with the names of the buckets that share it. */
function warningsOf(buckets: ImportBucket[]) {
  const texts = new Set(buckets.flatMap((b) => b.warnings ?? []))
  return [...texts].map((text) => {
    const names = buckets.filter((b) => b.warnings?.includes(text)).map((b) => b.name)
    return `${names.join(', ')}: ${text}`
  })
}

function ImportCard({ of: x }: { of: Import }) {
  const buckets = x.buckets ?? []
  const warnings = warningsOf(buckets)
  const bucketNotes = buckets.flatMap((b) => (b.notes ?? []).filter((note) => !b.warnings?.includes(note)).map((note) => `${b.name}: ${note}`))
  const notes = [...(x.notes ?? []), ...bucketNotes]
  const percent = x.progress == null ? undefined : Math.floor(100 * x.progress)
  const facts = [
    isRunning(x) && (percent === undefined ? t.counting : t.percent(percent)),
    x.remaining_seconds != null && t.remaining(duration(Math.max(x.remaining_seconds, 1))),
    x.next_pass && t.nextPass(ago(x.next_pass)),
    x.state !== 'finished' && x.bandwidth > 0 && t.limit(bytes(x.bandwidth)),
  ].filter(Boolean)
  return (
    <Paper withBorder p="md" component="section" aria-label={t.from(x.remote)}>
      <Stack gap="sm">
        <Group justify="space-between">
          <Title order={2} size="h4" style={wrapped}>
            {t.from(x.remote)}
          </Title>
          <State of={x.state} />
        </Group>
        {isRunning(x) && percent !== undefined && <Progress value={percent} aria-label={t.progress(x.remote)} />}
        {facts.length > 0 && <Text size="sm">{facts.join(' · ')}</Text>}
        {x.error && (
          <Alert color="red" variant="light" icon={<IconWarning />}>
            <Message text={x.error} />
          </Alert>
        )}
        {buckets.map((b) => (b.error || b.problem_count > 0) && <Problems key={b.name} of={b} />)}
        <ImportActions of={x} />
        <DataTable label={t.buckets(x.remote)} columns={columns} rows={buckets} rowKey={(b) => b.name} />
        {warnings.length > 0 && (
          <Alert color="yellow" variant="light" icon={<IconWarning />} role="note">
            <List size="sm" style={wrapped}>
              {warnings.map((warning) => (
                <List.Item key={warning}><Message text={warning} /></List.Item>
              ))}
            </List>
          </Alert>
        )}
        {notes.length > 0 && (
          <details>
            <summary>{t.notes(count(notes.length))}</summary>
            <List size="sm" mt="xs" style={wrapped}>
              {notes.map((note, i) => (
                <List.Item key={i}><Message text={note} /></List.Item>
              ))}
            </List>
          </details>
        )}
      </Stack>
    </Paper>
  )
}

function Problems({ of: b }: { of: ImportBucket }) {
  const problems = b.problems ?? []
  return (
    <Alert color={b.error || b.state === 'incomplete' ? 'red' : 'yellow'} variant="light" icon={<IconWarning />} title={t.problemsIn(b.name)} role="status">
      <List size="sm" style={wrapped}>
        {b.error && <List.Item><Message text={b.error} /></List.Item>}
        {problems.map((p, i) => (
          <List.Item key={i}>
            {p.key && (
              <>
                <bdi>
                  <b>{p.key}</b>
                </bdi>
                {p.version_id && p.version_id !== 'null' ? ` (${t.version(p.version_id)}): ` : ': '}
              </>
            )}
            <Message text={p.problem} />
          </List.Item>
        ))}
        {b.problem_count > problems.length && <List.Item><Message text={t.moreProblems(count(b.problem_count - problems.length))} /></List.Item>}
      </List>
    </Alert>
  )
}
