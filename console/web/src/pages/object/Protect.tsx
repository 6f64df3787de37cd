import { Alert, Button, Checkbox, Group, List, Loader, Modal, Stack, Text } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/protect'
import settings from '#text/settings'
import { useRequireSameBucket } from '../../api/buckets'
import { isTransient } from '../../api/failure'
import { checkProtection, defaultUndoDays, maxUndoDays, needsConversion, protect, type Protection, type Step, stepsFor } from '../../api/protection'
import { Message } from '../../components/Code'
import { Form } from '../../components/Form'
import { IconWarning } from '../../components/icons'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { WholeNumberInput } from '../../components/WholeNumberInput'
import { useSession } from '../../shell/session'
import { NextSteps } from '../settings/UndoWindow'

type Props = { bucket: string; close: () => void }

const lengthOf = settings.undoWindow.length

/** Checks a bucket, shows the steps, and then enables versioning, Object Lock and a strict undo window. */
export function Protect({ bucket, close }: Props) {
  const session = useSession()
  const queries = useQueryClient()
  const requireSameBucket = useRequireSameBucket(bucket)
  const check = useQuery({
    queryKey: ['protection', bucket],
    queryFn: () => checkProtection(session, bucket),
    gcTime: 0,
    staleTime: Infinity,
    retry: false,
  })
  const state = check.isError || check.isFetching ? undefined : check.data
  const [typed, setTyped] = useState<{ days?: number }>()
  const [chosenCleanUp, setCleanUp] = useState<boolean>()
  const minDays = check.data?.window?.days || 1
  const shownDays = typed ? typed.days : (check.data?.window?.days ?? defaultUndoDays)
  const validDays = shownDays !== undefined && shownDays >= minDays && shownDays <= maxUndoDays
  const days = validDays ? shownDays : minDays
  const cleanUp = chosenCleanUp ?? (!!state && !state.history && !state.window)
  const steps = state ? stepsFor(state, { days, cleanUp }) : []

  const run = useAction({
    mutationFn: async (shown: Protection) => {
      await requireSameBucket()
      return protect(session, bucket, shown, { days, cleanUp })
    },
    onError: () => {
      setCleanUp(cleanUp)
      void check.refetch()
    },
    onSettled: () => {
      for (const key of ['buckets', 'settings', 'versioning', 'replication']) void queries.invalidateQueries({ queryKey: [key] })
    },
  })
  if (run.isSuccess) return <Result bucket={bucket} {...run.data} close={close} />

  const frame = { title: t.title(bucket), close, size: 'lg', confirmLabel: t.confirm }
  return (
    <Form {...frame} ready={validDays && steps.length > 0} busy={run.isPending} error={null} save={() => state && run.mutate(state)}>
      <Text size="sm">{state?.window?.strict ? t.isProtected(bucket, lengthOf(state.window.days)) : t.why}</Text>
      {check.isFetching && (
        <Group gap="xs" role="status">
          <Loader size="xs" aria-hidden />
          <Text size="sm">{t.checking}</Text>
        </Group>
      )}
      {check.isError && !check.isFetching && <Failed error={check.error} heading={t.blocked} retry={() => void check.refetch()} />}
      {state && (
        <>
          <WholeNumberInput
            label={t.days}
            description={t.daysWhy}
            error={!validDays && t.daysRange(minDays)}
            styles={{ wrapper: { width: 160 } }}
            disabled={run.isPending}
            value={shownDays}
            onChange={(next) => setTyped({ days: next })}
          />
          <Checkbox
            label={t.cleanUp}
            description={
              <>
                {validDays && t.cleanUpWhy(lengthOf(days))} {state.history && <b className="o-warning-text">{t[state.history]}</b>}
              </>
            }
            disabled={run.isPending}
            checked={cleanUp}
            onChange={(e) => setCleanUp(e.currentTarget.checked)}
          />
          {validDays && steps.length > 0 && <Steps steps={steps} of={state} days={days} />}
          {!state.window?.strict && (
            <Alert color="yellow" variant="light" icon={<IconWarning />} title={t.serverOnlyTitle} role="note">
              <Message text={t.serverOnly} />
            </Alert>
          )}
        </>
      )}
      {run.isError && <Failed error={run.error} heading={isTransient(run.error) ? t.unconfirmed : t.interrupted} />}
    </Form>
  )
}

function Steps({ steps, of, days }: { steps: Step[]; of: Protection; days: number }) {
  const texts: Record<Step, string> = {
    ...t.steps,
    mirror: t.steps.mirror(of.mirrors),
    window: t.steps.window(lengthOf(days)),
    cleanUp: t.steps.cleanUp(of.rules.filter(needsConversion).map((rule) => rule.ID ?? '')),
  }
  return (
    <div>
      <Text size="sm" fw={600} mb={4}>
        {t.stepsTitle}
      </Text>
      <List type="ordered" size="sm" spacing={4} aria-label={t.stepsTitle}>
        {steps.map((step) => (
          <List.Item key={step}>{texts[step]}</List.Item>
        ))}
      </List>
    </div>
  )
}

function Result({ bucket, days, advice, close }: Props & { days: number; advice: string[] }) {
  return (
    <Modal opened onClose={close} title={t.title(bucket)} centered size="lg" closeButtonProps={{ 'aria-label': common.close }}>
      <Stack>
        <Text size="sm">{t.isProtected(bucket, lengthOf(days))}</Text>
        <NextSteps advice={advice} />
        <Group justify="flex-end">
          <Button onClick={close} data-autofocus>
            {common.task.done}
          </Button>
        </Group>
      </Stack>
    </Modal>
  )
}
