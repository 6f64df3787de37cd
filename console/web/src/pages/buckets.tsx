import { ActionIcon, Anchor, Badge, Button, Group, Menu, Paper, Progress, Stack, Text, TextInput, Tooltip } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { type Bucket, DeleteBucketCommand, HeadBucketCommand } from '@aws-sdk/client-s3'
import { useMemo, useState } from 'react'
import t from '#text/buckets'
import common from '#text/common'
import type { Mine, MyBucket, UsableBucket } from '../api/schema'
import { describeBucket, useRequireSameBucket, visibleBuckets } from '../api/buckets'
import { Failure, unlessDenied } from '../api/failure'
import { listUploads } from '../api/multipart'
import { arn, usePermissions } from '../api/permissions'
import type { Session } from '../api/session'
import { DeleteDialog, useShown } from '../components/DeleteDialog'
import { type Column, DataTable } from '../components/DataTable'
import { ago, bytes, count, usageColor, dateTime } from '../components/format'
import { IconBucket, IconGlobe, IconInfo, IconLock, IconMore, IconPlus, IconSearch, IconSettings, IconTrash } from '../components/icons'
import { done } from '../components/notices'
import { Page } from '../components/Page'
import { Refresh } from '../components/Refresh'
import { navigate, Link, to } from '../components/router'
import { Failed, Loaded, EmptyState } from '../components/State'
import { useSession } from '../shell/session'
import { BucketBadges } from './object/BucketBadges'
import { BucketSetupItems, type Setup, SetupDialog, useBucketSetup } from './object/BucketSetup'
import { describeHidden, totalBytes, UsageDialog } from './object/BucketUsage'
import { CreateBucket } from './object/CreateBucket'
import { BucketTaskItems, EmptyBucket } from './object/EmptyBucket'
import { ProtectionBadges, useBackups } from './object/ProtectionBadges'
import type { Destination } from './settings/ReplicationState'

type Row = { bucket: Bucket; name: string; usage?: MyBucket; state?: UsableBucket; backups?: Destination[] }

type Dialog = Setup | 'usage' | 'empty'

const sum = (u: Mine, of: (b: MyBucket) => number) => (u.buckets ?? []).reduce((n, b) => n + of(b), 0)

/** Returns what the deletion of a bucket removes. It throws if the bucket does not exist. */
async function bucketContents(session: Session, Bucket: string) {
  const [, { created, settings }] = await Promise.all([unlessDenied(session.s3.send(new HeadBucketCommand({ Bucket }))), describeBucket(session, Bucket)])
  return [created, settings]
}

/** Deletes an empty bucket. S3 would also discard its incomplete uploads, which may still be running. */
async function deleteBucket({ s3 }: Session, Bucket: string) {
  const incomplete = await unlessDenied(listUploads(s3, Bucket))
  if (incomplete?.uploads.length) throw new Failure('refused', t.hasUploads)
  await s3.send(new DeleteBucketCommand({ Bucket }))
}

