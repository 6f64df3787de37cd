import { Alert, Button, Checkbox, List, Text } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import text from '#text/cluster'
import type { Finalization } from '../../api/schema'
import { Message } from '../../components/Code'
import { Form } from '../../components/Form'
import { IconWarning } from '../../components/icons'
import { done } from '../../components/notices'
import { Spinner } from '../../components/Spinner'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

const t = text.finalize

/** A button that finalizes an upgrade, after it has shown the doctor's findings and asked for confirmation. */
export function FinalizeButton({ of }: { of: Finalization }) {
  const [open, setOpen] = useState(false)
  return (
    <>
      <Button size="xs" variant="default" onClick={() => setOpen(true)}>
        {t.action}
      </Button>
      {open && <FinalizeDialog of={of} close={() => setOpen(false)} />}
    </>
  )
}

function FinalizeDialog({ of, close }: { of: Finalization; close: () => void }) {
  const { admin } = useSession()
  const queries = useQueryClient()
  const doctor = useQuery({ queryKey: ['finalize', 'doctor'], queryFn: () => admin.get('doctor'), gcTime: 0, staleTime: 0 })
  const [confirmed, setConfirmed] = useState(false)
  const finalize = useAction({
    mutationFn: () => admin.post('cluster/finalize'),
    onSuccess: () => {
      done(t.done)
      close()
      return queries.invalidateQueries({ queryKey: ['info'] })
    },
  })
  const findings = doctor.data?.findings?.filter((f) => f.code !== 'NOT_FINALIZED') ?? []
  const urgent = findings.some((f) => f.severity !== 'info')
  const ready = confirmed && !doctor.isPending && !of.older?.length
  return (
    <Form
      title={t.action}
      size="lg"
      close={close}
      confirmLabel={t.action}
      ready={ready}
      busy={finalize.isPending}
      error={finalize.error}
      save={finalize.mutate}
    >
      {doctor.isPending && <Spinner label={t.checking} />}
      {doctor.isError && <Failed error={doctor.error} heading={t.unchecked} retry={() => void doctor.refetch()} />}
      {doctor.data && (
        <Alert color={urgent ? 'yellow' : 'gray'} variant="light" icon={urgent && <IconWarning />} title={urgent ? t.problems : t.noProblems}>
          {findings.length > 0 && <Lines of={findings.map((f) => `${text.findings.severities[f.severity] ?? f.severity}: ${f.summary}`)} />}
        </Alert>
      )}
      {!!of.older?.length && (
        <Alert color="red" variant="light" icon={<IconWarning />} title={t.older}>
          <Lines of={of.older} />
        </Alert>
      )}
      <Text size="sm">{t.why}</Text>
      {!!of.waiting?.length && (
        <details className="o-details">
          <summary>{t.features(of.waiting.length)}</summary>
          <Lines of={of.waiting} />
        </details>
      )}
      <Checkbox label={t.confirm} checked={confirmed} onChange={(e) => setConfirmed(e.currentTarget.checked)} />
    </Form>
  )
}

function Lines({ of }: { of: string[] }) {
  return (
    <List size="sm">
      {of.map((line, i) => (
        <List.Item key={i}>
          <Message text={line} />
        </List.Item>
      ))}
    </List>
  )
}
