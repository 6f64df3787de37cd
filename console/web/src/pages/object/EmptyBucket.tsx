import { Menu, Text } from '@mantine/core'
import { useRef, useState } from 'react'
import text from '#text/buckets'
import objects from '#text/objects'
import uploads from '#text/uploads'
import { useRequireSameBucket } from '../../api/buckets'
import { Failure } from '../../api/failure'
import { readVersioning } from '../../api/objects'
import { arn, usePermissions } from '../../api/permissions'
import { abortForeignUpload, listUploads, type UploadMarkers } from '../../api/multipart'
import { remove } from '../../api/remove'
import type { Task } from '../../api/task'
import { checkingEach, objectsIn, versionsIn, versionsToDelete } from '../../api/walk'
import { count } from '../../components/format'
import { IconTrash, IconUpload } from '../../components/icons'
import { Link, to } from '../../components/router'
import { TaskDialog } from '../../components/TaskDialog'
import { TypeToConfirm } from '../../components/TypeToConfirm'
import { useSession } from '../../shell/session'
import { BucketBadges, useBucketState } from './BucketBadges'
import { CountStatus, useCount } from './Count'
import { useVersioning } from './useVersioning'

const t = text.empty

/** Returns the maintenance tasks that the user may perform on a bucket. */
export function useBucketTasks(bucket: string) {
  const versioning = useVersioning(bucket)
  const readOnly = useBucketState(bucket)?.read_only
  const may = {
    ...usePermissions(['s3:ListBucket', 's3:ListBucketVersions', 's3:ListBucketMultipartUploads'], arn(bucket)),
    ...usePermissions(['s3:DeleteObject', 's3:DeleteObjectVersion'], arn(bucket, '')),
  }
  const mayDeleteObjects = may['s3:ListBucket'] && may['s3:DeleteObject']
  const mayDeleteVersions = may['s3:ListBucketVersions'] && may['s3:DeleteObjectVersion']
  return {
    listUploads: may['s3:ListBucketMultipartUploads'],
    empty: !readOnly && versioning !== undefined && (versioning === 'Unversioned' ? mayDeleteObjects : mayDeleteVersions),
  }
}

/** The menu items for a bucket's maintenance tasks. */
export function BucketTaskItems({ bucket, empty }: { bucket: string; empty: () => void }) {
  const may = useBucketTasks(bucket)
  return (
    <>
      {may.listUploads && (
        <Menu.Item component={Link} href={to('uploads', bucket)} leftSection={<IconUpload size={16} />}>
          {text.incompleteUploads}
        </Menu.Item>
      )}
      {may.empty && (
        <Menu.Item color="red" leftSection={<IconTrash size={16} />} onClick={empty}>
          {t.action}
        </Menu.Item>
      )}
    </>
  )
}

type Props = { bucket: string; close: () => void }

/** Permanently deletes all objects, versions, delete markers and incomplete uploads of a bucket. */
export function EmptyBucket({ bucket, close }: Props) {
  const versioning = useVersioning(bucket, true)
  if (versioning === undefined) return null
  return <EmptyDialog key={versioning} bucket={bucket} close={close} versioned={versioning !== 'Unversioned'} />
}

function EmptyDialog({ bucket, close, versioned }: Props & { versioned: boolean }) {
  const { s3 } = useSession()
  const state = useBucketState(bucket)
  const may = useBucketTasks(bucket)
  const list = (stop: AbortSignal) => (versioned ? versionsIn(s3, bucket, stop) : objectsIn(s3, bucket, [{ key: '', folder: true }], stop))
  const unit = versioned ? t.versions : objects.count.objects
  const counted = useCount(list)
  const [typed, setTyped] = useState('')
  const aborted = useRef(0)

  // Another client can replace the bucket as soon as it is empty, so each listed page is checked before it is deleted.
  const requireConfirmedBucket = useRequireSameBucket(bucket)
  const abortUploads = async (task: Task) => {
    let after: UploadMarkers | undefined
    do {
      const page = await listUploads(s3, bucket, after, task.stop)
      if (page.uploads.length > 0) await requireConfirmedBucket()
      await task.each(page.uploads, async (upload) => {
        const outcome = await abortForeignUpload(s3, bucket, upload)
        if (outcome === 'aborted') aborted.current++
        else task.skip(upload.key, uploads.incomplete[outcome])
      })
      after = page.next
    } while (after)
  }
  const requireConfirmedState = async () => {
    await requireConfirmedBucket()
    if (!versioned && (await readVersioning(s3, bucket)) !== 'Unversioned') throw new Failure('refused', t.versioningChanged)
  }
  const run = async (task: Task) => {
    counted.stop()
    const pages = versioned ? versionsToDelete(s3, bucket, task.stop) : list(task.stop)
    await remove(s3, bucket, checkingEach(pages, requireConfirmedState), task)
    if (may.listUploads) await abortUploads(task)
  }

  return (
    <TaskDialog
      bucket={bucket}
      title={t.title(bucket)}
      confirmLabel={t.action}
      danger
      ready={counted.ready && typed === bucket}
      total={counted.total}
      run={run}
      summary={({ done }) => t.summary(unit(done, count(done)), aborted.current, count(aborted.current))}
      close={close}
    >
      <CountStatus of={counted} unit={unit} />
      <BucketBadges of={state} explain />
      <Text size="sm">
        {versioned ? t.effectOnVersions : t.effect} {may.listUploads ? t.abortsUploads : t.keepsUploads}
      </Text>
      <TypeToConfirm name={bucket} typed={typed} set={setTyped} />
    </TaskDialog>
  )
}
