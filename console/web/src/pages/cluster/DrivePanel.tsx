import { Alert, Button, Checkbox, Group, Modal, Stack, Text } from '@mantine/core'
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/cluster'
import { requireUnchanged, same } from '../../api/edits'
import { Failure } from '../../api/failure'
import type { DriveRequest, DriveStatus, ReplaceAnswer, ReplaceRequest } from '../../api/schema'
import { usePermissions } from '../../api/permissions'
import { Message } from '../../components/Code'
import { Facts } from '../../components/Facts'
import { bytes, dateTime } from '../../components/format'
import { done } from '../../components/notices'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import type { AddDrives } from './AddDrives'
import { isOnline, stateOf } from './driveState'

type DriveAction = { path: 'drives/replace' | 'drives/quarantine' | 'drives/release'; body: DriveRequest | ReplaceRequest; plan?: Partial<ReplaceAnswer> }

const outOfService = ['absent', 'quarantined', 'retired', 'faulty', 'hung']

/** Returns the parts of a dry run that the consent to a forced action depends on. */
const riskOf = ({ after }: DriveAction['plan'] = {}) => [after?.here, after?.may_lose, after?.readable, after?.writable]

/** Reports whether a replacement can start from this drive's panel. */
export function replaceable(d: DriveStatus, all: DriveStatus[]): boolean {
  // An empty directory can replace the drive that was at its path, or an offline drive of the same node.
  const needsReplacement = (o: DriveStatus) => o.node === d.node && o.role === 'member' && (o.state === 'empty' || outOfService.includes(o.state))
  return d.state === 'empty' ? all.some(needsReplacement) : outOfService.includes(d.state)
}

