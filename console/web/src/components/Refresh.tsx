import { ActionIcon, Loader } from '@mantine/core'
import { useState } from 'react'
import t from '#text/common'
import { IconRefresh } from './icons'

/** A button that reloads a page's data. It stays enabled while it waits, because a disabled button loses the focus. */
export function Refresh({ reload }: { reload: () => Promise<unknown> }) {
  const [pending, setPending] = useState(0)
  const start = () => {
    setPending((n) => n + 1)
    void reload().finally(() => setPending((n) => n - 1))
  }
  return (
    <ActionIcon variant="default" size={36} title={t.refresh} aria-label={t.refresh} aria-busy={pending > 0} onClick={start}>
      {pending > 0 ? <Loader size={16} aria-hidden /> : <IconRefresh />}
    </ActionIcon>
  )
}
