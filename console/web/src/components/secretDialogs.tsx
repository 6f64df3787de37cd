import { Fragment, type ReactNode, useSyncExternalStore } from 'react'
import { useBackgroundTask } from './unsaved'

// The server returns a secret only once, so its dialog belongs to no page and no session. It stays
// open if the user goes back, and if the new key has revoked the credentials of the session.

type Render = (close: () => void) => ReactNode

let queue: { id: number; render: Render }[] = []
let lastID = 0
const watchers = new Set<() => void>()

function setQueue(next: typeof queue) {
  queue = next
  for (const notify of watchers) notify()
}

function watchQueue(notify: () => void) {
  watchers.add(notify)
  return () => void watchers.delete(notify)
}

/** Shows a dialog after all earlier ones have been closed. The dialog must not use the session. */
export const showSecretDialog = (render: Render) => setQueue([...queue, { id: ++lastID, render }])

/** Shows the oldest dialog, and asks before a reload discards it. */
export function SecretDialogs() {
  const [first] = useSyncExternalStore(watchQueue, () => queue)
  useBackgroundTask(!!first)
  if (!first) return null

  const close = () => setQueue(queue.filter((other) => other !== first))
  return <Fragment key={first.id}>{first.render(close)}</Fragment>
}
