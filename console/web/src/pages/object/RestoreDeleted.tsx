import { List, Select, Text } from '@mantine/core'
import { useMemo, useState } from 'react'
import text from '#text/objects'
import { deletedSince, restoreDeleted } from '../../api/restore'
import type { Task } from '../../api/task'
import { count } from '../../components/format'
import { TaskDialog } from '../../components/TaskDialog'
import { useSession } from '../../shell/session'
import { CountStatus, useCount } from './Count'

const t = text.transfer

const periods = Object.entries(t.periods).map(([value, label]) => ({ value, label }))

/** Returns the start of a period that ends now. */
function startOf(period: string): Date {
  const hours = { hour: 1, day: 24, week: 168 }[period]
  return new Date(hours ? Date.now() - hours * 3600_000 : 0)
}

/** Shows the deleted objects of a folder that can be restored, and restores them. */
export function RestoreDeleted({ bucket, folder, close }: { bucket: string; folder: string; close: () => void }) {
  const { s3 } = useSession()
  const [period, setPeriod] = useState('day')
  const since = useMemo(() => startOf(period), [period])
  const list = (stop: AbortSignal) => deletedSince(s3, bucket, folder, since, stop)
  const counted = useCount(list, period)

  const run = (task: Task) => {
    counted.stop()
    return restoreDeleted(s3, bucket, list(task.stop), task, counted.keys)
  }

  const omitted = counted.items - counted.firstKeys.length
  return (
    <TaskDialog
      bucket={bucket}
      title={t.restoreTitle(folder || bucket)}
      confirmLabel={t.restore}
      ready={counted.ready && counted.items > 0}
      total={counted.total}
      run={run}
      summary={({ done }) => t.restored(done, count(done))}
      close={close}
    >
      <Text size="sm">{t.restoreHelp}</Text>
      <Select label={t.period} data={periods} value={period} onChange={(v) => v && setPeriod(v)} allowDeselect={false} />
      <CountStatus of={counted} />
      {counted.items > 0 && (
        <List size="sm" className="o-keys" tabIndex={0} aria-label={t.toRestore}>
          {counted.firstKeys.map((key) => (
            <List.Item key={key}>
              <bdi>{key}</bdi>
            </List.Item>
          ))}
        </List>
      )}
      {omitted > 0 && <Text size="sm">{t.moreToRestore(count(omitted))}</Text>}
    </TaskDialog>
  )
}
