import { useQuery, useQueryClient, type UseQueryResult } from '@tanstack/react-query'
import { useEffect, useState } from 'react'
import t from '#text/remotes'
import type { AdminClient } from '../../api/admin'
import { same } from '../../api/edits'
import { Failure } from '../../api/failure'
import type { Remote, RemoteList } from '../../api/schema'
import { useSession } from '../../shell/session'

const queryKey = ['remotes']

/** Properties of an input for names, addresses and keys, which the browser must not complete or correct. */
export const plainText = { autoComplete: 'off', spellCheck: false, autoCapitalize: 'none' }

/** Loads the list of remotes, which needs the permission admin:ListRemotes. */
export function useRemotes(enabled = true) {
  const { admin } = useSession()
  return useQuery({ queryKey, queryFn: () => admin.get('remotes'), enabled })
}

/** Returns a list with the current settings of a remote. It is empty if the remote does not exist. */
export async function remotesNamed(admin: AdminClient, name?: string) {
  const { remotes } = await admin.get('remotes')
  return remotes?.filter((r) => r.name === name) ?? []
}

/** Returns a function that shows the list of remotes with which the server has responded to a change. */
export function useSetRemotes() {
  const queries = useQueryClient()
  return (list: RemoteList) => queries.setQueryData(queryKey, list)
}

/** Converts a typed bandwidth, such as "50 MiB/s", to the admin API's syntax. */
export const bandwidthOf = (text: string) => text.replaceAll(/\s|\/s\s*$/g, '')

/** Reports whether an import was rejected because imported identities would reach existing buckets. */
export const asksToShareBuckets = (error: unknown) => error instanceof Error && error.message.includes('--share-buckets')

/**
 * Returns a function that throws if a remote has been replaced, or has another address or access key,
 * since `list` first showed it to the calling dialog. Rules and imports refer to a remote only by name.
 */
export function useRequireSameRemote({ data, isFetching }: UseQueryResult<RemoteList>) {
  const { admin } = useSession()
  const [shown] = useState(new Map<string, Remote>())
  useEffect(() => {
    if (isFetching) return
    for (const remote of data?.remotes ?? []) shown.set(remote.name, shown.get(remote.name) ?? remote)
  }, [data, isFetching, shown])

  return async (name: string) => {
    if (!shown.has(name)) return // The user may not list the remotes.
    const identityOf = (r?: Remote) => [r?.created, r?.url, r?.access_key]
    const [current] = await remotesNamed(admin, name)
    if (!same(identityOf(shown.get(name)), identityOf(current))) throw new Failure('refused', t.replaced(name)).withConsequence(t.checkRemote)
  }
}
