import { Alert, Button, Modal, Stack, Text } from '@mantine/core'
import { useInfiniteQuery } from '@tanstack/react-query'
import { useEffect, useState } from 'react'
import common from '#text/common'
import text from '#text/cluster'
import type { HealStatus, LostData, LostEntry } from '../../api/schema'
import { usePermissions } from '../../api/permissions'
import { Message } from '../../components/Code'
import { type Column, DataTable } from '../../components/DataTable'
import { bytes, count } from '../../components/format'
import { Failed } from '../../components/State'
import { useSession } from '../../shell/session'

const t = text.lost

const maxEntries = 1000 // after which no further page is requested

const names = (list: LostData[]) => list.map((l) => (l.bucket ? `${l.bucket}/${l.key}` : l.key)).join(', ')

/** Names the objects that healing has found to be lost, and offers the list of their versions. */
export function Lost({ heal: { lost, more_lost: more, written_off: writtenOff } }: { heal: HealStatus }) {
  const mayList = usePermissions(['admin:ListLost'])['admin:ListLost']
  const [listing, setListing] = useState(false)
  const unresolved = !!lost?.length || more
  if (!unresolved && !writtenOff?.length) return null
  return (
    <Alert color={unresolved ? 'red' : 'gray'} title={unresolved ? t.title : t.writtenOff} mb="sm" role="status">
      <Text size="sm">
        {names((unresolved ? lost : writtenOff) ?? [])} {more && t.more}
      </Text>
      {mayList && (
        <Button size="xs" variant="default" mt="xs" onClick={() => setListing(true)}>
          {t.list}
        </Button>
      )}
      {listing && <LostVersions close={() => setListing(false)} />}
    </Alert>
  )
}

const columns: Column<LostEntry>[] = [
  {
    id: 'object',
    title: t.object,
    by: (e) => `${e.bucket}/${e.key}`,
    cell: (e) => (
      <>
        <Text size="sm">{`${e.bucket}/${e.key}`}</Text>
        <span className="o-mono o-dimmed">{e.upload_id ? t.upload(e.upload_id, e.part) : e.version_id}</span>
      </>
    ),
  },
  { id: 'state', title: text.state, by: (e) => e.state ?? '', cell: (e) => t.states[e.state ?? ''] ?? e.state },
  { id: 'size', title: t.size, number: true, wide: true, by: (e) => e.size ?? 0, cell: (e) => (e.size === undefined ? '' : bytes(e.size)) },
]

/** Scans the cluster for unreadable versions while it is open. */
function LostVersions({ close }: { close: () => void }) {
  const { admin } = useSession()
  const { data, error, hasNextPage, isFetching, fetchNextPage } = useInfiniteQuery({
    queryKey: ['lost'],
    initialPageParam: '',
    queryFn: ({ pageParam }) => admin.get('lost', pageParam ? { cursor: pageParam } : {}),
    getNextPageParam: (page) => page.next || undefined,
    staleTime: Infinity,
    gcTime: 0,
  })
  const entries = data?.pages.flatMap((p) => p.entries ?? []) ?? []
  const unknown = [...new Set(data?.pages.flatMap((p) => p.unknown ?? []))]
  const truncated = hasNextPage && entries.length >= maxEntries
  useEffect(() => {
    if (hasNextPage && !isFetching && !error && !truncated) void fetchNextPage()
  }, [data, hasNextPage, isFetching, error, truncated, fetchNextPage])
  return (
    <Modal opened onClose={close} title={t.versions} centered size="xl" closeButtonProps={{ 'aria-label': common.close }}>
      <Stack gap="sm">
        {entries.length > 0 && <DataTable label={t.versions} columns={columns} rows={entries} rowKey={(e) => JSON.stringify(e)} />}
        {unknown.length > 0 && (
          <Alert color="yellow" title={t.incomplete} role="status">
            {unknown.slice(0, 10).join('; ')}
          </Alert>
        )}
        {error ? (
          <Failed error={error} retry={() => void fetchNextPage()} />
        ) : (
          <Text size="sm" c="dimmed" role="status">
            <Message text={(truncated ? t.truncated : !data || hasNextPage ? t.scanning : t.complete)(count(entries.length))} />
          </Text>
        )}
      </Stack>
    </Modal>
  )
}
