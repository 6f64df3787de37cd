import { ActionIcon, Paper, Text } from '@mantine/core'
import { useMediaQuery } from '@mantine/hooks'
import { useInfiniteQuery, useQuery, useQueryClient } from '@tanstack/react-query'
import { useMemo, useState } from 'react'
import common from '#text/common'
import text from '#text/uploads'
import { failureOf } from '../api/failure'
import { arn, usePermissions } from '../api/permissions'
import { abortForeignUpload, type IncompleteUpload, listParts, listUploads, type UploadMarkers } from '../api/multipart'
import type { Task } from '../api/task'
import { ago, bytes, count, dateTime } from '../components/format'
import { IconTrash, IconUpload } from '../components/icons'
import { type Cell, VirtualList } from '../components/VirtualList'
import { Page } from '../components/Page'
import { Refresh } from '../components/Refresh'
import { useLocation } from '../components/router'
import { SelectionBar } from '../components/SelectionBar'
import { selectionColumn } from '../components/selectionColumn'
import { failureText, Loaded, EmptyState } from '../components/State'
import { TaskDialog } from '../components/TaskDialog'
import { useSelection } from '../components/useSelection'
import { useSession } from '../shell/session'
import { BucketPath } from './object/Path'

const t = text.incomplete

const idOf = (upload: IncompleteUpload) => `${upload.id} ${upload.key}`

/** The incomplete multipart uploads of a bucket: /uploads/BUCKET. */
export default function IncompleteUploads() {
  const bucket = useLocation().name
  const { s3 } = useSession()
  const queries = useQueryClient()
  const phone = useMediaQuery('(max-width: 48em)', false, { getInitialValueInEffect: false })
  const mayAbort = usePermissions(['s3:AbortMultipartUpload'], arn(bucket, ''))['s3:AbortMultipartUpload']
  const list = useInfiniteQuery({
    queryKey: ['uploads', bucket],
    staleTime: 0,
    initialPageParam: undefined as UploadMarkers | undefined,
    queryFn: ({ pageParam, signal }) => listUploads(s3, bucket, pageParam, signal),
    getNextPageParam: (page) => page.next,
  })
  const { data, hasNextPage, isFetching, isError, fetchNextPage } = list
  const rows = useMemo(() => data?.pages.flatMap((p) => p.uploads) ?? [], [data])
  const more = hasNextPage && !isFetching && !isError ? () => void fetchNextPage() : undefined
  const selection = useSelection(rows, idOf)
  const [aborting, setAborting] = useState<IncompleteUpload[]>()

  const size = (u: IncompleteUpload) => <UploadSize bucket={bucket} upload={u} />
  const age = (u: IncompleteUpload) => (
    <span className="o-dimmed" title={dateTime(u.started)}>
      {u.started && ago(u.started)}
    </span>
  )
  const columns: (Cell<IncompleteUpload> | false)[] = [
    mayAbort && selectionColumn(selection, phone ? '26px' : '36px', (u) => u.key),
    {
      id: 'key',
      title: t.key,
      width: 'minmax(0, 1fr)',
      cell: (u) => (
        <span className="o-entry">
          <span className="o-truncate" title={u.key}>
            {u.key}
          </span>
        </span>
      ),
    },
    !phone && { id: 'size', title: t.size, width: '110px', number: true, cell: size },
    !phone && { id: 'started', title: t.started, width: '150px', cell: age },
    phone && {
      id: 'details',
      title: <div className="o-stacked">{t.sizeAndAge}</div>,
      width: '88px',
      cell: (u) => (
        <div className="o-stacked">
          {size(u)}
          {age(u)}
        </div>
      ),
    },
    mayAbort && {
      id: 'abort',
      title: common.actions,
      hideTitle: true,
      width: phone ? '32px' : '44px',
      cell: (u) => (
        <ActionIcon variant="subtle" color="gray" title={t.abort} aria-label={t.abortOne(u.key)} onClick={() => setAborting([u])}>
          <IconTrash size={16} />
        </ActionIcon>
      ),
    },
  ]

  const abortAll = (task: Task) =>
    task.each(aborting ?? [], async (upload) => {
      const outcome = await abortForeignUpload(s3, bucket, upload)
      if (outcome === 'aborted') task.succeed()
      else task.skip(upload.key, t[outcome])
    })

  return (
    <Page
      title={t.title}
      above={<BucketPath bucket={bucket} />}
      actions={<Refresh reload={() => queries.invalidateQueries({ queryKey: ['uploads', bucket] })} />}
    >
      <Text size="sm" c="dimmed" maw={720}>
        {t.help}
      </Text>
      <Loaded of={list}>
        {() =>
          rows.length === 0 && !hasNextPage ? (
            <EmptyState icon={<IconUpload />} title={t.none} />
          ) : (
            <div>
              <SelectionBar
                status={hasNextPage ? t.moreFollow(count(rows.length)) : t.uploads(rows.length, count(rows.length))}
                selected={selection.selected.length}
                incomplete={hasNextPage}
                actions={[{ label: t.abort, Icon: IconTrash, run: () => setAborting(selection.selected), danger: true }]}
              />
              <Paper withBorder>
                <VirtualList
                  label={t.title}
                  columns={columns.filter((c) => c !== false)}
                  rows={rows}
                  rowKey={idOf}
                  more={more}
                  total={hasNextPage ? undefined : rows.length}
                  selection={mayAbort ? selection : undefined}
                />
              </Paper>
            </div>
          )
        }
      </Loaded>
      {aborting && (
        <TaskDialog
          bucket={bucket}
          title={aborting.length === 1 ? t.abortOne(aborting[0].key) + '?' : t.abortMany(count(aborting.length))}
          confirmLabel={t.abort}
          danger
          total={aborting.length}
          run={abortAll}
          summary={({ done }) => t.aborted(done, count(done))}
          close={() => setAborting(undefined)}
        >
          <Text size="sm">{t.abortEffect}</Text>
        </TaskDialog>
      )}
    </Page>
  )
}

/** Shows the size of an upload's parts. S3 needs a request for each upload, so only the rendered rows send one. */
function UploadSize({ bucket, upload }: { bucket: string; upload: IncompleteUpload }) {
  const { s3 } = useSession()
  const { data, error } = useQuery({
    queryKey: ['uploads', bucket, idOf(upload)],
    queryFn: async ({ signal }) => (await listParts(s3, bucket, upload, signal)).reduce((sum, part) => sum + (part.Size ?? 0), 0),
  })
  if (data !== undefined) return <span>{bytes(data)}</span>
  return (
    <span className="o-dimmed" title={error ? failureText(failureOf(error)).text : undefined}>
      {error ? t.unknownSize : '…'}
    </span>
  )
}
