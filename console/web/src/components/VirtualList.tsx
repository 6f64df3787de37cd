import { defaultRangeExtractor, type Range, useVirtualizer } from '@tanstack/react-virtual'
import { type KeyboardEvent, type ReactNode, useCallback, useEffect, useRef } from 'react'
import { Title } from './DataTable'
import { useRowFocus } from './useRowFocus'
import type { RowSelection } from './useSelection'

export type Cell<T> = { id: string; title: ReactNode; width: string; cell: (row: T, index: number) => ReactNode; number?: boolean; wide?: boolean; hideTitle?: boolean; sorted?: 'ascending' | 'descending' }

const rowHeight = 40

/** A table of any length, which renders only the visible rows. The rows are one tab stop, and the arrow keys move between them. */
export function VirtualList<T>({ label, columns, rows, rowKey, more, total, selection, highlighted }: {
  label: string
  columns: Cell<T>[]
  rows: T[]
  rowKey: (row: T) => string
  /** Loads more rows. It is called when the last row is near. */
  more?: () => void
  /** The number of rows including those that are not loaded, if it is known. */
  total?: number
  /** If set, Space selects a row, and Shift with a navigation key selects a range. */
  selection?: RowSelection<T>
  highlighted?: (row: T) => boolean
}) {
  const frame = useRef<HTMLDivElement>(null)
  const body = useRef<HTMLDivElement>(null)
  const rowsPerPage = () => Math.max(1, Math.floor((frame.current?.clientHeight ?? 0) / rowHeight) - 1)
  const { active, onFocus, navigate } = useRowFocus(body, rows.length, rowsPerPage)
  const withActiveRow = useCallback(
    (range: Range) => [...new Set([...defaultRangeExtractor(range), active])].filter((i) => i >= 0).sort((a, b) => a - b),
    [active],
  )
  const list = useVirtualizer({
    count: rows.length,
    getScrollElement: () => frame.current,
    estimateSize: () => rowHeight,
    overscan: 12,
    getItemKey: (i) => rowKey(rows[i]),
    rangeExtractor: withActiveRow,
  })
  const seen = list.getVirtualItems()
  const last = seen.at(-1)?.index ?? 0

  useEffect(() => {
    if (more && last >= rows.length - 200) more()
  }, [more, last, rows.length])

  const onKeyDown = (e: KeyboardEvent) => {
    const next = navigate(e)
    if (!selection) return
    const row = rows[active]
    if (next !== undefined && e.shiftKey) {
      selection.set(row, true)
      selection.set(rows[next], true, true)
    } else if (e.key === ' ' && (e.target as Element).matches('[data-index], [data-index] a')) {
      e.preventDefault()
      selection.set(row, !selection.has(row), e.shiftKey)
    }
  }

  const cellClass = (c: Cell<T>) => ['o-cell', c.number && 'o-number', c.wide && 'o-wide-only'].filter(Boolean).join(' ')
  const grid = {
    '--o-columns': columns.map((c) => c.width).join(' '),
    '--o-columns-narrow': columns
      .filter((c) => !c.wide)
      .map((c) => c.width)
      .join(' '),
  } as React.CSSProperties
  return (
    <div
      ref={frame}
      className="o-virtual-list"
      role="grid"
      aria-label={label}
      aria-rowcount={total === undefined ? -1 : total + 1}
      aria-multiselectable={selection && true}
      style={grid}
    >
      <div role="rowgroup" className="o-virtual-list-head">
        <div role="row" aria-rowindex={1} className="o-row">
          {columns.map((c) => (
            <div key={c.id} role="columnheader" aria-sort={c.sorted} className={cellClass(c)}>
              <Title of={c} />
            </div>
          ))}
        </div>
      </div>
      <div ref={body} role="rowgroup" style={{ height: list.getTotalSize(), position: 'relative' }} onFocus={onFocus} onKeyDown={onKeyDown}>
        {seen.map((v) => {
          const row = rows[v.index]
          return (
            <div
              key={v.key}
              role="row"
              aria-rowindex={v.index + 2}
              aria-selected={selection?.has(row)}
              className="o-row o-row-body"
              data-index={v.index}
              data-selected={selection?.has(row) || highlighted?.(row) || undefined}
              style={{ position: 'absolute', insetInline: 0, top: 0, height: v.size, transform: `translateY(${v.start}px)` }}
            >
              {columns.map((c) => (
                <div key={c.id} role="gridcell" className={cellClass(c)}>
                  {c.cell(row, v.index)}
                </div>
              ))}
            </div>
          )
        })}
      </div>
    </div>
  )
}
