import { Alert, Button, NumberInput, Stack, Switch } from '@mantine/core'
import { useMutation, useQueryClient } from '@tanstack/react-query'
import t from '#text/settings'
import type { UndoWindowChange } from '../../api/schema'
import { dateTime } from '../../components/format'
import { IconWarning } from '../../components/icons'
import { Failed } from '../../components/State'
import { useSession } from '../../shell/session'
import { type SettingProps, Setting } from './Setting'

type Window = { on: boolean; days: number | ''; pending?: UndoWindowChange }

const x = t.undoWindow
const defaultDays = 30
const maxDays = 3650

/** Returns the length of a window in days, or 0 if it is off. */
const daysOf = (v: Window) => (v.on ? Number(v.days) : 0)

export function UndoWindow({ bucket, may }: SettingProps) {
  const { admin } = useSession()
  return (
    <Setting<Window>
      id="undoWindow"
      bucket={bucket}
      may={may['admin:SetUndoWindow']}
      get={async () => {
        const found = (await admin.get('undo-windows')).windows?.find((w) => w.bucket === bucket)
        return { on: !!found, days: found?.days ?? defaultDays, pending: found?.pending ?? undefined }
      }}
      put={(v) => admin.post('undo-windows/set', { bucket, days: daysOf(v) })}
      badge={(v) => v.on && x.length(daysOf(v))}
      validate={(v) => v.on && (daysOf(v) < 1 || daysOf(v) > maxDays) && x.incomplete}
      confirmation={(v, before) =>
        daysOf(v) < daysOf(before) ? x.confirmShorter(x.length(daysOf(before))) : v.on && x.confirmLonger(x.length(daysOf(v)))
      }
      confirmLabel={x.yes}
    >
      {(v, change, saved) => (
        <Stack gap="md">
          {saved.pending && <PendingChange bucket={bucket} change={saved.pending} />}
          <Switch
            label={x.on}
            description={x.needs}
            checked={v.on}
            onChange={(e) => change({ on: e.currentTarget.checked, days: saved.days })}
          />
          {v.on && (
            <NumberInput
              label={x.days}
              w={160}
              min={1}
              allowDecimal={false}
              value={v.days}
              onChange={(n) => change({ days: n === '' ? '' : Number(n) })}
            />
          )}
        </Stack>
      )}
    </Setting>
  )
}

function PendingChange({ bucket, change }: { bucket: string; change: UndoWindowChange }) {
  const { admin } = useSession()
  const queries = useQueryClient()
  const cancel = useMutation({
    mutationFn: () => admin.post('undo-windows/cancel', { bucket }),
    onSuccess: () => queries.invalidateQueries({ queryKey: ['settings', bucket] }),
  })
  return (
    <Alert color="yellow" variant="light" icon={<IconWarning />}>
      <Stack gap="xs" align="flex-start">
        {change.days ? x.shortening(x.length(change.days), dateTime(change.at)) : x.disabling(dateTime(change.at))}
        <Button size="xs" variant="default" loading={cancel.isPending} onClick={() => cancel.mutate()}>
          {x.cancel}
        </Button>
        {cancel.isError && <Failed error={cancel.error} />}
      </Stack>
    </Alert>
  )
}
