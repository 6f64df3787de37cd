import { Alert, Button, Checkbox, Group, MultiSelect, Stack, Table, Text } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/cluster'
import type { AdminClient } from '../../api/admin'
import { Failure, failureOf } from '../../api/failure'
import type { Exposure, LayoutReport, NodeStatus, PlanReport } from '../../api/schema'
import { usePermissions } from '../../api/permissions'
import { Message } from '../../components/Code'
import { Facts } from '../../components/Facts'
import { bytes, count } from '../../components/format'
import { done } from '../../components/notices'
import { Spinner } from '../../components/Spinner'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

const x = t.layout

/** Throws the error of a rejected plan. If a rebalance has started since the preview, the error says so instead of asking for a new plan. */
async function throwApplyFailure(admin: AdminClient, plan: PlanReport, error: unknown): Promise<never> {
  const current = failureOf(error).kind === 'refused' ? await admin.get('layout').catch(() => undefined) : undefined
  const hasStarted = current?.plan || current?.history?.some((ended) => ended.layout === plan.layout && !ended.reverted)
  throw hasStarted ? new Failure('refused', x.alreadyStarted) : error
}

/** Compares a planned layout with the current one, and applies it. */
export function PlanForm({ layout, nodes, started, close }: { layout: LayoutReport; nodes: NodeStatus[]; started: (plan: number) => void; close: () => void }) {
  const { admin } = useSession()
  const queryClient = useQueryClient()
  const [drained, setDrained] = useState<string[]>([])
  const [addsParity, setAddsParity] = useState(true)
  const mayApply = usePermissions(['admin:ApplyLayout'])['admin:ApplyLayout']
  const standalone = !layout.drives?.some((d) => d.node)
  const describeTolerance = (e: Exposure) => (standalone ? t.drives(e.drives) : x.exposed(e.drives, e.nodes, e.zones))
  const request = {
    drain_drives: drained.filter((v) => v.startsWith('d')).map((v) => Number(v.slice(1))),
    drain_nodes: drained.filter((v) => v.startsWith('n')).map((v) => v.slice(1)),
    profile: addsParity ? layout.recommended_profile : undefined,
  }
  const plan = useQuery({ queryKey: ['plan', layout.number, request], queryFn: () => admin.post('layout/plan', request), retry: false, gcTime: 0 })
  const apply = useAction({
    mutationFn: (p: PlanReport) =>
      admin.post('layout/apply', { ...request, plan_number: p.plan_number }).catch((error: unknown) => throwApplyFailure(admin, p, error)),
    onSuccess: (applied) => {
      done(x.started)
      started(applied.id ?? 0)
      return Promise.all(['layout', 'heal', 'info'].map((k) => queryClient.invalidateQueries({ queryKey: [k] })))
    },
  })
  const p = plan.data
  const isUnchanged = p && p.moves === 0 && !p.leaving?.length
  return (
    <Stack>
      {layout.recommended_profile && (
        <Checkbox
          label={x.addParity(layout.recommended_profile)}
          checked={addsParity}
          onChange={(e) => {
            apply.reset()
            setAddsParity(e.currentTarget.checked)
          }}
        />
      )}
      <MultiSelect
        label={x.empty(standalone)}
        description={x.emptyWhy}
        value={drained}
        onChange={(v) => {
          apply.reset()
          setDrained(v)
        }}
        data={[
          { group: x.nodes, items: nodes.filter((n) => n.drive_numbers?.length).map((n) => ({ value: 'n' + n.id, label: n.name })) },
          { group: x.drives, items: (layout.drives ?? []).map((d) => ({ value: 'd' + d.drive, label: x.driveOf(d.drive, d.node) })) },
        ]}
        searchable
        hidePickedOptions
        clearable
      />
      {plan.isPending && <Spinner label={common.loading} />}
      {plan.isError && <Failed error={plan.error} />}
      {p && isUnchanged && <Text size="sm">{x.nothing}</Text>}
      {p && !isUnchanged && (
        <>
          <Facts
            of={[
              [x.moves, x.movesOf(bytes(p.bytes), count(p.moves))],
              [x.recoded, typeof p.recoded_bytes === 'number' && x.recodedOf(bytes(p.recoded_bytes))],
              [x.usableCapacity, p.object_bytes_after > 0 && <Change from={bytes(p.object_bytes_before)} to={bytes(p.object_bytes_after)} />],
              [x.mayLose, <Change from={describeTolerance(p.may_lose_before)} to={describeTolerance(p.may_lose_after)} />],
            ]}
          />
          {p.warnings?.map((warning) => (
            <Alert key={warning} color="red" variant="light" className="o-sentence">
              <Message text={warning} />
            </Alert>
          ))}
          {p.notes?.map((note) => (
            <Text key={note} size="sm" fw={550} className="o-sentence">
              <Message text={note} />
            </Text>
          ))}
          {p.reasons?.map((r) => (
            <Text key={r} size="sm" c="dimmed" className="o-sentence">
              <Message text={r} />
            </Text>
          ))}
          <SlotTable of={p} />
        </>
      )}
      {apply.isError && <Failed error={apply.error} />}
      <Group justify="flex-end" gap="xs">
        <Button variant="default" onClick={close} disabled={apply.isPending}>
          {common.cancel}
        </Button>
        {mayApply && p && !isUnchanged && (
          <Button color={p.spreads_without_parity ? 'red' : undefined} loading={apply.isPending} onClick={() => apply.mutate(p)}>
            {x.apply}
          </Button>
        )}
      </Group>
    </Stack>
  )
}

