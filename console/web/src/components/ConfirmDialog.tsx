import { Button, Group, Modal, Stack, Text } from '@mantine/core'
import { useMutation } from '@tanstack/react-query'
import { type ReactNode, useState } from 'react'
import t from '#text/common'
import { Failed } from './State'
import { TypeToConfirm } from './TypeToConfirm'

/**
 * Asks for confirmation of an irreversible action, and performs it. If it fails, the dialog stays
 * open and shows the error. If `type` is set, the user must type that text first.
 */
export function ConfirmDialog({ open, close, title, text, confirmLabel, type, act, children }: {
  open: boolean
  close: () => void
  title: string
  text?: string
  confirmLabel: string
  type?: string
  act: () => Promise<unknown>
  children?: ReactNode
}) {
  const [typed, setTyped] = useState('')
  const mutation = useMutation({ mutationFn: act, onSuccess: () => dismiss() })
  const dismiss = () => {
    setTyped('')
    mutation.reset()
    close()
  }
  return (
    <Modal opened={open} onClose={dismiss} title={title} centered closeButtonProps={{ 'aria-label': t.close }}>
      <form
        onSubmit={(e) => {
          e.preventDefault()
          mutation.mutate()
        }}
      >
        <Stack>
          {text && <Text size="sm">{text}</Text>}
          {children}
          {type && <TypeToConfirm name={type} typed={typed} set={setTyped} />}
          {mutation.isError && <Failed error={mutation.error} />}
          <Group justify="flex-end" gap="xs">
            <Button variant="default" onClick={dismiss}>
              {t.cancel}
            </Button>
            <Button type="submit" color="red" loading={mutation.isPending} disabled={!!type && typed !== type}>
              {confirmLabel}
            </Button>
          </Group>
        </Stack>
      </form>
    </Modal>
  )
}
