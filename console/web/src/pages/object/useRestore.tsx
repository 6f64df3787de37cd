import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import text from '#text/objects'
import { refreshObjects } from '../../api/objectQueries'
import { applyRestore, planRestore, planUndelete, type Restore, type Source } from '../../api/restore'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { bytes, exactTime } from '../../components/format'
import { done, failed } from '../../components/notices'
import { useBackgroundTask } from '../../components/unsaved'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { last } from './Path'

const t = text.restore

/**
 * Restores single objects in a bucket. The caller must render `dialog`, which asks first if a
 * restore would destroy a version.
 */
export function useRestore(bucket: string) {
  const { s3 } = useSession()
  const queries = useQueryClient()
  const [asking, setAsking] = useState<Restore>()

  const apply = async (restore: Restore) => {
    try {
      await applyRestore(s3, restore)
      done(t.restored(last(restore.to.key)))
    } finally {
      await refreshObjects(queries)
    }
  }

  const start = useAction({
    mutationFn: async (plan: () => Promise<Restore>) => {
      const restore = await plan()
      if (restore.destroys) setAsking(restore)
      else await apply(restore)
    },
    onError: failed,
  })
  useBackgroundTask(start.isPending)

  const dialog = asking && (
    <ConfirmDialog
      open
      close={() => setAsking(undefined)}
      title={t.title(last(asking.to.key))}
      text={describeLoss(asking)}
      permanent
      confirmLabel={t.confirm}
      act={() => apply(asking)}
    />
  )

  return {
    /** Makes a version, or an object of a view, the current object. */
    version: (from: Source) => start.mutate(() => planRestore(s3, bucket, from)),
    /** Brings back the last version of a deleted object. */
    deleted: (key: string) => start.mutate(() => planUndelete(s3, bucket, key)),
    busy: start.isPending,
    dialog,
  }
}

function describeLoss({ versioning, destroys }: Restore): string {
  const { IsLatest = false, LastModified, Size = 0 } = destroys ?? {}
  const version = t.version(IsLatest, LastModified ? exactTime(LastModified) : '', bytes(Size))
  return versioning === 'Suspended' ? t.destroys(version) : t.mayDestroy(version)
}
