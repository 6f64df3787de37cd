import { useQuery } from '@tanstack/react-query'
import { useEffect } from 'react'
import t from '#text/cluster'
import { type Health, type Polling, useHealth } from '../pages/cluster/health'
import { markTab } from '../components/browserTab'
import { Message } from '../components/Code'
import { IconWarning } from '../components/icons'
import { Link, to } from '../components/router'
import { endpoint } from '../start'

type Readiness = { status?: string; writes?: boolean; degraded?: boolean }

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
  return ready.degraded ? { level: 'warning', ...t.banner.degraded } : null
}

/** Returns the cluster's health if it is degraded, failing or unknown. Operators get the details of the Health page. */
function useProblem(operator: boolean, polling: Polling) {
  const detailed = useHealth(polling, operator).health
  const ready = useQuery({ queryKey: ['ready'], queryFn: publicHealth, enabled: !operator, ...polling })
  const health: Omit<Health, 'why'> | null | undefined = operator ? detailed : ready.data
  if (!health || health.level === 'good' || health.level === 'neutral' || health.text === t.doctorDenied.text) return undefined
  // Of the background work, only healing means that redundancy is reduced.
  return health.level === 'busy' && health.word !== t.repairing.word ? undefined : health
}

/** Marks the browser tab while something needs attention. It also polls while the tab is hidden. */
export function TabMark({ operator }: { operator: boolean }) {
  const problem = useProblem(operator, { refetchInterval: 60_000, refetchIntervalInBackground: true })
  const attention = !!problem && problem.level !== 'busy'
  useEffect(() => {
    markTab(attention)
    return () => markTab(false)
  }, [attention])
  return null
}

/** Shows a problem of the cluster above a page. */
export function HealthBanner({ operator, seesDelivery }: { operator: boolean; seesDelivery: boolean }) {
  const health = useProblem(operator, { refetchInterval: 10_000 })
  if (!health) return null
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
