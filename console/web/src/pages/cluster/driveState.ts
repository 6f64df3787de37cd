import text from '#text/dashboard'
import t from '#text/cluster'
import type { DriveStatus } from '../../api/schema'

/** Reports whether a drive is in service, and is not hung. */
export const isOnline = (d: DriveStatus) => d.state === 'online' || d.state === 'full'

/** Returns a drive's state in the same words as `ostraka admin drive list`. */
export function stateOf(d: DriveStatus) {
  if (d.state === 'online' && d.stale) return text.outdated
  if (d.state === 'online' && d.problem) return t.failing
  if (d.serves_reads) return t.servesReads
  if (d.state === 'empty' && d.number === null) return t.states.empty
  const cause = d.state === 'quarantined' && d.quarantined_by !== 'operator' ? 'faulty' : d.state
  return cause in t.offlineCauses ? t.offline(t.offlineCauses[cause]) : (t.states[d.state] ?? d.state)
}
