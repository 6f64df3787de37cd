import { Badge } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import text from '#text/buckets'
import { usePermissions } from '../../api/permissions'
import type { UsableBucket } from '../../api/schema'
import { useSession } from '../../shell/session'
import { type Destination, destinationsOf, hasProblem, useTransferErrors } from '../settings/ReplicationState'

const t = text.protection

/** The states of a backup. A bucket with several destinations shows the first state that one of them has. */
const backupStates = ['failing', 'complete', 'partial', 'unconfirmed', 'stopped'] as const
type BackupState = (typeof backupStates)[number]

const colors: Record<BackupState, string | undefined> = { failing: 'red', complete: undefined, partial: 'yellow', unconfirmed: 'gray', stopped: 'yellow' }

function backupStateOf(d: Destination): BackupState {
  if (d.state === 'paused' || d.state === 'disabled') return 'stopped'
  if (hasProblem(d)) return 'failing'
  if (!d.watermark) return 'unconfirmed'
  const copiesAll = d.rules.some((r) => !r.disabled && r.existing && !r.prefix && Object.keys(r.tags ?? {}).length === 0)
  return copiesAll && !d.lost_versions ? 'complete' : 'partial'
}

/** Returns the destinations of all buckets, or undefined if their status is not available to the user. */
export function useBackups(): Destination[] | undefined {
  const { admin } = useSession()
  const enabled = usePermissions(['admin:GetReplication'])['admin:GetReplication']
  const list = useQuery({ queryKey: ['replication'], queryFn: () => admin.get('replication'), select: destinationsOf, enabled, refetchInterval: 10_000 })
  const { withError } = useTransferErrors()
  return list.isError ? undefined : list.data?.map(withError)
}

/** Marks a bucket that has an undo window or a backup. */
export function ProtectionBadges({ of, backups = [] }: { of?: UsableBucket; backups?: Destination[] }) {
  const backup = backupStates.find((state) => backups.some((d) => backupStateOf(d) === state))
  const badge = (label: string, why: string, color?: string) => (
    <Badge component="span" size="sm" variant="light" color={color} tt="none" miw="max-content" title={why}>
      {label}
    </Badge>
  )
  return (
    <>
      {of?.strict_undo_window ? badge(t.strict, t.strictWhy) : !!of?.undo_window_days && badge(t.ordinary, t.ordinaryWhy, 'gray')}
      {backup && badge(t.backups[backup], backups.map((d) => `${d.destination}: ${t.backups[backupStateOf(d)]}`).join('\n'), colors[backup])}
    </>
  )
}
