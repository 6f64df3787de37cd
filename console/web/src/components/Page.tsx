import { Group, Stack, Title } from '@mantine/core'
import { type ReactNode, useEffect } from 'react'
import { setTabTitle } from './browserTab'

/** The layout of a page: its title, which is also the document title, and its actions. */
export function Page({ title, above, actions, children }: { title: string; above?: ReactNode; actions?: ReactNode; children: ReactNode }) {
  useEffect(() => setTabTitle(title), [title])
  return (
    <Stack gap="md" className="o-page">
      <Group justify="space-between" align="flex-end" gap="sm">
        <div className="o-head">
          {above}
          <Title order={1} size="h2" className="o-title" title={title}>
            {title}
          </Title>
        </div>
        {actions && <Group gap="xs">{actions}</Group>}
      </Group>
      {children}
    </Stack>
  )
}
