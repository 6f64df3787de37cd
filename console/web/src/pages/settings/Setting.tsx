import { Alert, Badge, Button, Group, Paper, Text, Title } from '@mantine/core'
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query'
import { type ReactNode, useRef, useState } from 'react'
import t from '#text/settings'
import { failureOf } from '../../calls/failure'
import { Ask } from '../../parts/Ask'
import { IconCheck, IconWarning } from '../../parts/icons'
import { Failed, Loaded } from '../../parts/State'
import { useUnsaved } from '../../parts/unsaved'

/** What each setting is given: whose it is, and what the person may do, by the names of actions. */
export type Of = { bucket: string; may: Record<string, boolean> }

export type Id = 'versioning' | 'lifecycle' | 'replication' | 'lock' | 'encryption' | 'compression' | 'quota' | 'block' | 'policy' | 'ownership' | 'acl' | 'cors' | 'website' | 'logging' | 'notifications' | 'inventory' | 'tags'

/** What a call answers, or `none` where the store says by this code that nothing is set. Every other failure stays one. */
export async function orNone<T, N>(call: Promise<T>, code: string, none: N): Promise<T | N> {
  try {
    return await call
  } catch (e) {
    if (failureOf(e).code === code) return none
    throw e
  }
}

/** Somebody else has changed what is to be saved. */
class Overtaken extends Error {}

const same = (a: unknown, b: unknown) => JSON.stringify(a) === JSON.stringify(b)

/** One setting: what it is, what the store has, and a form that is saved by itself. What somebody else has changed since it was shown is not overwritten. */
export function Setting<T extends object>({ id, bucket, may, get, put, badge, wants, ask, yes, children }: {
  id: Id
  bucket: string
  /** The person may change it. */
  may: boolean
  get: () => Promise<T>
  put: (next: T, before: T) => Promise<unknown>
  /** What it is set to, in a word; false: nothing is. */
  badge: (saved: T) => string | false
  /** What is still to be filled in before there is anything to save. */
  wants?: (next: T) => string | false | undefined
  /** What the person has to agree to before this is saved. */
  ask?: (next: T, before: T) => string | false
  yes?: string
  children: (value: T, change: (part: Partial<T>) => void, saved: T) => ReactNode
}) {
  const answers = useQueryClient()
  const saved = useQuery({ queryKey: ['settings', bucket, id], queryFn: get })
  const [edit, setEdit] = useState<{ before: T; next: T }>()
  const [asking, setAsking] = useState('')
  const save = useMutation({
    mutationFn: async ({ before, next }: { before: T; next: T }) => {
      if (!same(await get(), before)) throw new Overtaken()
      await put(next, before)
      for (const other of ['versioning', 'access', 'usage']) void answers.invalidateQueries({ queryKey: [other] })
      await answers.invalidateQueries({ queryKey: ['settings', bucket] }) // one setting may change another
    },
    onSuccess: () => leave(),
  })
  const said = useRef<HTMLParagraphElement>(null)
  /** Who works by keyboard goes on here: the buttons are about to go. */
  const leave = () => {
    setEdit(undefined)
    said.current?.focus()
  }
  const changed = !!edit && !same(edit.next, edit.before)
  useUnsaved(changed)
  const wanted = changed && wants?.(edit.next)
  return (
    <SettingFrame id={id} may={may} word={saved.data && badge(saved.data)}>
      <Loaded of={saved}>
        {(data) => (
          <form
            noValidate
            onSubmit={(e) => {
              e.preventDefault()
              if (!edit || !changed || wanted) return
              const question = ask?.(edit.next, edit.before)
              if (question) setAsking(question)
              else save.mutate(edit)
            }}
          >
            <fieldset className="o-fields" disabled={!may} aria-labelledby={id + '-title'}>
              {children(
                edit?.next ?? data,
                (part) => {
                  save.reset()
                  setEdit((e) => ({ before: e?.before ?? data, next: { ...(e?.next ?? data), ...part } }))
                },
                data,
              )}
            </fieldset>
            {save.isError && !asking && (
              <div className="o-refused">
                {save.error instanceof Overtaken ? (
                  <Alert color="yellow" variant="light" icon={<IconWarning />} role="alert">
                    {t.changedMeanwhile}
                  </Alert>
                ) : (
                  <Failed error={save.error} />
                )}
              </div>
            )}
            {changed && (
              <Group gap="xs" mt="md">
                <Button type="submit" size="sm" loading={save.isPending} disabled={!!wanted}>
                  {t.save}
                </Button>
                <Button
                  size="sm"
                  variant="default"
                  onClick={() => {
                    leave()
                    save.reset()
                    void saved.refetch()
                  }}
                >
                  {t.discard}
                </Button>
                {wanted && (
                  <Text size="sm" c="dimmed">
                    {wanted}
                  </Text>
                )}
              </Group>
            )}
            <Text ref={said} size="sm" role="status" tabIndex={-1} className="o-said">
              {save.isSuccess && !changed && (
                <>
                  <span className="o-good">
                    <IconCheck size={16} />
                  </span>
                  {t.saved}
                </>
              )}
            </Text>
          </form>
        )}
      </Loaded>
      <Ask open={!!asking} close={() => setAsking('')} title={t.sure} text={asking} yes={yes ?? t.save} act={() => save.mutateAsync(edit!)} />
    </SettingFrame>
  )
}

/** The frame of a setting, with its title and description. `word` summarizes its value: false if it is not set, and undefined until it is loaded. */
export function SettingFrame({ id, may, word, children }: { id: Id; may: boolean; word: string | false | undefined; children: ReactNode }) {
  const text = t[id]
  return (
    <Paper withBorder component="section" id={id} className="o-setting" aria-labelledby={id + '-title'}>
      <Group gap="xs" mb={2}>
        <Title order={3} size="h4" id={id + '-title'}>
          {text.title}
        </Title>
        {word !== undefined && (
          <Badge variant="light" color={word ? undefined : 'gray'} tt="none">
            {word || ('unset' in text ? text.unset : t.off)}
          </Badge>
        )}
        {!may && (
          <Badge variant="default" tt="none" fw={500} title={t.readOnly}>
            {t.readOnlyShort}
          </Badge>
        )}
      </Group>
      <Text size="sm" c="dimmed" mb="sm" maw={620}>
        {text.why}
      </Text>
      {children}
    </Paper>
  )
}
