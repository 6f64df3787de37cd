import { useMemo, useRef, useState } from 'react'

/** Tracks which of the given rows are selected. `keyOf` must not change between renders. */
export function useSelection<T>(rows: T[], keyOf: (row: T) => string) {
  const [keys, setKeys] = useState<ReadonlySet<string>>(new Set())
  const anchor = useRef<string>(undefined) // the row that was last selected or deselected
  const selected = useMemo(() => rows.filter((row) => keys.has(keyOf(row))), [rows, keys, keyOf])
  return useMemo(
    () => ({
      selected,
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
        setKeys((before) => {
          const next = new Set(before)
          for (const k of affected) {
            if (on) next.add(k)
            else next.delete(k)
          }
          return next
        })
      },
      setAll(on: boolean) {
        anchor.current = undefined
        setKeys(new Set(on ? rows.map(keyOf) : []))
      },
    }),
    [rows, keys, keyOf, selected],
  )
}

export type RowSelection<T> = ReturnType<typeof useSelection<T>>
