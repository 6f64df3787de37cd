import { ActionIcon, Menu } from '@mantine/core'
import t from '#text/objects'
import type { Entry } from '../../calls/objects'
import { IconCopy, IconDownload, IconMore, IconPencil, IconRestore } from '../../parts/icons'
import type { Action } from './Transfer'

const items = [
  { kind: 'copy', label: t.transfer.copy, Icon: IconCopy },
  { kind: 'rename', label: t.transfer.rename, Icon: IconPencil },
  { kind: 'restore', label: t.transfer.restoreFolder, Icon: IconRestore },
] as const

/** The menu of a row in a folder. It offers the actions that are allowed, and is omitted if there are none. `download` adds that action. */
export function EntryMenu({ name, entry, allowed, open, download }: { name: string; entry: Entry; allowed: Record<Action['kind'], boolean>; open: (action: Action) => void; download?: () => void }) {
  const offered = items.filter(({ kind }) => allowed[kind] && (kind !== 'restore' || entry.folder))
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
          <Menu.Item key={kind} leftSection={<Icon size={16} />} onClick={() => open({ kind, entry })}>
            {label}
          </Menu.Item>
        ))}
      </Menu.Dropdown>
    </Menu>
  )
}
