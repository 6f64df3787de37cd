import { ActionIcon, Button, Group, Paper, Stack, Text, Textarea, TextInput, Title, UnstyledButton } from '@mantine/core'
import { DeleteObjectAnnotationCommand, GetObjectAnnotationCommand, type HeadObjectCommandOutput, ListObjectAnnotationsCommand, PutObjectAnnotationCommand, type S3Client } from '@aws-sdk/client-s3'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/object'
import { requireSameObject } from '../../api/edits'
import { Failure, unlessDenied, unlessMissing } from '../../api/failure'
import { arn, usePermissions } from '../../api/permissions'
import { DeleteDialog } from '../../components/DeleteDialog'
import { bytes } from '../../components/format'
import { IconChevron, IconPlus, IconTrash } from '../../components/icons'
import { done } from '../../components/notices'
import { Failed, Loaded } from '../../components/State'
import { useUnsaved } from '../../components/unsaved'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

const x = t.annotations

type ObjectRef = { bucket: string; name: string }

type Props = ObjectRef & { of: HeadObjectCommandOutput }

const listAnnotations = async (s3: S3Client, { bucket, name }: ObjectRef) => (await s3.send(new ListObjectAnnotationsCommand({ Bucket: bucket, Key: name }))).Annotations ?? []

/** Returns the content of an annotation, or undefined if it is not text. */
async function readAnnotation(s3: S3Client, { bucket, name }: ObjectRef, annotation: string) {
  const body = await (await s3.send(new GetObjectAnnotationCommand({ Bucket: bucket, Key: name, AnnotationName: annotation }))).AnnotationPayload!.transformToByteArray()
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(body)
  } catch {
    return undefined
  }
}

/** Lists an object's annotations, which can change independently of the object. */
export function Annotations({ bucket, name, of }: Props) {
  const { s3 } = useSession()
  const queryClient = useQueryClient()
  const may = usePermissions(['s3:GetObjectAnnotation', 's3:PutObjectAnnotation', 's3:DeleteObjectAnnotation'], arn(bucket, name))
  const queryKey = ['annotations', bucket, name]
  const list = useQuery({ queryKey, queryFn: () => listAnnotations(s3, { bucket, name }) })
  const [adding, setAdding] = useState(false)
  const [open, setOpen] = useState('')
  const [removing, setRemoving] = useState('')
  const isRemoving = (a: { AnnotationName?: string }) => a.AnnotationName === removing
  return (
    <section aria-label={x.title}>
      <Title order={3} size="h4" mb={6}>
        {x.title}
      </Title>
      <Loaded of={list}>
        {(all) => (
          <Stack gap="xs">
            {all.length === 0 && !adding && (
              <Text size="sm" c="dimmed">
                {x.none}
              </Text>
            )}
            {all.length > 0 && (
              <Paper withBorder component="ul" className="o-unstyled-list o-divided">
                {all.map(({ AnnotationName: annotation = '', Size = 0 }) => (
                  <li key={annotation}>
                    <Group px="sm" py={6} gap="xs" wrap="nowrap">
                      {may['s3:GetObjectAnnotation'] ? (
                        <UnstyledButton className="o-entry o-grow" fz="sm" aria-expanded={open === annotation} onClick={() => setOpen(open === annotation ? '' : annotation)}>
                          <span className={open === annotation ? 'o-down' : 'o-collapsed'}>
                            <IconChevron size={14} />
                          </span>
                          <span className="o-title">{annotation}</span>
                        </UnstyledButton>
                      ) : (
                        <Text size="sm" className="o-grow o-title">
                          {annotation}
                        </Text>
                      )}
                      <Text size="xs" c="dimmed" className="o-number">
                        {bytes(Size)}
                      </Text>
                      {may['s3:DeleteObjectAnnotation'] && (
                        <ActionIcon variant="subtle" color="gray" aria-label={x.delete(annotation)} onClick={() => setRemoving(annotation)}>
                          <IconTrash size={16} />
                        </ActionIcon>
                      )}
                    </Group>
                    {open === annotation && <AnnotationText bucket={bucket} name={name} of={of} annotation={annotation} mayPut={may['s3:PutObjectAnnotation']} />}
                  </li>
                ))}
              </Paper>
            )}
            {adding && <AnnotationEditor bucket={bucket} name={name} of={of} close={() => setAdding(false)} />}
            {may['s3:PutObjectAnnotation'] && !adding && (
              <Button size="compact-xs" variant="default" w="fit-content" leftSection={<IconPlus size={12} />} onClick={() => setAdding(true)}>
                {x.add}
              </Button>
            )}
          </Stack>
        )}
      </Loaded>
      <DeleteDialog
        open={!!removing}
        close={() => setRemoving('')}
        title={x.delete(removing) + '?'}
        permanent
        confirmLabel={t.delete}
        shown={list.data?.filter(isRemoving) ?? []}
        read={async () => (await listAnnotations(s3, { bucket, name })).filter(isRemoving)}
        remove={async () => {
          await requireSameObject(s3, bucket, name, of)
          await s3.send(new DeleteObjectAnnotationCommand({ Bucket: bucket, Key: name, AnnotationName: removing, ObjectIfMatch: of.ETag }))
        }}
        deleted={() => queryClient.invalidateQueries({ queryKey })}
      />
    </section>
  )
}

