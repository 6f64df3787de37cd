import { Button, Group, Progress, Text } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import t from '#text/cluster'
import type { Job, OpenPlan } from '../../api/schema'
import { usePermissions } from '../../api/permissions'
import { Message } from '../../components/Code'
import { count, duration } from '../../components/format'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

const x = t.layout

/** Shows the progress of a rebalance, or a button that plans one. */
export function LayoutBar({ move, rebalance }: { move?: Job; rebalance: () => void }) {
  const { admin } = useSession()
  const may = usePermissions(['admin:GetLayout', 'admin:PlanLayout'])
  const layout = useQuery({ queryKey: ['layout'], queryFn: () => admin.get('layout'), enabled: may['admin:GetLayout'], refetchInterval: 5_000 })
  const l = layout.data
  if (!l) return null
  if (l.plan) return <MoveProgress plan={l.plan} move={move} />
  if (!may['admin:PlanLayout'] || l.drives?.length === 1) return null
  const idle = (l.drives ?? []).filter((d) => d.places === 0 && !d.given_up).map((d) => d.drive)
  return (
    <Group className={idle.length ? 'o-notice' : undefined} justify="space-between" gap="xs">
      <Text size="sm" c={idle.length ? undefined : 'dimmed'}>
        {idle.length ? x.idle(idle) : x.why}
      </Text>
      <Button size="xs" variant={idle.length ? 'filled' : 'default'} onClick={rebalance}>
        {x.change}
      </Button>
    </Group>
  )
}

/** Shows the moves of a running plan, and lets the user stop it. */
export function MoveProgress({ plan: p, move }: { plan: OpenPlan; move?: Job }) {
  const { admin } = useSession()
  const queryClient = useQueryClient()
  const mayRevert = usePermissions(['admin:RevertLayout'])['admin:RevertLayout']
  const revert = useAction({
    mutationFn: () => admin.post('layout/revert', { plan: p.id }),
    onSettled: () => queryClient.invalidateQueries({ queryKey: ['layout'] }),
  })
  return (
    <div className="o-notice">
      <Group justify="space-between" gap="xs">
        <Text size="sm" fw={550}>
          {x.moving(count(p.done), count(p.moves))}
          {move?.remaining_seconds ? `, ${t.left(duration(Math.ceil(move.remaining_seconds)))}` : ''}
          {p.leaving?.length ? `. ${x.leaving(p.leaving)}` : ''}
        </Text>
        {mayRevert && p.planned > 0 && !p.reverted && (
          <Button size="compact-sm" variant="default" loading={revert.isPending} onClick={() => revert.mutate()} title={x.revertWhy}>
            {x.revert}
          </Button>
        )}
      </Group>
      <Progress value={(100 * p.done) / (p.moves || 1)} size={6} mt={6} aria-label={x.moving(count(p.done), count(p.moves))} />
      {p.problem && (
        <Text size="sm" mt={6}>
          <Message text={p.problem} />
        </Text>
      )}
      {revert.isError && <Failed error={revert.error} />}
    </div>
  )
}
