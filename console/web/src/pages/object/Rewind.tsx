import { Alert, Anchor, Badge, Button, Checkbox, Group, List, Loader, Paper, Select, Stack, Text } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useEffect, useState } from 'react'
import t from '#text/rewind'
import type { Rewind, RewindCounts, RewindKey, RewindPreview } from '../../api/schema'
import { useRequireSameBucket } from '../../api/buckets'
import { Failure, failureOf, unlessDenied } from '../../api/failure'
import { refreshObjects } from '../../api/objectQueries'
import { Message } from '../../components/Code'
import { Facts } from '../../components/Facts'
import { Form } from '../../components/Form'
import { ago, bytes, count, exactTime } from '../../components/format'
import { IconWarning } from '../../components/icons'
import { Link, to } from '../../components/router'
import { Failed, Stale } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { RewindActivity } from './RewindActivity'

type Labels = typeof t.outcomes

const outcomes = Object.keys(t.outcomes) as (keyof Labels)[]
const timeChoices = [
  { value: 'original', label: t.originalTimes },
  { value: 'arrival', label: t.arrivalTimes },
]
const maxKeys = 100 // listed by a dry run

const examined = (c: RewindCounts) => outcomes.reduce((n, outcome) => n + c[outcome], 0)
const isActive = (job?: Rewind | null) => job?.state === 'running' || job?.state === 'canceling'

/** Adds a page of a dry run to the earlier ones. The result has a bounded size. */
function merge(sum: RewindPreview, page: RewindPreview): RewindPreview {
  const counts = { ...sum.counts }
  for (const name of Object.keys(counts) as (keyof RewindCounts)[]) counts[name] += page.counts[name]
  return { counts, keys: [...(sum.keys ?? []), ...(page.keys ?? [])].slice(0, maxKeys), started: sum.started, warnings: sum.warnings, next: page.next }
}

function Warnings({ list }: { list?: string[] | null }) {
  return list?.map((warning) => (
    <Alert key={warning} color="yellow" variant="light" icon={<IconWarning />}>
      <Text size="sm" className="o-sentence">
        <Message text={warning} />
      </Text>
    </Alert>
  ))
}

/** Shows a dry run of a point-in-time restore, and starts the restore. */
export function RewindDialog({ bucket, prefix, asof, close }: { bucket: string; prefix: string; asof: string; close: () => void }) {
  const { admin } = useSession()
  const queries = useQueryClient()
  const requireSameBucket = useRequireSameBucket(bucket)
  const [deleteNewer, setDeleteNewer] = useState(false)
  const [times, setTimes] = useState<string | null>(null)
  const [target, setTarget] = useState(asof)
  const request = { bucket, prefix, to: target, delete_newer: deleteNewer, times: times ?? undefined }
  const queryKey = ['rewind-preview', request]
  const preview = useQuery({
    queryKey,
    gcTime: 0,
    staleTime: Infinity, // The restore is based on this dry run.
    queryFn: async ({ signal }) => {
      let sum = await admin.post('rewinds/preview', request)
      while (sum.next && !signal.aborted) {
        queries.setQueryData(queryKey, sum)
        sum = merge(sum, await admin.post('rewinds/preview', { ...request, after: sum.next }))
      }
      return sum
    },
  })
  const start = useAction({
    mutationFn: async () => {
      await requireSameBucket()
      const previewed = preview.data?.started
      const latest = (await unlessDenied(admin.get('rewinds', { bucket })))?.rewind
      const isSuperseded = latest && previewed && Date.parse(latest.started) >= Date.parse(previewed)
      if (isSuperseded) throw new Failure('refused', t.startedMeanwhile).withConsequence(t.checkJob)
      return admin.post('rewinds/start', { ...request, keep_since: previewed })
    },
    onSuccess: async (rewind) => {
      await queries.cancelQueries({ queryKey: ['rewind', bucket] })
      queries.setQueryData(['rewind', bucket], { rewind })
      close()
    },
  })
  const p = preview.isError ? undefined : preview.data
  const nothing = p && !p.next && p.counts.restored + p.counts.deleted === 0
  return (
    <Form title={t.title(prefix || bucket)} size="lg" close={close} confirmLabel={t.start} ready={!!p && !nothing} busy={start.isPending} error={start.error} save={start.mutate}>
      <Text size="sm">{t.why(exactTime(target))}</Text>
      <RewindActivity bucket={bucket} prefix={prefix} choose={setTarget} />
      <Checkbox label={t.deleteNewer} description={t.deleteNewerWhy} checked={deleteNewer} onChange={(e) => setDeleteNewer(e.currentTarget.checked)} />
      {(times || (p && p.counts.failed > 0)) && <Select label={t.times} description={t.timesWhy} data={timeChoices} value={times} onChange={setTimes} />}
      {preview.isError ? (
        <Failed error={preview.error} retry={() => void preview.refetch()} />
      ) : (
        <Group gap="xs" wrap="nowrap" role="status">
          {preview.isFetching && <Loader size="xs" aria-hidden />}
          <Text size="sm" fw={600}>
            {p && (p.next ? t.checking(examined(p.counts), count(examined(p.counts))) : nothing ? t.nothing : t.dryRun)}
          </Text>
        </Group>
      )}
      <Warnings list={p?.warnings} />
      {p && <Outcomes counts={p.counts} labels={t.planned} title={t.keys} keys={p.keys?.slice(0, maxKeys) ?? []} total={examined(p.counts) - p.counts.unchanged} />}
    </Form>
  )
}