export default function Buckets() {
  const session = useSession()
  const { admin } = session
  const may = usePermissions(['s3:CreateBucket', 's3:DeleteBucket'], 'arn:aws:s3:::*')
  const list = { queryKey: ['buckets', 'visible'], queryFn: () => visibleBuckets(session) }
  const buckets = useQuery(list)
  const usage = useQuery({ queryKey: ['usage'], queryFn: () => admin.get('usage/mine'), refetchInterval: 30_000 })
  const destinations = useBackups()
  const [nameFilter, setNameFilter] = useState('')
  const [creating, setCreating] = useState(false)
  const [deleting, setDeleting] = useState('')
  const [dialog, setDialog] = useState<{ kind: Dialog; bucket: string }>()
  const mayListUploads = usePermissions(deleting ? ['s3:ListBucketMultipartUploads'] : [], arn(deleting))['s3:ListBucketMultipartUploads']
  const closeDialog = () => setDialog(undefined)
  useRequireSameBucket(dialog?.bucket ?? '', dialog && buckets.data?.states.get(dialog.bucket)?.created)
  const shownList = useShown(list)
  const shownContents = async () => {
    const state = (await shownList()).states.get(deleting)
    return state ? [state.created, state.settings_digest] : bucketContents(session, deleting)
  }
  const queryClient = useQueryClient()
  const reload = () => Promise.all(['buckets', 'usage', 'replication'].map((key) => queryClient.invalidateQueries({ queryKey: [key] })))

  const rows = useMemo(() => {
    const usageByBucket = new Map(usage.data?.buckets?.map((b) => [b.bucket, b]))
    return (buckets.data?.all ?? [])
      .filter((b) => b.Name!.includes(nameFilter.trim().toLowerCase()))
      .map((bucket): Row => {
        const name = bucket.Name!
        const state = buckets.data?.states.get(name)
        const backups = destinations?.filter((d) => d.bucket === name)
        return { bucket, name, usage: usageByBucket.get(name), state, backups }
      })
  }, [buckets.data, usage.data, destinations, nameFilter])

  const columns = useMemo(() => {
    return [
      {
        id: 'name',
        title: t.name,
        by: (r) => r.name,
        cell: (r) => (
          <Group gap="2px 6px">
            <Link className="o-name" href={to('objects', r.name, { at: r.state?.folders?.[0] })}>
              {r.name}
            </Link>
            <FolderLinks bucket={r.name} folders={r.state?.folders} />
            <BucketBadges of={r.state} />
            <ProtectionBadges of={r.state} backups={r.backups} />
          </Group>
        ),
      },
      { id: 'objects', title: t.objects, number: true, wide: true, by: (r) => r.usage?.objects ?? -1, cell: (r) => (r.usage ? count(r.usage.objects) : '–') },
      {
        id: 'size',
        title: t.size,
        number: true,
        by: (r) => (r.usage ? totalBytes(r.usage) : -1),
        cell: (r) => (r.usage ? <Size of={r.usage} open={() => setDialog({ kind: 'usage', bucket: r.name })} /> : '–'),
      },
      { id: 'access', title: t.access, wide: true, by: (r) => r.state?.access ?? '', cell: (r) => <AccessBadge access={r.state?.access} /> },
      {
        id: 'created',
        title: t.created,
        wide: true,
        by: (r) => r.bucket.CreationDate?.getTime() ?? 0,
        cell: (r) => (
          <Text span size="sm" c="dimmed" title={dateTime(r.bucket.CreationDate)}>
            {r.bucket.CreationDate && ago(r.bucket.CreationDate)}
          </Text>
        ),
      },
      {
        id: 'more',
        title: common.actions,
        hideTitle: true,
        number: true,
        cell: (r) => (
          <More name={r.name} open={(kind) => setDialog({ kind, bucket: r.name })} remove={may['s3:DeleteBucket'] ? () => setDeleting(r.name) : undefined} />
        ),
      },
    ] satisfies Column<Row>[]
  }, [may['s3:DeleteBucket']])

  return (
    <Page
      title={t.title}
      actions={
        <>
          <Refresh reload={reload} />
          {may['s3:CreateBucket'] && (
            <Button leftSection={<IconPlus />} onClick={() => setCreating(true)}>
              {t.create}
            </Button>
          )}
        </>
      }
    >
      {buckets.data?.all.length === 0 && !buckets.data.listed ? (
        <EmptyState icon={<IconBucket />} title={t.unlisted} text={t.unlistedWhy}>
          <OpenByPath />
        </EmptyState>
      ) : (
        <Loaded of={buckets}>
          {({ all, listed }) =>
            all.length === 0 ? (
              <EmptyState icon={<IconBucket />} title={t.none} text={may['s3:CreateBucket'] ? t.noneYet : t.noneForYou} />
            ) : (
              <Stack gap="sm">
                <Group justify="space-between">
                  <TextInput size="sm" w={{ base: '100%', xs: 260 }} leftSection={<IconSearch size={16} />} placeholder={t.find} aria-label={t.find} value={nameFilter} onChange={(e) => setNameFilter(e.currentTarget.value)} />
                  {usage.data && (
                    <Text size="sm" c="dimmed">
                      {t.total(count(all.length), count(sum(usage.data, (b) => b.objects)), bytes(sum(usage.data, totalBytes)))}
                    </Text>
                  )}
                </Group>
                {usage.isError && !buckets.isError && <Failed error={usage.error} retry={() => void usage.refetch()} />}
                <Paper withBorder>
                  <DataTable label={t.title} columns={columns} rows={rows} rowKey={(r) => r.name} first={{ id: 'name' }} />
                </Paper>
                {!listed && (
                  <>
                    <Text size="sm" c="dimmed" mt="sm">
                      {t.onlyUsable}
                    </Text>
                    <OpenByPath />
                  </>
                )}
              </Stack>
            )
          }
        </Loaded>
      )}
      {creating && <CreateBucket close={() => setCreating(false)} />}
      {dialog?.kind === 'empty' && <EmptyBucket bucket={dialog.bucket} close={closeDialog} />}
      {dialog?.kind === 'usage' && <UsageDialog bucket={dialog.bucket} close={closeDialog} />}
      {dialog && dialog.kind !== 'empty' && dialog.kind !== 'usage' && <SetupDialog kind={dialog.kind} bucket={dialog.bucket} close={closeDialog} />}
      <DeleteDialog
        open={!!deleting}
        close={() => setDeleting('')}
        title={t.deleteTitle(deleting)}
        text={mayListUploads ? t.deleteText : `${t.deleteText} ${t.uploadsUnknown}`}
        permanent
        confirmLabel={t.delete}
        type={deleting}
        shown={shownContents}
        read={() => bucketContents(session, deleting)}
        remove={() => deleteBucket(session, deleting)}
        deleted={async () => {
          done(t.deleted(deleting))
          await queryClient.invalidateQueries({ queryKey: ['buckets'] })
        }}
      />
    </Page>
  )
}

