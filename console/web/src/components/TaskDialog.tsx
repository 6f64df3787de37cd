import { Button, Group, Modal, Progress, Stack, Text } from '@mantine/core'
import { useQueryClient } from '@tanstack/react-query'
import { type ReactNode, useEffect, useRef, useState } from 'react'
import t from '#text/common'
import { useRequireSameBucket } from '../api/buckets'
import { failureOf, isTransient } from '../api/failure'
import { refreshObjects } from '../api/objectQueries'
import { type Tally, Task } from '../api/task'
import { changeFailure } from '../api/unconfirmed'
import { count } from './format'
import { done, failedWith, warn } from './notices'
import { failureText, Failed } from './State'
import { usePageTask } from './unsaved'
import { useReturnFocus } from './useReturnFocus'

type State = { phase: 'form' | 'running' | 'report'; tally?: Tally; error?: unknown; canceled?: boolean; remark?: string }

const progressInterval = 250 // milliseconds

/**
 * A dialog that shows a form, runs a task on many objects and shows its progress. Cancel stops the task. If any item was not processed,
 * the dialog stays open and lists the reasons.
 */
export function TaskDialog({ bucket, title, confirmLabel, danger, ready = true, total, run, summary, close, succeeded, children }: {
  /** The bucket that has the items. If it has been replaced since the page showed it, the task does not start. */
  bucket: string
  title: string
  confirmLabel: string
  danger?: boolean
  ready?: boolean
  /** The number of items, if it is known. */
  total?: number
  run: (task: Task) => Promise<void>
  /** Describes the items that were processed, such as "Copied 3 objects". */
  summary: (tally: Tally) => string
  close: () => void
  /** Is called if the task has processed all items. */
  succeeded?: () => void
  children: ReactNode
}) {
  const queries = useQueryClient()
  const requireSameBucket = useRequireSameBucket(bucket)
  const [{ phase, tally, error, canceled, remark }, setState] = useState<State>({ phase: 'form' })
  const running = useRef<AbortController>(undefined)
  const cancelButton = useRef<HTMLButtonElement>(null)
  const open = useRef(true)
  const wasUnconfirmed = useRef(false) // whether an earlier attempt may have processed items
  useReturnFocus()
  usePageTask(phase === 'running')
  useEffect(() => {
    open.current = true
    return () => {
      open.current = false
      running.current?.abort()
    }
  }, [])

  const start = async () => {
    running.current = new AbortController()
    const { signal } = running.current
    const task = new Task(signal)
    const showProgress = () => setState({ phase: 'running', tally: task.snapshot(), canceled: signal.aborted })
    cancelButton.current?.focus() // The form's fields are about to be removed.
    showProgress()
    const timer = setInterval(showProgress, progressInterval)
    const error = await requireSameBucket()
      .then(() => run(task))
      .catch((e: Error) => (signal.aborted && e.name === 'AbortError' ? undefined : changeFailure(e)))
    clearInterval(timer)

    void refreshObjects(queries)

    const tally = task.snapshot()
    const remark = wasUnconfirmed.current ? t.task.repeated : undefined
    wasUnconfirmed.current ||= isTransient(error) || failureOf(error).isUnconfirmed
    if (!open.current) reportClosed(summary(tally), tally, error)
    else if (error && tally.done === 0) setState({ phase: 'form', error, remark })
    else if (error || tally.problems.length > 0) setState({ phase: 'report', tally, error, canceled: signal.aborted, remark })
    else {
      done(summary(tally), signal.aborted ? t.task.canceled : remark)
      if (!signal.aborted) succeeded?.()
      close()
    }
  }

  // The dialog waits for the requests in flight, so that it can report them. A second Cancel closes it immediately.
  const cancel = () => (phase === 'running' && !running.current?.signal.aborted ? running.current?.abort() : close())

  return (
    <Modal opened onClose={cancel} title={title} centered closeOnClickOutside={false} closeButtonProps={{ 'aria-label': t.close }}>
      <form
        onSubmit={(e) => {
          e.preventDefault()
          e.stopPropagation() // React passes the event to a form that has opened this dialog.
          if (ready && phase === 'form') void start()
        }}
      >
        <Stack>
          {phase === 'form' && children}
          {tally && (
            <Text size="sm" role="status" aria-busy={phase === 'running'}>
              {summary(tally)}
              {phase === 'running' && total !== undefined && t.task.outOf(count(total))}.
              {tally.skipped > 0 && ' ' + t.task.skipped(count(tally.skipped))}
              {hasFailures(tally) && ' ' + failuresText(tally)}
              {canceled && ' ' + (phase === 'running' ? t.task.canceling : t.task.canceled)}
              {remark && ' ' + remark}
            </Text>
          )}
          {phase === 'running' && tally && <TaskProgress tally={tally} total={total} />}
          {!!error && <Failed error={error} />}
          {phase === 'form' && remark && !isTransient(error) && <Text size="sm">{t.task.earlierAttempt}</Text>}
          {phase === 'report' && tally && <Problems tally={tally} />}
          <Group justify="flex-end" gap="xs">
            <Button ref={cancelButton} variant="default" onClick={cancel}>
              {phase === 'report' ? t.task.done : t.cancel}
            </Button>
            {phase !== 'report' && (
              <Button type="submit" color={danger ? 'red' : undefined} disabled={!ready || phase === 'running'}>
                {confirmLabel}
              </Button>
            )}
          </Group>
        </Stack>
      </form>
    </Modal>
  )
}

