import { ActionIcon, Badge, Button, Group, Menu, Paper, Switch, Text, TextInput } from '@mantine/core'
import { useDebouncedValue, useMediaQuery } from '@mantine/hooks'
import { useInfiniteQuery, useQueryClient } from '@tanstack/react-query'
import { type DragEvent, useCallback, useEffect, useMemo, useRef, useState } from 'react'
import common from '#text/common'
import t from '#text/objects'
import { useRequireSameBucket } from '../api/buckets'
import { arn, usePermissions } from '../api/permissions'
import { failureOf } from '../api/failure'
import { type Entry, hasDotSegment, listFolder, listWithDeleted } from '../api/objects'
import type { Conditions } from '../api/search'
import { FileIcon } from '../components/FileIcon'
import { Form } from '../components/Form'
import { ago, bytes, count, dateTime } from '../components/format'
import { IconBucket, IconDownload, IconFile, IconFolder, IconPlus, IconRestore, IconSearch, IconSettings, IconUpload } from '../components/icons'
import { type Cell, VirtualList } from '../components/VirtualList'
import { failed } from '../components/notices'
import { Page } from '../components/Page'
import { Refresh } from '../components/Refresh'
import { navigate, Link, to, useLocation } from '../components/router'
import { selectionColumn } from '../components/selectionColumn'
import { Failed, Loaded, EmptyState } from '../components/State'
import { useAction } from '../components/useAction'
import { useSelection } from '../components/useSelection'
import { useSession, useUploads } from '../shell/session'
import { type Action, ActionDialog } from './object/ActionDialog'
import { BucketBadges, useBucketState } from './object/BucketBadges'
import { download, downloadFolder } from './object/download'
import { EntryMenu, FolderMenu } from './object/EntryMenu'
import { ChooseTime, PastFolder } from './object/History'
import { isListingOrder, type Order, shorten, SortButton, sortEntries } from './object/order'
import { ObjectPanel } from './object/Panel'
import { last, Path } from './object/Path'
import { conditionsOf, type Fields, noFields, SearchDialog, SearchStatus, useSearch } from './object/Search'
import { Selection } from './object/Selection'
import { useLandInFolder } from './object/useLandInFolder'
import { useRestore } from './object/useRestore'
import { useShowsVersions } from './object/useVersioning'
import { TablesButton } from './tables/TablesButton'

const loadStep = 20_000 // rows that "Load more" adds to a sorted list
const phoneNameLength = 44 // characters that fit in two lines

const keyOf = (entry: Entry) => entry.key

/**
 * The contents of a bucket, folder by folder: /objects/BUCKET?at=FOLDER/&key=KEY. With deleted=1, it includes deleted objects. With
 * asof=TIME, it shows the folder as it was at that time.
 */
export default function Objects() {
  const { name: bucket, query } = useLocation()
  const at = query.get('at') ?? ''
  const key = query.get('key') ?? undefined
  const asof = query.get('asof')
  useLandInFolder(bucket, at, !key && !asof)
  useRequireSameBucket(bucket)
  if (asof) return <PastFolder key={bucket + '/' + at} bucket={bucket} at={at} asof={asof} />
  return <Folder key={bucket + '/' + at} bucket={bucket} at={at} open={key} showDeleted={query.get('deleted') === '1'} />
}

