import { useVirtualizer } from '@tanstack/react-virtual'
import { type ReactNode, useEffect, useRef } from 'react'
import { Title } from './DataTable'

export type Cell<T> = { id: string; title: ReactNode; width: string; cell: (row: T, index: number) => ReactNode; number?: boolean; wide?: boolean; mute?: boolean; sorted?: 'ascending' | 'descending' }

/** A table of any length: only the rows that are seen exist. `more` is called when the end comes near. */
export function LongList<T>({ label, columns, rows, rowKey, more, total, chosen }: {
  label: string
  columns: Cell<T>[]
  rows: T[]
  rowKey: (row: T) => string
  more?: () => void
  /** How many there are; undefined: nobody knows yet. */
  total?: number
  chosen?: (row: T) => boolean
}) {
  const frame = useRef<HTMLDivElement>(null)
  const list = useVirtualizer({ count: rows.length, getScrollElement: () => frame.current, estimateSize: () => 40, overscan: 12, getItemKey: (i) => rowKey(rows[i]) })
  const seen = list.getVirtualItems()
  const last = seen.at(-1)?.index ?? 0

  useEffect(() => {
    if (more && last >= rows.length - 200) more()
  }, [more, last, rows.length])

  const look = (c: Cell<T>) => ['o-cell', c.number && 'o-number', c.wide && 'o-wide'].filter(Boolean).join(' ')
  const grid = {
    '--o-columns': columns.map((c) => c.width).join(' '),
    '--o-columns-narrow': columns
      .filter((c) => !c.wide)
      .map((c) => c.width)
      .join(' '),
  } as React.CSSProperties
  return (
    <div ref={frame} className="o-long" role="table" aria-label={label} aria-rowcount={total === undefined ? -1 : total + 1} style={grid} tabIndex={0}>
      <div role="rowgroup" className="o-long-head">
        <div role="row" aria-rowindex={1} className="o-row">
          {columns.map((c) => (
            <div key={c.id} role="columnheader" aria-sort={c.sorted} className={look(c)}>
              <Title of={c} />
            </div>
          ))}
        </div>
      </div>
      <div role="rowgroup" style={{ height: list.getTotalSize(), position: 'relative' }}>
        {seen.map((v) => {
          const row = rows[v.index]
          return (
            <div
              key={v.key}
              role="row"
              aria-rowindex={v.index + 2}
              className="o-row o-row-body"
              data-chosen={chosen?.(row) || undefined}
              style={{ position: 'absolute', insetInline: 0, top: 0, height: v.size, transform: `translateY(${v.start}px)` }}
            >
              {columns.map((c) => (
                <div key={c.id} role="cell" className={look(c)}>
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