const Change = ({ from, to }: { from: string; to: string }) => (
  <>
    {from === to ? (
      x.unchanged(to)
    ) : (
      <>
        <span className="o-dimmed">{from}</span> → <strong>{to}</strong>
      </>
    )}
  </>
)

/** Shows each drive's share of the data before and after the change. */
function SlotTable({ of: p }: { of: PlanReport }) {
  const drives = p.drives ?? []
  // The totals differ if the plan widens the erasure profile.
  const allBefore = drives.reduce((n, d) => n + d.places_before, 0) || 1
  const allAfter = drives.reduce((n, d) => n + d.places_after, 0) || 1
  const percent = (part: number) => Math.round(1000 * part) / 10 + '%'
  const most = Math.max(...drives.flatMap((d) => [d.places_before / allBefore, d.places_after / allAfter]))
  return (
    <Table.ScrollContainer minWidth={0} mah={320} type="native">
      <Table verticalSpacing={6} aria-label={x.shares}>
        <Table.Thead>
          <Table.Tr>
            <Table.Th>{x.drive}</Table.Th>
            <Table.Th>{x.before}</Table.Th>
            <Table.Th>{x.after}</Table.Th>
            <Table.Th className="o-number o-wide-only">{x.incoming}</Table.Th>
            <Table.Th className="o-number o-wide-only">{x.outgoing}</Table.Th>
          </Table.Tr>
        </Table.Thead>
        <Table.Tbody>
          {drives.map((d) => (
            <Table.Tr key={d.drive}>
              <Table.Td>{x.driveOf(d.drive, d.node)}</Table.Td>
              <Table.Td>
                <Bar part={d.places_before / allBefore / most} text={percent(d.places_before / allBefore)} />
              </Table.Td>
              <Table.Td>{d.leaving ? x.draining : <Bar part={d.places_after / allAfter / most} text={percent(d.places_after / allAfter)} changed={d.places_after !== d.places_before} />}</Table.Td>
              <Table.Td className="o-number o-wide-only">{d.bytes_in ? bytes(d.bytes_in) : '–'}</Table.Td>
              <Table.Td className="o-number o-wide-only">{d.bytes_out ? bytes(d.bytes_out) : '–'}</Table.Td>
            </Table.Tr>
          ))}
        </Table.Tbody>
      </Table>
    </Table.ScrollContainer>
  )
}

const Bar = ({ part, text, changed }: { part: number; text: string; changed?: boolean }) => (
  <span className="o-bar" data-changed={changed || undefined}>
    <i>
      <b style={{ width: `${100 * part}%` }} />
    </i>
    {text}
  </span>
)
