import { Autocomplete, Button, Group, Radio, Stack } from '@mantine/core'
import { GetBucketEncryptionCommand, PutBucketEncryptionCommand, type ServerSideEncryptionRule } from '@aws-sdk/client-s3'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import t from '#text/settings'
import { orNone } from '../../api/failure'
import { usePermissions } from '../../api/permissions'
import { Message } from '../../components/Code'
import { IconPlus } from '../../components/icons'
import { done, failed } from '../../components/notices'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { type SettingProps, Setting } from './Setting'

type Encryption = { algorithm: '' | 'AES256' | 'aws:kms'; key: string; rule?: ServerSideEncryptionRule }

export function Encryption({ bucket, may }: SettingProps) {
  const { s3, admin } = useSession()
  const queryClient = useQueryClient()
  const mayKeys = usePermissions(['admin:ListEncryptionKeys', 'admin:CreateEncryptionKey'])
  const mayList = mayKeys['admin:ListEncryptionKeys']
  const keys = useQuery({ queryKey: ['encryption-keys'], enabled: mayList, retry: false, queryFn: () => admin.get('encryption-keys') })
  const x = t.encryption
  const make = useAction({
    mutationFn: (name: string) => admin.post('encryption-keys/create', { name }),
    onSuccess: (_, name) => done(x.created(name)),
    onError: failed,
    onSettled: () => queryClient.invalidateQueries({ queryKey: ['encryption-keys'] }),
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
        return { algorithm: (by?.SSEAlgorithm ?? '') as Encryption['algorithm'], key: by?.KMSMasterKeyID ?? '', rule }
      }}
      put={({ algorithm, key, rule }) =>
        // The rule is kept without a default, because deleting it would re-enable encryption on a
        // server that encrypts new buckets.
        s3.send(
          new PutBucketEncryptionCommand({
            Bucket: bucket,
            ServerSideEncryptionConfiguration: {
              Rules: [
                {
                  ApplyServerSideEncryptionByDefault: algorithm ? { SSEAlgorithm: algorithm, KMSMasterKeyID: algorithm === 'aws:kms' && key ? key : undefined } : undefined,
                  BucketKeyEnabled: algorithm === 'aws:kms' && (rule?.BucketKeyEnabled ?? true),
                  BlockedEncryptionTypes: rule?.BlockedEncryptionTypes ?? { EncryptionType: ['NONE'] },
                },
              ],
            },
          }),
        )
      }
      validate={(v) => v.algorithm === 'aws:kms' && unknown(v.key) && x.noKey}
      badge={(v) => v.algorithm && (v.key || t.on)}
    >
      {(v, change) => (
        <Stack gap="sm">
          <Radio.Group label={x.algorithm} value={v.algorithm} onChange={(algorithm) => change({ algorithm: algorithm as Encryption['algorithm'] })}>
            <Stack gap={8} mt={6}>
              <Radio value="" label={x.none} description={x.noneWhy} />
              <Radio value="AES256" label={x.store} description={x.storeWhy} />
              <Radio value="aws:kms" label={x.named} description={x.namedWhy} />
            </Stack>
          </Radio.Group>
          {v.algorithm === 'aws:kms' && (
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
                  {x.create}
                </Button>
              )}
            </Group>
          )}
        </Stack>
      )}
    </Setting>
  )
}
