import { ActionIcon, Group } from '@mantine/core'
import objects from '#text/objects'
import t from '#text/rewind'
import { type Entry, hasDotSegment } from '../../api/objects'
import { IconDownload, IconRestore } from '../../components/icons'
import { failed } from '../../components/notices'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { download, downloadFolder } from './download'
import { last } from './Path'

type Props = {
  /** The view that has the entry, or the bucket if the entry has a version ID. */
  source: string
  entry: Entry
  /** Restores the entry. If it is undefined, that is not offered. */
  restore?: () => void
  restoring: boolean
}

/** The buttons of a file or folder as of an earlier time. */
export function PastActions({ source, entry, restore, restoring }: Props) {
  const { s3, admin } = useSession()
  const { key, folder, version } = entry
  const name = last(key)
  const save = useAction({
    mutationFn: () => (folder ? downloadFolder(admin, source, key) : download(s3, source, key, version)),
    onError: failed,
  })
  if (!folder && hasDotSegment(key)) return null // The browser would send the request to another key.
  return (
    <Group gap={2} wrap="nowrap">
      <ActionIcon variant="subtle" color="gray" title={folder ? objects.downloadFolder : objects.download} aria-label={objects.downloadOne(name)} loading={save.isPending} onClick={() => save.mutate()}>
        <IconDownload size={16} />
      </ActionIcon>
      {restore && (
        <ActionIcon variant="subtle" color="gray" title={t.title(name)} aria-label={t.title(name)} disabled={restoring} onClick={restore}>
          <IconRestore size={16} />
        </ActionIcon>
      )}
    </Group>
  )
}
