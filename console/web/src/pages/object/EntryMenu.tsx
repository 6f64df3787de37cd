import { ActionIcon, Menu } from '@mantine/core'
import object from '#text/object'
import t from '#text/objects'
import type { Entry } from '../../api/objects'
import { IconCopy, IconDownload, IconInfo, IconLink, IconMore, IconMove, IconPencil, IconRestore, IconTrash } from '../../components/icons'
import type { Action } from './ActionDialog'
import { BucketSetupItems, useBucketSetup } from './BucketSetup'
import { BucketTaskItems, useBucketTasks } from './EmptyBucket'

const items = [
  { kind: 'share', label: object.share, Icon: IconLink, applies: (e: Entry) => !e.folder && !e.deleted },
  { kind: 'copy', label: t.transfer.copy, Icon: IconCopy, applies: (e: Entry) => !e.deleted },
  { kind: 'move', label: t.transfer.move, Icon: IconMove, applies: (e: Entry) => !e.deleted },
  { kind: 'rename', label: t.transfer.rename, Icon: IconPencil, applies: (e: Entry) => !e.deleted },
  { kind: 'size', label: t.count.action, Icon: IconInfo, applies: (e: Entry) => e.folder && !e.deleted },
  { kind: 'restore', label: t.transfer.restoreFolder, Icon: IconRestore, applies: (e: Entry) => e.folder },
  { kind: 'delete', label: t.delete, Icon: IconTrash, applies: (e: Entry) => !e.deleted },
] as const

/** The menu of a row in a folder. It offers the actions that are allowed, and is omitted if there are none. `download` adds that action. */
export function EntryMenu({ name, entry, allowed, open, download }: {
  name: string
  entry: Entry
  allowed: Record<(typeof items)[number]['kind'], boolean>
  open: (action: Action) => void
  download?: () => void
}) {
  const offered = items.filter(({ kind, applies }) => allowed[kind] && applies(entry))
  if (offered.length === 0 && !download) return null
  return (
    <Menu position="bottom-end">
      <Menu.Target>
        <ActionIcon variant="subtle" color="gray" aria-label={t.actionsFor(name)}>
          <IconMore />
        </ActionIcon>
      </Menu.Target>
      <Menu.Dropdown>
        {download && (
          <Menu.Item leftSection={<IconDownload size={16} />} onClick={download}>
            {entry.folder ? t.downloadFolder : t.download}
          </Menu.Item>
        )}
        {offered.map(({ kind, label, Icon }) => (
          <Menu.Item
            key={kind}
            color={kind === 'delete' ? 'red' : undefined}
            leftSection={<Icon size={16} />}
            onClick={() => open({ kind: kind === 'move' ? 'moveInto' : kind, entries: [entry] })}
          >
            {label}
          </Menu.Item>
        ))}
      </Menu.Dropdown>
    </Menu>
  )
}

/** The menu of the open folder. At the top level, it also has the bucket's tasks. */
export function FolderMenu({ bucket, at, mayList, open }: {
  bucket: string
  at: string
  mayList: boolean
  open: (action: Action) => void
}) {
  const tasks = useBucketTasks(bucket)
  const setup = useBucketSetup(bucket)
  const entries = [{ key: at, folder: true }]
  const hasTasks = !at && (tasks.empty || tasks.listUploads || Object.values(setup).some(Boolean))
  if (!mayList && !hasTasks) return null
  return (
    <Menu position="bottom-end">
      <Menu.Target>
        <ActionIcon variant="default" size={36} title={t.moreActions} aria-label={t.moreActions}>
          <IconMore />
        </ActionIcon>
      </Menu.Target>
      <Menu.Dropdown>
        {hasTasks && <BucketSetupItems bucket={bucket} open={(kind) => open({ kind, entries })} />}
        {mayList && (
          <Menu.Item leftSection={<IconInfo size={16} />} onClick={() => open({ kind: 'size', entries })}>
            {t.count.action}
          </Menu.Item>
        )}
        {hasTasks && <BucketTaskItems bucket={bucket} empty={() => open({ kind: 'empty', entries })} />}
      </Menu.Dropdown>
    </Menu>
  )
}
