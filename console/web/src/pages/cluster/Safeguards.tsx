import { Paper, Title } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import text from '#text/cluster'
import type { BackupStatus, DriveStatus } from '../../api/schema'
import { usePermissions } from '../../api/permissions'
import { Message } from '../../components/Code'
import { Facts } from '../../components/Facts'
import { dateTime } from '../../components/format'
import { useSession } from '../../shell/session'
import { useAlertFacts } from './alerts'

const t = text.safeguards

const maxNames = 50 // paused buckets that are named

/** Reports whether a path is an unused hot spare. */
export const isSpare = (d: DriveStatus) => d.reason === 'hot spare'

/** Shows the alerts, the hot spares, the last backup of the control plane, and the paused buckets. */
export function Safeguards({ drives, backup }: { drives?: DriveStatus[]; backup?: BackupStatus }) {
  const { admin } = useSession()
  const may = usePermissions(['admin:ListPausedBuckets'])['admin:ListPausedBuckets']
  const paused = useQuery({ queryKey: ['paused'], queryFn: async () => (await admin.get('paused')).buckets ?? [], enabled: may, refetchInterval: 10_000 })
  const alerts = useAlertFacts()
  const spares = drives?.filter(isSpare).map((d) => t.spare(d.path, d.node))
  const buckets = paused.data?.slice(0, maxNames).map((b) => (b.private ? t.closed(b.bucket) : b.bucket))
  if (buckets && paused.data && paused.data.length > maxNames) buckets.push(t.others(paused.data.length - maxNames))
  return (
    <section aria-label={t.title}>
      <Title order={2} size="h3" mb="xs">
        {t.title}
      </Title>
      <Paper withBorder px="sm" py={6} className="o-safeguards">
        <Facts
          of={[
            ...alerts,
            [t.spares, spares?.join(', ')],
            [t.backup, !backup ? <Message text={t.noBackupDir} /> : backup.last_success ? t.backedUp(dateTime(backup.last_success), backup.dir) : t.noBackupYet(backup.dir)],
            [t.backupError, backup?.error && <span className="o-bad">{backup.error}</span>],
            [t.paused, paused.isError ? t.unknown : buckets?.join(', ')],
          ]}
        />
      </Paper>
    </section>
  )
}
