import { Switch } from '@mantine/core'
import t from '#text/settings'
import { useSession } from '../../shell/session'
import { type SettingProps, Setting } from './Setting'

export function Compression({ bucket, may }: SettingProps) {
  const { admin } = useSession()
  const x = t.compression
  return (
    <Setting
      id="compression"
      bucket={bucket}
      may={may['admin:SetCompression']}
      get={async () => ({ on: !!(await admin.get('compression')).buckets?.includes(bucket) })}
      put={({ on }) => admin.post('compression/set', { bucket, on })}
      badge={(v) => v.on && t.on}
    >
      {(v, change) => <Switch label={x.compress} checked={v.on} onChange={(e) => change({ on: e.currentTarget.checked })} />}
    </Setting>
  )
}
