import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useEffect, useRef } from 'react'
import t from '#text/common'
import { skewOf } from '../api/clock'
import type { Session } from '../api/session'
import { duration } from '../components/format'
import { IconWarning } from '../components/icons'
import { endpoint } from '../start'
import { useSession } from './session'

const tolerated = 4 * 60 // seconds; the link of a ZIP download expires after five minutes

const isWrong = (skew = 0) => Math.abs(skew) > tolerated

/** Returns the seconds by which this device's clock is ahead of the server's. */
async function measureSkew({ s3, sts }: Session): Promise<number> {
  const options: RequestInit = { credentials: 'omit', cache: 'no-store', signal: AbortSignal.timeout(60_000) }
  const response = await fetch(endpoint + '/-/ready', options).catch(() => undefined)
  const skew = skewOf(response?.headers.get('Date'))
  // If a reverse proxy blocks the readiness check, the SDK's estimate from its last response is used.
  if (skew === undefined) return -s3.config.systemClockOffset / 1000

  // The SDK adapts to a clock that becomes wrong, but fails a request when the clock is corrected.
  if (!isWrong(skew)) for (const client of [s3, sts]) client.config.systemClockOffset = 0
  return skew
}

/** Warns above a page if this device's clock differs from the server's. After the clock is corrected, it reloads the page's data. */
export function ClockBanner() {
  const session = useSession()
  const queries = useQueryClient()
  const { data: skew = 0 } = useQuery({
    queryKey: ['clock'],
    queryFn: () => measureSkew(session),
    refetchInterval: (query) => (isWrong(query.state.data) ? 3000 : 30_000),
  })
  const wrong = isWrong(skew)
  const wasWrong = useRef(false)
  useEffect(() => {
    if (wasWrong.current && !wrong) void queries.invalidateQueries()
    wasWrong.current = wrong
  }, [wrong, queries])

  if (!wrong) return null
  const difference = duration(Math.round(Math.abs(skew) / 60) * 60)
  return (
    <div className="o-health o-banner" data-level="warning" role="status" aria-label={t.clock.label}>
      <span className="o-health-icon">
        <IconWarning />
      </span>
      <span>
        <strong>{t.clock.differs(difference, skew > 0)}</strong> {t.clock.advice}
      </span>
    </div>
  )
}
