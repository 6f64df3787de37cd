import { Radio, Stack } from '@mantine/core'
import { GetBucketOwnershipControlsCommand, type ObjectOwnership, PutBucketOwnershipControlsCommand } from '@aws-sdk/client-s3'
import t from '#text/settings'
import { orNone } from '../../api/failure'
import { useSession } from '../../shell/session'
import { type SettingProps, Setting } from './Setting'

const rules = ['BucketOwnerEnforced', 'BucketOwnerPreferred', 'ObjectWriter'] as const

export function Ownership({ bucket, may }: SettingProps) {
  const { s3 } = useSession()
  const x = t.ownership
  return (
    <Setting<{ rule: ObjectOwnership }>
      id="ownership"
      bucket={bucket}
      may={may['s3:PutBucketOwnershipControls']}
      get={async () => {
        const answer = await orNone(s3.send(new GetBucketOwnershipControlsCommand({ Bucket: bucket })), 'OwnershipControlsNotFoundError', undefined)
        return { rule: answer?.OwnershipControls?.Rules?.[0]?.ObjectOwnership ?? 'ObjectWriter' }
      }}
      put={({ rule }) => s3.send(new PutBucketOwnershipControlsCommand({ Bucket: bucket, OwnershipControls: { Rules: [{ ObjectOwnership: rule }] } }))}
      badge={(v) => (v.rule === 'BucketOwnerEnforced' ? x.off : x.on)}
    >
      {(v, change) => (
        <Radio.Group aria-label={x.title} value={v.rule} onChange={(rule) => change({ rule: rule as ObjectOwnership })}>
          <Stack gap={8}>
            {rules.map((r) => (
              <Radio key={r} value={r} label={x[r]} description={x[`${r}Why`]} />
            ))}
          </Stack>
        </Radio.Group>
      )}
    </Setting>
  )
}
