import { useQuery, useQueryClient } from '@tanstack/react-query'
import type { RemoteList } from '../../api/schema'
import { useSession } from '../../shell/session'

const queryKey = ['remotes']

/** Properties of an input for names, addresses and keys, which the browser must not complete or correct. */
export const plainText = { autoComplete: 'off', spellCheck: false, autoCapitalize: 'none' }

/** Loads the list of remotes, which needs the permission admin:ListRemotes. */
export function useRemotes(enabled = true) {
  const { admin } = useSession()
  return useQuery({ queryKey, queryFn: () => admin.get('remotes'), enabled })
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
