import { ActionIcon, Badge, Button, Checkbox, Group, Menu, Modal, Paper, Stack, Switch, Text, TextInput } from '@mantine/core'
import { useDebouncedValue, useMediaQuery } from '@mantine/hooks'
import { GetBucketVersioningCommand } from '@aws-sdk/client-s3'
import { useInfiniteQuery, useMutation, useQuery, useQueryClient } from '@tanstack/react-query'
import { type DragEvent, useCallback, useEffect, useMemo, useRef, useState } from 'react'
import common from '#text/common'
import t from '#text/objects'
import { arn, useMay } from '../calls/may'
import { failureOf } from '../calls/failure'
import { bringBack, type Entry, listFolder, listWithDeleted } from '../calls/objects'
import type { Conditions } from '../calls/search'
import { ago, bytes, count, when } from '../parts/format'
import { IconBucket, IconDownload, IconFile, IconFolder, IconPlus, IconRestore, IconSearch, IconSettings, IconUpload } from '../parts/icons'
import { type Cell, LongList } from '../parts/LongList'
import { done, failed } from '../parts/notices'
import { Page } from '../parts/Page'
import { go, Link, to, usePlace } from '../parts/router'
import { Failed, Loaded, Nothing } from '../parts/State'
import { useSession, useUploads } from '../shell/session'
import { BucketMarks, useBucketState } from './object/BucketMarks'
import { download, downloadFolder } from './object/download'
import { EntryMenu } from './object/EntryMenu'
import { ChooseTime, PastFolder } from './object/History'
import { isListingOrder, type Order, shorten, SortButton, sortEntries } from './object/order'
import { ObjectPanel } from './object/Panel'
import { last, Path } from './object/Path'
import { conditionsOf, type Fields, noFields, SearchDialog, SearchStatus, useSearch } from './object/Search'
import { Selection } from './object/Selection'
import { type Action, ActionDialog } from './object/Transfer'
import { TablesButton } from './tables/TablesButton'

const loadStep = 20_000 // rows that "Load more" adds to a sorted list
const phoneNameLength = 44 // characters that fit in two lines

/** What is in a bucket, folder by folder: /objects/BUCKET?at=FOLDER/&key=KEY. With asof=TIME, it shows the folder as it was at that time. */
export default function Objects() {
  const { name: bucket, query } = usePlace()
  const at = query.get('at') ?? ''
  const key = query.get('key') ?? undefined
  const asof = query.get('asof')
  if (asof) return <PastFolder key={bucket + '/' + at} bucket={bucket} at={at} asof={asof} />
  return <Folder key={bucket + '/' + at} bucket={bucket} at={at} open={key} />
}

