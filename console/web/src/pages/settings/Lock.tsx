import { Group, Radio, Select, Stack, Switch, Text } from '@mantine/core'
import { GetObjectLockConfigurationCommand, type ObjectLockRetentionMode, PutObjectLockConfigurationCommand } from '@aws-sdk/client-s3'
import t from '#text/settings'
import { orNone } from '../../api/failure'
import { WholeNumberInput } from '../../components/WholeNumberInput'
import { useSession } from '../../shell/session'
import { type SettingProps, Setting } from './Setting'

type Lock = { on: boolean; mode: ObjectLockRetentionMode | ''; length?: number; unit: 'Days' | 'Years' }

const units = ['Days', 'Years'] as const

const formatPeriod = (v: Lock) => t.lock.period(v.length ?? 0, v.unit)

export function ObjectLock({ bucket, may }: SettingProps) {
  const { s3 } = useSession()
  const x = t.lock
  return (
    <Setting<Lock>
      id="lock"
      bucket={bucket}
      may={may['s3:PutBucketObjectLockConfiguration']}
      get={async () => {
        const answer = await orNone(s3.send(new GetObjectLockConfigurationCommand({ Bucket: bucket })), 'ObjectLockConfigurationNotFoundError', undefined)
        const of = answer?.ObjectLockConfiguration
        const retention = of?.Rule?.DefaultRetention
        return { on: of?.ObjectLockEnabled === 'Enabled', mode: retention?.Mode ?? '', length: retention?.Years ?? retention?.Days ?? 30, unit: retention?.Years ? 'Years' : 'Days' }
      }}
      put={(v) =>
        s3.send(
          new PutObjectLockConfigurationCommand({
            Bucket: bucket,
            ObjectLockConfiguration: { ObjectLockEnabled: 'Enabled', Rule: v.mode ? { DefaultRetention: { Mode: v.mode, [v.unit]: v.length } } : undefined },
          }),
        )
      }
      badge={(v) => v.on && (v.mode ? formatPeriod(v) : t.on)}
      validate={(v) => !!v.mode && !v.length && x.incomplete}
      confirmation={(v, before) => [!before.on && x.confirmEnable, v.mode === 'COMPLIANCE' && x.confirmCompliance(formatPeriod(v))].filter(Boolean).join(' ')}
      confirmLabel={x.yes}
    >
      {(v, change, saved) => (
        <Stack gap="md">
          {saved.on ? <Text size="sm">{x.isOn}</Text> : <Switch label={x.on} description={x.needs} checked={v.on} onChange={(e) => change(e.currentTarget.checked ? { on: true } : saved)} />}
          {v.on && (
            <Radio.Group label={x.new} value={v.mode} onChange={(mode) => change({ mode: mode as Lock['mode'] })}>
              <Stack gap={6} mt={6}>
                <Radio value="" label={x.no} />
                <Radio value="GOVERNANCE" label={x.governance} description={x.governanceWhy} />
                <Radio value="COMPLIANCE" label={x.compliance} description={x.complianceWhy} />
              </Stack>
            </Radio.Group>
          )}
          {v.on && v.mode && (
            <Group gap="xs" align="flex-end">
              <WholeNumberInput label={x.for} w={120} value={v.length} onChange={(length) => change({ length })} />
              <Select
                aria-label={x.unit}
                w={110}
                allowDeselect={false}
                value={v.unit}
                data={units.map((unit) => ({ value: unit, label: x.unitName(v.length ?? 0, unit) }))}
                onChange={(unit) => change({ unit: unit as Lock['unit'] })}
              />
            </Group>
          )}
        </Stack>
      )}
    </Setting>
  )
}
