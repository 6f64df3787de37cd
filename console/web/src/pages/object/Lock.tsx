import { Button, Group, Select, Stack, Switch, Text, TextInput, Title } from '@mantine/core'
import { GetObjectLockConfigurationCommand, type HeadObjectCommandOutput, type ObjectLockRetentionMode, PutObjectLegalHoldCommand, PutObjectRetentionCommand } from '@aws-sdk/client-s3'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/object'
import { requireSameObject } from '../../api/edits'
import { failureOf } from '../../api/failure'
import { arn, usePermissions } from '../../api/permissions'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { dateTime } from '../../components/format'
import { done } from '../../components/notices'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

const x = t.lock

/** Shows an object's retention and legal hold, in buckets with Object Lock. */
export function Lock({ bucket, name, of: o }: { bucket: string; name: string; of: HeadObjectCommandOutput }) {
  const { s3 } = useSession()
  const queryClient = useQueryClient()
  const may = usePermissions(['s3:GetObjectRetention', 's3:PutObjectRetention', 's3:GetObjectLegalHold', 's3:PutObjectLegalHold'], arn(bucket, name))
  const maySee = usePermissions(['s3:GetBucketObjectLockConfiguration'], arn(bucket))['s3:GetBucketObjectLockConfiguration']
  const allowed = useQuery({
    queryKey: ['locks', bucket],
    enabled: maySee,
    staleTime: 60_000,
    queryFn: async () => {
      try {
        return (await s3.send(new GetObjectLockConfigurationCommand({ Bucket: bucket }))).ObjectLockConfiguration?.ObjectLockEnabled === 'Enabled'
      } catch (e) {
        if (failureOf(e).code === 'ObjectLockConfigurationNotFoundError') return false
        throw e
      }
    },
  })
  const [day, setDay] = useState<string>() // yyyy-mm-dd, or undefined if the form is closed
  const [mode, setMode] = useState<ObjectLockRetentionMode>(o.ObjectLockMode ?? 'GOVERNANCE')
  const at = { Bucket: bucket, Key: name, VersionId: o.VersionId }
  const refresh = () => queryClient.invalidateQueries({ queryKey: ['object', bucket, name] })
  const hold = useAction({
    mutationFn: async (on: boolean) => {
      await requireSameObject(s3, bucket, name, o)
      await s3.send(new PutObjectLegalHoldCommand({ ...at, LegalHold: { Status: on ? 'ON' : 'OFF' } }))
    },
    onSuccess: refresh,
  })
  const retainUntil = new Date(day + 'T23:59:59')
  const retain = async (shown: HeadObjectCommandOutput) => {
    await requireSameObject(s3, bucket, name, shown)
    await s3.send(new PutObjectRetentionCommand({ ...at, VersionId: shown.VersionId, Retention: { Mode: mode, RetainUntilDate: retainUntil } }))
    done(x.locked)
    setDay(undefined)
    await refresh()
  }
  const lock = useAction({ mutationFn: retain })
  const [confirming, setConfirming] = useState<{ version: HeadObjectCommandOutput; until: string }>()
  if (!allowed.data) return null
  const until = o.ObjectLockRetainUntilDate
  const open = !until || until < new Date()
  const none = may['s3:GetObjectRetention'] ? x.none : x.unknown // HEAD omits the headers that the user may not read.
  return (
    <section>
      <Title order={3} size="h4" mb={6}>
        {x.title}
      </Title>
      <Stack gap="sm">
        <Group justify="space-between" gap="xs">
          <Text size="sm">{open ? none : x[o.ObjectLockMode === 'COMPLIANCE' ? 'compliance' : 'governance'](dateTime(until))}</Text>
          {may['s3:PutObjectRetention'] && day === undefined && (
            <Button size="xs" variant="default" onClick={() => setDay('')}>
              {open ? x.lock : x.longer}
            </Button>
          )}
        </Group>
        {day !== undefined && (
          <form
            onSubmit={(e) => {
              e.preventDefault()
              if (mode === 'COMPLIANCE') setConfirming({ version: o, until: dateTime(retainUntil) })
              else lock.mutate(o)
            }}
          >
            <Group gap="xs" align="flex-end">
              <TextInput size="xs" type="date" label={x.until} value={day} onChange={(e) => setDay(e.currentTarget.value)} required withAsterisk={false} />
              <Select
                size="xs"
                label={x.mode}
                data={[
                  { value: 'GOVERNANCE', label: x.governanceMode },
                  { value: 'COMPLIANCE', label: x.complianceMode },
                ]}
                value={mode}
                onChange={(m) => setMode(m as ObjectLockRetentionMode)}
                allowDeselect={false}
              />
              <Button size="xs" type="submit" loading={lock.isPending}>
                {x.lock}
              </Button>
              <Button size="xs" variant="default" onClick={() => setDay(undefined)}>
                {common.cancel}
              </Button>
            </Group>
            {mode === 'COMPLIANCE' && (
              <Text size="xs" c="dimmed" mt={6}>
                {x.complianceWhy}
              </Text>
            )}
          </form>
        )}
        {lock.isError && <Failed error={lock.error} />}
        <Switch
          className="o-immediate"
          size="sm"
          label={t.legalHold}
          description={may['s3:GetObjectLegalHold'] ? x.holdWhy : x.holdUnknown}
          checked={hold.isPending ? hold.variables : o.ObjectLockLegalHoldStatus === 'ON'}
          disabled={!may['s3:PutObjectLegalHold'] || hold.isPending}
          onChange={(e) => hold.mutate(e.currentTarget.checked)}
        />
        {hold.isError && <Failed error={hold.error} />}
      </Stack>
      {confirming && (
        <ConfirmDialog open close={() => setConfirming(undefined)} title={x.confirmTitle(confirming.until)} text={x.complianceWhy} permanent confirmLabel={x.lock} act={() => retain(confirming.version)} />
      )}
    </section>
  )
}
