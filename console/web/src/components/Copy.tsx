import { ActionIcon, Tooltip } from '@mantine/core'
import { useState } from 'react'
import t from '#text/common'
import { IconCheck, IconCopy } from './icons'

/**
 * Copies text. The Clipboard API is unavailable over plain HTTP, so execCommand is the fallback.
 */
async function copy(text: string) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text)
  const field = document.createElement('textarea')
  field.value = text
  field.className = 'o-offscreen'
  const container = document.activeElement?.closest('[role=dialog]') ?? document.body // focus may not leave a dialog
  container.append(field)
  const before = document.activeElement as HTMLElement | null
  field.select()
  document.execCommand('copy')
  field.remove()
  before?.focus()
}

export function Copy({ text, label = t.copy }: { text: string; label?: string }) {
  const [copied, setCopied] = useState(false)
  const tooltip = copied ? t.copied : label
  return (
    <Tooltip label={tooltip}>
      <ActionIcon
        variant="subtle"
        color="gray"
        aria-label={tooltip}
        onClick={async () => {
          await copy(text)
          setCopied(true)
          setTimeout(() => setCopied(false), 1500)
        }}
      >
        {copied ? <IconCheck size={16} /> : <IconCopy size={16} />}
      </ActionIcon>
    </Tooltip>
  )
}
