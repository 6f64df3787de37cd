import { UnstyledButton } from '@mantine/core'
import text from '#text/dashboard'
import t from '#text/cluster'
import type { DriveStatus } from '../../api/schema'
import { bytes, usageColor } from '../../components/format'
import { IconWarning } from '../../components/icons'
import { isOnline, stateOf } from './driveState'
import { isSpare } from './Safeguards'

const levels: Record<string, string> = {
  online: 'good',
  full: 'warning',
  quarantined: 'warning',
  empty: 'none',
  replaced: 'none',
  retired: 'bad',
  absent: 'bad',
  faulty: 'bad',
  hung: 'bad',
  foreign: 'bad',
}

function levelOf(d: DriveStatus) {
  // An empty directory in the place of a numbered drive is a failed drive. Without a number, it is a spare.
  if (d.state === 'empty' && d.number !== null) return 'bad'
  return d.state === 'online' && (d.stale || d.problem) ? 'warning' : levels[d.state]
}

/** Describes a drive's I/O errors. The counters of a drive that does not report them are zero, which must not read as "No errors". */
function errorsOf(d: DriveStatus) {
  if (d.read_errors + d.write_errors > 0) return t.errorCount(d.read_errors, d.write_errors)
  const reportsErrors = isOnline(d) && !d.stale
  return reportsErrors ? text.noErrors : undefined
}

/** Shows a drive's state, path, usage and errors, as a button that opens its details. */
export function DriveTile({ drive: d, open }: { drive: DriveStatus; open: () => void }) {
  const level = levelOf(d)
  const state = stateOf(d)
  const percent = Math.round(100 * (1 - d.free_bytes / d.total_bytes))
  const usage = d.total_bytes > 0 && text.usage(percent, bytes(d.total_bytes))
  const errors = errorsOf(d)
  return (
    <UnstyledButton className="o-tile" data-state={level} onClick={open}>
      {isSpare(d) ? <Head name={t.hotSpare} /> : <Head name={nameOf(d.number)} state={state} failed={level === 'bad'} />}
      <span className="o-tile-path" title={d.path}>
        <bdi dir="ltr">{d.path}</bdi>
      </span>
      {usage && (
        <>
          <i>
            <b style={{ width: `${percent}%`, background: usageColor(percent) }} />
          </i>
          <span>{usage}</span>
        </>
      )}
      {errors && <span data-errors={errors !== text.noErrors}>{errors}</span>}
    </UnstyledButton>
  )
}

/** Shows a drive whose node has reported no details. */
export function OfflineTile({ number }: { number: number }) {
  return (
    <div className="o-tile" data-state="bad">
      <Head name={text.drive(number)} state={t.states.absent} failed />
    </div>
  )
}

const nameOf = (number: number | null) => (number === null ? text.unassigned : text.drive(number))

function Head({ name, state, failed }: { name: string; state?: string; failed?: boolean }) {
  return (
    <span className="o-tile-head">
      <strong>{name}</strong>
      <span>
        {failed && <IconWarning size={14} />}
        {state}
      </span>
    </span>
  )
}
