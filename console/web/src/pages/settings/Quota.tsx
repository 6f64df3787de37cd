import { Progress, Stack, Text, TextInput } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import t from '#text/settings'
import { usePermissions } from '../../api/permissions'
import { Failure } from '../../api/failure'
import { bytes, exactSize, usageColor } from '../../components/format'
import { useSession } from '../../shell/session'
import { totalBytes } from '../object/BucketUsage'
import { type SettingProps, Setting } from './Setting'

export function Quota({ bucket }: SettingProps) {
  const { admin } = useSession()
  const may = usePermissions(['admin:SetQuota'])['admin:SetQuota']
  const ownUsage = async () => {
    const of = (await admin.get('usage/mine')).buckets?.find((b) => b.bucket === bucket)
    if (!of) throw new Failure('unavailable', x.unknown)
    return of
  }
  const usage = useQuery({ queryKey: ['usage', bucket], queryFn: ownUsage })
  const x = t.quota
  return (
    <Setting<{ size: string }>
      id="quota"
      bucket={bucket}
      may={may}
      get={async () => ({ size: exactSize((await ownUsage()).quota_bytes ?? 0) })}
      put={({ size }) => admin.post('quotas/set', { bucket, quota_bytes: size.replaceAll(/\s/g, '') || 0 })}
      badge={(v) => v.size || false}
    >
      {(v, change) => (
        <Stack gap="sm">
          <TextInput label={x.size} description={x.sizeWhy} maw={260} value={v.size} onChange={(e) => change({ size: e.currentTarget.value })} autoComplete="off" spellCheck={false} />
          {usage.data && <Used bytes={totalBytes(usage.data)} of={usage.data.quota_bytes} />}
        </Stack>
      )}
    </Setting>
  )
}

function Used({ bytes: used, of }: { bytes: number; of?: number }) {
  const summary = of ? t.quota.used(bytes(used), bytes(of)) : t.quota.unbound(bytes(used))
  const part = of ? (100 * used) / of : 0
  return (
    <div>
      <Text size="sm" c="dimmed">
        {summary}
      </Text>
      {!!of && <Progress mt={4} maw={260} size={5} value={part} color={usageColor(part)} aria-label={summary} />}
    </div>
  )
}
