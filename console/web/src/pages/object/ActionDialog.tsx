import { Text, TextInput } from '@mantine/core'
import { useState } from 'react'
import object from '#text/object'
import t from '#text/objects'
import type { Entry } from '../../api/objects'
import { setTag } from '../../api/tags'
import { count } from '../../components/format'
import { TaskDialog } from '../../components/TaskDialog'
import { useSession } from '../../shell/session'
import { type Setup, SetupDialog } from './BucketSetup'
import { FolderSize } from './Count'
import { DeleteDialog } from './Delete'
import { EmptyBucket } from './EmptyBucket'
import { titleOf } from './Path'
import { RestoreDeleted } from './RestoreDeleted'
import { ShareDialog } from './Share'
import { TransferDialog } from './Transfer'

/** A dialog that the user has opened for objects and folders. Copy and rename take a new path, and copyInto and moveInto a folder. */
export type Action = {
  kind: 'copy' | 'rename' | 'copyInto' | 'moveInto' | 'restore' | 'size' | 'tag' | 'delete' | 'empty' | 'share' | Setup
  entries: Entry[]
}

type Props = { bucket: string; entries: Entry[]; close: () => void }

/** Shows the dialog of an action in the folder `at`. It calls deselect when the selected rows have been deleted or moved. */
export function ActionDialog({ action, bucket, at, close, deselect }: {
  action: Action
  bucket: string
  at: string
  close: () => void
  deselect: () => void
}) {
  const props = { bucket, entries: action.entries, close }
  switch (action.kind) {
    case 'copy':
      return <TransferDialog {...props} verb="copy" />
    case 'rename':
      return <TransferDialog {...props} verb="rename" />
    case 'copyInto':
      return <TransferDialog {...props} verb="copy" parent={at} />
    case 'moveInto':
      return <TransferDialog {...props} verb="move" parent={at} succeeded={deselect} />
    case 'restore':
      return <RestoreDeleted bucket={bucket} folder={action.entries[0].key} close={close} />
    case 'size':
      return <FolderSize bucket={bucket} folder={action.entries[0].key} close={close} />
    case 'tag':
      return <TagDialog {...props} />
    case 'delete':
      return <DeleteDialog {...props} succeeded={deselect} />
    case 'share':
      return <ShareDialog bucket={bucket} name={action.entries[0].key} close={close} />
    case 'empty':
      return <EmptyBucket bucket={bucket} close={close} />
    default: // The type checker rejects any remaining kind that is not a Setup.
      return <SetupDialog kind={action.kind} bucket={bucket} close={close} />
  }
}

function TagDialog({ bucket, entries, close }: Props) {
  const { s3 } = useSession()
  const [key, setKey] = useState('')
  const [value, setValue] = useState('')
  return (
    <TaskDialog
      bucket={bucket}
      title={t.tagTitle(entries.length, titleOf(bucket, entries[0].key))}
      confirmLabel={object.addTag}
      ready={!!key.trim()}
      run={(task) => setTag(s3, bucket, entries, { Key: key.trim(), Value: value.trim() }, task)}
      summary={({ done }) => t.tagged(done, count(done))}
      close={close}
    >
      <TextInput
        label={object.tagKey}
        value={key}
        onChange={(e) => setKey(e.currentTarget.value)}
        maxLength={128}
        data-autofocus
        autoComplete="off"
      />
      <TextInput
        label={object.tagValue}
        value={value}
        onChange={(e) => setValue(e.currentTarget.value)}
        maxLength={256}
        autoComplete="off"
      />
      <Text size="sm" c="dimmed">
        {t.tagHelp} {entries.some((e) => e.folder) && t.tagFolders}
      </Text>
    </TaskDialog>
  )
}
