import { ActionIcon, Button, Group, Text } from '@mantine/core'
import { useMediaQuery } from '@mantine/hooks'
import type { ComponentType } from 'react'
import t from '#text/common'
import { count } from './format'

export type SelectionAction = { label: string; Icon: ComponentType<{ size?: number }>; run: () => void; danger?: boolean; busy?: boolean }

/** The line above a list. It shows `status`, or the actions for the selected rows. Its height is fixed, so selecting moves no row. */
export function SelectionBar({ status, selected, actions }: { status: string; selected: number; actions: (SelectionAction | false)[] }) {
  const phone = useMediaQuery('(max-width: 48em)', false, { getInitialValueInEffect: false })
  const offered = actions.filter((action) => action !== false)
  return (
    <Group className="o-selection" gap="xs" wrap="nowrap" justify="space-between">
      <Text size="sm" c={selected > 0 ? undefined : 'dimmed'} role="status" truncate>
        {selected > 0 ? t.selected(count(selected)) : status}
      </Text>
      {selected > 0 && (
        <Group gap={6} wrap="nowrap" role="group" aria-label={t.selection}>
          {offered.map(({ label, Icon, run, danger, busy }) => {
            const shared = {
              variant: danger ? 'light' : 'default',
              color: danger ? 'red' : undefined,
              loading: busy,
              onClick: run,
              'aria-label': t.actOnSelected(label, count(selected)),
            }
            return phone && offered.length > 1 ? (
              <ActionIcon key={label} size={32} title={label} {...shared}>
                <Icon size={18} />
              </ActionIcon>
            ) : (
              <Button key={label} size="xs" leftSection={<Icon size={16} />} {...shared}>
                {label}
              </Button>
            )
          })}
        </Group>
      )}
    </Group>
  )
}
