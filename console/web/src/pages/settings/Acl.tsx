import { ActionIcon, Button, Group, Select, Stack, Text, TextInput } from '@mantine/core'
import { GetBucketAclCommand, type Grant, type Owner, type Permission, PutBucketAclCommand } from '@aws-sdk/client-s3'
import t from '#text/settings'
import { IconClose, IconPlus } from '../../components/icons'
import { useSession } from '../../shell/session'
import { type SettingProps, Setting } from './Setting'

type List = { owner?: Owner; grants: Grant[] }

const groups = 'http://acs.amazonaws.com/groups/'
const allUsers = groups + 'global/AllUsers'
const account = 'account'
const permissions: Permission[] = ['READ', 'WRITE', 'READ_ACP', 'WRITE_ACP', 'FULL_CONTROL']

/** Edits the bucket's access control list. */
export function Acl({ bucket, may }: SettingProps) {
  const { s3 } = useSession()
  const x = t.acl
  const mayPut = may['s3:PutBucketAcl']
  const grantees = [
    { value: allUsers, label: x.everyone },
    { value: groups + 'global/AuthenticatedUsers', label: x.signed },
    { value: groups + 's3/LogDelivery', label: x.logs },
    { value: account, label: x.account },
  ]
  return (
    <Setting<List>
      id="acl"
      bucket={bucket}
      may={mayPut}
      get={async () => {
        const { Owner, Grants = [] } = await s3.send(new GetBucketAclCommand({ Bucket: bucket }))
        return { owner: Owner, grants: Grants }
      }}
      put={({ owner, grants }) => s3.send(new PutBucketAclCommand({ Bucket: bucket, AccessControlPolicy: { Owner: owner, Grants: grants } }))}
      validate={(v) => v.grants.some((g) => !g.Grantee?.URI && !g.Grantee?.ID) && x.incomplete}
      badge={(v) => others(v).length > 0 && x.count(others(v).length)}
    >
      {(v, change) => (
        <Stack gap="sm">
          {v.grants.map((g, i) => {
            if (g.Grantee?.ID && g.Grantee.ID === v.owner?.ID) return null // The owner always has full control.
            const set = (part: Grant) => change({ grants: v.grants.with(i, { ...g, ...part }) })
            return (
              <Group key={i} gap="xs" align="flex-end" wrap="nowrap" component="section" aria-label={x.right(i + 1)}>
                <Select
                  className="o-grow"
                  label={x.grantee}
                  data={grantees}
                  value={g.Grantee?.URI ?? account}
                  onChange={(w) => set({ Grantee: w === account ? { Type: 'CanonicalUser', ID: '' } : { Type: 'Group', URI: w! } })}
                  allowDeselect={false}
                />
                {!g.Grantee?.URI && <TextInput className="o-grow" label={x.id} value={g.Grantee?.ID ?? ''} onChange={(e) => set({ Grantee: { Type: 'CanonicalUser', ID: e.currentTarget.value.trim() } })} spellCheck={false} />}
                <Select className="o-grow" label={x.permission} data={permissions.map((p) => ({ value: p, label: x[p] }))} value={g.Permission ?? null} onChange={(p) => set({ Permission: p as Permission })} allowDeselect={false} />
                {mayPut && (
                  <ActionIcon variant="subtle" color="gray" mb={8} aria-label={t.remove(x.right(i + 1))} onClick={() => change({ grants: v.grants.toSpliced(i, 1) })}>
                    <IconClose size={16} />
                  </ActionIcon>
                )}
              </Group>
            )
          })}
          {others(v).length === 0 && (
            <Text size="sm" c="dimmed">
              {x.ownerOnly}
            </Text>
          )}
          {mayPut && (
            <Button size="xs" variant="default" w="fit-content" leftSection={<IconPlus size={14} />} onClick={() => change({ grants: [...v.grants, { Grantee: { Type: 'CanonicalUser', ID: '' }, Permission: 'READ' }] })}>
              {x.add}
            </Button>
          )}
        </Stack>
      )}
    </Setting>
  )
}

const others = (v: List) => v.grants.filter((g) => !g.Grantee?.ID || g.Grantee.ID !== v.owner?.ID)
