import type { Keys } from './keys'

// The session is kept in sessionStorage, so that it survives a reload but not the closing of its tab. Only temporary credentials are stored.

const item = 'ostraka-session'

/** A stored session: temporary credentials and the identity that they belong to. */
export type Stored = { keys: Keys; arn: string; account: string }

/** Stores a session. It ignores long-term credentials, which have no session token. */
export function storeSession(session: Stored) {
  if (!session.keys.sessionToken) return
  try {
    sessionStorage.setItem(item, JSON.stringify(session))
  } catch {
    // If storage is disabled, the session lasts until the page is reloaded.
  }
}

/** Returns the stored session, or undefined if there is none or it has expired. */
export function loadSession(): Stored | undefined {
  try {
    const { keys, arn, account } = JSON.parse(sessionStorage.getItem(item) ?? '') as Stored
    const expiration = keys.expiration && new Date(keys.expiration)
    if (keys.sessionToken && typeof arn === 'string' && (!expiration || expiration.getTime() > Date.now())) return { keys: { ...keys, expiration }, arn, account }
  } catch {
    // Storage is disabled, or the item is missing or malformed.
  }
  clearSession()
  return undefined
}

export function clearSession() {
  try {
    sessionStorage.removeItem(item)
  } catch {
    // If storage is disabled, nothing was stored.
  }
}
