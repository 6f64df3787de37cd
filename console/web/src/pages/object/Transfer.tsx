import { Autocomplete, Checkbox, Select, Text, TextInput } from '@mantine/core'
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query'
import { useEffect, useRef, useState } from 'react'
import text from '#text/objects'
import { Failure } from '../../calls/failure'
import type { Entry } from '../../calls/objects'
import { overlaps, restoreFolder, transfer } from '../../calls/transfer'
import { Form } from '../../parts/Form'
import { count } from '../../parts/format'
import { done } from '../../parts/notices'
import { useSession } from '../../shell/session'

const t = text.transfer

/** A dialog that the user has opened for an object or a folder. */
export type Action = { kind: 'copy' | 'rename' | 'restore'; entry: Entry }

type Props = { bucket: string; entry: Entry; close: () => void }

export const ActionDialog = ({ action: { kind, entry }, ...rest }: { action: Action } & Omit<Props, 'entry'>) =>
  kind === 'restore' ? <Restore entry={entry} {...rest} /> : <CopyOrRename entry={entry} move={kind === 'rename'} {...rest} />

/** Runs a dialog's job. Closing the dialog stops the job, and the listings are refreshed however it ends. */
export function useJob(run: (stop: AbortSignal, show: (progress: string) => void) => Promise<string>, close: () => void) {
  const answers = useQueryClient()
  const running = useRef<AbortController>(undefined)
  const [progress, setProgress] = useState('')
  useEffect(() => () => running.current?.abort(), [])
  const job = useMutation({
    mutationFn: async () => {
      const { signal } = (running.current = new AbortController())
      setProgress('')
      const result = await run(signal, setProgress)
      done(result, signal.aborted ? t.stopped : undefined)
      if (!signal.aborted) close()
    },
    onSettled: () => {
      void answers.resetQueries({ queryKey: ['search'] })
      return Promise.all(['folder', 'object', 'versions', 'tags'].map((key) => answers.invalidateQueries({ queryKey: [key] })))
    },
  })
  return {
    form: { busy: job.isPending, error: job.error, save: () => job.mutate(), close },
    status: progress && (
      <Text size="sm" role="status">
        {progress}
      </Text>
    ),
  }
}

function CopyOrRename({ bucket, entry, move, close }: Props & { move: boolean }) {
  const { s3, admin } = useSession()
  const folder = !!entry.folder
  const [target, setTarget] = useState(bucket)
  const [path, setPath] = useState(entry.key)
  const [replace, setReplace] = useState(false)
  const buckets = useQuery({ queryKey: ['buckets', 'mine'], queryFn: () => admin.get('buckets/mine'), enabled: !move })
  // A destination that ends with a slash is a folder to put the object in.
  const isFolder = path === '' || path.endsWith('/')
  const key = folder ? path + (isFolder ? '' : '/') : path + (isFolder ? entry.key.split('/').pop() : '')
  const job = { from: { bucket, key: entry.key }, to: { bucket: target.trim(), key }, folder, move, replace }
  const { form, status } = useJob(async (stop, show) => {
    const summary = (n: { done: number; skipped: number }) => t.summary(move, n.done, count(n.done), n.skipped ? count(n.skipped) : '')
    const tally = await transfer(s3, job, stop, (n) => folder && show(summary(n)))
    if (!folder && tally.skipped) throw new Failure('refused', t.exists)
    return summary(tally)
  }, close)
  const unchanged = job.to.bucket === bucket && key === entry.key
  return (
    <Form title={(move ? t.renameTitle : t.copyTitle)(entry.key)} yes={move ? t.rename : t.copy} ready={!!job.to.bucket && !overlaps(job)} {...form}>
      {!move && <Autocomplete label={t.bucket} data={buckets.data?.buckets?.map((b) => b.bucket)} limit={20} value={target} onChange={setTarget} disabled={form.busy} spellCheck={false} />}
      <TextInput
        label={move ? t.newPath : t.path}
        description={t.pathHelp}
        error={!unchanged && overlaps(job) && t.overlap}
        value={path}
        onChange={(e) => setPath(e.currentTarget.value)}
        readOnly={form.busy}
        data-autofocus
        autoComplete="off"
        spellCheck={false}
      />
      <Checkbox label={t.replace} checked={replace} onChange={(e) => setReplace(e.currentTarget.checked)} disabled={form.busy} />
      <Text size="sm" c="dimmed">
        {move && t.renameHelp} {t.copyHelp}
      </Text>
      {status}
    </Form>
  )
}

const periods = Object.entries(t.periods).map(([value, label]) => ({ value, label }))

function Restore({ bucket, entry, close }: Props) {
  const { s3 } = useSession()
  const [period, setPeriod] = useState('day')
  const { form, status } = useJob(async (stop, show) => {
    const hours = { hour: 1, day: 24, week: 168 }[period]
    const summary = (n: number) => t.restored(n, count(n))
    return summary(await restoreFolder(s3, { bucket, key: entry.key }, new Date(hours ? Date.now() - hours * 3600_000 : 0), stop, (n) => show(summary(n))))
  }, close)
  return (
    <Form title={t.restoreTitle(entry.key || bucket)} yes={t.restore} {...form}>
      <Text size="sm">{t.restoreHelp}</Text>
      <Select label={t.period} data={periods} value={period} onChange={(v) => v && setPeriod(v)} allowDeselect={false} disabled={form.busy} />
      {status}
    </Form>
  )
}
