import { ActionIcon, Badge, Button, Group, Stack, Text, TextInput, Title } from '@mantine/core'
import { GetObjectTaggingCommand, PutObjectTaggingCommand, type Tag } from '@aws-sdk/client-s3'
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/object'
import { arn, usePermissions } from '../../api/permissions'
import { IconClose, IconPlus } from '../../components/icons'
import { done } from '../../components/notices'
import { Failed, Loaded } from '../../components/State'
import { useSession } from '../../shell/session'

export function Tags({ bucket, name }: { bucket: string; name: string }) {
  const { s3 } = useSession()
  const queryClient = useQueryClient()
  const may = usePermissions(['s3:PutObjectTagging'], arn(bucket, name))
  const queryKey = ['tags', bucket, name]
  const tags = useQuery({ queryKey, queryFn: async () => (await s3.send(new GetObjectTaggingCommand({ Bucket: bucket, Key: name }))).TagSet ?? [] })
  const [adding, setAdding] = useState(false)
  const save = useMutation({
    mutationFn: (TagSet: Tag[]) => s3.send(new PutObjectTaggingCommand({ Bucket: bucket, Key: name, Tagging: { TagSet } })),
    onSuccess: () => {
      setAdding(false)
      done(t.saved)
      return queryClient.invalidateQueries({ queryKey })
    },
  })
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
                      <ActionIcon size="xs" variant="transparent" color="gray" aria-label={t.removeTag(x.Key!)} onClick={() => save.mutate(all.filter((y) => y !== x))}>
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
                <Button size="compact-xs" variant="default" leftSection={<IconPlus size={12} />} onClick={() => setAdding(true)}>
                  {t.addTag}
                </Button>
              )}
            </Group>
            {adding && (
              <form
                onSubmit={(e) => {
                  e.preventDefault()
                  const form = new FormData(e.currentTarget)
                  const Key = String(form.get('key'))
                  save.mutate([...all.filter((x) => x.Key !== Key), { Key, Value: String(form.get('value')) }])
                }}
              >
                <Group gap="xs">
                  <TextInput size="xs" name="key" aria-label={t.tagKey} placeholder={t.tagKey} maxLength={128} required autoFocus />
                  <TextInput size="xs" name="value" aria-label={t.tagValue} placeholder={t.tagValue} maxLength={256} />
                  <Button size="xs" type="submit" loading={save.isPending}>
                    {t.save}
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
