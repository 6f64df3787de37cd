import type { Group, User } from '@aws-sdk/client-iam'
import { ActionIcon, Select, Text, Tooltip } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import t from '#text/iam'
import { addToGroup, groupsOf, listGroups, listUsers, membersOf, removeFromGroup, requireSameIdentity, useIAM } from '../../api/iam'
import { usePermissions } from '../../api/permissions'
import { required } from '../../api/required'
import { IconClose } from '../../components/icons'
import { failed } from '../../components/notices'
import { Link, to } from '../../components/router'
import { Loaded } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { Section } from './Section'

type Listed = { name: string; id?: string }

const listedGroup = (g: Group): Listed => ({ name: required(g.GroupName), id: g.GroupId })
const listedUser = (u: User): Listed => ({ name: required(u.UserName), id: u.UserId })

/** Shows the groups of a user, or the members of a group. */
export function Groups({ of: h, arn }: { of: { kind: 'user' | 'group'; name: string }; arn: string }) {
  const iam = useIAM()
  const { account } = useSession()
  const queryClient = useQueryClient()
  const ofUser = h.kind === 'user'
  const listAction = ofUser ? 'iam:ListGroupsForUser' : 'iam:GetGroup'
  const list = ofUser ? 'iam:ListGroups' : 'iam:ListUsers'
  const maySee = usePermissions([listAction], arn)[listAction]
  const mayList = usePermissions([list])[list]
  const may = usePermissions(['iam:AddUserToGroup', 'iam:RemoveUserFromGroup'], ofUser ? `arn:aws:iam::${account}:group/*` : arn)
  const mayAdd = may['iam:AddUserToGroup'] && mayList
  const queryKey = ['of', h.kind, h.name, 'groups']
  const now = useQuery({
    queryKey,
    queryFn: async () => (ofUser ? (await groupsOf(iam, h.name)).map(listedGroup) : (await membersOf(iam, h.name)).map(listedUser)),
    enabled: maySee,
  })
  const others = useQuery({
    queryKey: ['names', list],
    queryFn: async () => (ofUser ? (await listGroups(iam)).map(listedGroup) : (await listUsers(iam)).map(listedUser)),
    enabled: mayAdd,
  })
  const change = useAction({
    mutationFn: async ({ name, add }: { name: string; add: boolean }) => {
      const shown = (add ? others : now).data?.find((other) => other.name === name)
      await requireSameIdentity(iam, { kind: ofUser ? 'group' : 'user', name }, shown?.id)
      const send = add ? addToGroup : removeFromGroup
      await (ofUser ? send(iam, h.name, name) : send(iam, name, h.name))
    },
    onError: failed,
    onSettled: () => queryClient.invalidateQueries({ queryKey: ['of'] }),
  })
  if (!maySee) return null
  return (
    <Section title={ofUser ? t.groups : t.members}>
      <Loaded of={now}>
        {(all) => (
          <>
            {all.length === 0 && (
              <Text size="sm" c="dimmed">
                {ofUser ? t.groupsNone : t.membersNone}
              </Text>
            )}
            <ul className="o-unstyled-list o-divided o-entries">
              {all.map(({ name }) => {
                const removeLabel = ofUser ? t.leave(name) : t.removeMember(name)
                return (
                  <li key={name}>
                    <Link className="o-name" href={to(ofUser ? 'group' : 'user', name)}>
                      {name}
                    </Link>
                    {may['iam:RemoveUserFromGroup'] && (
                      <Tooltip label={removeLabel}>
                        <ActionIcon variant="subtle" color="gray" aria-label={removeLabel} onClick={() => change.mutate({ name, add: false })}>
                          <IconClose size={16} />
                        </ActionIcon>
                      </Tooltip>
                    )}
                  </li>
                )
              })}
            </ul>
            {mayAdd && others.data && (
              <Select
                key={all.length}
                mt="xs"
                size="sm"
                aria-label={ofUser ? t.join : t.addMember}
                placeholder={ofUser ? t.join : t.addMember}
                data={others.data.map(({ name }) => name).filter((name) => !all.some((other) => other.name === name))}
                value={null}
                onChange={(name) => name && change.mutate({ name, add: true })}
                searchable
                limit={100}
                nothingFoundMessage={t.noMore}
              />
            )}
          </>
        )}
      </Loaded>
    </Section>
  )
}
