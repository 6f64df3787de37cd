import { Autocomplete, Checkbox, Text, TextInput } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useMemo, useState } from 'react'
import text from '#text/objects'
import { type Entry, hasDotSegment } from '../../api/objects'
import type { Task } from '../../api/task'
import { overlaps, transfer } from '../../api/transfer'
import { count } from '../../components/format'
import { TaskDialog } from '../../components/TaskDialog'
import { useSession } from '../../shell/session'
import { CountStatus, useObjectCount } from './Count'
import { titleOf } from './Path'

const t = text.transfer

const isFolder = (path: string) => path === '' || path.endsWith('/')

/** Returns the path that a rename gives an entry. A name without a folder stays in the entry's folder. */
function renamedPath(entry: Entry, typed: string): string {
  const name = entry.folder ? typed.replace(/\s*\/$/, '') : typed
  if (!name || name.includes('/')) return name
  return entry.key.replace(/[^/]*\/?$/, '') + name
}

/** Returns the prefix that a transfer removes from each key, and the prefix that replaces it. */
function prefixes(entry: Entry, parent: string | undefined, typed: string): [string, string] {
  // A leading slash means the top level, as in the search field. It is part of the key only if the source has one too.
  const path = (parent ?? entry.key).startsWith('/') ? typed : typed.replace(/^\/+/, '')
  const folder = isFolder(path) ? path : path + '/'
  if (parent !== undefined) return [parent, folder]
  if (entry.folder) return [entry.key, folder]
  // An object keeps its name if the destination is a folder.
  return [entry.key, isFolder(path) ? path + entry.key.split('/').pop() : path]
}

/** Copies, moves or renames objects and folders. */
export function TransferDialog({ bucket, entries, verb, parent, close, succeeded }: {
  bucket: string
  entries: Entry[]
  verb: 'copy' | 'move' | 'rename'
  /** If set, the entries keep their paths relative to this folder, and the user chooses a folder. If not, there must be one entry. */
  parent?: string
  close: () => void
  succeeded?: () => void
}) {
  const session = useSession()
  const { admin } = session
  const [target, setTarget] = useState(bucket)
  const initialPath = parent ?? entries[0].key
  const [path, setPath] = useState(initialPath)
  const [replace, setReplace] = useState(false)
  const counted = useObjectCount(bucket, entries)
  const buckets = useQuery({ queryKey: ['buckets', 'mine'], queryFn: () => admin.get('buckets/mine'), enabled: verb !== 'rename' })

  const job = useMemo(() => {
    // An existing name can end with a space, so only an edited path is cleaned up.
    let destination = path
    if (path !== initialPath) destination = verb === 'rename' ? renamedPath(entries[0], path.trim()) : path.trim()

    const [from, to] = prefixes(entries[0], parent, destination)
    return { entries, from: { bucket, key: from }, to: { bucket: target.trim(), key: to }, move: verb !== 'copy', replace }
  }, [bucket, entries, parent, initialPath, path, target, verb, replace])
  const overlapping = useMemo(() => overlaps(job), [job])
  const unchanged = job.to.bucket === bucket && job.to.key === job.from.key
  const unnamed = verb === 'rename' && !path.trim()
  const dotted = hasDotSegment(job.to.key)

  const run = async (task: Task) => {
    counted.stop()
    await transfer(session, job, task)
    // For a single object, the form stays open, so that the user can choose another path.
    const [problem] = task.snapshot().problems
    if (problem && entries.length === 1 && !entries[0].folder) throw problem.failure
  }

  const name = parent === undefined ? entries[0].key : titleOf(bucket, entries[0].key)
  return (
    <TaskDialog
      bucket={bucket}
      title={`${t[verb]} ${entries.length === 1 ? name : text.entries(entries.length, count(entries.length))}`}
      confirmLabel={t[verb]}
      ready={counted.ready && !!job.to.bucket && !unnamed && !overlapping && !dotted}
      total={counted.total}
      run={run}
      summary={({ done }) => t.summary(verb, done, count(done))}
      close={close}
      succeeded={succeeded}
    >
      <CountStatus of={counted} />
      {verb !== 'rename' && (
        <Autocomplete
          label={t.bucket}
          data={buckets.data?.buckets?.map((b) => b.bucket)}
          limit={20}
          value={target}
          onChange={setTarget}
          autoCapitalize="none"
          spellCheck={false}
        />
      )}
      <TextInput
        label={parent !== undefined ? t.folder : verb === 'rename' ? t.newPath : t.path}
        description={parent !== undefined ? t.folderHelp : verb === 'rename' ? t.newPathHelp : t.pathHelp}
        error={dotted ? text.dotSegment : !unchanged && overlapping && t.overlap}
        value={path}
        onChange={(e) => setPath(e.currentTarget.value)}
        data-autofocus
        autoComplete="off"
        autoCapitalize="none"
        spellCheck={false}
      />
      {!unchanged && !unnamed && <Text size="sm">{t.result(`${job.to.bucket}/${job.to.key}`)}</Text>}
      <Checkbox label={t.replace} description={t.replaceHelp} checked={replace} onChange={(e) => setReplace(e.currentTarget.checked)} />
      <Text size="sm" c="dimmed">
        {job.move && t.moveHelp} {t.copyHelp}
      </Text>
    </TaskDialog>
  )
}
