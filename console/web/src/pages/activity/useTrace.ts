import { useEffect, useState } from 'react'
import t from '#text/activity'
import type { TraceLine, TraceRequest } from '../../api/schema'
import { useSession } from '../../shell/session'

/** The number of requests that the page keeps. */
export const maxRows = 200

export type TraceFilter = Record<'bucket' | 'prefix' | 'user' | 'status' | 'min_duration', string>
export type TraceRow = TraceRequest & { process: string }

type TraceState = {
  /** Newest first. */
  rows: TraceRow[]
  dropped: number
  /** The reason why each unreachable process is missing. */
  unreachable: Map<string, string>
  ended?: string
  error?: unknown
}

/** Traces the requests that match a filter, until the filter is replaced or becomes undefined. */
export function useTrace(filter: TraceFilter | undefined): TraceState {
  const { admin } = useSession()
  const [shown, show] = useState<TraceState>({ rows: [], dropped: 0, unreachable: new Map() })
  useEffect(() => {
    if (!filter) return
    const abort = new AbortController()
    const state: TraceState = { rows: [], dropped: 0, unreachable: new Map() }
    let changed = true
    const add = (line: TraceLine) => {
      const process = line.process ?? ''
      changed = true
      state.dropped += line.dropped ?? 0
      if (line.request && state.rows.unshift({ ...line.request, process }) > maxRows) state.rows.pop()
      if (line.type === 'unreachable') state.unreachable.set(process, line.message ?? '')
      if (line.type === 'connected') state.unreachable.delete(process)
      if (line.type === 'end') state.ended = line.message
    }
    // A busy cluster completes far more requests than a browser can render one by one.
    const timer = setInterval(() => {
      if (changed) show({ ...state, rows: [...state.rows], unreachable: new Map(state.unreachable) })
      changed = false
    }, 250)
    admin.trace(filter, abort.signal, add).then(
      () => add({ type: 'end', message: state.ended ?? t.closed }),
      (error: unknown) => {
        state.error = error
        changed = true
      },
    )
    return () => {
      abort.abort()
      clearInterval(timer)
    }
  }, [admin, filter])
  return shown
}
