import text from '#text/objects'
import type { Entry } from '../../api/objects'

export type Order = { by: 'name' | 'size' | 'modified'; descending: boolean }

/** Reports whether an order is the one in which the server lists objects. */
export const isListingOrder = (order: Order) => order.by === 'name' && !order.descending

/** Sorts the entries of a listing. Folders have no size or date, so they come first in those orders. */
export function sortEntries(entries: Entry[], { by, descending }: Order): Entry[] {
  if (by === 'name') return descending ? entries.toReversed() : entries
  return entries.toSorted((a, b) => Number(!!b.folder) - Number(!!a.folder) || (descending ? -1 : 1) * (Number(a[by] ?? 0) - Number(b[by] ?? 0)))
}

/** A column title that sorts by its column. The largest and the newest objects come first. */
export function SortButton({ by, order, set }: { by: Order['by']; order: Order; set: (order: Order) => void }) {
  const active = order.by === by
  return (
    <button type="button" className="o-sort" onClick={() => set({ by, descending: active ? !order.descending : by !== 'name' })}>
      {text[by]}
      <span aria-hidden>{active && (order.descending ? ' ↓' : ' ↑')}</span>
    </button>
  )
}

/** Shortens a name to `limit` characters. It keeps the part in which the name differs from its neighbors in the list. */
export function shorten(name: string, neighbors: string[], limit: number): string {
  const chars = [...name]
  if (chars.length <= limit) return name
  const cut = (from: number, to?: number) => chars.slice(from, to).join('')
  const common = Math.max(0, ...neighbors.map((other) => [...other, ''].findIndex((c, i) => c !== chars[i])))
  const edge = 8
  if (common < limit - 2 * edge) return `${cut(0, limit - edge - 1)}…${cut(-edge)}`
  const length = limit - edge - 2
  const from = Math.min(common - edge, chars.length - length)
  return `${cut(0, edge)}…${cut(from, from + length)}${from + length < chars.length ? '…' : ''}`
}
