import { Button, Group, Paper, Progress, Stack, Text, Title } from '@mantine/core'
import { useQueryClient } from '@tanstack/react-query'
import t from '#text/cluster'
import type { HealStatus, Job, Replacement } from '../../api/schema'
import { usePermissions } from '../../api/permissions'
import { Message } from '../../components/Code'
import { ago, bytes, count, duration } from '../../components/format'
import { failed } from '../../components/notices'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { Lost } from './Lost'

/** Shows the background jobs that protect the data. */
export function BackgroundJobs({ heal, replacements, but }: { heal: HealStatus; replacements: Replacement[]; but?: (j: Job) => boolean }) {
  const { admin } = useSession()
  const queryClient = useQueryClient()
  const may = usePermissions(['admin:StartCheck', 'admin:SetHealing'])
  const control = useAction({
    mutationFn: (command: 'start' | 'pause' | 'resume') => admin.post(`heal/${command}`),
    onSettled: () => Promise.all(['heal', 'info'].map((key) => queryClient.invalidateQueries({ queryKey: [key] }))),
    onError: failed,
  })
  const jobs = heal.jobs ?? []
  const running = jobs.filter((j) => j.state !== 'done' && !but?.(j)) // The other jobs are shown elsewhere.
  const ended = jobs.filter((j) => j.state === 'done').slice(0, 3)
  const isIdle = heal.backlog + replacements.length + running.length === 0
  const checking = running.some((j) => j.kind === 'check')
  return (
    <section>
      <Group justify="space-between" mb="xs">
        <Title order={2} size="h3">
          {t.work}
        </Title>
        <Group gap="xs">
          {may['admin:SetHealing'] && (heal.paused || jobs.some((j) => j.state !== 'done')) && (
            <Button size="xs" variant="default" loading={control.isPending} onClick={() => control.mutate(heal.paused ? 'resume' : 'pause')}>
              {heal.paused ? t.resume : t.pause}
            </Button>
          )}
          {may['admin:StartCheck'] && !checking && (
            <Button size="xs" variant="default" loading={control.isPending} onClick={() => control.mutate('start')}>
              {t.check}
            </Button>
          )}
        </Group>
      </Group>
      <Lost heal={heal} />
      {isIdle && (
        <Text size="sm" c="dimmed" mb="xs">
          {t.idle}
        </Text>
      )}
      {(!isIdle || ended.length > 0) && (
        <Paper withBorder p="sm">
          <Stack gap="sm">
            {heal.backlog > 0 && (
              <Text size="sm">
                {t.backlog(count(heal.backlog), heal.more_backlog)}
                {heal.blocked > 0 && `. ${t.blocked(count(heal.blocked))}`}
              </Text>
            )}
            {replacements.map((r) => (
              <Text key={r.id} size="sm">
                {t.replacing(r.old, r.path)}
                {r.problem && <Message text={`: ${r.problem}`} />}
              </Text>
            ))}
            {[...running, ...ended].map((j, i) => (
              <JobRow key={i} job={j} />
            ))}
          </Stack>
        </Paper>
      )}
    </section>
  )
}

/** Shows the progress of one job. */
export function JobRow({ job: j }: { job: Job }) {
  const [is, of] = j.moves ? [j.moves_done ?? 0, j.moves] : [j.done_registers, j.total_registers]
  const part = j.state === 'done' ? 100 : of ? Math.min(99, (100 * is) / of) : 0
  const name = [t.kinds[j.kind], j.drive && t.onDrive(j.drive), j.path].filter(Boolean).join(' · ')
  const statusText =
    j.state === 'done'
      ? [j.ended && t.ended(ago(j.ended)), j.findings > 0 && t.problems(j.findings, j.repaired)]
      : [j.state === 'waiting' && t.waiting, j.state === 'paused' && t.paused, j.bytes_per_second > 0 && t.pace(bytes(j.bytes_per_second)), j.remaining_seconds && t.left(duration(Math.ceil(j.remaining_seconds)))]
  return (
    <div>
      <Group justify="space-between" gap="xs">
        <Text size="sm" fw={550}>
          {name}
        </Text>
        <Text size="xs" c="dimmed">
          {statusText.filter(Boolean).join(' · ')}
        </Text>
      </Group>
      {j.state !== 'done' && <Progress value={part} size={6} mt={5} aria-label={name} animated={j.state === 'running'} />}
      {j.last_error && (
        <Text size="xs" c="var(--o-bad)" mt={3}>
          <Message text={j.last_error} />
        </Text>
      )}
    </div>
  )
}
