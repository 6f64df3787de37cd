import { MantineProvider } from '@mantine/core'
import { MutationCache, QueryCache, QueryClient, QueryClientProvider } from '@tanstack/react-query'
import { useEffect, useState } from 'react'
import t from '#text/uploads'
import { failureOf, isTransient } from '../api/failure'
import { Session } from '../api/session'
import { Uploader } from '../api/upload'
import { failedWith, Notices, warn } from '../components/notices'
import { SecretDialogs } from '../components/secretDialogs'
import { confirmSignOut, LeaveDialog } from '../components/unsaved'
import { nonce } from '../start'
import { theme } from '../theme'
import { SessionContext, UploadsContext } from './session'
import { Shell } from './Shell'
import { SignIn } from './SignIn'
import { reportUnseenFailures } from './unseenFailures'

/** An open dialog checks its changes against the data that it has shown, so a return to the tab must not replace that data. */
const hasNoDialog = () => !document.querySelector('.mantine-Modal-content')

/** Each session has its own cache, so a user never sees the previous user's data. */
function newQueryClient(session: Session) {
  const changeFailed = (error: unknown) => {
    session.reportFailure(error)
    if (!failureOf(error).consequence) return

    // A query that is never stale is the basis of an open dialog, and must not change under it.
    void queries.invalidateQueries({ predicate: (query) => query.observers.every((o) => o.options.staleTime !== Infinity) })
  }
  const queries: QueryClient = new QueryClient({
    queryCache: new QueryCache({ onError: (error) => session.reportFailure(error) }),
    mutationCache: new MutationCache({ onError: changeFailed }),
    defaultOptions: {
      // The browser's online status says nothing about a server on the local network.
      queries: { networkMode: 'always', staleTime: 5_000, refetchOnWindowFocus: hasNoDialog, retry: (n, error) => n < 2 && isTransient(error), retryDelay: (n) => 500 * 2 ** n },
      mutations: { networkMode: 'always' },
    },
  })
  reportUnseenFailures(queries.getMutationCache())
  return queries
}

function createSessionState(session: Session) {
  const cache = newQueryClient(session)
  const uploads = new Uploader(session, {
    changed: (bucket) => ['folder', 'object', 'versions', 'uploads'].forEach((key) => void cache.invalidateQueries({ queryKey: [key, bucket] })),
    abortFailed: (key, error) => failedWith(error, t.abortFailed(key)),
    canceledLate: (key) => warn(t.canceledLate(key), t.mayBeStored),
  })
  return { session, answers: cache, uploads }
}

export function App() {
  const [signedIn, setSignedIn] = useState(() => {
    const stored = Session.resume()
    return stored && createSessionState(stored)
  })
  const [expired, setExpired] = useState(false)
  const signOut = (becauseExpired: boolean) => {
    signedIn?.uploads.end()
    signedIn?.session.end()
    setSignedIn(undefined)
    setExpired(becauseExpired)
  }
  useEffect(() => signedIn?.session.watch(() => signOut(true)), [signedIn])
  return (
    <MantineProvider theme={theme} defaultColorScheme="auto" getStyleNonce={() => nonce}>
      {signedIn ? (
        <QueryClientProvider client={signedIn.answers}>
          <SessionContext value={signedIn.session}>
            <UploadsContext value={signedIn.uploads}>
              <Shell signOut={() => confirmSignOut(() => signOut(false))} />
              <LeaveDialog />
              <Notices />
            </UploadsContext>
          </SessionContext>
        </QueryClientProvider>
      ) : (
        <SignIn expired={expired} onSignedIn={(session) => setSignedIn(createSessionState(session))} />
      )}
      <SecretDialogs />
    </MantineProvider>
  )
}