function Folder({ bucket, at, open, showDeleted }: { bucket: string; at: string; open?: string; showDeleted: boolean }) {
  const { s3, admin } = useSession()
  const queryClient = useQueryClient()
  const phone = useMediaQuery('(max-width: 48em)', false, { getInitialValueInEffect: false })
  const state = useBucketState(bucket)
  const may = usePermissions(['s3:PutObject', 's3:DeleteObject', 's3:GetObject', 's3:GetObjectVersion', 's3:GetObjectTagging', 's3:PutObjectTagging'], arn(bucket, at))
  if (state?.read_only) for (const action of ['s3:PutObject', 's3:DeleteObject', 's3:PutObjectTagging'] as const) may[action] = false
  const mayUndelete = may['s3:PutObject'] && may['s3:GetObjectVersion']
  const maySeeSettings = usePermissions(['s3:GetBucketVersioning'], arn(bucket))['s3:GetBucketVersioning']
  const versioned = useShowsVersions(bucket)
  const deleted = showDeleted && versioned
  const deletedParameter = showDeleted ? '1' : undefined
  const address = (folder: string, key?: string) => to('objects', bucket, { at: folder, key, deleted: deletedParameter })
  const [typed, setTyped] = useState('')
  const [nameFilter] = useDebouncedValue(typed, 250)
  const [filters, setFilters] = useState(noFields)
  const [editingFilters, setEditingFilters] = useState(false)
  const [conditions, setConditions] = useState<Conditions>()
  const search = useSearch(bucket, at, conditions)
  const prefix = at + nameFilter
  const list = useInfiniteQuery({
    queryKey: ['folder', bucket, prefix, deleted],
    enabled: !conditions,
    initialPageParam: undefined as string | undefined,
    queryFn: ({ pageParam }) => (deleted ? listWithDeleted : listFolder)(s3, bucket, prefix, pageParam),
    getNextPageParam: (page) => page.next,
    placeholderData: (before) => before,
  })
  const listed = useMemo(() => list.data?.pages.flatMap((p) => p.entries) ?? [], [list.data])
  const [order, setOrder] = useState<Order>({ by: 'name', descending: false })
  const entries = conditions ? search.entries : listed
  const rows = useMemo(() => sortEntries(entries, order), [entries, order])
  const { data: pages, hasNextPage, isFetchingNextPage, isFetchNextPageError, fetchNextPage } = list
  const more = useMemo(
    () => (pages && !conditions && hasNextPage && !isFetchingNextPage && !isFetchNextPageError ? () => void fetchNextPage() : undefined),
    [pages, conditions, hasNextPage, isFetchingNextPage, isFetchNextPageError, fetchNextPage],
  )
  const incomplete = conditions ? !search.complete : hasNextPage
  const [wanted, setWanted] = useState(1) // A page of versions may have no entry that is shown.
  useEffect(() => {
    if (listed.length < wanted) more?.()
  }, [listed.length, wanted, more])

  const noBucket = list.isError && failureOf(list.error).code === 'NoSuchBucket'
  const denied = list.isError && failureOf(list.error).kind === 'denied'
  // A catalog keeps its state in this folder. A user who cannot list the bucket may still have access to some tables.
  const mayHaveTables = !at && (list.isError || listed.some((r) => r.key === '.iceberg/'))

  // Actions apply only to rows that are shown, so another filter or search starts with an empty selection.
  const selectable = useMemo(() => rows.filter((r) => !r.deleted), [rows])
  const selection = useSelection(selectable, keyOf)
  const { selected } = selection
  const view = conditions ?? nameFilter
  useEffect(() => {
    selection.setAll(false)
    setWanted(1)
  }, [view])
  const refresh = () => {
    void queryClient.resetQueries({ queryKey: ['search', bucket] })
    return Promise.all(['folder', 'versioning', 'shownBucket'].map((key) => queryClient.invalidateQueries({ queryKey: [key, bucket] })))
  }
  const [action, setAction] = useState<Action>()
  const allowed = {
    share: may['s3:GetObject'],
    copy: may['s3:GetObject'],
    rename: may['s3:GetObject'] && may['s3:PutObject'] && may['s3:DeleteObject'],
    move: may['s3:GetObject'] && may['s3:DeleteObject'],
    size: true, // The folder's parent was listed.
    restore: versioned && mayUndelete,
    download: may['s3:GetObject'],
    tag: may['s3:GetObjectTagging'] && may['s3:PutObjectTagging'],
    delete: may['s3:DeleteObject'],
  }
  const restoreFolder = () => setAction({ kind: 'restore', entries: [{ key: at, folder: true }] })
  const maySelect = allowed.download || allowed.tag || allowed.delete
  const zip = useAction({ mutationFn: ({ folder, keys }: { folder: string; keys?: string[] }) => downloadFolder(admin, bucket, folder, keys), onError: failed })
  const zipping = zip.isPending ? zip.variables.folder : undefined
  const downloadEntry = (r: Entry) => (r.folder ? zip.mutate({ folder: r.key }) : void download(s3, bucket, r.key).catch(failed))
  const wholeFolder = !conditions && !nameFilter
  const downloadSelected = () => {
    const everything = selection.whole || (wholeFolder && !incomplete && !list.isPlaceholderData && selected.length === selectable.length)
    if (selected.length === 1 && !selection.whole) downloadEntry(selected[0])
    else zip.mutate({ folder: at, keys: everything ? undefined : selected.map((r) => r.key) })
  }
  const restore = useRestore(bucket)

  const columns = useMemo(() => {
    const nameOf = (r: Entry) => r.key.slice(at.length).replace(/\/$/, '') || '/'
    const title = (by: Order['by']) => <SortButton by={by} order={order} set={setOrder} />
    const sorted = (...by: Order['by'][]) => (by.includes(order.by) ? (order.descending ? 'descending' : 'ascending') : undefined)
    const size = (r: Entry) => (r.size === undefined ? '' : bytes(r.size))
    const modified = (r: Entry) => r.modified && <span className="o-dimmed" title={dateTime(r.modified)}>{ago(r.modified)}</span>
    const all: (Cell<Entry> | false)[] = [
      maySelect && selectionColumn(selection, phone ? '26px' : '36px', (r) => (r.deleted ? undefined : nameOf(r))),
      {
        id: 'name',
        title: title('name'),
        sorted: sorted('name'),
        width: 'minmax(0, 1fr)',
        cell: (r, i) => (
          <Link className="o-entry" data-folder={r.folder} data-deleted={!!r.deleted} href={r.folder ? address(r.key) : address(at, r.key)}>
            {r.folder ? <IconFolder /> : <FileIcon name={r.key} />}
            <span className="o-truncate" title={r.key}>
              {phone ? shorten(nameOf(r), [rows[i - 1], rows[i + 1]].filter(Boolean).map(nameOf), phoneNameLength) : nameOf(r)}
            </span>
            {r.deleted && (
              <Badge size="sm" variant="light" color="gray" tt="none" flex="none">
                {t.deleted}
              </Badge>
            )}
          </Link>
        ),
      },
      !phone && { id: 'size', title: title('size'), sorted: sorted('size'), width: '90px', number: true, cell: size },
      !phone && { id: 'modified', title: title('modified'), sorted: sorted('modified'), width: '150px', cell: modified },
      phone && {
        id: 'details',
        title: <div className="o-stacked">{title('size')}{title('modified')}</div>,
        sorted: sorted('size', 'modified'),
        width: '88px',
        cell: (r) => <div className="o-stacked"><span>{size(r)}</span>{modified(r)}</div>,
      },
      {
        id: 'do',
        title: common.actions,
        hideTitle: true,
        width: phone ? '32px' : '72px',
        cell: (r) =>
          r.deleted && !r.folder
            ? mayUndelete && (
                <ActionIcon
                  variant="subtle"
                  color="gray"
                  title={t.undelete}
                  aria-label={t.undeleteOne(last(r.key))}
                  disabled={restore.busy}
                  onClick={() => restore.deleted(r.key)}
                >
                  <IconRestore size={16} />
                </ActionIcon>
              )
            : (
                <Group gap={2} wrap="nowrap" justify="flex-end">
                  {allowed.download && !phone && !r.deleted && (
                    <ActionIcon
                      variant="subtle"
                      color="gray"
                      title={r.folder ? t.downloadFolder : t.download}
                      aria-label={t.downloadOne(last(r.key))}
                      loading={zipping === r.key}
                      onClick={() => downloadEntry(r)}
                    >
                      <IconDownload size={16} />
                    </ActionIcon>
                  )}
                  <EntryMenu
                    name={last(r.key)}
                    entry={r}
                    allowed={allowed}
                    open={setAction}
                    download={allowed.download && phone && !r.deleted ? () => downloadEntry(r) : undefined}
                  />
                </Group>
              ),
      },
    ]
    return all.filter((c) => c !== false)
  }, [...Object.values(allowed), mayUndelete, restore.busy, zipping, selection, rows, order, phone, bucket, at, showDeleted])

  const startSearch = (fields: Fields) => {
    const next = conditionsOf(fields)
    setTyped(fields.name)
    setFilters(fields)
    setEditingFilters(false)
    setConditions(Object.keys(next).length > 0 ? next : undefined)
    if (conditions) void queryClient.resetQueries({ queryKey: ['search', bucket, at, next], exact: true })
  }

  /** Opens a folder or an object whose path was typed, and searches for any other text. */
  const submit = async () => {
    const searchForText = () => startSearch({ ...filters, name: typed })
    if (!typed.includes('/') || /[*?]/.test(typed)) return searchForText()

    const path = typed.startsWith('/') ? typed.slice(1) : at + typed
    const folder = path.slice(0, path.lastIndexOf('/') + 1)
    if (path === folder) return navigate(address(folder))

    // If the listing fails, the user may still be allowed to read the object.
    const matches = await (deleted ? listWithDeleted : listFolder)(s3, bucket, path).catch(() => undefined)
    const isListed = (key: string) => matches?.entries.some((e) => e.key === key)
    if (!matches || isListed(path)) navigate(address(folder, path))
    else if (isListed(path + '/')) navigate(address(path + '/'))
    else searchForText()
  }

  const sortedInPart = incomplete && !isListingOrder(order)
  const loadsOnScroll = !conditions && hasNextPage && !sortedInPart
  const status = loadsOnScroll ? t.moreFollow(count(rows.length)) : t.entries(rows.length, count(rows.length))
  const table = (
    <div>
      {sortedInPart && (
        <Group gap="xs" mb="sm">
          <Text size="sm" role="status">
            {t.partlySorted(count(rows.length))}
          </Text>
          {!conditions && (
            <Button size="compact-xs" variant="default" loading={isFetchingNextPage} onClick={() => setWanted(rows.length + loadStep)}>
              {t.loadMore}
            </Button>
          )}
        </Group>
      )}
      <Selection
        status={status}
        selection={selection}
        folder={wholeFolder ? at : undefined}
        incomplete={incomplete}
        allowed={allowed}
        open={setAction}
        download={downloadSelected}
        downloading={zip.isPending}
      />
      <Paper withBorder>
        <VirtualList
          label={conditions ? t.search.results : t.inFolder(at || bucket)}
          columns={columns}
          rows={rows}
          rowKey={keyOf}
          more={sortedInPart ? undefined : more} // New rows would move the sorted rows while the user scrolls.
          total={incomplete ? undefined : rows.length}
          selection={maySelect ? selection : undefined}
          highlighted={(r) => r.key === open}
        />
      </Paper>
      {!conditions && isFetchNextPageError && <Failed error={list.error} retry={() => void fetchNextPage()} />}
    </div>
  )

  return (
    <Drop bucket={bucket} at={at} may={may['s3:PutObject']}>
      <Page
        title={at ? last(at) : bucket}
        above={<Path bucket={bucket} at={at} deleted={deletedParameter} />}
        actions={
          !noBucket && <>
            {/* The buttons are aligned to the right. Those that depend on the listing come first, so that a response never moves the others. */}
            {mayHaveTables && <TablesButton bucket={bucket} />}
            {deleted && !conditions && allowed.restore && (
              <Button variant="default" leftSection={<IconRestore />} onClick={restoreFolder}>
                {t.transfer.restoreFolder}
              </Button>
            )}
            {allowed.download && !deleted && wholeFolder && rows.length > 0 && (
              <Button variant="default" leftSection={<IconDownload />} loading={zipping === at} onClick={() => zip.mutate({ folder: at })}>
                {t.downloadFolder}
              </Button>
            )}
            {!at && maySeeSettings && (
              <Button component={Link} href={to('settings', bucket)} variant="default" leftSection={<IconSettings />}>
                {t.settings}
              </Button>
            )}
            {may['s3:PutObject'] && <Add bucket={bucket} at={at} openFolder={(folder) => navigate(address(folder))} />}
            <FolderMenu bucket={bucket} at={at} mayList={!denied} open={setAction} />
          </>
        }
      >
        <BucketBadges of={state} explain />
        <Group gap="sm" justify="space-between">
          <Group gap="xs" wrap="nowrap" w={{ base: '100%', xs: 520 }}>
            <TextInput
              size="sm"
              className="o-grow"
              leftSection={!phone && <IconSearch size={16} />}
              placeholder={t.find}
              aria-label={t.findHow}
              title={t.findHow}
              value={typed}
              onChange={(e) => {
                setTyped(e.currentTarget.value)
                if (!e.currentTarget.value) startSearch({ ...filters, name: '' })
              }}
              onKeyDown={(e) => e.key === 'Enter' && void submit()}
              enterKeyHint="search"
              spellCheck={false}
              autoCapitalize="none"
            />
            <Button variant="default" px="sm" onClick={() => (typed.trim() ? startSearch({ ...filters, name: typed }) : setEditingFilters(true))}>
              {t.search.start}
            </Button>
            <Button variant="default" px="sm" onClick={() => setEditingFilters(true)}>
              {t.search.filters}
            </Button>
            <Refresh reload={refresh} />
          </Group>
          {versioned && !conditions && (
            <Group gap="md">
              <ChooseTime bucket={bucket} at={at} />
              <Switch
                size="sm"
                label={t.showDeleted}
                checked={deleted}
                onChange={(e) => navigate(to('objects', bucket, { at, deleted: e.currentTarget.checked ? '1' : undefined }), true)}
              />
            </Group>
          )}
        </Group>
        {conditions && <SearchStatus search={search} conditions={conditions} close={() => startSearch(noFields)} />}
        {wholeFolder && denied && <Text size="sm">{t.deniedHint}</Text>}
        {noBucket ? (
          <EmptyState icon={<IconBucket />} title={t.noBucket(bucket)} text={t.noBucketWhy}>
            <Button component={Link} href={to('buckets')} variant="default">
              {t.toBuckets}
            </Button>
          </EmptyState>
        ) : conditions ? (
          rows.length > 0 ? table : search.complete && <EmptyState icon={<IconSearch />} title={t.search.nothing} text={t.search.nothingWhy} />
        ) : <Loaded of={list}>
          {() =>
            rows.length > 0 ? (
              table
            ) : hasNextPage ? (
              <Text c="dimmed">{common.loading}</Text>
            ) : nameFilter ? (
              <EmptyState icon={<IconSearch />} title={t.noPrefixMatch(nameFilter)} text={t.noPrefixMatchWhy} />
            ) : (
              <EmptyState icon={<IconFolder />} title={t.empty} text={[may['s3:PutObject'] && t.emptyDrop, versioned && !deleted && t.emptyVersioned].filter(Boolean).join(' ')} />
            )
          }
        </Loaded>}
      </Page>
      {editingFilters && <SearchDialog initial={{ ...filters, name: typed }} search={startSearch} close={() => setEditingFilters(false)} />}
      {action && (
        <ActionDialog action={action} bucket={bucket} at={at} close={() => setAction(undefined)} deselect={() => selection.setAll(false)} />
      )}
      {restore.dialog}
      {open !== undefined && (
        <ObjectPanel key={open} bucket={bucket} name={open} versioned={versioned} close={() => navigate(address(at))} />
      )}
    </Drop>
  )
}

