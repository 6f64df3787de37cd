import { ActionIcon, Button, Group, Text } from '@mantine/core'
import { useMediaQuery } from '@mantine/hooks'
import type { ComponentType } from 'react'
import t from '#text/common'
import { count } from './format'

export type SelectionAction = { label: string; Icon: ComponentType<{ size?: number }>; run: () => void; danger?: boolean; busy?: boolean }

type Props = {
  status: string
  selected: number
  /** True if the list has rows that are not loaded. */
  incomplete: boolean
  /** True if the whole folder is selected, including the rows that are not loaded. */
  whole?: boolean
  /** If set, an incomplete list offers to select the whole folder. */
  selectWhole?: () => void
  actions: (SelectionAction | false)[]
}

/**
 * The line above a list. It shows `status`, or the actions for the selected rows. Selecting moves
 * no row, unless an incomplete list needs a second line on a narrow screen.
 */
export function SelectionBar({ status, selected, incomplete, whole, selectWhole, actions }: Props) {
  const phone = useMediaQuery('(max-width: 48em)', false, { getInitialValueInEffect: false })
  const offered = actions.filter((action) => action !== false)
  const onlyLoaded = selected > 0 && incomplete && !whole

  let text = status
  if (whole) text = t.wholeSelected
  else if (onlyLoaded) text = t.loadedSelected(count(selected))
  else if (selected > 0) text = t.selected(count(selected))

  return (
    <Group className="o-selection" gap="xs" wrap={whole || onlyLoaded ? 'wrap' : 'nowrap'} justify="space-between">
      <Group gap="4px 10px" miw={0}>
        <Text size="sm" c={selected > 0 ? undefined : 'dimmed'} role="status" truncate>
          {text}
        </Text>
        {onlyLoaded && selectWhole && (
          <Button size="compact-xs" variant="light" onClick={selectWhole}>
            {t.selectWhole}
          </Button>
        )}
      </Group>
      {selected > 0 && (
        <Group gap={6} wrap="nowrap" role="group" aria-label={t.selection}>
          {offered.map(({ label, Icon, run, danger, busy }) => {
            const shared = {
              variant: danger ? 'light' : 'default',
              color: danger ? 'red' : undefined,
              loading: busy,
              onClick: run,
              'aria-label': whole ? t.actOnWhole(label) : t.actOnSelected(label, count(selected)),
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
