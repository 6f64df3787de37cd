import { useQuery } from '@tanstack/react-query'
import t from '#text/cluster'
import { type Health, useHealth } from '../pages/cluster/health'
import { Message } from '../components/Code'
import { IconWarning } from '../components/icons'
import { Link, to } from '../components/router'
import { endpoint } from '../start'

type Readiness = { status?: string; writes?: boolean; missing?: string[]; no_leader?: string }

const refetchInterval = 10_000

/** Returns the health that the public readiness check reports. It returns null if all is well, or if a reverse proxy blocks the check. */
async function publicHealth(): Promise<Omit<Health, 'why'> | null> {
  let ready: Readiness
  try {
    ready = (await (await fetch(endpoint + '/-/ready', { credentials: 'omit', cache: 'no-store' })).json()) as Readiness
  } catch {
    return null
  }
  if (!ready.status) return null
  if (ready.status !== 'ready') return { level: 'bad', ...t.banner.notReady }
  if (!ready.writes) return { level: 'bad', ...t.banner.noWrites }
  return ready.missing?.length || ready.no_leader ? { level: 'warning', ...t.banner.degraded } : null
}

/** Shows above a page that the cluster is degraded or failing, or that its health is unknown. Operators get the details of the Cluster page. */
export function HealthBanner({ operator, seesDelivery }: { operator: boolean; seesDelivery: boolean }) {
  const detailed = useHealth(refetchInterval, operator).health
  const ready = useQuery({ queryKey: ['ready'], queryFn: publicHealth, enabled: !operator, refetchInterval })
  const health: Omit<Health, 'why'> | null | undefined = operator ? detailed : ready.data
  // Of the background work, only healing means that redundancy is reduced.
  if (!health || health.level === 'good' || health.text === t.doctorDenied.text || (health.level === 'busy' && health.word !== t.repairing.word)) return null
  return (
    <div className="o-health o-banner" data-level={health.level} role="status" aria-label={t.banner.label}>
      <span className="o-health-icon">
        <IconWarning />
      </span>
      <span>
        <strong>{health.word}.</strong> <Message text={health.text} /> {operator && <Link href={to((seesDelivery && health.link) || 'store')}>{t.banner.details}</Link>}
      </span>
    </div>
  )
}
