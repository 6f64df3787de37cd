import { Stack, Switch } from '@mantine/core'
import { DeletePublicAccessBlockCommand, PutPublicAccessBlockCommand } from '@aws-sdk/client-s3'
import t from '#text/settings'
import { readBlock } from '../../api/bucketPolicy'
import { useSession } from '../../shell/session'
import { type SettingProps, Setting } from './Setting'

const locks = ['RestrictPublicBuckets', 'BlockPublicPolicy', 'BlockPublicAcls', 'IgnorePublicAcls'] as const
export type Block = Record<(typeof locks)[number], boolean>

export function PublicAccess({ bucket, may }: SettingProps) {
  const { s3 } = useSession()
  const x = t.block
  return (
    <Setting<Block>
      id="block"
      bucket={bucket}
      may={may['s3:PutBucketPublicAccessBlock']}
      get={async () => {
        const block = await readBlock(s3, bucket)
        return Object.fromEntries(locks.map((l) => [l, block[l] ?? false])) as Block
      }}
      put={(v) =>
        locks.some((l) => v[l])
          ? s3.send(new PutPublicAccessBlockCommand({ Bucket: bucket, PublicAccessBlockConfiguration: v }))
          : s3.send(new DeletePublicAccessBlockCommand({ Bucket: bucket }))
      }
      badge={(v) => (locks.every((l) => v[l]) ? x.closed : locks.some((l) => v[l]) ? x.partly : x.open)}
    >
      {(v, change) => (
        <Stack gap="xs">
          <Switch
            label={x.all}
            checked={locks.every((l) => v[l])}
            onChange={(e) => change(Object.fromEntries(locks.map((l) => [l, e.currentTarget.checked])))}
          />
          <Stack gap="xs" pl="lg" ml={6} className="o-subsettings">
            {locks.map((l) => (
              <Switch key={l} size="xs" label={x[l]} checked={v[l]} onChange={(e) => change({ [l]: e.currentTarget.checked })} />
            ))}
          </Stack>
        </Stack>
      )}
    </Setting>
  )
}
