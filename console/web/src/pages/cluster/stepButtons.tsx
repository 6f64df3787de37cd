import { Button } from '@mantine/core'
import { useQueryClient } from '@tanstack/react-query'
import { type ReactNode, useState } from 'react'
import t from '#text/cluster'
import { usePermissions } from '../../api/permissions'
import type { DoctorStep, DriveStatus, Finalization, NodeStatus } from '../../api/schema'
import { done, failed } from '../../components/notices'
import { Link, to } from '../../components/router'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import type { AddDrives } from './AddDrives'
import { DrivePanel, replaceable } from './DrivePanel'
import { FinalizeButton } from './Finalize'

/** The state on which the buttons act. */
export type StepContext = { drives: DriveStatus[]; nodes: NodeStatus[]; finalization?: Finalization; addDrives: AddDrives; rebalance: () => void }

const actions = [
  'admin:StartCheck', 'admin:SetHealing', 'admin:Finalize', 'admin:ReplaceDrive', 'admin:ReleaseDrive', 'admin:GetLayout', 'admin:PlanLayout',
  'admin:GetReplication', 'admin:ListNotificationTargets', 'admin:ListImports', 'admin:AddDrive',
] as const

/** Returns a function that finds the button for a step's command. Its result is false if the console has none, or the user may not use it. */
export function useStepButtons(context: StepContext): (step: DoctorStep) => ReactNode {
  const may = usePermissions(actions)
  const { drives, finalization } = context
  return (step) => {
    const [, tool, noun, verb, argument] = step.command ?? []
    if (tool !== 'admin') return false
    const numbered = drives.find((d) => d.number !== null && d.number === (step.drives?.[0] ?? Number(argument)))
    switch ([noun, verb].join(' ').trim()) {
      case 'heal start':
        return may['admin:StartCheck'] && <HealButton command="start" label={t.check} notice={t.findings.checkStarted} />
      case 'heal resume':
        return may['admin:SetHealing'] && <HealButton command="resume" label={t.findings.resume} notice={t.findings.resumed} />
      case 'cluster finalize':
        return may['admin:Finalize'] && !!finalization && <FinalizeButton of={finalization} />
      case 'layout plan':
        return may['admin:GetLayout'] && may['admin:PlanLayout'] && <DialogButton label={t.layout.plan} open={context.rebalance} />
      case 'drive add':
        return may['admin:AddDrive'] && <DialogButton label={t.layout.addDrives} open={() => context.addDrives()} />
      case 'drive replace': {
        // The panel replaces a drive at its own path, and not with a spare.
        const offered = may['admin:ReplaceDrive'] && numbered?.path === argument && replaceable(numbered, drives)
        return offered && <DriveButton drive={numbered} label={t.findings.replace(numbered.number)} context={context} />
      }
      case 'drive release': {
        const offered = may['admin:ReleaseDrive'] && numbered?.state === 'quarantined'
        return offered && <DriveButton drive={numbered} label={t.findings.release(numbered.number)} context={context} />
      }
      case 'replication status':
        return may['admin:GetReplication'] && <PageButton page="delivery" label={t.findings.viewRules} />
      case 'notify status':
        return may['admin:ListNotificationTargets'] && <PageButton page="delivery" label={t.findings.viewTargets} />
      case 'import status':
        return may['admin:ListImports'] && <PageButton page="imports" label={t.findings.viewImports} />
      case 'usage':
        return <PageButton page="buckets" label={t.findings.viewUsage} />
    }
    return false
  }
}

function PageButton({ page, label }: { page: string; label: string }) {
  return (
    <Button component={Link} href={to(page)} size="xs" variant="default">
      {label}
    </Button>
  )
}

function DialogButton({ label, open }: { label: string; open: () => void }) {
  return (
    <Button size="xs" variant="default" onClick={open}>
      {label}
    </Button>
  )
}

function HealButton({ command, label, notice }: { command: 'start' | 'resume'; label: string; notice: string }) {
  const { admin } = useSession()
  const queries = useQueryClient()
  const send = useAction({
    mutationFn: () => admin.post(`heal/${command}`),
    onSuccess: () => done(notice),
    onError: failed,
    onSettled: () => Promise.all(['heal', 'info'].map((key) => queries.invalidateQueries({ queryKey: [key] }))),
  })
  return (
    <Button size="xs" variant="default" loading={send.isPending} onClick={() => send.mutate()}>
      {label}
    </Button>
  )
}

function DriveButton({ drive, label, context: { drives, nodes, addDrives } }: { drive: DriveStatus; label: string; context: StepContext }) {
  const [open, setOpen] = useState(false)
  const self = nodes.find((n) => n.self)?.name
  return (
    <>
      <Button size="xs" variant="default" onClick={() => setOpen(true)}>
        {label}
      </Button>
      {open && <DrivePanel drive={drive} all={drives} self={self} standalone={nodes.length === 0} close={() => setOpen(false)} addDrives={addDrives} />}
    </>
  )
}
