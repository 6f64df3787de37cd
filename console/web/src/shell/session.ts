import { createContext, useContext } from 'react'
import type { Session } from '../api/session'
import type { Uploader } from '../api/upload'

export const SessionContext = createContext<Session | null>(null)

/**
 * Returns the signed-in identity and its clients: s3, sts and admin. `client` has the options for
 * other SDK clients.
 */
export function useSession(): Session {
  const session = useContext(SessionContext)
  if (!session) throw new Error('useSession was called before sign-in')
  return session
}

export const UploadsContext = createContext<Uploader | null>(null)

/** Returns the uploads of the session, from all pages. */
export const useUploads = (): Uploader => useContext(UploadsContext)!
