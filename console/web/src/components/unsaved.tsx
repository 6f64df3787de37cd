import { Button, Group, Modal, Text } from '@mantine/core'
import { useEffect, useSyncExternalStore } from 'react'
import t from '#text/common'

// Protects unsaved changes by asking for confirmation before the user leaves the page.

const forms = new Set<object>()
let pendingNavigation: (() => void) | undefined
const watchers = new Set<() => void>()
const setPendingNavigation = (next: (() => void) | undefined) => {
  pendingNavigation = next
  for (const f of watchers) f()
}

/** Navigates immediately, or after the user has agreed to discard unsaved changes. */
export const confirmNavigation = (proceed: () => void) => (forms.size ? setPendingNavigation(proceed) : proceed())

let at = location.href

/** Records the location, so that it can be restored after Back or Forward. */
export const recordLocation = () => void (at = location.href)

const page = (address: string) => new URL(address).pathname

window.addEventListener('popstate', (e) => {
  if (forms.size === 0 || page(at) === page(location.href)) return recordLocation()
  e.stopImmediatePropagation()
  const to = location.pathname + location.search
  history.pushState(null, '', at)
  setPendingNavigation(() => {
    history.pushState(null, '', to)
    window.dispatchEvent(new PopStateEvent('popstate'))
  })
})

window.addEventListener('beforeunload', (e) => forms.size && e.preventDefault())

/** Marks the page as having unsaved changes. */
export function useUnsaved(changed: boolean) {
  useEffect(() => {
    if (!changed) return
    const form = {}
    forms.add(form)
    return () => void forms.delete(form)
  }, [changed])
}

/** Asks whether to discard unsaved changes. */
export function UnsavedChangesDialog() {
  const proceed = useSyncExternalStore(
    (f) => (watchers.add(f), () => watchers.delete(f)),
    () => pendingNavigation,
  )
  return (
    <Modal opened={!!proceed} onClose={() => setPendingNavigation(undefined)} title={t.unsaved} centered closeButtonProps={{ 'aria-label': t.close }}>
      <Text size="sm">{t.unsavedWhy}</Text>
      <Group justify="flex-end" gap="xs" mt="md">
        <Button variant="default" onClick={() => setPendingNavigation(undefined)} data-autofocus>
          {t.stay}
        </Button>
        <Button
          color="red"
          onClick={() => {
            forms.clear()
            setPendingNavigation(undefined)
            proceed!()
          }}
        >
          {t.leave}
        </Button>
      </Group>
    </Modal>
  )
}
