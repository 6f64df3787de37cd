import { Alert, Badge, Button, Group, Paper, Text, Title } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { type ReactNode, useRef, useState } from 'react'
import t from '#text/settings'
import { bucketIdentity, requireSameBucket } from '../../api/buckets'
import { applyEdit, ConcurrentChange, same } from '../../api/edits'
import { failureOf } from '../../api/failure'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { IconCheck, IconWarning } from '../../components/icons'
import { Failed, Loaded } from '../../components/State'
import { useUnsaved } from '../../components/unsaved'
import { useAction } from '../../components/useAction'
import { hasInvalidNumber } from '../../components/WholeNumberInput'
import { useSession } from '../../shell/session'

/** The props of every setting: the bucket, and the user's permissions by action. */
export type SettingProps = { bucket: string; may: Record<string, boolean> }

export type Id = 'versioning' | 'lifecycle' | 'replication' | 'lock' | 'undoWindow' | 'encryption' | 'compression' | 'quota' | 'block' | 'policy' | 'ownership' | 'acl' | 'cors' | 'website' | 'logging' | 'notifications' | 'inventory' | 'tags'

/** The unsaved changes of a setting. */
type Edit<T> = {
  before: T
  next: T
  /** The identity of the bucket that `before` belongs to. */
  identity?: string | null
  /** If true, a failed attempt may have saved the edit, or a part of it. */
  unconfirmed?: boolean
}

/**
 * Shows one setting with its description, its current value and its own form. An edit applies to
 * the current value, and never overwrites a concurrent change.
 */
export function Setting<T extends object>({ id, bucket, may, get, put, badge, validate, confirmation, confirmLabel, children }: {
  id: Id
  bucket: string
  /** Whether the user may change the setting. */
  may: boolean
  get: () => Promise<T>
  put: (next: T, current: T) => Promise<unknown>
  /** Returns a short label for the current value, or false if it is not set. */
  badge: (saved: T) => string | false
  /** Returns the reason why the form cannot be saved yet. */
  validate?: (next: T) => string | false | undefined
  /** Returns the text that the user must confirm before saving. */
  confirmation?: (next: T, before: T) => string | false
  confirmLabel?: string
  children: (value: T, change: (part: Partial<T>) => void, saved: T) => ReactNode
}) {
  const session = useSession()
  const queryClient = useQueryClient()
  const saved = useQuery({
    queryKey: ['settings', bucket, id],
    queryFn: async () => {
      // The identity is read first, so that it is never newer than the value. All settings share the request.
      const queryFn = () => bucketIdentity(session, bucket)
      const identity = await queryClient.fetchQuery({ queryKey: ['identity', bucket], queryFn, staleTime: 0, retry: false })
      return { identity, value: await get() }
    },
  })
  const [edit, setEdit] = useState<Edit<T>>()
  const [confirming, setConfirming] = useState('')
  const save = useAction({
    mutationFn: async ({ before, next, identity, unconfirmed }: Edit<T>) => {
      await requireSameBucket(session, bucket, identity)
      const current = await get()
      const merged = applyEdit(before, next, current)
      // A merge would take the items of an earlier attempt for another client's, and keep or repeat them.
      if (unconfirmed && !same(before, current) && !same(next, current)) throw new ConcurrentChange()
      await put(merged, current)
      for (const other of ['versioning', 'buckets', 'usage']) void queryClient.invalidateQueries({ queryKey: [other] })
      await queryClient.invalidateQueries({ queryKey: ['settings', bucket] }) // One setting may change another.
    },
    onSuccess: () => leave(),
    onError: (error) => {
      if (failureOf(error).consequence) setEdit((e) => e && { ...e, unconfirmed: true })
    },
  })
  const change = (data: T, part: Partial<T>) => {
    if (save.isPending) return // The end of the request would discard the change.

    save.reset()
    setEdit((earlier = { before: data, next: data, identity: saved.data?.identity }) => {
      const next = { ...earlier.next, ...part }
      // A reverted edit must not hide the current value, which may differ from `before` by now.
      return same(next, earlier.before) ? undefined : { ...earlier, next }
    })
  }
  const statusRef = useRef<HTMLParagraphElement>(null)
  /** Move the keyboard focus here, because the buttons are about to disappear. */
  const leave = () => {
    setEdit(undefined)
    statusRef.current?.focus()
  }
  const changed = !!edit
  useUnsaved(changed)
  const validationError = changed && (hasInvalidNumber(edit.next) ? t.invalidNumber : validate?.(edit.next))
  return (
    <SettingFrame id={id} may={may} word={saved.data && badge(saved.data.value)}>
      <Loaded of={saved}>
        {({ value: data }) => (
          <form
            noValidate
            onSubmit={(e) => {
              e.preventDefault()
              if (!edit || validationError || save.isPending) return
              const question = confirmation?.(edit.next, edit.before)
              if (question) setConfirming(question)
              else save.mutate(edit)
            }}
          >
            <fieldset className="o-fields" disabled={!may} aria-labelledby={id + '-title'}>
              {children(edit?.next ?? data, (part) => change(data, part), data)}
            </fieldset>
            {save.isError && !confirming && (
              <div className="o-save-error">
                {save.error instanceof ConcurrentChange ? (
                  <Alert color="yellow" variant="light" icon={<IconWarning />} role="alert">
                    {t.concurrentChange}
                  </Alert>
                ) : (
                  <Failed error={save.error} />
                )}
              </div>
            )}
            {changed && (
              <Group gap="xs" mt="md">
                <Button type="submit" size="sm" loading={save.isPending} disabled={!!validationError}>
                  {t.save}
                </Button>
                <Button
                  size="sm"
                  variant="default"
                  disabled={save.isPending}
                  onClick={() => {
                    leave()
                    save.reset()
                    void saved.refetch()
                  }}
                >
                  {t.discard}
                </Button>
                {validationError && (
                  <Text size="sm" c="dimmed">
                    {validationError}
                  </Text>
                )}
              </Group>
            )}
            <Text ref={statusRef} size="sm" role="status" tabIndex={-1} className="o-save-status">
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
      <ConfirmDialog open={!!confirming} close={() => setConfirming('')} title={t.confirmChange} text={confirming} confirmLabel={confirmLabel ?? t.save} act={() => save.mutateAsync(edit!)} />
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
