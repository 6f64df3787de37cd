import { Button, Group, Paper, Text, TextInput } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { useInfiniteQuery, useQuery } from '@tanstack/react-query'
import { useEffect, useMemo, useState } from 'react'
import common from '#text/common'
import objects from '#text/objects'
import t from '#text/rewind'
import { listAsOf } from '../../api/history'
import { arn, usePermissions } from '../../api/permissions'
import { type Entry, listFolder } from '../../api/objects'
import { Form } from '../../components/Form'
import { FileIcon } from '../../components/FileIcon'
import { bytes, count, exactTime, dateTime } from '../../components/format'
import { IconClock, IconFolder, IconRestore, IconSearch, IconWarning } from '../../components/icons'
import { type Cell, VirtualList } from '../../components/VirtualList'
import { Page } from '../../components/Page'
import { navigate, Link, to } from '../../components/router'
import { Failed, Loaded, EmptyState } from '../../components/State'
import { useSession } from '../../shell/session'
import { PastActions } from './PastActions'
import { last, Path } from './Path'
import { RewindDialog, RewindJob } from './Rewind'
import { useRestore } from './useRestore'

/** Formats a time for a datetime-local field. */
const localTime = (time: Date) => new Date(+time - time.getTimezoneOffset() * 60_000).toISOString().slice(0, 19)

/** A button that asks for a time, and opens the folder as it was at that time. */
export function ChooseTime({ bucket, at, time }: { bucket: string; at: string; time?: Date }) {
  const [typed, setTyped] = useState<string>()
  const chosen = new Date(typed ?? '')
  const close = () => setTyped(undefined)
  const browse = () => {
    close()
    navigate(to('objects', bucket, { at, asof: chosen.toISOString() }))
  }
  return (
    <>
      <Button size="xs" variant="default" leftSection={<IconClock size={16} />} onClick={() => setTyped(localTime(time ?? new Date(Date.now() - 3600_000)))}>
        {time ? t.change : t.browse}
      </Button>
      {typed !== undefined && (
        <Form title={t.browse} close={close} confirmLabel={t.show} ready={+chosen <= Date.now()} busy={false} error={undefined} save={browse}>
          <TextInput
            type="datetime-local"
            step={1}
            label={t.time}
            description={t.zone(Intl.DateTimeFormat().resolvedOptions().timeZone)}
            error={+chosen > Date.now() && t.future}
            value={typed}
            onChange={(e) => setTyped(e.currentTarget.value)}
            data-autofocus
          />
        </Form>
      )}
    </>
  )
}

/**
 * Asks the server for the bucket's view at a time. Without a view, the page chooses the versions itself. It also does so for a time with a
 * fraction of a second, which a view would round, and if the request fails, as it does for a bucket of another account.
 */
function useView(bucket: string, asof: string, valid: boolean) {
  const { admin } = useSession()
  const enabled = valid && !/\.\d*[1-9]/.test(asof)
  const { data, isLoading } = useQuery({ queryKey: ['view', bucket, asof], queryFn: () => admin.get('views', { bucket, at: asof }), enabled, gcTime: 0, refetchOnWindowFocus: false })
  return { name: data?.name, whyNone: data?.strict ? data.reason : undefined, isLoading }
}

/** A read-only view of a folder at an earlier time. `asof` is in RFC 3339 format, and is passed to the server unchanged to keep its precision. */
export function PastFolder({ bucket, at, asof }: { bucket: string; at: string; asof: string }) {
  const time = new Date(asof)
  const valid = /^\d{4}-\d\d-\d\dT.+(Z|[+-]\d\d:\d\d)$/.test(asof) && !Number.isNaN(+time)
  const may = usePermissions(['s3:PutObject', 's3:GetObjectVersion'], arn(bucket, at))
  const view = useView(bucket, asof, valid)
  const [restoring, setRestoring] = useState<string>() // the prefix
  return (
    <Page
      title={at ? last(at) : bucket}
      above={<Path bucket={bucket} at={at} asof={asof} />}
      actions={
        <>
          {valid && may['s3:PutObject'] && (
            <Button leftSection={<IconRestore />} onClick={() => setRestoring(at)}>
              {at ? t.restoreFolder : t.restoreBucket}
            </Button>
          )}
          <Button component={Link} href={to('objects', bucket, { at })} variant="default">
            {t.present}
          </Button>
        </>
      }
    >
      {valid ? (
        <>
          <Group className="o-notice" justify="space-between" gap="xs" role="status" aria-label={t.banner}>
            <div>
              <Text size="sm" fw={600}>
                {t.asOf(exactTime(time))}
              </Text>
              {!view.isLoading && <Text size="sm">{view.name ? t.viewName(view.name) : t.limits}</Text>}
              {view.whyNone && <Text size="sm">{t.noView(view.whyNone)}</Text>}
            </div>
            <ChooseTime bucket={bucket} at={at} time={time} />
          </Group>
          {may['s3:PutObject'] && <RewindJob bucket={bucket} />}
          {!view.isLoading && <Listing bucket={bucket} at={at} asof={asof} view={view.name} mayRead={may['s3:GetObjectVersion']} mayRestore={may['s3:PutObject']} restoreFolder={setRestoring} />}
        </>
      ) : (
        <EmptyState icon={<IconWarning />} title={t.invalid}>
          <ChooseTime bucket={bucket} at={at} />
        </EmptyState>
      )}
      {restoring !== undefined && <RewindDialog bucket={bucket} prefix={restoring} asof={asof} close={() => setRestoring(undefined)} />}
    </Page>
  )
}

