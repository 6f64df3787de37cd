import { Button, Group, Modal, Stack, Text } from '@mantine/core'
import { type ReactNode, useState } from 'react'
import t from '#text/common'
import { Failed } from './State'
import { TypeToConfirm } from './TypeToConfirm'
import { useBackgroundTask } from './unsaved'
import { useAction } from './useAction'

/**
 * Asks for confirmation of an action, and performs it. The dialog stays open while the action runs,
 * and shows the error if it fails. If `type` is set, the user must type that text first.
 */
export function ConfirmDialog({ open, close, title, text, permanent, confirmLabel, type, act, children }: {
  open: boolean
  close: () => void
  title: string
  text?: string
  /** If true, the dialog states that the action cannot be undone. */
  permanent?: boolean
  confirmLabel: string
  type?: string
  act: () => Promise<unknown>
  children?: ReactNode
}) {
  const [typed, setTyped] = useState('')
  const mutation = useAction({ mutationFn: act, onSuccess: () => dismiss() })
  const dismiss = () => {
    setTyped('')
    mutation.reset()
    close()
  }
  const busy = mutation.isPending
  const ready = !type || typed === type
  useBackgroundTask(busy)
  return (
    <Modal
      opened={open}
      onClose={dismiss}
      title={title}
      centered
      closeOnClickOutside={!busy}
      closeOnEscape={!busy}
      closeButtonProps={{ 'aria-label': t.close, disabled: busy }}
    >
      <form
        onSubmit={(e) => {
          e.preventDefault()
          e.stopPropagation() // React passes the event to a form that has opened this dialog.
          // A closing dialog still accepts input during its transition.
          if (open && ready && !busy) mutation.mutate()
        }}
      >
        <Stack>
          {text && <Text size="sm">{text}</Text>}
          {children}
          {permanent && <Text size="sm" fw={600}>{t.permanent}</Text>}
          {type && <TypeToConfirm name={type} typed={typed} set={setTyped} />}
          {mutation.isError && <Failed error={mutation.error} />}
          <Group justify="flex-end" gap="xs">
            <Button variant="default" onClick={dismiss} disabled={busy}>
              {t.cancel}
            </Button>
            <Button type="submit" color="red" loading={busy} disabled={!ready}>
              {confirmLabel}
            </Button>
          </Group>
        </Stack>
      </form>
    </Modal>
  )
}
