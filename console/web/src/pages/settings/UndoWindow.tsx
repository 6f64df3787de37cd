import { Alert, Button, List, Radio, Stack, Switch, Text } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import protect from '#text/protect'
import t from '#text/settings'
import { requireUnchanged } from '../../api/edits'
import { defaultUndoDays, maxUndoDays } from '../../api/protection'
import type { UndoWindowChange } from '../../api/schema'
import { Message } from '../../components/Code'
import { dateTime, exactTime } from '../../components/format'
import { IconWarning } from '../../components/icons'
import { failed } from '../../components/notices'
import { useAction } from '../../components/useAction'
import { WholeNumberInput } from '../../components/WholeNumberInput'
import { useSession } from '../../shell/session'
import { useBucketState } from '../object/BucketBadges'
import { type SettingProps, Setting } from './Setting'

type Window = { on: boolean; days?: number; strict: boolean; pending?: UndoWindowChange }

const x = t.undoWindow

/** Returns the length of a window in days, or 0 if it is off. */
const daysOf = (v: Window) => (v.on ? (v.days ?? 0) : 0)

/** Returns the text that the user must confirm. A change that weakens the window waits for the current one. */
function confirmation(next: Window, before: Window) {
  const longer = daysOf(next) > daysOf(before) ? x.confirmLonger(x.length(daysOf(next))) : ''
  const weaker = daysOf(next) < daysOf(before) || (before.on && before.strict && !next.strict)
  if (weaker) return `${longer} ${x.confirmShorter(x.length(Math.max(daysOf(before), daysOf(next))))}`.trim()
  return next.on && `${x.confirmLonger(x.length(daysOf(next)))} ${next.strict ? x.strictWhy : x.ordinaryWhy}`
}

export function UndoWindow({ bucket, may }: SettingProps) {
  const { admin } = useSession()
  const queries = useQueryClient()
  const importing = useBucketState(bucket)?.read_only
  const [advice, setAdvice] = useState<string[]>([])
  return (
    <Setting<Window>
      id="undoWindow"
      bucket={bucket}
      may={may['admin:SetUndoWindow']}
      get={async () => {
        const found = (await admin.get('undo-windows')).windows?.find((w) => w.bucket === bucket)
        return { on: !!found, days: found?.days ?? defaultUndoDays, strict: found?.strict ?? true, pending: found?.pending ?? undefined }
      }}
      put={async (v) => {
        const response = await admin.post('undo-windows/set', { bucket, days: daysOf(v), strict: v.on ? v.strict : undefined })
        setAdvice(response.advice ?? [])
        void queries.invalidateQueries({ queryKey: ['buckets', 'mine'] })
      }}
      badge={(v) => v.on && (v.strict ? x.strictBadge(x.length(daysOf(v))) : x.length(daysOf(v)))}
      validate={(v) => v.on && (daysOf(v) < 1 || daysOf(v) > maxUndoDays) && x.incomplete}
      confirmation={confirmation}
      confirmLabel={x.yes}
    >
      {(v, change, saved) => (
        <Stack gap="md">
          {saved.pending && <PendingChange bucket={bucket} change={saved.pending} from={saved} />}
          {importing && !saved.on && v.on && (
            <Alert color="yellow" variant="light" icon={<IconWarning />}>
              {protect.importing}
            </Alert>
          )}
          <NextSteps advice={advice} />
          {saved.on && saved.strict && <CompleteFrom bucket={bucket} />}
          <Switch
            label={x.on}
            description={x.needs}
            checked={v.on}
            onChange={(e) => change({ on: e.currentTarget.checked, days: saved.days, strict: saved.strict })}
          />
          {v.on && (
            <Radio.Group label={x.mode} value={v.strict ? 'strict' : 'ordinary'} onChange={(mode) => change({ strict: mode === 'strict' })}>
              <Stack gap="xs" mt="xs" maw={620}>
                <Radio value="strict" label={x.strict} description={x.strictWhy} />
                <Radio value="ordinary" label={x.ordinary} description={x.ordinaryWhy} />
              </Stack>
            </Radio.Group>
          )}
          {v.on && <WholeNumberInput label={x.days} w={160} value={v.days} onChange={(days) => change({ days })} />}
        </Stack>
      )}
    </Setting>
  )
}

/** Shows the server's advice after a window was set. */
export function NextSteps({ advice }: { advice: string[] }) {
  if (advice.length === 0) return null
  return (
    <Alert variant="light" title={x.nextSteps} role="status">
      <List size="sm">
        {advice.map((step) => (
          <List.Item key={step}>
            <Message text={step} />
          </List.Item>
        ))}
      </List>
    </Alert>
  )
}

/** Shows from when the bucket's history is complete. That time advances with the clock, so it is not part of the setting's value. */
function CompleteFrom({ bucket }: { bucket: string }) {
  const { admin } = useSession()
  const { data } = useQuery({ queryKey: ['settings', bucket, 'undoHistory'], queryFn: () => admin.get('undo-windows'), refetchInterval: 60_000 })
  if (!data) return null
  const from = data.windows?.find((w) => w.bucket === bucket)?.complete_from
  return <Text size="sm">{from ? x.completeFrom(exactTime(from)) : x.notCompleteYet}</Text>
}

/** Describes each effect of a pending change of the window `from`. */
function describe(change: UndoWindowChange, from: Window) {
  const date = dateTime(change.at)
  if (!change.days) return x.disabling(date)
  const effects = [change.days < daysOf(from) && x.shortening(x.length(change.days), date), from.strict && !change.strict && x.leavingStrict(date)]
  return effects.filter(Boolean).join(' ')
}

function PendingChange({ bucket, change, from }: { bucket: string; change: UndoWindowChange; from: Window }) {
  const { admin } = useSession()
  const queries = useQueryClient()
  const cancel = useAction({
    mutationFn: async () => {
      requireUnchanged(change, (await admin.get('undo-windows')).windows?.find((w) => w.bucket === bucket)?.pending)
      await admin.post('undo-windows/cancel', { bucket })
    },
    onError: failed,
    onSettled: () => queries.invalidateQueries({ queryKey: ['settings', bucket] }),
  })
  return (
    <Alert color="yellow" variant="light" icon={<IconWarning />}>
      <Stack gap="xs" align="flex-start">
        {describe(change, from)}
        <Button size="xs" variant="default" loading={cancel.isPending} onClick={() => cancel.mutate()}>
          {x.cancel}
        </Button>
      </Stack>
    </Alert>
  )
}
