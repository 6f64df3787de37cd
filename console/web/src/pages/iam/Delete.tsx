import { Text } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import t from '#text/iam'
import { groupsOf, listKeys, membersOf, operations, useIAM } from '../../api/iam'
import { deleteIdentity } from '../../api/iamDeletion'
import type { Identity } from '../../api/identity'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { done } from '../../components/notices'
import { navigate, to } from '../../components/router'
import { Loaded } from '../../components/State'
import { useSession } from '../../shell/session'

/** Lists what a deletion also removes. The list is reloaded each time the dialog opens. */
export function DeletionEffects({ with: subject, load }: { with: string; load: () => Promise<(string | false)[]> }) {
  const effects = useQuery({ queryKey: ['deletion-effects', subject], queryFn: load, staleTime: 0, gcTime: 0 })
  return (
    <Loaded of={effects}>
      {(some) => {
        const all = some.filter((w) => w !== false)
        return (
          <div>
            <Text size="sm">{all.length ? t.alsoRemoves : t.removesNothing}</Text>
            {all.length > 0 && (
              <ul className="o-reasons">
                {all.map((w) => (
                  <li key={w}>{w}</li>
                ))}
              </ul>
            )}
          </div>
        )
      }}
    </Loaded>
  )
}

export const shortList = (names: string[]) => (names.length > 5 ? [...names.slice(0, 5), '…'] : names).join(', ')

/** Asks before a user, group or role is deleted. */
export function DeleteIdentity({ of: h, arn, open, close }: { of: Identity; arn: string; open: boolean; close: () => void }) {
  const iam = useIAM()
  const session = useSession()
  const queryClient = useQueryClient()
  const effects = async () => {
    const [inline, attached, keys, groups, members] = await Promise.all([
      operations[h.kind].inline(iam, h.name),
      operations[h.kind].attached(iam, h.name),
      h.kind === 'user' ? listKeys(iam, h.name) : [],
      h.kind === 'user' ? groupsOf(iam, h.name) : [],
      h.kind === 'group' ? membersOf(iam, h.name) : [],
    ])
    return [
      keys.length > 0 && t.removesKeys(keys.length),
      h.kind === 'role' && t.removesSessions,
      members.length > 0 && t.removesMembers(members.length),
      groups.length > 0 && t.removesGroups(shortList(groups.map((g) => g.GroupName ?? ''))),
      inline.length > 0 && t.removesInline(inline.length),
      attached.length > 0 && t.removesAttached(shortList(attached.map((p) => p.PolicyName ?? ''))),
    ]
  }
  return (
    <ConfirmDialog
      open={open}
      close={close}
      title={t.deleteTitle(h.name)}
      confirmLabel={t.delete[h.kind]}
      permanent
      type={h.name}
      act={async () => {
        try {
          await deleteIdentity(session, iam, h)
        } catch (e) {
          void queryClient.invalidateQueries({ queryKey: ['of'] }) // Some resources may have been deleted.
          throw e
        }
        done(t.isDeleted(h.name))
        navigate(to('people', '', { show: h.kind + 's' }), true)
        queryClient.removeQueries({ queryKey: ['of', h.kind, h.name] })
        await Promise.all([queryClient.invalidateQueries({ queryKey: ['iam'] }), queryClient.invalidateQueries({ queryKey: ['names'] })])
      }}
    >
      <DeletionEffects with={arn} load={effects} />
      <Text size="sm">{t.dataIsKept}</Text>
    </ConfirmDialog>
  )
}
