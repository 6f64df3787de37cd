import { useMemo, useRef, useState } from 'react'

/** Tracks which of the given rows are selected. `keyOf` must not change between renders. */
export function useSelection<T>(rows: T[], keyOf: (row: T) => string) {
  const [chosen, setChosen] = useState<ReadonlySet<string> | 'whole'>(new Set())
  const keys = useMemo(() => (chosen === 'whole' ? new Set(rows.map(keyOf)) : chosen), [chosen, rows, keyOf])
  const anchor = useRef<string>(undefined) // the row that was last selected or deselected
  const selected = useMemo(() => rows.filter((row) => keys.has(keyOf(row))), [rows, keys, keyOf])
  return useMemo(
    () => ({
      selected,
      /** True if the whole list is selected, including the rows that are not loaded. */
      whole: chosen === 'whole' && rows.length > 0,
      selectWhole: () => setChosen('whole'),
      /** The number of rows that can be selected. */
      available: rows.length,
      has: (row: T) => keys.has(keyOf(row)),
      /** Selects or deselects a row. With `range`, it does the same to all rows between that row and the previous one. */
      set(row: T, on: boolean, range = false) {
        const key = keyOf(row)
        const to = rows.findIndex((r) => keyOf(r) === key)
        if (to < 0) return
        const previous = range ? rows.findIndex((r) => keyOf(r) === anchor.current) : -1
        const from = previous < 0 ? to : previous
        const affected = rows.slice(Math.min(from, to), Math.max(from, to) + 1).map(keyOf)
        anchor.current = key
        setChosen((before) => {
          const next = new Set(before === 'whole' ? keys : before)
          for (const k of affected) {
            if (on) next.add(k)
            else next.delete(k)
          }
          return next
        })
      },
      setAll(on: boolean) {
        anchor.current = undefined
        setChosen(new Set(on ? rows.map(keyOf) : []))
      },
    }),
    [rows, chosen, keys, keyOf, selected],
  )
}

export type RowSelection<T> = ReturnType<typeof useSelection<T>>
