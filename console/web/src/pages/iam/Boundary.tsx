import { Select, Text } from '@mantine/core'
import { DeleteRolePermissionsBoundaryCommand, DeleteUserPermissionsBoundaryCommand, PutRolePermissionsBoundaryCommand, PutUserPermissionsBoundaryCommand } from '@aws-sdk/client-iam'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import t from '#text/iam'
import { requireUnchanged } from '../../api/edits'
import { listPolicies, operations, requireSamePolicy, useIAM } from '../../api/iam'
import { usePermissions } from '../../api/permissions'
import { done } from '../../components/notices'
import { Link, to } from '../../components/router'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { Section } from './Section'

const nameOf = (arn: string) => arn.split('/').pop()!

/** Shows the permissions boundary, which limits what the policies of a user or role can allow. */
export function Boundary({ kind, name, arn, boundary }: { kind: 'user' | 'role'; name: string; arn: string; boundary?: string }) {
  const iam = useIAM()
  const queryClient = useQueryClient()
  const K = kind === 'user' ? 'User' : 'Role'
  const may = usePermissions([`iam:Put${K}PermissionsBoundary`, `iam:Delete${K}PermissionsBoundary`], arn)
  const mayList = usePermissions(['iam:ListPolicies'])['iam:ListPolicies']
  const mayPut = may[`iam:Put${K}PermissionsBoundary`] && mayList
  const policies = useQuery({ queryKey: ['policies'], queryFn: () => listPolicies(iam), enabled: mayPut })
  const set = useAction({
    mutationFn: async (PermissionsBoundary: string | null) => {
      requireUnchanged(boundary, (await operations[kind].get(iam, name)).boundary)
      if (PermissionsBoundary) await requireSamePolicy(iam, PermissionsBoundary, policies.data)
      if (kind === 'user') await (PermissionsBoundary ? iam.send(new PutUserPermissionsBoundaryCommand({ UserName: name, PermissionsBoundary })) : iam.send(new DeleteUserPermissionsBoundaryCommand({ UserName: name })))
      else await (PermissionsBoundary ? iam.send(new PutRolePermissionsBoundaryCommand({ RoleName: name, PermissionsBoundary })) : iam.send(new DeleteRolePermissionsBoundaryCommand({ RoleName: name })))
    },
    onSuccess: (_, b) => done(b ? t.bounded(name, nameOf(b)) : t.unbounded(name)),
    onSettled: () => queryClient.invalidateQueries({ queryKey: ['of', kind, name] }),
  })
  if (!mayPut && !boundary) return null
  // The list may be older than the boundary, and the field cannot show a value that is not a choice.
  const choices = new Set([...(policies.data ?? []).map((p) => p.Arn), boundary].filter((value) => value !== undefined))
  return (
    <Section title={t.boundary}>
      <Text size="sm" c="dimmed" mb="xs">
        {t.boundaryWhy}
      </Text>
      {mayPut ? (
        <Select
          key={String(set.isError)} // The clear button empties the field, even if the boundary stays.
          size="sm"
          aria-label={t.boundary}
          placeholder={t.noBoundary}
          data={[...choices].map((value) => ({ value, label: nameOf(value) }))}
          value={boundary ?? null}
          onChange={(b) => set.mutate(b)}
          disabled={set.isPending}
          clearable={may[`iam:Delete${K}PermissionsBoundary`]}
          allowDeselect={false}
          searchable
          limit={100}
        />
      ) : (
        <Link className="o-name" href={to('policy', nameOf(boundary!), { arn: boundary })}>
          {nameOf(boundary!)}
        </Link>
      )}
      {set.isError && <Failed error={set.error} />}
    </Section>
  )
}