type ListingProps = { bucket: string; at: string; asof: string; view?: string; mayRead: boolean; mayRestore: boolean; restoreFolder: (prefix: string) => void }

function Listing({ bucket, at, asof, view, mayRead, mayRestore, restoreFolder }: ListingProps) {
  const session = useSession()
  const { s3 } = session
  const [typed, setTyped] = useState('')
  const [nameFilter] = useDebouncedValue(typed, 250)
  const list = useInfiniteQuery({
    queryKey: ['folder', view ?? bucket, at + nameFilter, asof],
    initialPageParam: undefined as string | undefined,
    queryFn: ({ pageParam }) => (view ? listFolder(s3, view, at + nameFilter, pageParam) : listAsOf(session, bucket, at + nameFilter, asof, pageParam)),
    getNextPageParam: (page) => page.next,
    refetchOnWindowFocus: false, // A refetch reads all loaded pages again.
  })
  const rows = useMemo(() => list.data?.pages.flatMap((p) => p.entries) ?? [], [list.data])
  const { data, hasNextPage, isFetching, isFetchNextPageError, fetchNextPage } = list
  // A page can add no rows, so each new page makes a new function, which makes the list check again whether it needs more.
  const more = useMemo(
    () => (data && hasNextPage && !isFetching && !isFetchNextPageError ? () => void fetchNextPage() : undefined),
    [data, hasNextPage, isFetching, isFetchNextPageError, fetchNextPage],
  )
  useEffect(() => {
    if (rows.length === 0) more?.()
  }, [rows.length, more])

  const source = view ?? bucket
  const restoreFile = useRestore(bucket)
  const restoreOf = ({ key, folder, version, since, etag, modified }: Entry) => {
    if (!mayRestore || since === 'unchanged') return undefined
    return folder ? () => restoreFolder(key) : () => restoreFile.version({ bucket: source, key, version, etag, modified })
  }

  const name = (r: Entry) => (
    <>
      {r.folder ? <IconFolder /> : <FileIcon name={r.key} />}
      <span className="o-truncate" title={r.key}>
        {r.key.slice(at.length).replace(/\/$/, '') || '/'}
      </span>
    </>
  )
  const columns: Cell<Entry>[] = [
    {
      id: 'name',
      title: objects.name,
      width: 'minmax(0, 1fr)',
      cell: (r) =>
        r.folder ? (
          <Link className="o-entry" data-folder href={to('objects', bucket, { at: r.key, asof })}>
            {name(r)}
          </Link>
        ) : (
          <span className="o-entry">{name(r)}</span>
        ),
    },
    { id: 'size', title: objects.size, width: '90px', number: true, cell: (r) => (r.size === undefined ? '' : bytes(r.size)) },
    { id: 'modified', title: objects.modified, width: '190px', wide: true, cell: (r) => <Text span size="sm" c="dimmed">{dateTime(r.modified)}</Text> },
    { id: 'since', title: t.since, width: '190px', wide: true, cell: (r) => r.since && <Text span size="sm" c={r.since === 'unchanged' || r.since === 'same' ? 'dimmed' : undefined}>{t.statuses[r.since]}</Text> },
    {
      id: 'do',
      title: common.actions,
      hideTitle: true,
      width: '80px',
      // Only a view can provide a folder as a ZIP file.
      cell: (r) => mayRead && (view || !r.folder) && <PastActions source={source} entry={r} restore={restoreOf(r)} restoring={restoreFile.busy} />,
    },
  ]
  return (
    <>
      <TextInput size="sm" w={{ base: '100%', xs: 320 }} leftSection={<IconSearch size={16} />} placeholder={t.find} aria-label={t.find} value={typed} onChange={(e) => setTyped(e.currentTarget.value)} spellCheck={false} autoCapitalize="none" />
      <Loaded of={list}>
        {() =>
          rows.length === 0 && !hasNextPage ? (
            <EmptyState icon={<IconFolder />} title={nameFilter ? objects.noPrefixMatch(nameFilter) : t.empty} />
          ) : (
            <div>
              {rows.length > 0 && (
                <Paper withBorder>
                  <VirtualList label={objects.inFolder(at || bucket)} columns={view ? columns.filter((c) => c.id !== 'since') : columns} rows={rows} rowKey={(r) => r.key} more={more} total={hasNextPage ? undefined : rows.length} />
                </Paper>
              )}
              {isFetchNextPageError ? (
                <Failed error={list.error} retry={() => void fetchNextPage()} />
              ) : (
                <Text size="xs" c="dimmed" mt={6} role="status">
                  {!hasNextPage ? objects.entries(rows.length, count(rows.length)) : isFetching ? t.searching : objects.moreFollow(count(rows.length))}
                </Text>
              )}
            </div>
          )
        }
      </Loaded>
      {restoreFile.dialog}
    </>
  )
}