/** Shows a drive and its actions. Each action is previewed with a dry run first. */
export function DrivePanel({ drive: listed, all, self, standalone, close, addDrives }: {
  drive: DriveStatus
  all: DriveStatus[]
  self?: string
  standalone: boolean
  close: () => void
  addDrives: AddDrives
}) {
  const { admin } = useSession()
  const queryClient = useQueryClient()
  const may = usePermissions(['admin:ReplaceDrive', 'admin:QuarantineDrive', 'admin:ReleaseDrive', 'admin:AddDrive'])
  const [d] = useState(listed) // A poll must not change the state that the user is confirming.
  const [act, setAct] = useState<DriveAction>()
  const [force, setForce] = useState(false)
  // Every node may have this path, so a request without a drive number must name another node.
  const onNode = !standalone && d.number === null && d.node !== self ? { node: d.node } : {}
  const preview = useAction({
    mutationFn: async (a: DriveAction) => setAct({ ...a, plan: await admin.post(a.path, { ...a.body, dry_run: true }) }),
    onMutate: () => setForce(false), // The consent covers only the dry run that the user has seen.
  })
  const requireSameRisk = async (a: DriveAction) => {
    const plan: DriveAction['plan'] = await admin.post(a.path, { ...a.body, dry_run: true })
    if (same(riskOf(a.plan), riskOf(plan))) return
    setAct({ ...a, plan })
    setForce(false)
    throw new Failure('refused', t.riskChanged)
  }
  const requireSameQuarantine = async (a: DriveAction) => {
    const current = (await admin.get('drives')).drives?.find((other) => other.number === d.number)
    if (a.path === 'drives/quarantine') requireUnchanged(undefined, current?.quarantined_by)
    else requireUnchanged([d.reason, d.quarantined_by], [current?.reason, current?.quarantined_by])
  }
  const apply = useAction({
    mutationFn: async (a: DriveAction) => {
      if (a.plan?.refused) await requireSameRisk(a)
      if (a.path !== 'drives/replace') await requireSameQuarantine(a)
      const consent = a.path === 'drives/release' ? {} : { force: !!a.plan?.refused }
      await admin.post(a.path, { ...a.body, ...consent, ...(a.plan?.plan && { plan: a.plan.plan }) })
    },
    onSuccess: () => {
      done(t.isDone)
      close()
      return Promise.all(['drives', 'info', 'heal'].map((k) => queryClient.invalidateQueries({ queryKey: [k] })))
    },
  })
  const add = () => {
    close()
    addDrives({ path: d.path, node: d.node })
  }
  const mayAdd = d.state === 'empty' && d.number === null && may['admin:AddDrive']
  const mayReplace = may['admin:ReplaceDrive'] && replaceable(d, all)
  const replace: DriveAction = { path: 'drives/replace', body: { path: d.path, ...onNode, ...(d.number !== null && { old: d.number }) } }
  const drive = { drive: d.number ?? undefined }
  return (
    <Modal opened onClose={close} title={t.driveName(d.number, stateOf(d))} centered size="lg" closeButtonProps={{ 'aria-label': common.close }}>
      <Stack>
        <Facts
          of={[
            [t.path, <span className="o-mono">{d.path}</span>],
            [t.node, d.node],
            [t.reason, d.reason && <Message text={d.reason} />],
            [t.problem, d.problem && <Message text={d.problem} />],
            [t.reopenAt, d.reopen_at && dateTime(d.reopen_at)],
            [t.since, d.since && dateTime(d.since)],
            [t.role, d.role && (t.roles[d.role] ?? d.role)],
            [t.capacity, d.total_bytes > 0 && t.freeOf(bytes(d.free_bytes), bytes(d.total_bytes))],
            [t.disk, d.disk],
            [t.model, d.model],
            [t.serial, d.serial],
            [t.errors, d.read_errors + d.write_errors > 0 && t.errorCount(d.read_errors, d.write_errors)],
          ]}
        />
        {preview.isError && <Failed error={preview.error} />}
        {apply.isError && <Failed error={apply.error} />}
        {act?.plan ? (
          <>
            <Text size="sm">{act.path === 'drives/replace' ? t.replaceConfirm(act.plan.old ?? 0, d.path) : act.path === 'drives/quarantine' ? t.quarantineConfirm : t.releaseConfirm}</Text>
            {act.plan.warnings?.map((w) => (
              <Text key={w} size="sm" className="o-sentence">
                <Message text={w} />
              </Text>
            ))}
            {act.plan.refused && (
              <Alert color="red" variant="light">
                <Text size="sm" className="o-sentence"><Message text={act.plan.refused} /></Text>
                <Checkbox mt="sm" size="sm" label={t.force} checked={force} onChange={(e) => setForce(e.currentTarget.checked)} />
              </Alert>
            )}
            <Group justify="flex-end" gap="xs">
              <Button variant="default" onClick={() => setAct(undefined)} disabled={apply.isPending}>
                {common.cancel}
              </Button>
              <Button color={act.path === 'drives/release' ? undefined : 'red'} disabled={!!act.plan.refused && !force} loading={apply.isPending} onClick={() => apply.mutate(act)}>
                {act.path === 'drives/replace' ? t.replace : act.path === 'drives/quarantine' ? t.quarantine : t.release}
              </Button>
            </Group>
          </>
        ) : (
          <>
            {mayReplace && <Text size="sm">{d.state === 'empty' ? t.replaceHere : d.path ? t.replaceHow : t.replaceElsewhere}</Text>}
            {mayAdd && <Text size="sm">{t.addHow}</Text>}
            <Group justify="flex-end" gap="xs">
              {mayAdd && <Button onClick={add}>{t.layout.addDrives}</Button>}
              {d.state === 'quarantined' && may['admin:ReleaseDrive'] && (
                <Button variant="default" loading={preview.isPending} onClick={() => preview.mutate({ path: 'drives/release', body: drive })}>
                  {t.release}
                </Button>
              )}
              {isOnline(d) && d.number !== null && may['admin:QuarantineDrive'] && (
                <Button variant="default" loading={preview.isPending} onClick={() => preview.mutate({ path: 'drives/quarantine', body: drive })}>
                  {t.quarantine}
                </Button>
              )}
              {mayReplace && d.path && (
                <Button loading={preview.isPending} onClick={() => preview.mutate(replace)}>
                  {t.replace}
                </Button>
              )}
            </Group>
          </>
        )}
      </Stack>
    </Modal>
  )
}
