import type { MutationCache } from '@tanstack/react-query'
import { failureOf } from '../api/failure'
import { failed } from '../components/notices'

let userEvents = 0
for (const type of ['click', 'keydown', 'input', 'popstate', 'ostraka-moved']) window.addEventListener(type, () => userEvents++, { capture: true })

/**
 * Shows a notice for a failed change whose form cannot show it. That happens if the user has left the
 * page, or if a change has taken effect without a response, and the reloaded page no longer has the form.
 */
export function reportUnseenFailures(cache: MutationCache) {
  const abandoned = new WeakSet<object>()
  const userEventsAtFailure = new WeakMap<object, number>()
  cache.subscribe((event) => {
    if (event.type === 'updated' && event.action.type === 'error') {
      userEventsAtFailure.set(event.mutation, userEvents)
      if (abandoned.has(event.mutation)) failed(event.action.error)
    }
    if (event.type === 'observerRemoved') {
      abandoned.add(event.mutation)
      const { error } = event.mutation.state
      const isDismissed = userEventsAtFailure.get(event.mutation) !== userEvents
      if (!isDismissed && failureOf(error).consequence) failed(error)
    }
  })
}
