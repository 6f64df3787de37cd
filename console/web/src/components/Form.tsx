import { Button, Group, Modal, Stack } from '@mantine/core'
import type { ReactNode } from 'react'
import common from '#text/common'
import { Failed } from './State'
import { useBackgroundTask } from './unsaved'

/**
 * A dialog with a form that creates or saves something. It stays open while it is busy, because
 * closing it would not stop the request, and would hide its failure.
 */
export function Form({ title, close, confirmLabel, ready = true, busy, error, save, size, children }: {
  title: string
  close: () => void
  confirmLabel: string
  ready?: boolean
  busy: boolean
  error: unknown
  save: () => void
  size?: string
  children: ReactNode
}) {
  useBackgroundTask(busy)
  return (
    <Modal
      opened
      onClose={close}
      title={title}
      centered
      size={size}
      closeOnClickOutside={false}
      closeOnEscape={!busy}
      closeButtonProps={{ 'aria-label': common.close, disabled: busy }}
    >
      <form
        onSubmit={(e) => {
          e.preventDefault()
          e.stopPropagation() // React passes the event to a form that has opened this dialog.
          if (ready && !busy) save()
        }}
      >
        <Stack>
          {children}
          {!!error && <Failed error={error} />}
          <Group justify="flex-end" gap="xs">
            <Button variant="default" onClick={close} disabled={busy}>
              {common.cancel}
            </Button>
            <Button type="submit" loading={busy} disabled={!ready}>
              {confirmLabel}
            </Button>
          </Group>
        </Stack>
      </form>
    </Modal>
  )
}
