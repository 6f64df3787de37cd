/** Returns a response field that the API always sets, although the SDK declares it optional. */
export function required<T>(value: T | undefined): T {
  if (value === undefined) throw new Error('The response is missing a required field.')
  return value
}
