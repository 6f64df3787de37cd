import { Text } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import t from '#text/iam'
import { unlessDenied, unlessMissing } from '../../api/failure'
import { type IdentityDetails, operations, useIAM } from '../../api/iam'
import { deleteIdentity, type IdentityContents, readIdentity, readIdentityContents } from '../../api/iamDeletion'
import type { Identity } from '../../api/identity'
import { limitsOf } from '../../api/rateLimits'
import { DeleteDialog, useShown } from '../../components/DeleteDialog'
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
export function DeleteIdentity({ of: h, shown, requireSameName, open, close }: {
  of: Identity
  shown: IdentityDetails
  requireSameName: () => Promise<void>
  open: boolean
  close: () => void
}) {
  const iam = useIAM()
  const session = useSession()
  const queryClient = useQueryClient()
  const effects = async () => {
    const { inline, attached, keys, groups, members } = await readIdentity(iam, h)
    return [
      keys.length > 0 && t.removesKeys(keys.length),
      h.kind === 'role' && t.removesSessions,
      members.length > 0 && t.removesMembers(members.length),
      groups.length > 0 && t.removesGroups(shortList(groups.map((g) => g.GroupName ?? ''))),
      inline.length > 0 && t.removesInline(inline.length),
      attached.length > 0 && t.removesAttached(shortList(attached.map((p) => p.PolicyName ?? ''))),
    ]
  }
  const describe = async ({ details, inline, attached, keys, groups, members, password }: IdentityContents) => {
    const related = [...attached.map((p) => p.PolicyArn), ...groups.map((g) => [g.Arn, g.GroupId]), ...members.map((u) => [u.Arn, u.UserId])]
    const documents = await Promise.all(inline.map(async (name) => [name, await unlessMissing(operations[h.kind].text(iam, h.name, name))]))
    const limits = h.kind === 'user' && (await unlessDenied(unlessMissing(limitsOf(session.admin, { account: session.account, user: h.name }))))
    return [details, ...documents, ...keys.map((k) => [k.AccessKeyId, k.Status, k.service]), ...related, ...(password ? [password] : []), ...(limits || [])]
  }
  const read = async () => {
    const parts = await readIdentityContents(iam, h)
    return { parts, contents: await describe(parts) }
  }
  const shownContents = useShown({ queryKey: ['of', h.kind, h.name, 'contents'], queryFn: read, gcTime: 0 })
  return (
    <DeleteDialog
      open={open}
      close={close}
      title={t.deleteTitle(h.name)}
      confirmLabel={t.delete[h.kind]}
      permanent
      type={h.name}
      subject={shown}
      shown={shownContents}
      read={read}
      remove={({ parts }) => deleteIdentity(session, iam, h, parts)}
      requireDeleted={requireSameName}
      deleted={async () => {
        done(t.isDeleted(h.name))
        navigate(to('people', '', { show: h.kind + 's' }), true)
        queryClient.removeQueries({ queryKey: ['of', h.kind, h.name] })
        await Promise.all([queryClient.invalidateQueries({ queryKey: ['iam'] }), queryClient.invalidateQueries({ queryKey: ['names'] })])
      }}
    >
      <DeletionEffects with={shown.arn} load={effects} />
      <Text size="sm">{t.dataIsKept}</Text>
    </DeleteDialog>
  )
}
