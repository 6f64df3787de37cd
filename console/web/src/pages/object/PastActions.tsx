import { CopyObjectCommand } from '@aws-sdk/client-s3'
import { ActionIcon, Group } from '@mantine/core'
import { useMutation, useQueryClient } from '@tanstack/react-query'
import objects from '#text/objects'
import t from '#text/rewind'
import { type Entry, hasDotSegment } from '../../api/objects'
import { IconDownload, IconRestore } from '../../components/icons'
import { done, failed } from '../../components/notices'
import { useSession } from '../../shell/session'
import { download, downloadFolder } from './download'
import { last } from './Path'

type Props = { bucket: string; view: string; entry: Entry; mayRestore: boolean; restoreFolder: (prefix: string) => void }

/** The buttons of a file or folder in a view. A file is restored by a copy, and a folder by a point-in-time restore. */
export function PastActions({ bucket, view, entry, mayRestore, restoreFolder }: Props) {
  const { s3, admin } = useSession()
  const queries = useQueryClient()
  const { key, folder } = entry
  const name = last(key)
  const save = useMutation({ mutationFn: () => (folder ? downloadFolder(admin, view, key) : download(s3, view, key)), onError: failed })
  const restore = useMutation({
    mutationFn: () => s3.send(new CopyObjectCommand({ Bucket: bucket, Key: key, CopySource: `${view}/${encodeURIComponent(key)}` })),
    onSuccess: () => {
      done(t.fileRestored(name))
      for (const kind of ['folder', 'object', 'versions', 'text', 'preview', 'tags', 'annotations']) void queries.invalidateQueries({ queryKey: [kind, bucket] })
    },
    onError: failed,
  })
  if (!folder && hasDotSegment(key)) return null // The browser would send the request to another key.
  return (
    <Group gap={2} wrap="nowrap" justify="flex-end">
      <ActionIcon variant="subtle" color="gray" title={folder ? objects.downloadFolder : objects.download} aria-label={objects.downloadOne(name)} loading={save.isPending} onClick={() => save.mutate()}>
        <IconDownload size={16} />
      </ActionIcon>
      {mayRestore && (
        <ActionIcon variant="subtle" color="gray" title={t.title(name)} aria-label={t.title(name)} loading={restore.isPending} onClick={() => (folder ? restoreFolder(key) : restore.mutate())}>
          <IconRestore size={16} />
        </ActionIcon>
      )}
    </Group>
  )
}