/** The controls for adding objects, as an alternative to drag and drop. */
function Add({ bucket, at, openFolder }: { bucket: string; at: string; openFolder: (folder: string) => void }) {
  const uploads = useUploads()
  const files = useRef<HTMLInputElement>(null)
  const folder = useRef<HTMLInputElement>(null)
  const [creating, setCreating] = useState(false)
  const take = (input: HTMLInputElement) => {
    uploads.add(
      bucket,
      [...(input.files ?? [])].map((file) => ({ key: at + (file.webkitRelativePath || file.name), file })),
    )
    input.value = ''
  }
  return (
    <>
      <input ref={files} type="file" multiple hidden aria-label={t.files} onChange={(e) => take(e.currentTarget)} />
      <input ref={folder} type="file" hidden aria-label={t.folder} {...{ webkitdirectory: '' }} onChange={(e) => take(e.currentTarget)} />
      <Menu position="bottom-end">
        <Menu.Target>
          <Button leftSection={<IconUpload />}>{t.upload}</Button>
        </Menu.Target>
        <Menu.Dropdown>
          <Menu.Item leftSection={<IconFile size={16} />} onClick={() => files.current?.click()}>
            {t.files}
          </Menu.Item>
          <Menu.Item leftSection={<IconFolder size={16} />} onClick={() => folder.current?.click()}>
            {t.folder}
          </Menu.Item>
          <Menu.Divider />
          <Menu.Item leftSection={<IconPlus size={16} />} onClick={() => setCreating(true)}>
            {t.newFolder}
          </Menu.Item>
        </Menu.Dropdown>
      </Menu>
      {creating && <NewFolder close={() => setCreating(false)} create={(name) => openFolder(at + name + '/')} />}
    </>
  )
}

