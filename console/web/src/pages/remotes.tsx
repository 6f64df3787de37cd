import { ActionIcon, Button, Group, Paper, Stack, Text, Title } from '@mantine/core'
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/remotes'
import type { Remote } from '../api/schema'
import { usePermissions } from '../api/permissions'
import { DeleteDialog } from '../components/DeleteDialog'
import { Facts } from '../components/Facts'
import { exactTime } from '../components/format'
import { IconGlobe, IconTrash } from '../components/icons'
import { done } from '../components/notices'
import { Page } from '../components/Page'
import { Failed, Loaded, EmptyState } from '../components/State'
import { useAction } from '../components/useAction'
import { SectionTabs } from '../shell/SectionTabs'
import { useSession } from '../shell/session'
import { AddRemote } from './remotes/AddRemote'
import { ChangeKeys } from './remotes/ChangeKeys'
import { ImportForm } from './remotes/ImportForm'
import { remotesNamed, useRemotes } from './remotes/remotes'
import { ReplicateForm } from './remotes/ReplicateForm'

const actions = ['admin:SetRemote', 'admin:RemoveRemote', 'admin:StartImport', 'admin:GetReplication', 'admin:SetReplication'] as const

/** Lists the other S3 stores that imports and replication rules can use. */
export default function Remotes() {
  const list = useRemotes()
  const may = usePermissions(actions)
  return (
    <Page title={t.title} actions={<AddRemote />}>
      <SectionTabs />
      <Text c="dimmed" size="sm">
        {t.why}
      </Text>
      <Loaded of={list}>
        {({ remotes }) =>
          remotes?.length ? (
            remotes.map((r) => <RemoteCard key={r.name} remote={r} />)
          ) : (
            <EmptyState icon={<IconGlobe />} title={t.none} text={may['admin:SetRemote'] ? t.noneWhy : t.needsPermission} />
          )
        }
      </Loaded>
    </Page>
  )
}

function RemoteCard({ remote: r }: { remote: Remote }) {
  const { admin } = useSession()
  const may = usePermissions(actions)
  const queries = useQueryClient()
  const [dialog, setDialog] = useState<'keys' | 'import' | 'replicate' | 'remove'>()
  const close = () => setDialog(undefined)
  const test = useAction({ mutationFn: () => admin.post('remotes/test', { name: r.name }).then(() => new Date()) })
  const changeKeys = () => {
    test.reset() // The result does not apply to the new keys.
    setDialog('keys')
  }
  const deleted = async () => {
    done(t.removed(r.name))
    await queries.invalidateQueries({ queryKey: ['remotes'] })
  }
  return (
    <Paper withBorder p="md" component="section" aria-label={t.remote(r.name)}>
      <Stack gap="sm">
        <Group justify="space-between" wrap="nowrap">
          <Title order={2} size="h4">
            {r.name}
          </Title>
          {may['admin:RemoveRemote'] && (
            <ActionIcon variant="subtle" color="gray" title={t.remove} aria-label={t.remove} onClick={() => setDialog('remove')}>
              <IconTrash size={16} />
            </ActionIcon>
          )}
        </Group>
        <Facts
          of={[
            [t.url, <span className="o-mono">{r.url}</span>],
            [t.accessKey, <bdi className="o-mono">{r.access_key}</bdi>],
            [t.region, r.region],
            [t.addressing, r.addressing && (t.styles[r.addressing] ?? r.addressing)],
            [t.proxy, r.proxy],
            [t.ca, r.has_ca && t.ownCA],
          ]}
        />
        <Group gap="xs">
          {may['admin:SetRemote'] && (
            <Button size="xs" variant="default" loading={test.isPending} onClick={() => test.mutate()}>
              {t.test}
            </Button>
          )}
          {may['admin:SetRemote'] && (
            <Button size="xs" variant="default" onClick={changeKeys}>
              {t.changeKeys}
            </Button>
          )}
          {may['admin:StartImport'] && (
            <Button size="xs" variant="default" onClick={() => setDialog('import')}>
              {t.startImport}
            </Button>
          )}
          {may['admin:GetReplication'] && may['admin:SetReplication'] && (
            <Button size="xs" variant="default" onClick={() => setDialog('replicate')}>
              {t.replicate}
            </Button>
          )}
        </Group>
        {test.isError && <Failed error={test.error} heading={t.fails} />}
        {test.isSuccess && (
          <Text size="sm" c="var(--o-good)" role="status">
            {t.reachable(exactTime(test.data))}
          </Text>
        )}
      </Stack>
      {dialog === 'keys' && <ChangeKeys remote={r} close={close} />}
      {dialog === 'import' && <ImportForm remotes={[r.name]} close={close} />}
      {dialog === 'replicate' && <ReplicateForm remote={r.name} close={close} />}
      {dialog === 'remove' && (
        <DeleteDialog
          open
          close={close}
          title={t.removeTitle(r.name)}
          text={t.removeWhy}
          permanent
          confirmLabel={t.remove}
          shown={[r]}
          read={() => remotesNamed(admin, r.name)}
          remove={() => admin.post('remotes/remove', { name: r.name })}
          deleted={deleted}
        />
      )}
    </Paper>
  )
}
