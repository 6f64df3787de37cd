import { Autocomplete, Button, Group, Radio, Stack } from '@mantine/core'
import { GetBucketEncryptionCommand, PutBucketEncryptionCommand, type ServerSideEncryptionRule } from '@aws-sdk/client-s3'
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query'
import t from '#text/settings'
import { useMay } from '../../calls/may'
import { Message } from '../../parts/Code'
import { IconPlus } from '../../parts/icons'
import { done, failed } from '../../parts/notices'
import { useSession } from '../../shell/session'
import { type Of, orNone, Setting } from './Setting'

type Encryption = { how: '' | 'AES256' | 'aws:kms'; key: string; rule?: ServerSideEncryptionRule }

export function Encryption({ bucket, may }: Of) {
  const { s3, admin } = useSession()
  const answers = useQueryClient()
  const mayKeys = useMay(['admin:ListEncryptionKeys', 'admin:CreateEncryptionKey'])
  const mayList = mayKeys['admin:ListEncryptionKeys']
  const keys = useQuery({ queryKey: ['encryption-keys'], enabled: mayList, retry: false, queryFn: () => admin.get('encryption-keys') })
  const x = t.encryption
  const make = useMutation({
    mutationFn: (name: string) => admin.post('encryption-keys/create', { name }),
    onSuccess: (_, name) => done(x.made(name)),
    onError: failed,
    onSettled: () => answers.invalidateQueries({ queryKey: ['encryption-keys'] }),
  })
  const unknown = (key: string) => !!keys.data && !!key && !key.startsWith('arn:') && !['alias/aws/s3', ...(keys.data.keys ?? []).map((k) => k.name)].includes(key)
  return (
    <Setting<Encryption>
      id="encryption"
      bucket={bucket}
      may={may['s3:PutEncryptionConfiguration']}
      get={async () => {
        const answer = await orNone(s3.send(new GetBucketEncryptionCommand({ Bucket: bucket })), 'ServerSideEncryptionConfigurationNotFoundError', undefined)
        const rule = answer?.ServerSideEncryptionConfiguration?.Rules?.[0]
        const by = rule?.ApplyServerSideEncryptionByDefault
        return { how: (by?.SSEAlgorithm ?? '') as Encryption['how'], key: by?.KMSMasterKeyID ?? '', rule }
      }}
      put={({ how, key, rule }) =>
        // Without a default the rule stays, for a store whose new buckets encrypt would have it encrypt again if it were deleted.
        s3.send(
          new PutBucketEncryptionCommand({
            Bucket: bucket,
            ServerSideEncryptionConfiguration: {
              Rules: [
                {
                  ApplyServerSideEncryptionByDefault: how ? { SSEAlgorithm: how, KMSMasterKeyID: how === 'aws:kms' && key ? key : undefined } : undefined,
                  BucketKeyEnabled: how === 'aws:kms' && (rule?.BucketKeyEnabled ?? true),
                  BlockedEncryptionTypes: rule?.BlockedEncryptionTypes ?? { EncryptionType: ['NONE'] },
                },
              ],
            },
          }),
        )
      }
      wants={(v) => v.how === 'aws:kms' && unknown(v.key) && x.noKey}
      badge={(v) => v.how && (v.key || t.on)}
    >
      {(v, change) => (
        <Stack gap="sm">
          <Radio.Group label={x.how} value={v.how} onChange={(how) => change({ how: how as Encryption['how'] })}>
            <Stack gap={8} mt={6}>
              <Radio value="" label={x.none} description={x.noneWhy} />
              <Radio value="AES256" label={x.store} description={x.storeWhy} />
              <Radio value="aws:kms" label={x.named} description={x.namedWhy} />
            </Stack>
          </Radio.Group>
          {v.how === 'aws:kms' && (
            <Group gap="xs" align="flex-end">
              <Autocomplete
                className="o-grow"
                maw={420}
                label={x.key}
                description={mayKeys['admin:CreateEncryptionKey'] ? x.keyYours : <Message text={x.keyWhy} />}
                placeholder="alias/aws/s3"
                data={keys.data?.keys?.map((k) => k.name) ?? []}
                value={v.key}
                error={unknown(v.key) && !mayKeys['admin:CreateEncryptionKey'] && x.noKey}
                onChange={(key) => change({ key })}
                spellCheck={false}
              />
              {unknown(v.key) && mayKeys['admin:CreateEncryptionKey'] && (
                <Button variant="default" leftSection={<IconPlus size={14} />} loading={make.isPending} onClick={() => make.mutate(v.key)}>
                  {x.make}
                </Button>
              )}
            </Group>
          )}
        </Stack>
      )}
    </Setting>
  )
}