/** Opens a bucket or folder by its path, for a user who may not list it or its parent. */
function OpenByPath() {
  const [path, setPath] = useState('')
  const open = () => {
    const [, bucket, at] = path.trim().match(/^(?:s3:\/\/)?([^/]+)\/*(.*?)\/*$/) ?? []
    if (bucket) navigate(to('objects', bucket, { at: at && at + '/' }))
  }
  return (
    <TextInput w="100%" maw={320} aria-label={t.open} placeholder={t.open} value={path} onChange={(e) => setPath(e.currentTarget.value)} onKeyDown={(e) => e.key === 'Enter' && open()} spellCheck={false} autoCapitalize="none" />
  )
}

function AccessBadge({ access }: { access?: string }) {
  const text = access && t.accessKinds[access]
  if (!text) return <Text c="dimmed">–</Text>
  const isPrivate = access === 'private'
  return (
    <Tooltip label={text.why}>
      <Badge variant="light" color={isPrivate ? 'gray' : 'yellow'} leftSection={isPrivate ? <IconLock size={12} /> : <IconGlobe size={12} />} tt="none" miw="max-content">
        {text.label}
      </Badge>
    </Tooltip>
  )
}

/** Links to the folders of a user who may not list the whole bucket. */
function FolderLinks({ bucket, folders = [] }: { bucket: string; folders?: string[] }) {
  return folders.map((at) => (
    <Anchor key={at} component={Link} href={to('objects', bucket, { at })} size="sm">
      {at}
    </Anchor>
  ))
}

function Size({ of, open }: { of: MyBucket; open: () => void }) {
  const total = bytes(totalBytes(of))
  const size = of.quota_bytes ? t.ofQuota(total, bytes(of.quota_bytes)) : total
  const part = of.quota_bytes ? (100 * totalBytes(of)) / of.quota_bytes : undefined
  const hidden = describeHidden(of)
  return (
    <Stack gap={3} align="flex-end">
      <button type="button" className="o-sort o-size" title={t.usage.show(size, of.bucket)} onClick={open}>
        {size}
      </button>
      {part !== undefined && <Progress value={part} color={usageColor(part)} size={4} w={90} aria-label={t.quotaUsed(Math.round(part))} />}
      {hidden && (
        <Text size="xs" c="dimmed" maw={{ base: 150, sm: 230 }} style={{ whiteSpace: 'normal' }}>
          {hidden}
        </Text>
      )}
    </Stack>
  )
}

function More({ name, open, remove }: { name: string; open: (dialog: Dialog) => void; remove?: () => void }) {
  useBucketSetup(name) // This loads the permissions before the menu opens, so that its items do not move.
  return (
    <Menu position="bottom-end" withinPortal>
      <Menu.Target>
        <ActionIcon variant="subtle" color="gray" aria-label={t.more(name)}>
          <IconMore />
        </ActionIcon>
      </Menu.Target>
      <Menu.Dropdown>
        <Menu.Item component={Link} href={to('settings', name)} leftSection={<IconSettings size={16} />}>
          {t.settings}
        </Menu.Item>
        <BucketSetupItems bucket={name} open={open} />
        <Menu.Item leftSection={<IconInfo size={16} />} onClick={() => open('usage')}>
          {t.usage.action}
        </Menu.Item>
        {remove && (
          <Menu.Item color="red" leftSection={<IconTrash size={16} />} onClick={remove}>
            {t.delete}
          </Menu.Item>
        )}
        {/* These items appear when the permissions have loaded. They come last, so that they move no other item. */}
        <BucketTaskItems bucket={name} empty={() => open('empty')} />
      </Menu.Dropdown>
    </Menu>
  )
}
