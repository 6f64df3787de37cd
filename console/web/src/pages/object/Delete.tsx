import { Checkbox, Text } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/objects'
import { Failure } from '../../api/failure'
import { type Entry, readVersioning } from '../../api/objects'
import { keepingVersions, remove } from '../../api/remove'
import { versionEffect } from '../../api/suspended'
import type { Task } from '../../api/task'
import { checkingEach, objectsIn } from '../../api/walk'
import { count } from '../../components/format'
import { TaskDialog } from '../../components/TaskDialog'
import { TypeToConfirm } from '../../components/TypeToConfirm'
import { useSession } from '../../shell/session'
import { CountStatus, useObjectCount } from './Count'
import { last, titleOf } from './Path'
import { useVersioning } from './useVersioning'

/** From either of these amounts on, a permanent deletion requires typing a name. */
const large = { items: 100, bytes: 2 ** 30 }

/** Returns the name that confirms a deletion: that of a single item if it is easy to type, and otherwise that of the bucket. */
function confirmationName(bucket: string, entries: Entry[]): string {
  const name = last(entries[0].key)
  const easyToType = name.length <= 64 && /^[!-~]+( [!-~]+)*$/.test(name)
  return entries.length === 1 && easyToType ? name : bucket
}

type Props = { bucket: string; entries: Entry[]; close: () => void; succeeded: () => void }

/** Counts the objects that a deletion affects, and deletes them after the user has confirmed. */
export function DeleteDialog({ bucket, entries, close, succeeded }: Props) {
  const session = useSession()
  const { s3 } = session
  const queries = useQueryClient()
  const versioning = useVersioning(bucket, true)
  const counted = useObjectCount(bucket, entries)
  const [typed, setTyped] = useState('')
  const name = confirmationName(bucket, entries)
  const isLarge = counted.items >= large.items || counted.bytes >= large.bytes
  const mustType = isLarge && versioning !== undefined && versioning !== 'Enabled'
  // The first entry shows whether the user may check for previous versions. The task checks each object.
  const firstEffect = useQuery({
    queryKey: ['versionEffect', bucket, entries[0].key],
    queryFn: () => versionEffect(session, { bucket, key: entries[0].key }),
    enabled: versioning === 'Suspended' || versioning === 'Unknown',
    gcTime: 0,
    retry: false,
  })
  const mayDestroy = firstEffect.isEnabled && firstEffect.data === 'unknown'
  const [acceptsLoss, setAcceptsLoss] = useState(false)
  const isEffectAccepted = versioning !== undefined && !firstEffect.isLoading && (!mayDestroy || acceptsLoss)
  const requireRestorable = async () => {
    // The dialog has promised that the objects can be restored, so that must still be true.
    if (versioning === 'Enabled' && (await readVersioning(s3, bucket)) !== 'Enabled') {
      await queries.invalidateQueries({ queryKey: ['versioning', bucket] })
      throw new Failure('refused', t.versioningChanged)
    }
  }
  const run = async (task: Task) => {
    const objects = checkingEach(objectsIn(s3, bucket, entries, task.stop), requireRestorable)
    await remove(s3, bucket, keepingVersions(session, bucket, objects, task, acceptsLoss), task, counted)
  }
  return (
    <TaskDialog
      bucket={bucket}
      title={t.deleteTitle(entries.length, count(entries.length), titleOf(bucket, entries[0].key))}
      confirmLabel={t.delete}
      danger
      ready={isEffectAccepted && counted.state === 'complete' && (!mustType || typed === name)}
      total={counted.total}
      run={run}
      summary={({ done }) => t.deletedObjects(done, count(done))}
      close={close}
      succeeded={succeeded}
    >
      <CountStatus of={counted} />
      <Text size="sm">
        {entries.some((e) => e.folder) && t.deleteFolders} {versioning && t.deleteEffect[versioning]}{' '}
        {versioning && versioning !== 'Enabled' && t.deletesTags}
      </Text>
      {mayDestroy && (
        <Checkbox label={t.acceptVersionLoss} description={t.deletionMayDestroy} checked={acceptsLoss} onChange={(e) => setAcceptsLoss(e.currentTarget.checked)} />
      )}
      {mustType && <TypeToConfirm name={name} typed={typed} set={setTyped} />}
    </TaskDialog>
  )
}
