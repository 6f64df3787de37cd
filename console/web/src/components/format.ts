// Human-readable numbers, sizes and times.

const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB']

export function bytes(n: number): string {
  let unit = 0
  while (n >= 1024 && unit < units.length - 1) {
    n /= 1024
    unit++
  }
  return (unit === 0 || n >= 100 ? Math.round(n).toString() : n.toFixed(n >= 10 ? 1 : 2)) + ' ' + units[unit]
}

const decimalUnits = ['B', 'kB', 'MB', 'GB', 'TB', 'PB', 'EB']

/** Formats a size without rounding, so that parseSize returns the same value. It uses the largest binary or decimal unit that fits. */
export function exactSize(n: number): string {
  if (!n) return ''
  for (let power = units.length - 1; power > 0; power--) {
    if (n % 1024 ** power === 0) return `${n / 1024 ** power} ${units[power]}`
    if (n % 1000 ** power === 0) return `${n / 1000 ** power} ${decimalUnits[power]}`
  }
  return `${n} B`
}

/** Parses a size such as 500, 10 kB or 1.5 GiB. A unit without B, such as 10M, is binary. It returns undefined if the text is not a size. */
export function parseSize(text: string): number | undefined {
  const [, number, prefix = '', suffix] = text.trim().toLowerCase().match(/^(\d+(?:\.\d+)?)\s*(?:([kmgtp])(b|ib?)?|b)?$/) ?? []
  const size = Math.round(Number(number) * (suffix === 'b' ? 1000 : 1024) ** (prefix ? 'kmgtp'.indexOf(prefix) + 1 : 0))
  return Number.isSafeInteger(size) ? size : undefined
}

const integerFormat = new Intl.NumberFormat(undefined, { maximumFractionDigits: 0 })
export const count = (n: number) => integerFormat.format(n)

const dateTimeFormat = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' })
export const dateTime = (t: Date | string | undefined | null) => (t ? dateTimeFormat.format(new Date(t)) : '')

const precise = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'long' })

/** Formats a time with its seconds and time zone. */
export const exactTime = (t: Date | string) => precise.format(new Date(t))

const relative = new Intl.RelativeTimeFormat(undefined, { numeric: 'auto' })

/** Formats a time relative to now. */
export function ago(t: Date | string, now = Date.now()): string {
  const seconds = (new Date(t).getTime() - now) / 1000
  for (const [unit, length] of [['day', 86400], ['hour', 3600], ['minute', 60]] as const) {
    if (Math.abs(seconds) >= length) return relative.format(Math.round(seconds / length), unit)
  }
  return relative.format(Math.round(seconds), 'second')
}

/** Formats a duration in its two largest units. */
export function duration(seconds: number): string {
  const parts: string[] = []
  for (const [unit, length] of [['d', 86400], ['h', 3600], ['min', 60], ['s', 1]] as const) {
    const n = Math.floor(seconds / length)
    if (n > 0 && parts.length < 2) parts.push(`${n} ${unit}`)
    seconds -= n * length
  }
  return parts.join(' ') || '0 s'
}

/** Returns the color of a usage bar: the primary color, then a warning from 80 percent, then a failure from 95 percent. */
export const usageColor = (percent: number) => (percent >= 95 ? 'var(--o-bad)' : percent >= 80 ? 'var(--o-warning-fill)' : undefined)
