import { ActionIcon, Badge, Button, Checkbox, Group, Menu, Modal, Paper, Stack, Switch, Text, TextInput } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { GetBucketVersioningCommand } from '@aws-sdk/client-s3'
import { useInfiniteQuery, useMutation, useQuery, useQueryClient } from '@tanstack/react-query'
import { type DragEvent, useCallback, useEffect, useMemo, useRef, useState } from 'react'
import common from '#text/common'
import t from '#text/objects'
import { arn, useMay } from '../calls/may'
import { failureOf } from '../calls/failure'
import { bringBack, type Entry, listFolder, listWithDeleted, remove } from '../calls/objects'
import { Ask } from '../parts/Ask'
import { ago, bytes, count, when } from '../parts/format'
import { IconBucket, IconDownload, IconFile, IconFolder, IconPlus, IconRestore, IconSearch, IconSettings, IconTrash, IconUpload } from '../parts/icons'
import { type Cell, LongList } from '../parts/LongList'
import { done, failed } from '../parts/notices'
import { Page } from '../parts/Page'
import { go, Link, to, usePlace } from '../parts/router'
import { Failed, Loaded, Nothing } from '../parts/State'
import { useSession, useUploads } from '../shell/session'
import { download, downloadFolder } from './object/download'
import { EntryMenu } from './object/EntryMenu'
import { ChooseTime, PastFolder } from './object/History'
import { ObjectPanel } from './object/Panel'
import { last, Path } from './object/Path'
import { type Action, ActionDialog } from './object/Transfer'
import { TablesButton } from './tables/TablesButton'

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
  const may = useMay(['s3:PutObject', 's3:DeleteObject', 's3:GetObject', 's3:DeleteObjectVersion'], arn(bucket, at))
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
  const prefix = at + like
  const list = useInfiniteQuery({
    queryKey: ['folder', bucket, prefix, deleted],
    initialPageParam: undefined as string | undefined,
    queryFn: ({ pageParam }) => (deleted ? listWithDeleted : listFolder)(s3, bucket, prefix, pageParam),
    getNextPageParam: (page) => page.next,
    placeholderData: (before) => before,
  })
  const rows = useMemo(() => list.data?.pages.flatMap((p) => p.entries) ?? [], [list.data])
  const { hasNextPage, isFetchingNextPage, isFetchNextPageError, fetchNextPage } = list
  const more = useMemo(() => (hasNextPage && !isFetchingNextPage && !isFetchNextPageError ? () => void fetchNextPage() : undefined), [hasNextPage, isFetchingNextPage, isFetchNextPageError, fetchNextPage])
  useEffect(() => {
    if (rows.length === 0) more?.() // a page of versions may have no entry that is shown
  }, [rows.length, more])

  const noBucket = list.isError && failureOf(list.error).code === 'NoSuchBucket'
  // A catalog keeps its state in this folder. A user who cannot list the bucket may still have access to some tables.
  const mayHaveTables = !at && (list.isError || rows.some((r) => r.key === '.iceberg/'))

  const [chosen, setChosen] = useState<ReadonlySet<string>>(new Set())
  const [removing, setRemoving] = useState<Entry[]>([])
  const [gone, setGone] = useState(0)
  const choose = (key: string, on: boolean) =>
    setChosen((all) => {
      const next = new Set(all)
      if (on) next.add(key)
      else next.delete(key)
      return next
    })
  const refresh = () => answers.invalidateQueries({ queryKey: ['folder', bucket] })
  const [action, setAction] = useState<Action>()
  const allowed = {
    copy: may['s3:GetObject'],
    rename: may['s3:GetObject'] && may['s3:PutObject'] && may['s3:DeleteObject'],
    restore: keeps && may['s3:DeleteObjectVersion'],
  }
  const zip = useMutation({ mutationFn: (folder: string) => downloadFolder(admin, bucket, folder), onError: failed })
  const zipping = zip.isPending ? zip.variables : undefined

  const columns = useMemo(() => {
    const all: (Cell<Entry> | false)[] = [
      may['s3:DeleteObject'] && {
        id: 'choose',
        title: (
          <Checkbox
            size="xs"
            aria-label={t.chooseAll}
            checked={chosen.size > 0 && chosen.size === rows.length}
            indeterminate={chosen.size > 0 && chosen.size < rows.length}
            onChange={(e) => setChosen(new Set(e.currentTarget.checked ? rows.map((r) => r.key) : []))}
          />
        ),
        width: '36px',
        cell: (r) => !r.deletedBy && <Checkbox size="xs" aria-label={t.choose(last(r.key))} checked={chosen.has(r.key)} onChange={(e) => choose(r.key, e.currentTarget.checked)} />,
      },
      {
        id: 'name',
        title: t.name,
        width: 'minmax(0, 1fr)',
        cell: (r) => (
          <Link className="o-entry" data-folder={r.folder} data-deleted={!!r.deletedBy} href={r.folder ? to('objects', bucket, { at: r.key }) : to('objects', bucket, { at, key: r.key })}>
            {r.folder ? <IconFolder /> : <IconFile />}
            <span className="o-cut" title={r.key}>
              {r.key.slice(at.length).replace(/\/$/, '') || '/'}
            </span>
            {r.deletedBy && (
              <Badge size="sm" variant="light" color="gray" tt="none">
                {t.deleted}
              </Badge>
            )}
          </Link>
        ),
      },
      { id: 'size', title: t.size, width: '90px', number: true, cell: (r) => (r.size === undefined ? '' : bytes(r.size)) },
      {
        id: 'modified',
        title: t.modified,
        width: '150px',
        wide: true,
        cell: (r) =>
          r.modified && (
            <Text span size="sm" c="dimmed" title={when(r.modified)}>
              {ago(r.modified)}
            </Text>
          ),
      },
      {
        id: 'do',
        title: common.actions,
        mute: true,
        width: '72px',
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
                  {may['s3:GetObject'] && (
                    <ActionIcon
                      variant="subtle"
                      color="gray"
                      title={r.folder ? t.downloadFolder : t.download}
                      aria-label={t.downloadOne(last(r.key))}
                      loading={zipping === r.key}
                      onClick={() => (r.folder ? zip.mutate(r.key) : void download(s3, bucket, r.key).catch(failed))}
                    >
                      <IconDownload size={16} />
                    </ActionIcon>
                  )}
                  <EntryMenu name={last(r.key)} entry={r} allowed={allowed} open={setAction} />
                </Group>
              ),
      },
    ]
    return all.filter((c) => c !== false)
  }, [may['s3:DeleteObject'], may['s3:GetObject'], may['s3:DeleteObjectVersion'], allowed.rename, allowed.restore, zipping, chosen, rows, bucket, at])

  /** A path that was typed leads there; what is no path searches as it is typed. */
  const jump = () => {
    const path = typed.startsWith('/') ? typed.slice(1) : at + typed
    if (!path.includes('/', typed.startsWith('/') ? 0 : at.length)) return
    const folder = path.slice(0, path.lastIndexOf('/') + 1)
    go(to('objects', bucket, { at: folder, key: path.endsWith('/') ? undefined : path }))
  }

  return (
    <Drop bucket={bucket} at={at} may={may['s3:PutObject']}>
      <Page
        title={at ? last(at) : bucket}
        above={<Path bucket={bucket} at={at} />}
        actions={
          !noBucket && <>
            {/* The buttons are aligned to the right. Those that depend on the listing come first, so that a response never moves the others. */}
            {mayHaveTables && <TablesButton bucket={bucket} />}
            {deleted && allowed.restore && (
              <Button variant="default" leftSection={<IconRestore />} onClick={() => setAction({ kind: 'restore', entry: { key: at, folder: true } })}>
                {t.transfer.restoreFolder}
              </Button>
            )}
            {may['s3:GetObject'] && !deleted && rows.length > 0 && (
              <Button variant="default" leftSection={<IconDownload />} loading={zipping === at} onClick={() => zip.mutate(at)}>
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
        <Group gap="sm" justify="space-between">
          <TextInput
            size="sm"
            w={{ base: '100%', xs: 320 }}
            leftSection={<IconSearch size={16} />}
            placeholder={t.find}
            aria-label={t.findHow}
            title={t.findHow}
            value={typed}
            onChange={(e) => setTyped(e.currentTarget.value)}
            onKeyDown={(e) => e.key === 'Enter' && jump()}
            spellCheck={false}
            autoCapitalize="none"
          />
          {(chosen.size > 0 || keeps) && (
            <Group gap="md">
              {chosen.size > 0 && (
                <Button size="xs" color="red" variant="light" leftSection={<IconTrash size={16} />} onClick={() => setRemoving(rows.filter((r) => chosen.has(r.key)))}>
                  {t.deleteChosen(count(chosen.size))}
                </Button>
              )}
              {keeps && <ChooseTime bucket={bucket} at={at} />}
              {keeps && <Switch size="sm" label={t.showDeleted} checked={deleted} onChange={(e) => setDeleted(e.currentTarget.checked)} />}
            </Group>
          )}
        </Group>
        {!like && list.isError && failureOf(list.error).kind === 'denied' && <Text size="sm">{t.deniedHint}</Text>}
        {noBucket ? (
          <Nothing icon={<IconBucket />} title={t.noBucket(bucket)} text={t.noBucketWhy}>
            <Button component={Link} href={to('buckets')} variant="default">
              {t.toBuckets}
            </Button>
          </Nothing>
        ) : <Loaded of={list}>
          {() =>
            rows.length > 0 ? (
              <div>
                <Paper withBorder>
                  <LongList label={t.inFolder(at || bucket)} columns={columns} rows={rows} rowKey={(r) => r.key} more={more} total={hasNextPage ? undefined : rows.length} chosen={(r) => chosen.has(r.key) || r.key === open} />
                </Paper>
                {isFetchNextPageError ? (
                  <Failed error={list.error} again={() => void fetchNextPage()} />
                ) : (
                  <Text size="xs" c="dimmed" mt={6} role="status">
                    {hasNextPage ? t.moreFollow(count(rows.length)) : t.entries(rows.length, count(rows.length))}
                  </Text>
                )}
              </div>
            ) : hasNextPage ? (
              <Text c="dimmed">{common.loading}</Text>
            ) : like ? (
              <Nothing icon={<IconSearch />} title={t.nothingLike(like)} text={t.nothingLikeWhy} />
            ) : (
              <Nothing icon={<IconFolder />} title={t.empty} text={[may['s3:PutObject'] && t.emptyDrop, keeps && !deleted && t.emptyKept].filter(Boolean).join(' ')} />
            )
          }
        </Loaded>}
      </Page>
      <Ask
        open={removing.length > 0}
        close={() => {
          setRemoving([])
          setGone(0)
        }}
        title={t.deleteTitle(removing.length, last(removing[0]?.key ?? ''))}
        text={versioning.data === 'Enabled' ? t.deleteKept : t.deleteForGood}
        yes={gone ? t.deleting(count(gone)) : t.delete}
        act={async () => {
          try {
            await remove(s3, bucket, removing, setGone)
            setChosen(new Set())
          } finally {
            await refresh()
          }
        }}
      >
        {removing.some((r) => r.folder) && <Text size="sm">{t.deleteFolders}</Text>}
      </Ask>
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