function Folder({ bucket, at, open }: { bucket: string; at: string; open?: string }) {
  const { s3, admin } = useSession()
  const answers = useQueryClient()
  const phone = useMediaQuery('(max-width: 48em)', false, { getInitialValueInEffect: false })
  const state = useBucketState(bucket)
  const may = useMay(['s3:PutObject', 's3:DeleteObject', 's3:GetObject', 's3:DeleteObjectVersion', 's3:GetObjectTagging', 's3:PutObjectTagging'], arn(bucket, at))
  if (state?.read_only) for (const action of ['s3:PutObject', 's3:DeleteObject', 's3:DeleteObjectVersion', 's3:PutObjectTagging'] as const) may[action] = false
  const mayList = useMay(['s3:ListBucketVersions', 's3:GetBucketVersioning'], arn(bucket))
  const versioning = useQuery({
    queryKey: ['versioning', bucket],
    enabled: mayList['s3:GetBucketVersioning'],
    staleTime: 60_000,
    queryFn: async () => (await s3.send(new GetBucketVersioningCommand({ Bucket: bucket }))).Status ?? '',
  })
  const keeps = !!versioning.data && mayList['s3:ListBucketVersions']
  const [deleted, setDeleted] = useState(false)
  const [typed, setTyped] = useState('')
  const [like] = useDebouncedValue(typed, 250)
  const [filters, setFilters] = useState(noFields)
  const [editingFilters, setEditingFilters] = useState(false)
  const [conditions, setConditions] = useState<Conditions>()
  const search = useSearch(bucket, at, conditions)
  const prefix = at + like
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
  // A catalog keeps its state in this folder. A user who cannot list the bucket may still have access to some tables.
  const mayHaveTables = !at && (list.isError || listed.some((r) => r.key === '.iceberg/'))

  const [chosen, setChosen] = useState<ReadonlySet<string>>(new Set())
  // Actions apply only to rows that are shown, so another filter or search starts with an empty selection.
  const selectable = useMemo(() => rows.filter((r) => !r.deletedBy), [rows])
  const selected = useMemo(() => selectable.filter((r) => chosen.has(r.key)), [selectable, chosen])
  const view = conditions ?? like
  useEffect(() => {
    setChosen(new Set())
    setWanted(1)
  }, [view])
  const choose = (key: string, on: boolean) =>
    setChosen((all) => {
      const next = new Set(all)
      if (on) next.add(key)
      else next.delete(key)
      return next
    })
  const refresh = () => {
    void answers.resetQueries({ queryKey: ['search', bucket] })
    return answers.invalidateQueries({ queryKey: ['folder', bucket] })
  }
  const afterDeletion = () => refresh().then(() => setChosen(new Set()))
  const [action, setAction] = useState<Action>()
  const allowed = {
    copy: may['s3:GetObject'],
    rename: may['s3:GetObject'] && may['s3:PutObject'] && may['s3:DeleteObject'],
    restore: keeps && may['s3:DeleteObjectVersion'],
    download: may['s3:GetObject'],
    tag: may['s3:GetObjectTagging'] && may['s3:PutObjectTagging'],
    delete: may['s3:DeleteObject'],
  }
  const zip = useMutation({ mutationFn: ({ folder, keys }: { folder: string; keys?: string[] }) => downloadFolder(admin, bucket, folder, keys), onError: failed })
  const zipping = zip.isPending ? zip.variables.folder : undefined
  const downloadEntry = (r: Entry) => (r.folder ? zip.mutate({ folder: r.key }) : void download(s3, bucket, r.key).catch(failed))
  const wholeFolder = !conditions && !like
  const everything = wholeFolder && !incomplete && !list.isPlaceholderData && selected.length === selectable.length
  const selectedKeys = everything ? [] : selected.map((r) => r.key) // A ZIP file without keys has the whole folder.
  const downloadSelected = () => (selected.length === 1 ? downloadEntry(selected[0]) : zip.mutate({ folder: at, keys: selectedKeys }))

  const columns = useMemo(() => {
    const nameOf = (r: Entry) => r.key.slice(at.length).replace(/\/$/, '') || '/'
    const title = (by: Order['by']) => <SortButton by={by} order={order} set={setOrder} />
    const sorted = (...by: Order['by'][]) => (by.includes(order.by) ? (order.descending ? 'descending' : 'ascending') : undefined)
    const size = (r: Entry) => (r.size === undefined ? '' : bytes(r.size))
    const modified = (r: Entry) => r.modified && <span className="o-was" title={when(r.modified)}>{ago(r.modified)}</span>
    const all: (Cell<Entry> | false)[] = [
      (allowed.download || allowed.tag || allowed.delete) && {
        id: 'choose',
        title: (
          <Checkbox
            size="xs"
            aria-label={t.chooseAll}
            checked={selected.length > 0 && selected.length === selectable.length}
            indeterminate={selected.length > 0 && selected.length < selectable.length}
            onChange={(e) => setChosen(new Set(e.currentTarget.checked ? selectable.map((r) => r.key) : []))}
          />
        ),
        width: phone ? '26px' : '36px',
        cell: (r) => !r.deletedBy && <Checkbox size="xs" aria-label={t.choose(nameOf(r))} checked={chosen.has(r.key)} onChange={(e) => choose(r.key, e.currentTarget.checked)} />,
      },
      {
        id: 'name',
        title: title('name'),
        sorted: sorted('name'),
        width: 'minmax(0, 1fr)',
        cell: (r, i) => (
          <Link className="o-entry" data-folder={r.folder} data-deleted={!!r.deletedBy} href={r.folder ? to('objects', bucket, { at: r.key }) : to('objects', bucket, { at, key: r.key })}>
            {r.folder ? <IconFolder /> : !phone && <IconFile />}
            <span className="o-cut" title={r.key}>
              {phone ? shorten(nameOf(r), [rows[i - 1], rows[i + 1]].filter(Boolean).map(nameOf), phoneNameLength) : nameOf(r)}
            </span>
            {r.deletedBy && (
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
        mute: true,
        width: phone ? '32px' : '72px',
        cell: (r) =>
          r.deletedBy
            ? may['s3:DeleteObjectVersion'] && (
                <ActionIcon
                  variant="subtle"
                  color="gray"
                  title={t.bringBack}
                  aria-label={t.bringBackOne(last(r.key))}
                  onClick={() =>
                    void bringBack(s3, bucket, r.key, r.deletedBy!).then(() => {
                      done(t.isBack(last(r.key)))
                      return refresh()
                    }, failed)
                  }
                >
                  <IconRestore size={16} />
                </ActionIcon>
              )
            : (
                <Group gap={2} wrap="nowrap">
                  {allowed.download && !phone && (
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
                  <EntryMenu name={last(r.key)} entry={r} allowed={allowed} open={setAction} download={allowed.download && phone ? () => downloadEntry(r) : undefined} />
                </Group>
              ),
      },
    ]
    return all.filter((c) => c !== false)
  }, [allowed.delete, allowed.download, allowed.tag, may['s3:DeleteObjectVersion'], allowed.rename, allowed.restore, zipping, chosen, rows, order, phone, bucket, at])

  const startSearch = (fields: Fields) => {
    const next = conditionsOf(fields)
    setTyped(fields.name)
    setFilters(fields)
    setEditingFilters(false)
    setConditions(Object.keys(next).length > 0 ? next : undefined)
    if (conditions) void answers.resetQueries({ queryKey: ['search', bucket, at, next], exact: true })
  }

  /** Opens a path that was typed, and searches for any other text. */
  const submit = () => {
    if (!typed.includes('/') || /[*?]/.test(typed)) return startSearch({ ...filters, name: typed })
    const path = typed.startsWith('/') ? typed.slice(1) : at + typed
    const folder = path.slice(0, path.lastIndexOf('/') + 1)
    go(to('objects', bucket, { at: folder, key: path.endsWith('/') ? undefined : path }))
  }

  const sortedInPart = incomplete && !isListingOrder(order)
  const table = (
    <div>
      {sortedInPart && (
        <Group gap="xs" mb={6}>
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
      <Paper withBorder>
        <LongList
          label={conditions ? t.search.results : t.inFolder(at || bucket)}
          columns={columns}
          rows={rows}
          rowKey={(r) => r.key}
          more={sortedInPart ? undefined : more} // New rows would move the sorted rows while the user scrolls.
          total={incomplete ? undefined : rows.length}
          chosen={(r) => chosen.has(r.key) || r.key === open}
        />
      </Paper>
      {conditions ? null : isFetchNextPageError ? (
        <Failed error={list.error} again={() => void fetchNextPage()} />
      ) : !sortedInPart && (
        <Text size="xs" c="dimmed" mt={6} role="status">
          {hasNextPage ? t.moreFollow(count(rows.length)) : t.entries(rows.length, count(rows.length))}
        </Text>
      )}
    </div>
  )

  return (
    <Drop bucket={bucket} at={at} may={may['s3:PutObject']}>
      <Page
        title={at ? last(at) : bucket}
        above={<Path bucket={bucket} at={at} />}
        actions={
          !noBucket && <>
            {/* The buttons are aligned to the right. Those that depend on the listing come first, so that a response never moves the others. */}
            {mayHaveTables && <TablesButton bucket={bucket} />}
            {deleted && !conditions && allowed.restore && (
              <Button variant="default" leftSection={<IconRestore />} onClick={() => setAction({ kind: 'restore', entry: { key: at, folder: true } })}>
                {t.transfer.restoreFolder}
              </Button>
            )}
            {allowed.download && !deleted && wholeFolder && rows.length > 0 && (
              <Button variant="default" leftSection={<IconDownload />} loading={zipping === at} onClick={() => zip.mutate({ folder: at, keys: selectedKeys })}>
                {t.downloadFolder}
              </Button>
            )}
            {!at && mayList['s3:GetBucketVersioning'] && (
              <Button component={Link} href={to('settings', bucket)} variant="default" leftSection={<IconSettings />}>
                {t.settings}
              </Button>
            )}
            {may['s3:PutObject'] && <Add bucket={bucket} at={at} />}
          </>
        }
      >
        <BucketMarks of={state} explain />
        <Group gap="sm" justify="space-between">
          <Group gap="xs" wrap="nowrap" w={{ base: '100%', xs: 480 }}>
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
              onKeyDown={(e) => e.key === 'Enter' && submit()}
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
          </Group>
          {keeps && !conditions && (
            <Group gap="md">
              <ChooseTime bucket={bucket} at={at} />
              <Switch size="sm" label={t.showDeleted} checked={deleted} onChange={(e) => setDeleted(e.currentTarget.checked)} />
            </Group>
          )}
        </Group>
        {conditions && <SearchStatus search={search} conditions={conditions} close={() => startSearch(noFields)} />}
        {wholeFolder && list.isError && failureOf(list.error).kind === 'denied' && <Text size="sm">{t.deniedHint}</Text>}
        {noBucket ? (
          <Nothing icon={<IconBucket />} title={t.noBucket(bucket)} text={t.noBucketWhy}>
            <Button component={Link} href={to('buckets')} variant="default">
              {t.toBuckets}
            </Button>
          </Nothing>
        ) : conditions ? (
          rows.length > 0 ? table : search.complete && <Nothing icon={<IconSearch />} title={t.search.nothing} text={t.search.nothingWhy} />
        ) : <Loaded of={list}>
          {() =>
            rows.length > 0 ? (
              table
            ) : hasNextPage ? (
              <Text c="dimmed">{common.loading}</Text>
            ) : like ? (
              <Nothing icon={<IconSearch />} title={t.nothingLike(like)} text={t.nothingLikeWhy} />
            ) : (
              <Nothing icon={<IconFolder />} title={t.empty} text={[may['s3:PutObject'] && t.emptyDrop, keeps && !deleted && t.emptyKept].filter(Boolean).join(' ')} />
            )
          }
        </Loaded>}
        <Selection bucket={bucket} selected={selected} allowed={allowed} versioned={versioning.data === 'Enabled'} download={downloadSelected} downloading={zip.isPending} deleted={afterDeletion} />
      </Page>
      {editingFilters && <SearchDialog initial={{ ...filters, name: typed }} search={startSearch} close={() => setEditingFilters(false)} />}
      {action && <ActionDialog action={action} bucket={bucket} close={() => setAction(undefined)} />}
      {open !== undefined && <ObjectPanel key={open} bucket={bucket} name={open} keeps={keeps} close={() => go(to('objects', bucket, { at }))} changed={refresh} />}
    </Drop>
  )
}

/** Ways to bring objects here, besides dropping them on the page. */
function Add({ bucket, at }: { bucket: string; at: string }) {
  const uploads = useUploads()
  const files = useRef<HTMLInputElement>(null)
  const folder = useRef<HTMLInputElement>(null)
  const [making, setMaking] = useState(false)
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
          <Menu.Item leftSection={<IconPlus size={16} />} onClick={() => setMaking(true)}>
            {t.newFolder}
          </Menu.Item>
        </Menu.Dropdown>
      </Menu>
      <NewFolder open={making} close={() => setMaking(false)} bucket={bucket} at={at} />
    </>
  )
}

/** A folder is what the names in it begin with: it is there once something is in it. */
function NewFolder({ open, close, bucket, at }: { open: boolean; close: () => void; bucket: string; at: string }) {
  const [name, setName] = useState('')
  const make = useMutation({
    mutationFn: async () => go(to('objects', bucket, { at: at + name.replace(/^\/+|\/+$/g, '') + '/' })),
    onSuccess: close,
  })
  return (
    <Modal opened={open} onClose={close} title={t.newFolder} centered closeButtonProps={{ 'aria-label': common.close }}>
      <form
        onSubmit={(e) => {
          e.preventDefault()
          make.mutate()
        }}
      >
        <Stack>
          <TextInput label={t.name} description={t.newFolderWhy} value={name} onChange={(e) => setName(e.currentTarget.value)} data-autofocus autoComplete="off" />
          <Group justify="flex-end" gap="xs">
            <Button variant="default" onClick={close}>
              {common.cancel}
            </Button>
            <Button type="submit" disabled={!name.replaceAll('/', '')}>
              {t.openIt}
            </Button>
          </Group>
        </Stack>
      </form>
    </Modal>
  )
}

/** Takes files and folders that are dropped on the page. */
function Drop({ bucket, at, may, children }: { bucket: string; at: string; may: boolean; children: React.ReactNode }) {
  const uploads = useUploads()
  const [over, setOver] = useState(false)
  const isFiles = (e: DragEvent) => may && e.dataTransfer.types.includes('Files')
  const drop = useCallback(
    async (e: DragEvent) => {
      e.preventDefault()
      setOver(false)
      const found: { key: string; file: File }[] = []
      // The entries are gone with the event, so that all are taken before the first is read.
      const dropped = [...e.dataTransfer.items].map((i) => i.webkitGetAsEntry()).filter((x) => x !== null)
      try {
        for (const entry of dropped) await gather(entry, at, found)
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
      data-says={t.dropHere}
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

async function gather(entry: FileSystemEntry, at: string, found: { key: string; file: File }[]): Promise<void> {
  if (entry.isFile) {
    found.push({ key: at + entry.name, file: await new Promise<File>((ok, bad) => (entry as FileSystemFileEntry).file(ok, bad)) })
    return
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader()
  for (;;) {
    const some = await new Promise<FileSystemEntry[]>((ok, bad) => reader.readEntries(ok, bad)) // a hundred at a time
    if (some.length === 0) return
    for (const e of some) await gather(e, at + entry.name + '/', found)
  }
}
