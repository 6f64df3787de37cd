import { ActionIcon, Button, CloseButton, Group, Paper, Progress, ScrollArea, Text } from '@mantine/core'
import { useEffect, useState, useSyncExternalStore } from 'react'
import common from '#text/common'
import t from '#text/uploads'
import type { Upload } from '../api/upload'
import { failureOf } from '../api/failure'
import { Message } from '../components/Code'
import { bytes, duration } from '../components/format'
import { IconCheck, IconChevron, IconRefresh, IconWarning } from '../components/icons'
import { failureText } from '../components/State'
import { useBackgroundTask } from '../components/unsaved'
import { useUploads } from './session'

const shown = 200 // Uploads that need attention come first.
const order = { exists: 0, unchecked: 0, failed: 1, running: 2, waiting: 3, done: 4 }
const questions = ['exists', 'unchecked'] as const // the states in which an upload waits for the user's consent

/** Shows the uploads at the edge of the window, on every page. */
export function Uploads() {
  const uploads = useUploads()
  const all = useSyncExternalStore(uploads.watch, uploads.all)
  const [open, setOpen] = useState(true)
  const busy = all.some((u) => u.state === 'running' || u.state === 'waiting')
  const speed = useSpeed(all, busy)
  useBackgroundTask(busy)

  if (all.length === 0) return null
  const [sent, size] = all.reduce(([a, b], u) => [a + u.sent, b + u.file.size], [0, 0])
  const count = (state: Upload['state']) => all.filter((u) => u.state === state).length
  const needAttention = count('failed') + count('exists') + count('unchecked')
  // A failed upload keeps its parts, so that it can be resumed.
  const close = () => all.forEach((u) => (['done', 'failed'].includes(u.state) ? uploads.dismiss(u.id) : uploads.cancel(u.id)))
  const title = busy ? t.running(count('done'), all.length) : needAttention ? t.needAttention(needAttention) : t.done(all.length)
  return (
    <Paper withBorder shadow="md" className="o-uploads" component="section" aria-label={t.title}>
      <Group justify="space-between" wrap="nowrap" px="sm" py={8}>
        <div>
          <Text size="sm" fw={600} role="status">
            {title}
          </Text>
          {busy && (
            <Text size="xs" c="dimmed">
              {t.of(bytes(sent), bytes(size))}
              {speed > 0 && !all.some((u) => u.offline) && ` · ${t.pace(bytes(speed), duration(Math.ceil((size - sent) / speed)))}`}
            </Text>
          )}
        </div>
        <Group gap={2} wrap="nowrap">
          <ActionIcon variant="subtle" color="gray" aria-label={open ? t.fold : t.unfold} aria-expanded={open} onClick={() => setOpen(!open)}>
            <span className={open ? 'o-down' : 'o-up'}>
              <IconChevron />
            </span>
          </ActionIcon>
          {!busy && <CloseButton aria-label={common.close} onClick={close} />}
        </Group>
      </Group>
      {busy && <Progress value={size ? (100 * sent) / size : 100} size={3} radius={0} aria-label={title} />}
      {open && (
        <ScrollArea.Autosize mah={260}>
          {questions.filter((state) => count(state) > 1).map((state) => (
            <Group key={state} px="sm" py={6} gap="xs">
              <Text size="xs">{t.questions[state].many(count(state))}</Text>
              <Button size="compact-xs" variant="default" onClick={() => all.forEach((u) => u.state === state && uploads.retry(u.id, state))}>
                {t.questions[state].acceptAll}
              </Button>
              <Button size="compact-xs" variant="default" onClick={() => all.forEach((u) => u.state === state && uploads.cancel(u.id))}>
                {t.skipAll}
              </Button>
            </Group>
          ))}
          <ul className="o-unstyled-list">
            {[...all]
              .sort((a, b) => order[a.state] - order[b.state])
              .slice(0, shown)
              .map((u) => (
                <UploadRow key={u.id} of={u} />
              ))}
          </ul>
          {all.length > shown && (
            <Text size="xs" c="dimmed" px="sm" pb="xs">
              {t.more(all.length - shown)}
            </Text>
          )}
        </ScrollArea.Autosize>
      )}
    </Paper>
  )
}

function UploadRow({ of: u }: { of: Upload }) {
  const uploads = useUploads()
  const name = u.key.split('/').pop()
  const question = questions.find((state) => state === u.state)
  return (
    <Group component="li" px="sm" py={5} gap="xs" wrap="nowrap">
      {/* Without containment, a long name widens the scroll area and pushes the buttons out of it. */}
      <div style={{ flex: 1, minWidth: 0, contain: 'inline-size' }}>
        <Text size="sm" truncate title={u.bucket + '/' + u.key}>
          {name}
        </Text>
        {u.state === 'running' && <Progress value={(100 * u.sent) / (u.file.size || 1)} size={3} mt={3} aria-label={t.progress(u.key)} />}
        {u.state === 'running' && u.offline && (
          <Text size="xs" c="dimmed">
            {t.offline}
          </Text>
        )}
        {question && (
          <Text size="xs" c="dimmed">
            {question === 'exists' && u.replace ? t.replacedMeanwhile : t.questions[question].why}
          </Text>
        )}
        {u.state === 'failed' && (
          <Text size="xs" className="o-bad">
            <Message text={Object.values(failureText(failureOf(u.error))).join('. ')} />
          </Text>
        )}
        {u.unconfirmed && (question || u.state === 'failed') && <Text size="xs">{t.unconfirmed}</Text>}
      </div>
      {u.state === 'done' && (
        <span className="o-good" title={t.isDone}>
          <IconCheck size={16} />
        </span>
      )}
      {question && (
        <>
          <Button size="compact-xs" variant="default" onClick={() => uploads.retry(u.id, question)}>
            {t.questions[question].accept}
          </Button>
          <Button size="compact-xs" variant="default" onClick={() => uploads.cancel(u.id)}>
            {t.skip}
          </Button>
        </>
      )}
      {u.state === 'failed' && (
        <>
          <span className="o-bad">
            <IconWarning size={16} />
          </span>
          <ActionIcon variant="subtle" color="gray" size="sm" aria-label={t.retry(u.key)} onClick={() => uploads.retry(u.id, 'failed')}>
            <IconRefresh size={16} />
          </ActionIcon>
        </>
      )}
      {u.state !== 'done' && !question && (
        <CloseButton size="sm" aria-label={t.cancel(u.key)} onClick={() => uploads.cancel(u.id)} />
      )}
    </Group>
  )
}

/** Returns the bytes per second over the last few seconds. */
function useSpeed(all: readonly Upload[], busy: boolean): number {
  const [seen, setSeen] = useState<{ at: number; sent: number }[]>([])
  const sent = all.reduce((n, u) => n + u.sent, 0)
  useEffect(() => {
    if (!busy) return setSeen([])
    const now = Date.now()
    setSeen((s) => (s.length && now - s[s.length - 1].at < 500 ? s : [...s.slice(-10), { at: now, sent }]))
  }, [sent, busy])
  if (seen.length < 3) return 0
  const [first, last] = [seen[0], seen[seen.length - 1]]
  return Math.max(0, ((last.sent - first.sent) / (last.at - first.at)) * 1000)
}
