import { Checkbox } from '@mantine/core'
import t from '#text/common'
import type { Cell } from './VirtualList'
import type { RowSelection } from './useSelection'

/** Returns the column of checkboxes for a VirtualList. Shift-click selects a range. If `nameOf` returns undefined, the row has no checkbox. */
export function selectionColumn<T>(selection: RowSelection<T>, width: string, nameOf: (row: T) => string | undefined): Cell<T> {
  const { selected, available } = selection
  return {
    id: 'select',
    width,
    title: (
      <Checkbox
        size="xs"
        aria-label={t.selectAll}
        checked={selected.length > 0 && selected.length === available}
        indeterminate={selected.length > 0 && selected.length < available}
        onChange={(e) => selection.setAll(e.currentTarget.checked)}
      />
    ),
    cell: (row) => {
      const name = nameOf(row)
      if (name === undefined) return null
      return (
        <Checkbox
          size="xs"
          aria-label={t.select(name)}
          checked={selection.has(row)}
          // React reports a checkbox's change with the click event, which has the modifier keys.
          onChange={(e) => selection.set(row, e.currentTarget.checked, (e.nativeEvent as MouseEvent).shiftKey)}
        />
      )
    },
  }
}
