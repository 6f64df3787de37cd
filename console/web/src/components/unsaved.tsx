import { Button, Group, Modal, Text } from '@mantine/core'
import { useEffect, useSyncExternalStore } from 'react'
import t from '#text/common'

// Asks for confirmation before a navigation, a reload or a sign-out discards unsaved changes or
// stops a running task.

/** Work that the user can lose. A `background` task continues on other pages of the console. */
type Work = { kind: 'unsaved' | 'task' | 'background' }

type Question = { about: Work[]; proceed: () => void }

const works = new Set<Work>()
const worksOfPage = () => [...works].filter((work) => work.kind !== 'background')

let question: Question | undefined
const watchers = new Set<() => void>()

function setQuestion(next: Question | undefined) {
  question = next
  for (const notify of watchers) notify()
}

function watchQuestion(notify: () => void) {
  watchers.add(notify)
  return () => void watchers.delete(notify)
}

function confirm(about: Work[], proceed: () => void) {
  if (about.length > 0) setQuestion({ about, proceed })
  else proceed()
}

/** Navigates immediately, or after the user has agreed to lose the page's work. */
export const confirmNavigation = (proceed: () => void) => confirm(worksOfPage(), proceed)

/** Signs out immediately, or after the user has agreed to lose all work. */
export const confirmSignOut = (proceed: () => void) => confirm([...works], proceed)

let at = location.href

/** Records the location, so that it can be restored after Back or Forward. */
export const recordLocation = () => void (at = location.href)

const page = (address: string) => new URL(address).pathname

window.addEventListener('popstate', (e) => {
  // A task belongs to one folder, which is a query parameter. A form belongs to the whole page.
  const samePage = page(at) === page(location.href)
  const lost = worksOfPage().filter((work) => work.kind === 'task' || !samePage)
  if (lost.length === 0) return recordLocation()

  e.stopImmediatePropagation()
  const to = location.pathname + location.search
  history.pushState(null, '', at)
  confirm(lost, () => {
    history.pushState(null, '', to)
    window.dispatchEvent(new PopStateEvent('popstate'))
  })
})

window.addEventListener('beforeunload', (e) => works.size && e.preventDefault())

// Every open dialog handles Escape, so the key would also cancel the task that the question is about.
// This listener is older than those of the dialogs, so it runs first.
window.addEventListener('keydown', dismissOnEscape, { capture: true })

function dismissOnEscape(event: KeyboardEvent) {
  if (!question || event.key !== 'Escape') return
  event.stopImmediatePropagation()
  setQuestion(undefined)
}

function useWork(kind: Work['kind'], active: boolean) {
  useEffect(() => {
    if (!active) return
    const work = { kind }
    works.add(work)
    return () => void works.delete(work)
  }, [kind, active])
}

/** Marks the page as having unsaved changes. */
export const useUnsaved = (changed: boolean) => useWork('unsaved', changed)

/** Marks a task that stops if the user leaves the page. */
export const usePageTask = (running: boolean) => useWork('task', running)

/** Marks a task that only a reload or a sign-out stops. */
export const useBackgroundTask = (running: boolean) => useWork('background', running)

/** Asks whether to discard unsaved changes or to stop a running task. */
export function LeaveDialog() {
  const asked = useSyncExternalStore(watchQuestion, () => question)
  const about = asked?.about ?? []

  const stay = () => setQuestion(undefined)
  const leave = () => {
    for (const work of about) works.delete(work)
    setQuestion(undefined)
    asked?.proceed()
  }

  const unsaved = about.some((work) => work.kind === 'unsaved')
  const running = about.some((work) => work.kind !== 'unsaved')
  return (
    <Modal
      opened={!!asked}
      onClose={stay}
      title={running ? t.running : t.unsaved}
      centered
      zIndex={300} // above the dialog of a task
      closeButtonProps={{ 'aria-label': t.close }}
    >
      {running && <Text size="sm">{t.runningWhy}</Text>}
      {unsaved && <Text size="sm">{t.unsavedWhy}</Text>}
      <Group justify="flex-end" gap="xs" mt="md">
        <Button variant="default" onClick={stay} data-autofocus>
          {t.stay}
        </Button>
        <Button color="red" onClick={leave}>
          {t.leave}
        </Button>
      </Group>
    </Modal>
  )
}
