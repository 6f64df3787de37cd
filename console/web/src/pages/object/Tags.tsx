import { ActionIcon, Badge, Button, Group, Stack, Text, TextInput, Title } from '@mantine/core'
import type { HeadObjectCommandOutput, Tag } from '@aws-sdk/client-s3'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/object'
import { requireSameObject } from '../../api/edits'
import { Failure } from '../../api/failure'
import { arn, usePermissions } from '../../api/permissions'
import { readTags, updateTags, withoutTag, withTag } from '../../api/tags'
import { IconClose, IconPlus } from '../../components/icons'
import { done } from '../../components/notices'
import { Failed, Loaded } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

export function Tags({ bucket, name, of }: { bucket: string; name: string; of: HeadObjectCommandOutput }) {
  const { s3 } = useSession()
  const queryClient = useQueryClient()
  const may = usePermissions(['s3:PutObjectTagging'], arn(bucket, name))
  const queryKey = ['tags', bucket, name]
  const at = { bucket, key: name }
  const tags = useQuery({ queryKey, gcTime: 0, queryFn: () => readTags(s3, at) })
  const [newTag, setNewTag] = useState<Tag>() // undefined if the form is closed
  const adding = newTag !== undefined
  const save = useAction({
    mutationFn: async (change: (current: Tag[]) => Tag[]) => {
      await requireSameObject(s3, bucket, name, of)
      await updateTags(s3, at, change)
    },
    onSuccess: () => {
      setNewTag(undefined)
      done(t.saved)
    },
    onSettled: () => queryClient.invalidateQueries({ queryKey }),
  })

  const shownValue = (key: Tag['Key']) => tags.data?.find((tag) => tag.Key === key)?.Value

  /** Applies a change to one tag, unless another client has given it a value that the user has not seen. */
  const changeTag = (key: Tag['Key'], change: (current: Tag[]) => Tag[]) => {
    const seen = shownValue(key)
    save.mutate((current) => {
      if (current.some((tag) => tag.Key === key && tag.Value !== seen)) throw new Failure('refused', t.tagChanged)
      return change(current)
    })
  }

  return (
    <section>
      <Title order={3} size="h4" mb={6}>
        {t.tags}
      </Title>
      <Loaded of={tags}>
        {(all) => (
          <Stack gap="xs">
            <Group gap={6}>
              {all.map((x) => (
                <Badge
                  key={x.Key}
                  variant="default"
                  size="lg"
                  tt="none"
                  fw={500}
                  rightSection={
                    may['s3:PutObjectTagging'] && (
                      <ActionIcon size="xs" variant="transparent" color="gray" aria-label={t.removeTag(x.Key!)} disabled={save.isPending} onClick={() => changeTag(x.Key, (current) => withoutTag(current, x.Key))}>
                        <IconClose size={12} />
                      </ActionIcon>
                    )
                  }
                >
                  {x.Key}
                  {x.Value && ` = ${x.Value}`}
                </Badge>
              ))}
              {all.length === 0 && !adding && (
                <Text size="sm" c="dimmed">
                  {t.noTags}
                </Text>
              )}
              {may['s3:PutObjectTagging'] && !adding && all.length < 10 && (
                <Button size="compact-xs" variant="default" leftSection={<IconPlus size={12} />} onClick={() => setNewTag({ Key: '', Value: '' })}>
                  {t.addTag}
                </Button>
              )}
            </Group>
            {adding && (
              <form
                onSubmit={(e) => {
                  e.preventDefault()
                  const tag = { Key: newTag.Key?.trim(), Value: newTag.Value?.trim() }
                  changeTag(tag.Key, (current) => withTag(current, tag))
                }}
              >
                <Group gap="xs">
                  <TextInput size="xs" value={newTag.Key} onChange={(e) => setNewTag({ ...newTag, Key: e.currentTarget.value })} aria-label={t.tagKey} placeholder={t.tagKey} maxLength={128} required autoFocus />
                  <TextInput size="xs" value={newTag.Value} onChange={(e) => setNewTag({ ...newTag, Value: e.currentTarget.value })} aria-label={t.tagValue} placeholder={t.tagValue} maxLength={256} />
                  <Button size="xs" type="submit" loading={save.isPending}>
                    {shownValue(newTag.Key?.trim()) === undefined ? t.save : t.replaceTag}
                  </Button>
                </Group>
              </form>
            )}
            {save.isError && <Failed error={save.error} />}
          </Stack>
        )}
      </Loaded>
    </section>
  )
}