/** Shows the content of an annotation. */
function AnnotationText({ bucket, name, of, annotation, mayPut }: Props & { annotation: string; mayPut: boolean }) {
  const { s3 } = useSession()
  const text = useQuery({
    queryKey: ['annotations', bucket, name, annotation],
    queryFn: async () => ({ content: await readAnnotation(s3, { bucket, name }, annotation) }),
  })
  return (
    <div className="o-nested">
      <Loaded of={text}>
        {({ content }) =>
          content === undefined ? (
            <Text size="sm" c="dimmed">
              {x.noText}
            </Text>
          ) : mayPut ? (
            <AnnotationEditor bucket={bucket} name={name} of={of} annotation={annotation} content={content} />
          ) : (
            <pre className="o-text" tabIndex={0} aria-label={annotation}>
              {content}
            </pre>
          )
        }
      </Loaded>
    </div>
  )
}

/**
 * Edits the named annotation, or creates one. Annotations have no versions, so a concurrent change
 * is never overwritten.
 */
function AnnotationEditor({ bucket, name, of, annotation, content = '', close }: Props & { annotation?: string; content?: string; close?: () => void }) {
  const { s3 } = useSession()
  const queryClient = useQueryClient()
  const [newName, setNewName] = useState(annotation ?? '')
  const [edit, setEdit] = useState<{ before: string; text: string }>()
  const { before, text } = edit ?? { before: content, text: content }
  const changed = text !== before || newName !== (annotation ?? '')
  useUnsaved(changed)
  const refresh = () => queryClient.invalidateQueries({ queryKey: ['annotations', bucket, name] })
  const save = useAction({
    mutationFn: async () => {
      await requireSameObject(s3, bucket, name, of)
      const stored = await unlessDenied(unlessMissing(readAnnotation(s3, { bucket, name }, newName)))
      if (stored === text) return // The response to an earlier attempt was lost.

      if (annotation === undefined) {
        if ((await listAnnotations(s3, { bucket, name })).some((a) => a.AnnotationName === newName)) throw new Failure('refused', x.taken)
      } else if (stored !== before) throw new Failure('refused', x.concurrentChange)
      await s3.send(new PutObjectAnnotationCommand({ Bucket: bucket, Key: name, AnnotationName: newName, AnnotationPayload: text, ObjectIfMatch: of.ETag }))
    },
    onError: () => void refresh(),
    onSuccess: async () => {
      await refresh()
      setEdit(undefined)
      done(x.saved(newName))
      close?.()
    },
  })
  // A reverted edit must not hide the current text, which may differ from `before` by now.
  const type = (next: string) => setEdit(next === before ? undefined : { before, text: next })
  const cancel = () => {
    setEdit(undefined)
    save.reset()
    close?.()
  }
  return (
    <form
      onSubmit={(e) => {
        e.preventDefault()
        save.mutate()
      }}
    >
      <Stack gap="xs">
        {annotation === undefined && <TextInput size="sm" label={x.name} description={x.nameWhy} value={newName} onChange={(e) => setNewName(e.currentTarget.value.trim())} data-autofocus autoFocus spellCheck={false} autoCapitalize="none" />}
        <Textarea label={annotation === undefined ? x.text : undefined} aria-label={annotation} autosize minRows={3} maxRows={14} value={text} readOnly={save.isPending} onChange={(e) => type(e.currentTarget.value)} classNames={{ input: 'o-code' }} spellCheck={false} />
        {save.isError && <Failed error={save.error} />}
        {(changed || close) && (
          <Group gap="xs">
            <Button size="xs" type="submit" loading={save.isPending} disabled={!newName || !text || !changed}>
              {t.save}
            </Button>
            <Button size="xs" variant="default" onClick={cancel}>
              {common.cancel}
            </Button>
          </Group>
        )}
      </Stack>
    </form>
  )
}
