import { Button, Group, Modal, Stack } from '@mantine/core'
import type { ReactNode } from 'react'
import common from '#text/common'
import { Failed } from './State'

/** A dialog with a form that creates or saves something. */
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
  return (
    <Modal opened onClose={close} title={title} centered size={size} closeOnClickOutside={false} closeButtonProps={{ 'aria-label': common.close }}>
      <form
        onSubmit={(e) => {
          e.preventDefault()
          save()
        }}
      >
        <Stack>
          {children}
          {!!error && <Failed error={error} />}
          <Group justify="flex-end" gap="xs">
            <Button variant="default" onClick={close}>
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
