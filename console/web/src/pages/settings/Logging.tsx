import { Autocomplete, SimpleGrid, Stack, Text, TextInput } from '@mantine/core'
import { GetBucketLoggingCommand, type LoggingEnabled, PutBucketLoggingCommand } from '@aws-sdk/client-s3'
import { useQuery } from '@tanstack/react-query'
import t from '#text/settings'
import { Link, to } from '../../components/router'
import { useSession } from '../../shell/session'
import { listBuckets } from '../../api/buckets'
import { type SettingProps, Setting } from './Setting'

type Log = { target: string; prefix: string; rest?: LoggingEnabled }

export function Logging({ bucket, may }: SettingProps) {
  const { s3 } = useSession()
  const buckets = useQuery({ queryKey: ['buckets'], queryFn: () => listBuckets(s3) })
  const x = t.logging
  return (
    <Setting<Log>
      id="logging"
      bucket={bucket}
      may={may['s3:PutBucketLogging']}
      get={async () => {
        const rest = (await s3.send(new GetBucketLoggingCommand({ Bucket: bucket }))).LoggingEnabled
        return { target: rest?.TargetBucket ?? '', prefix: rest?.TargetPrefix ?? '', rest }
      }}
      put={({ target, prefix, rest }) =>
        s3.send(new PutBucketLoggingCommand({ Bucket: bucket, BucketLoggingStatus: target.trim() ? { LoggingEnabled: { ...rest, TargetBucket: target.trim(), TargetPrefix: prefix } } : {} }))
      }
      badge={(v) => v.target || false}
    >
      {(v, change) => (
        <Stack gap="sm">
          <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm" maw={560}>
            <Autocomplete label={x.target} placeholder={x.targetWhy} data={buckets.data?.map((b) => b.Name!) ?? []} value={v.target} onChange={(target) => change({ target })} spellCheck={false} autoCapitalize="none" />
            <TextInput label={x.prefix} placeholder={`${bucket}/`} value={v.prefix} onChange={(e) => change({ prefix: e.currentTarget.value })} spellCheck={false} autoCapitalize="none" />
          </SimpleGrid>
          {v.target && (
            <Text size="sm" c="dimmed">
              {x.hint}{' '}
              {buckets.data?.some((b) => b.Name === v.target) && v.target !== bucket && (
                <Link className="o-link" href={to('settings', v.target)}>
                  {x.open(v.target)}
                </Link>
              )}
            </Text>
          )}
        </Stack>
      )}
    </Setting>
  )
}
