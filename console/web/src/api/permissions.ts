import { useQuery } from '@tanstack/react-query'
import t from '#text/common'
import { useSession } from '../shell/session'
import type { AdminClient } from './admin'
import { Failure } from './failure'

/**
 * Reports which actions the user may perform, so that buttons for denied actions can be hidden.
 * `resourceArn` is a resource such as arn:aws:s3:::photos/2026/*; admin actions have none. All
 * actions are false until the response arrives. If the check fails, all are true, and the server
 * decides when the button is pressed.
 */
export function usePermissions<A extends string>(actions: readonly A[], resourceArn = ''): Record<A, boolean> {
  const { admin } = useSession()
  const { data, isError } = useQuery({
    queryKey: ['permissions', resourceArn, ...actions],
    queryFn: () => admin.get('may', { actions: actions.join(','), ...(resourceArn && { resource: resourceArn }) }),
    enabled: actions.length > 0,
    staleTime: 60_000,
  })
  return Object.fromEntries(actions.map((a) => [a, isError || (data?.may?.[a] ?? false)])) as Record<A, boolean>
}

/** Throws unless the user may perform all actions on a resource. A task calls it before its first step. */
export async function requirePermissions(admin: AdminClient, actions: string[], resource: string) {
  const { may } = await admin.get('may', { actions: actions.join(','), resource })
  const missing = actions.filter((action) => !may?.[action])
  if (missing.length > 0) throw new Failure('denied', t.needsPermissions(missing, resource))
}

/** Returns the ARN of a bucket, or of the keys with a prefix. */
export const arn = (bucket: string, prefix?: string) => 'arn:aws:s3:::' + bucket + (prefix === undefined ? '' : '/' + prefix + '*')
