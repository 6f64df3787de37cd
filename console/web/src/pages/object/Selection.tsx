import { Button, Group, Text, TextInput } from '@mantine/core'
import { useEffect, useRef, useState } from 'react'
import object from '#text/object'
import t from '#text/objects'
import { type Entry, remove } from '../../calls/objects'
import { setTag } from '../../calls/transfer'
import { Ask } from '../../parts/Ask'
import { Form } from '../../parts/Form'
import { count } from '../../parts/format'
import { done } from '../../parts/notices'
import { useSession } from '../../shell/session'
import { last } from './Path'
import { useJob } from './Transfer'

/** The actions for the selected rows. A dialog acts on the rows that were selected when it opened. */
export function Selection({ bucket, selected, allowed, versioned, download, downloading, deleted }: {
  bucket: string
  selected: Entry[]
  allowed: Record<'download' | 'tag' | 'delete', boolean>
  versioned: boolean
  download: () => void
  downloading: boolean
  /** Refreshes the rows after a deletion, even if it has failed halfway. */
  deleted: () => Promise<unknown>
}) {
  const { s3 } = useSession()
  const [tagging, setTagging] = useState<Entry[]>()
  const [removing, setRemoving] = useState<Entry[]>([])
  const [gone, setGone] = useState(0)
  const deletion = useRef<AbortController>(undefined)
  useEffect(() => () => deletion.current?.abort(), [])
  const deleteAll = async () => {
    const { signal } = (deletion.current = new AbortController())
    const total = await remove(s3, bucket, removing, signal, (n) => signal.aborted || setGone(n)).finally(deleted)
    if (signal.aborted) done(t.deleting(count(total)), t.transfer.stopped)
  }
  const n = count(selected.length)
  return (
    <>
      {selected.length > 0 && (
        <Group gap="xs" className="o-selection" role="group" aria-label={t.selection}>
          {allowed.download && (
            <Button size="xs" variant="default" loading={downloading} onClick={download}>
              {t.downloadChosen(n)}
            </Button>
          )}
          {allowed.tag && (
            <Button size="xs" variant="default" onClick={() => setTagging(selected)}>
              {t.tagChosen(n)}
            </Button>
          )}
          {allowed.delete && (
            <Button size="xs" color="red" variant="light" onClick={() => setRemoving(selected)}>
              {t.deleteChosen(n)}
            </Button>
          )}
        </Group>
      )}
      {tagging && <TagDialog bucket={bucket} entries={tagging} close={() => setTagging(undefined)} />}
      <Ask
        open={removing.length > 0}
        close={() => {
          deletion.current?.abort()
          setRemoving([])
          setGone(0)
        }}
        title={t.deleteTitle(removing.length, last(removing[0]?.key ?? ''))}
        text={versioned ? t.deleteKept : t.deleteForGood}
        yes={gone ? t.deleting(count(gone)) : t.delete}
        act={deleteAll}
      >
        {removing.some((r) => r.folder) && <Text size="sm">{t.deleteFolders}</Text>}
      </Ask>
    </>
  )
}

function TagDialog({ bucket, entries, close }: { bucket: string; entries: Entry[]; close: () => void }) {
  const { s3 } = useSession()
  const [key, setKey] = useState('')
  const [value, setValue] = useState('')
  const { form, status } = useJob(async (stop, show) => {
    const summary = (n: number) => t.tagged(n, count(n))
    return summary(await setTag(s3, bucket, entries, { Key: key.trim(), Value: value.trim() }, stop, (n) => show(summary(n))))
  }, close)
  return (
    <Form title={t.tagTitle(entries.length, last(entries[0].key))} yes={object.addTag} ready={!!key.trim()} {...form}>
      <TextInput label={object.tagKey} value={key} onChange={(e) => setKey(e.currentTarget.value)} maxLength={128} readOnly={form.busy} data-autofocus autoComplete="off" />
      <TextInput label={object.tagValue} value={value} onChange={(e) => setValue(e.currentTarget.value)} maxLength={256} readOnly={form.busy} autoComplete="off" />
      <Text size="sm" c="dimmed">
        {t.tagHelp} {entries.some((e) => e.folder) && t.tagFolders}
      </Text>
      {status}
    </Form>
  )
}
