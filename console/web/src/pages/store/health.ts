import t from '#text/store'
import type { Delivery, Info } from '../../calls/api'

export type Health = { level: 'good' | 'busy' | 'warning' | 'bad'; word: string; text: string; why: string[]; link?: 'delivery' }

/** Names the first failing destinations and targets, and the nodes whose failures are unknown. */
function deliveryProblems(d?: Delivery | null): string[] {
  if (!d) return []
  const named = (d.failing ?? []).slice(0, 5).map((x) => (x.bucket ? t.destinationFails(x.bucket, x.name) : t.targetFails(x.name)))
  const others = d.failing_destinations + d.failing_targets - named.length
  return [...named, ...(others > 0 ? [t.deliveriesFail(others, named.length > 0)] : []), ...(d.unknown_nodes ?? []).map(t.deliveryUnknown)]
}

/** How the store is, in one word: the worst that holds. */
export function healthOf(i: Info): Health {
  const r = i.redundancy
  const why = [...(i.missing ?? []), ...(i.heal_why ?? []), ...(i.no_leader ? [i.no_leader] : []), ...(i.warnings ?? []), ...deliveryProblems(i.delivery)]
  const is = (level: Health['level'], says: { word: string; text: string }, more: string[] = []): Health => ({ level, ...says, why: [...new Set([...more, ...why])] })
  if (!i.ready) return is('bad', t.notReady, i.reason ? [i.reason] : [])
  if (!r.readable) return is('bad', t.unreadable, r.until ? [t.until(r.until)] : [])
  if (r.doubtful > 0) return is('bad', t.doubtful(r.doubtful))
  if (r.unknown) return is('warning', t.unknown, [r.unknown])
  if (!r.writable) return is('bad', r.without_room ? t.full : t.readOnly)
  if (r.may_lose === 0 && r.here < r.members) return is('warning', t.atRisk)
  if (i.no_leader) return is('warning', t.frozen)
  if (i.heal_state === 'degraded') return is('warning', t.degraded)
  const { failing_destinations: destinations = 0, failing_targets: targets = 0 } = i.delivery ?? {}
  if (destinations + targets > 0) return { ...is('warning', t.deliveryFails(destinations, targets)), link: 'delivery' }
  if (i.catching_up?.length) return is('busy', t.repairing)
  if (i.heal_state === 'working' && r.wanting === 0 && r.here === r.members) return is('busy', t.moving)
  if (i.heal_state === 'working') return is('busy', t.repairing)
  if (i.heal_state === 'unknown') return is('busy', t.checking)
  return is('good', t.healthy)
}
