import { Switch } from '@mantine/core'
import { GetBucketVersioningCommand, PutBucketVersioningCommand } from '@aws-sdk/client-s3'
import t from '#text/settings'
import { useSession } from '../../shell/session'
import { type SettingProps, Setting } from './Setting'

export function Versioning({ bucket, may }: SettingProps) {
  const { s3 } = useSession()
  const x = t.versioning
  return (
    <Setting
      id="versioning"
      bucket={bucket}
      may={may['s3:PutBucketVersioning']}
      get={async () => {
        const { Status } = await s3.send(new GetBucketVersioningCommand({ Bucket: bucket }))
        return { enabled: Status === 'Enabled', configured: !!Status }
      }}
      put={({ enabled }) => s3.send(new PutBucketVersioningCommand({ Bucket: bucket, VersioningConfiguration: { Status: enabled ? 'Enabled' : 'Suspended' } }))}
      badge={(v) => (v.enabled ? t.on : v.configured && x.suspended)}
    >
      {(v, change) => <Switch label={x.keep} description={v.configured && !v.enabled ? x.suspendedWhy : undefined} checked={v.enabled} onChange={(e) => change({ enabled: e.currentTarget.checked })} />}
    </Setting>
  )
}