/** A folder is only a key prefix: it exists once it contains an object. */
function NewFolder({ close, create }: { close: () => void; create: (name: string) => void }) {
  const [typed, setTyped] = useState('')
  const name = typed.replace(/^[\s/]+|[\s/]+$/g, '')
  const dotted = hasDotSegment(name)
  const save = () => {
    close()
    create(name)
  }
  return (
    <Form title={t.newFolder} close={close} confirmLabel={t.openIt} ready={!!name && !dotted} busy={false} error={undefined} save={save}>
      <TextInput
        label={t.name}
        description={t.newFolderWhy}
        error={dotted && t.dotSegment}
        value={typed}
        onChange={(e) => setTyped(e.currentTarget.value)}
        data-autofocus
        autoComplete="off"
      />
    </Form>
  )
}

/** Accepts files and folders that are dropped on the page. */
function Drop({ bucket, at, may, children }: { bucket: string; at: string; may: boolean; children: React.ReactNode }) {
  const uploads = useUploads()
  const [over, setOver] = useState(false)
  const isFiles = (e: DragEvent) => may && e.dataTransfer.types.includes('Files')
  const drop = useCallback(
    async (e: DragEvent) => {
      e.preventDefault()
      setOver(false)
      const found: { key: string; file: File }[] = []
      // The entries are valid only during the event, so collect all of them before reading any.
      const dropped = [...e.dataTransfer.items].map((i) => i.webkitGetAsEntry()).filter((x) => x !== null)
      try {
        for (const entry of dropped) await collectFiles(entry, at, found)
        uploads.add(bucket, found)
      } catch (error) {
        failed(error)
      }
    },
    [uploads, bucket, at],
  )
  return (
    <div
      className="o-drop"
      data-over={over || undefined}
      data-hint={t.dropHere}
      onDragOver={(e) => {
        if (!isFiles(e)) return
        e.preventDefault()
        setOver(true)
      }}
      onDragLeave={(e) => !e.currentTarget.contains(e.relatedTarget as Node) && setOver(false)}
      onDrop={(e) => isFiles(e) && void drop(e)}
    >
      {children}
    </div>
  )
}

async function collectFiles(entry: FileSystemEntry, at: string, found: { key: string; file: File }[]): Promise<void> {
  if (entry.isFile) {
    found.push({ key: at + entry.name, file: await new Promise<File>((resolve, reject) => (entry as FileSystemFileEntry).file(resolve, reject)) })
    return
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader()
  for (;;) {
    const batch = await new Promise<FileSystemEntry[]>((resolve, reject) => reader.readEntries(resolve, reject)) // 100 at a time
    if (batch.length === 0) return
    for (const e of batch) await collectFiles(e, at + entry.name + '/', found)
  }
}