/** Shows the progress or the result of the bucket's latest restore. */
export function RewindJob({ bucket }: { bucket: string }) {
  const { admin } = useSession()
  const queries = useQueryClient()
  const status = useQuery({
    queryKey: ['rewind', bucket],
    queryFn: () => admin.get('rewinds', { bucket }),
    refetchInterval: (query) => isActive(query.state.data?.rewind) && 1000,
  })
  const cancel = useAction({
    mutationFn: async (shown: Rewind) => {
      if ((await admin.get('rewinds', { bucket })).rewind?.started !== shown.started) throw new Failure('refused', t.otherJob)
      await admin.post('rewinds/cancel', { bucket })
    },
    onSettled: () => status.refetch(),
  })
  const job = status.data?.rewind
  const ended = job && !isActive(job) && job.started
  useEffect(() => {
    // A restore changes the bucket, so listings from before its end are outdated.
    if (ended) void refreshObjects(queries)
  }, [ended, bucket, queries])
  if (!job) return status.isError && failureOf(status.error).kind !== 'denied' && <Failed error={status.error} heading={t.job} retry={() => void status.refetch()} />
  const { counts } = job
  const incomplete = job.state === 'done' && counts.failed > 0
  return (
    <Paper withBorder p="sm" component="section" aria-label={t.job}>
      <Stack gap="xs">
        <Group justify="space-between" gap="xs">
          <Text size="sm" fw={600}>
            {t.jobOf(job.prefix || bucket, exactTime(job.to))}
          </Text>
          <Badge variant="light" color={incomplete || job.state === 'failed' ? 'red' : job.state === 'canceled' ? 'gray' : undefined} tt="none" role="status">
            {incomplete ? t.incomplete : (t.states[job.state] ?? job.state)}
          </Badge>
        </Group>
        {status.isError && <Stale error={status.error} retry={() => void status.refetch()} />}
        {job.error && (
          <Alert color={isActive(job) ? 'yellow' : 'red'} variant="light" icon={<IconWarning />}>
            <Message text={job.error} />
          </Alert>
        )}
        <Warnings list={job.warnings} />
        <Outcomes counts={counts} labels={t.outcomes} title={counts.failed > 0 ? t.keysLeft : t.keysKept} keys={job.keys ?? []} total={counts.no_version + counts.skipped + counts.failed} />
        {cancel.isError && <Failed error={cancel.error} />}
        <Group justify="space-between" gap="xs">
          <Text size="sm" c="dimmed">
            {isActive(job) ? t.continues : job.ended && t.ended(ago(job.ended))}
          </Text>
          {job.state === 'running' && (
            <Button size="xs" variant="default" loading={cancel.isPending} onClick={() => cancel.mutate(job)}>
              {t.cancel}
            </Button>
          )}
          {ended && (
            <Anchor component={Link} size="sm" href={to('objects', bucket, { at: job.prefix, asof: job.started })}>
              {t.before}
            </Anchor>
          )}
        </Group>
      </Stack>
    </Paper>
  )
}

/** Shows the number of objects with each outcome, and a list of keys. `total` is the length that the complete list would have. */
function Outcomes({ counts, labels, title, keys, total }: { counts: RewindCounts; labels: Labels; title: string; keys: RewindKey[]; total: number }) {
  const remarks: Partial<Labels> = { restored: `(${bytes(counts.restored_bytes)})`, no_version: t.noVersion, skipped: t.skipped }
  return (
    <>
      <Facts of={outcomes.map((o) => [labels[o], counts[o] > 0 && `${t.objects(counts[o], count(counts[o]))} ${remarks[o] ?? ''}`])} />
      {keys.length > 0 && (
        <details className="o-details">
          <summary>{title}</summary>
          <List size="sm" className="o-keys" tabIndex={0} aria-label={title}>
            {keys.map((k) => (
              <List.Item key={k.key}>
                <bdi>
                  <b>{k.key}</b>
                </bdi>
                : {k.error ?? labels[k.outcome as keyof Labels]}
              </List.Item>
            ))}
          </List>
          {total > keys.length && (
            <Text size="xs" c="dimmed">
              {t.firstKeys}
            </Text>
          )}
        </details>
      )}
    </>
  )
}
