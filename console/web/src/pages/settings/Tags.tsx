import { ActionIcon, Button, Group, Stack, TextInput } from '@mantine/core'
import { DeleteBucketTaggingCommand, GetBucketTaggingCommand, PutBucketTaggingCommand, type Tag } from '@aws-sdk/client-s3'
import t from '#text/settings'
import { orNone } from '../../api/failure'
import { IconClose, IconPlus } from '../../components/icons'
import { useSession } from '../../shell/session'
import { type SettingProps, Setting } from './Setting'

export function BucketTags({ bucket, may }: SettingProps) {
  const { s3 } = useSession()
  const x = t.tags
  const mayPut = may['s3:PutBucketTagging']
  return (
    <Setting<{ tags: Tag[] }>
      id="tags"
      bucket={bucket}
      may={mayPut}
      get={async () => ({ tags: (await orNone(s3.send(new GetBucketTaggingCommand({ Bucket: bucket })), 'NoSuchTagSet', undefined))?.TagSet ?? [] })}
      put={({ tags }) =>
        tags.length ? s3.send(new PutBucketTaggingCommand({ Bucket: bucket, Tagging: { TagSet: tags } })) : s3.send(new DeleteBucketTaggingCommand({ Bucket: bucket }))
      }
      validate={(v) => v.tags.some((tag) => !tag.Key) && x.incomplete}
      badge={(v) => v.tags.length > 0 && x.count(v.tags.length)}
    >
      {({ tags }, change) => (
        <Stack gap="xs">
          {tags.map((tag, i) => {
            const input = (label: string, of: 'Key' | 'Value') => (
              <TextInput
                size="sm"
                className="o-grow"
                aria-label={`${label}, ${x.nth(i + 1)}`}
                placeholder={label}
                value={tag[of] ?? ''}
                onChange={(e) => change({ tags: tags.with(i, { ...tag, [of]: e.currentTarget.value }) })}
              />
            )
            return (
              <Group key={i} gap="xs" wrap="nowrap" maw={520}>
                {input(x.key, 'Key')}
                {input(x.value, 'Value')}
                {mayPut && (
                  <ActionIcon variant="subtle" color="gray" aria-label={t.remove(tag.Key || x.nth(i + 1))} onClick={() => change({ tags: tags.toSpliced(i, 1) })}>
                    <IconClose size={16} />
                  </ActionIcon>
                )}
              </Group>
            )
          })}
          {mayPut && (
            <Button size="xs" variant="default" w="fit-content" leftSection={<IconPlus size={14} />} onClick={() => change({ tags: [...tags, { Key: '', Value: '' }] })}>
              {x.add}
            </Button>
          )}
        </Stack>
      )}
    </Setting>
  )
}
