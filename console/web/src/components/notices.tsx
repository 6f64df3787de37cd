import { Notification, Portal, Stack } from '@mantine/core'
import { useEffect, useSyncExternalStore } from 'react'
import t from '#text/common'
import { failureOf } from '../api/failure'
import { Message } from './Code'
import { IconCheck, IconWarning } from './icons'
import { failureText } from './State'

// Short notifications at the edge of the window.

type Notice = { id: number; title: string; text?: string; isError: boolean }

let notices: Notice[] = []
let last = 0
const watchers = new Set<() => void>()
const set = (next: Notice[]) => {
  notices = next
  for (const f of watchers) f()
}
const drop = (id: number) => set(notices.filter((n) => n.id !== id))

function add(title: string, text: string | undefined, isError: boolean) {
  const id = ++last
  // To keep the stack small, a notice replaces earlier successes, and earlier copies of itself.
  const errors = notices.filter((n) => n.isError && (n.title !== title || n.text !== text))
  set([...errors.slice(-3), { id, title, text, isError }])
  if (!isError) setTimeout(() => drop(id), 5000) // Errors stay until they are dismissed.
}

export const done = (title: string, text?: string) => add(title, text, false)

/** Shows the bad result of a request that has itself succeeded. */
export const warn = (title: string, text: string) => add(title, text, true)

export const failed = (error: unknown) => failedWith(error)

/** Shows a failure, with a sentence that explains its consequence. */
export function failedWith(error: unknown, consequence?: string) {
  const { title, text } = failureText(failureOf(error))
  add(title, consequence ? `${consequence} ${text}` : text, true)
}

export function Notices() {
  const shown = useSyncExternalStore(
    (f) => (watchers.add(f), () => watchers.delete(f)),
    () => notices,
  )
  useEffect(() => set([]), []) // A user must not see the notices of the previous session.
  return (
    <Portal>
      <Stack gap="xs" className="o-notices" role="status" aria-live="polite">
        {shown.map((n) => (
          <Notification
            key={n.id}
            title={n.title}
            color={n.isError ? 'red' : 'teal'}
            icon={n.isError ? <IconWarning /> : <IconCheck />}
            withBorder
            onClose={() => drop(n.id)}
            closeButtonProps={{ 'aria-label': t.close }}
          >
            {n.text && <Message text={n.text} />}
          </Notification>
        ))}
      </Stack>
    </Portal>
  )
}
