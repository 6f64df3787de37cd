import type { AdminClient } from './admin'
import type { RateLimit } from './schema'

/** The fields that identify a limit in a request. `account` is an account's ID or name. */
export type Subject = Pick<RateLimit, 'bucket' | 'account' | 'user'>

const equalFold = (a = '', b = '') => a.toLowerCase() === b.toLowerCase()

/** Returns a list with the current limit of a subject. It is empty if there is none. */
export async function limitsOf(admin: AdminClient, { bucket, account, user }: Subject) {
  const { limits } = await admin.get('rate-limits')
  const isSameIdentity = (l: RateLimit) => !l.bucket && (l.account === account || equalFold(l.name, account)) && equalFold(l.user, user)
  return limits?.filter((l) => (bucket ? l.bucket === bucket : isSameIdentity(l))) ?? []
}
