// Requests are signed with this device's time. The server rejects them if its own time differs too much.

/** The largest difference, in seconds, that the server accepts in a signature. */
export const maxSkew = 15 * 60

/** Returns the seconds by which this device's clock is ahead of a Date header that has just arrived, or undefined without one. */
export function skewOf(date: string | null | undefined): number | undefined {
  const serverTime = Date.parse(date ?? '')
  return Number.isNaN(serverTime) ? undefined : (Date.now() - serverTime) / 1000
}
