import { Table, VisuallyHidden } from '@mantine/core'
import { type ColumnDef, createSortedRowModel, rowSortingFeature, tableFeatures, useTable } from '@tanstack/react-table'
import { type ReactNode, useMemo } from 'react'

const features = tableFeatures({ rowSortingFeature, sortedRowModel: createSortedRowModel(), sortFns: {} })

export type Column<T> = {
  id: string
  title: string
  cell: (row: T) => ReactNode
  /** Returns the sort key. If omitted, the column is not sortable. */
  by?: (row: T) => string | number
  /** Aligns the column to the right. */
  number?: boolean
  /** Shows the title only to screen readers, as for a column of buttons. */
  hideTitle?: boolean
  /** Hides the column on phones. */
  wide?: boolean
}

/** A table that sorts by its columns. For lists that may have more than some thousand rows, see pages/objects. */
export function DataTable<T>({ label, columns, rows, first, rowKey }: { label: string; columns: Column<T>[]; rows: T[]; first?: { id: string; desc?: boolean }; rowKey: (row: T) => string }) {
  const defs = useMemo(
    () =>
      columns.map(
        (c): ColumnDef<typeof features, T & object> => ({
          id: c.id,
          accessorFn: (row) => c.by?.(row) ?? '',
          enableSorting: !!c.by,
          sortDescFirst: !!c.number,
          sortFn: (a, b) => {
            const [x, y] = [c.by!(a.original), c.by!(b.original)]
            return typeof x === 'string' ? x.localeCompare(String(y), undefined, { numeric: true }) : x - Number(y)
          },
        }),
      ),
    [columns],
  )
  const table = useTable({ features, columns: defs, data: rows as (T & object)[], getRowId: rowKey, initialState: { sorting: first ? [{ id: first.id, desc: !!first.desc }] : [] } })
  const sorting = table.state.sorting[0]
  const cellProps = (c: Column<T>) => ({ className: (c.wide ? 'o-wide-only ' : '') + (c.number ? 'o-number' : '') || undefined })
  return (
    <Table.ScrollContainer minWidth={0} type="native">
      <Table highlightOnHover verticalSpacing={7} aria-label={label}>
        <Table.Thead>
          <Table.Tr>
            {columns.map((c) => {
              const sorted = sorting?.id === c.id ? (sorting.desc ? 'descending' : 'ascending') : undefined
              return (
                <Table.Th key={c.id} {...cellProps(c)} aria-sort={c.by ? (sorted ?? 'none') : undefined}>
                  {c.by ? (
                    <button type="button" className="o-sort" onClick={() => table.getColumn(c.id)?.toggleSorting()}>
                      {c.title}
                      <span aria-hidden>{sorted === 'ascending' ? ' ↑' : sorted === 'descending' ? ' ↓' : ''}</span>
                    </button>
                  ) : (
                    <Title of={c} />
                  )}
                </Table.Th>
              )
            })}
          </Table.Tr>
        </Table.Thead>
        <Table.Tbody>
          {table.getRowModel().rows.map((row) => (
            <Table.Tr key={row.id}>
              {columns.map((c) => (
                <Table.Td key={c.id} {...cellProps(c)}>
                  {c.cell(row.original)}
                </Table.Td>
              ))}
            </Table.Tr>
          ))}
        </Table.Tbody>
      </Table>
    </Table.ScrollContainer>
  )
}

export const Title = ({ of }: { of: { title: ReactNode; hideTitle?: boolean } }) => (of.hideTitle ? <VisuallyHidden>{of.title}</VisuallyHidden> : of.title)
