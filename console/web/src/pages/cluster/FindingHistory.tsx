import { Badge, Button, Paper, Text, Title } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import text from '#text/cluster'
import type { DoctorFinding as Finding, DriveStatus, FindingRecord } from '../../api/schema'
import { Message } from '../../components/Code'
import { dateTime, duration } from '../../components/format'
import { Loaded } from '../../components/State'
import { useSession } from '../../shell/session'
import { severityColors } from './Findings'

const t = text.history

const maxShown = 5
const recentHours = 24

/** Returns the time at which a problem ended. The server counts it as cleared only up to an hour later. */
const endOf = (f: FindingRecord) => f.cleared ?? f.absent_since

function useHistory(enabled = true) {
  const { admin } = useSession()
  return useQuery({
    queryKey: ['findingHistory'],
    queryFn: async () => ((await admin.get('findings/history')).findings ?? []).sort((a, b) => Date.parse(b.appeared) - Date.parse(a.appeared)),
    enabled,
    refetchInterval: 15_000,
  })
}

/** Links to the history if a problem has ended recently, because the current health does not show it. */
export function RecentProblems({ enabled }: { enabled: boolean }) {
  const since = Date.now() - recentHours * 3600_000
  const isRecent = (f: FindingRecord) => !f.event && Date.parse(endOf(f) ?? '') > since
  const n = useHistory(enabled).data?.filter(isRecent).length
  if (!n) return null
  return (
    <Text size="sm">
      {t.recent(n, recentHours)} <a href="#history">{t.view}</a>
    </Text>
  )
}

/** Reports whether a record describes a finding that is still present. */
const isRecordOf = (record: FindingRecord, f: Finding) =>
  !record.event && !endOf(record) && record.code === f.code && (record.drives ?? []).every((n) => f.drives?.includes(n))

/** Returns a function that says since when a finding has been present, if it has been recorded. */
export function useSince(enabled: boolean) {
  const history = useHistory(enabled).data
  return (f: Finding) => {
    const record = history?.filter((r) => isRecordOf(r, f)).at(-1) // Its drives can have different starts.
    return record && t.since(dateTime(record.appeared))
  }
}

/** Lists the recorded problems, newest first, except those among `findings`. */
export function FindingHistory({ drives, findings }: { drives: DriveStatus[]; findings: Finding[] }) {
  const history = useHistory()
  const [showAll, setShowAll] = useState(false)
  const all = history.data?.filter((record) => !findings.some((f) => isRecordOf(record, f))) ?? []
  if (all.length === 0 && !history.isError) return null
  return (
    <section id="history" aria-label={t.title} className="o-history">
      <Title order={2} size="h3" mb="xs">
        {t.title}
      </Title>
      <Paper withBorder p="sm">
        <Loaded of={history}>
          {() => (
            <>
              <ol className="o-unstyled-list o-divided">
                {all.slice(0, showAll ? undefined : maxShown).map((f, i) => <Entry key={i} of={f} drives={drives} />)}
              </ol>
              {!showAll && all.length > maxShown && (
                <Button size="xs" variant="default" my={6} onClick={() => setShowAll(true)}>
                  {t.showAll(all.length)}
                </Button>
              )}
              <Text size="xs" c="dimmed">
                {t.scope}
              </Text>
            </>
          )}
        </Loaded>
      </Paper>
    </section>
  )
}

/** Names the physical disk of a problem that concerns one drive, so that the operator can find it in the machine. */
function describeDisk(f: FindingRecord, drives: DriveStatus[]) {
  const d = f.drives?.length === 1 && drives.find(({ number }) => number === f.drives?.[0])
  return d && [d.disk, d.model, d.serial && t.serial(d.serial)].filter(Boolean).join(', ')
}

function Entry({ of: f, drives }: { of: FindingRecord; drives: DriveStatus[] }) {
  const disk = describeDisk(f, drives)
  const end = endOf(f)
  const start = dateTime(f.appeared)
  let state = t.unconfirmed // The list omits current findings, so the server cannot tell yet whether this one still exists.
  let period = t.since(start)
  if (f.event) {
    state = t.event
    period = start
  } else if (end) {
    state = t.resolved
    period = t.period(start, dateTime(end), duration((Date.parse(end) - Date.parse(f.appeared)) / 1000))
  }
  return (
    <li>
      <Badge component="span" size="sm" variant="light" color={state === t.unconfirmed ? severityColors[f.severity] : 'gray'} tt="none" mr={6}>
        {state}
      </Badge>
      <Message text={f.summary} /> <span className="o-mono o-dimmed">{f.code}</span>
      <Text size="xs" c="dimmed">
        {period}
        {!!f.nodes?.length && ` · ${f.nodes.join(', ')}`}
        {disk && ` · ${t.disk(disk)}`}
      </Text>
    </li>
  )
}
