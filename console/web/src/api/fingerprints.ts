import type { Item } from './walk'

/** Returns a 53-bit hash of an object's key, ETag and modification time. */
function fingerprint({ key, etag, modified }: Item): number {
  const text = `${etag} ${modified?.getTime()} ${key}`
  let low = 0xdeadbeef
  let high = 0x41c6ce57
  for (let i = 0; i < text.length; i++) {
    low = Math.imul(low ^ text.charCodeAt(i), 2654435761)
    high = Math.imul(high ^ text.charCodeAt(i), 1597334677)
    low ^= high >>> 15
    high ^= low >>> 13
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0)
}

/** A set of objects that needs 8 bytes for each. Add all objects before the first lookup. */
export class Fingerprints {
  private added: number[] = []
  private sorted?: Float64Array

  add(item: Item) {
    this.added.push(fingerprint(item))
  }

  has(item: Item): boolean {
    this.sorted ??= Float64Array.from(this.added).sort()
    this.added = []

    const wanted = fingerprint(item)
    let from = 0
    let to = this.sorted.length
    while (from < to) {
      const middle = (from + to) >>> 1
      if (this.sorted[middle] < wanted) from = middle + 1
      else to = middle
    }
    return this.sorted[from] === wanted
  }
}