const hasFailures = (tally: Tally) => tally.failed + tally.unconfirmed > 0

/** Returns the numbers of failed and unconfirmed items. */
function failuresText({ failed, unconfirmed }: Tally): string {
  const sentences = [failed > 0 && t.task.failed(count(failed)), unconfirmed > 0 && t.task.unconfirmed(count(unconfirmed))]
  return sentences.filter(Boolean).join(' ')
}

/** Shows the result of a task whose dialog was closed before the task had stopped. */
function reportClosed(summary: string, tally: Tally, error: unknown) {
  if (error) failedWith(error, `${summary}.`)
  else if (hasFailures(tally)) warn(summary, `${failuresText(tally)} ${t.task.canceled}`)
  else done(summary, t.task.canceled)
}

function TaskProgress({ tally, total }: { tally: Tally; total?: number }) {
  if (!total) return <Progress value={100} animated aria-hidden />
  const percent = Math.floor((100 * (tally.done + tally.skipped + tally.failed + tally.unconfirmed)) / total)
  return <Progress value={Math.min(100, percent)} aria-label={t.task.progress} />
}

/** Lists the items that were not processed, grouped by reason. */
function Problems({ tally }: { tally: Tally }) {
  const byReason = new Map<string, Tally['problems']>()
  for (const problem of tally.problems) {
    const { title, text } = failureText(problem.failure)
    const reason = text || title
    if (!byReason.has(reason)) byReason.set(reason, [])
    byReason.get(reason)?.push(problem)
  }
  if (byReason.size === 0) return null

  const omitted = tally.skipped + tally.failed + tally.unconfirmed - tally.problems.length
  return (
    <section className="o-problems" aria-label={t.task.problems} tabIndex={0}>
      {[...byReason].map(([reason, problems]) => (
        <div key={reason}>
          <Text size="sm" fw={600}>
            {reason}
          </Text>
          <ul className="o-unstyled-list o-mono">
            {problems.map(({ key, version }, i) => (
              <li key={i}>
                <bdi>{key}</bdi> {version && <span className="o-dimmed">{t.task.version(version)}</span>}
              </li>
            ))}
          </ul>
        </div>
      ))}
      {omitted > 0 && <Text size="sm">{t.task.omitted(count(omitted))}</Text>}
    </section>
  )
}
