import { Badge, Text } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import text from '#text/cluster'
import type { NodeStatus, Reservation } from '../../api/schema'
import { failureOf } from '../../api/failure'
import { Message } from '../../components/Code'
import { dateTime } from '../../components/format'
import { useSession } from '../../shell/session'

const t = text.canStop

/** Returns whether a node can be stopped now, or undefined until the first result arrives. After a failed check, the result is unknown. */
function useCanStop(node: NodeStatus): { label: string; color: string; reasons: string[]; reservation?: Reservation } | undefined {
  const { admin } = useSession()
  // All nodes share one request. Its result is not kept, so that an old "safe" is never shown when the page is opened again.
  const all = useQuery({ queryKey: ['nodes', 'can-stop'], queryFn: () => admin.get('nodes/can-stop/all'), refetchInterval: 10_000, gcTime: 0, retry: false })
  if (all.isError) return { label: t.unknown, color: 'gray', reasons: [failureOf(all.error).message] }
  const check = all.data?.nodes?.find((c) => c.id === node.id)
  if (!check) return undefined
  const badge = check.safe ? { label: t.safe, color: 'teal' } : check.unknown ? { label: t.unknown, color: 'gray' } : { label: t.unsafe, color: 'yellow' }
  return { ...badge, reasons: check.reasons ?? [], reservation: check.reservation }
}

/** Shows next to a node's name whether the node can be stopped. */
export function CanStopBadge({ node }: { node: NodeStatus }) {
  const result = useCanStop(node)
  return (
    result && (
      <Badge size="sm" color={result.color} variant="dot" tt="none" title={result.reasons.join('\n')}>
        {result.label}
      </Badge>
    )
  )
}

/** Explains whether a node can be stopped. */
export function CanStopDetails({ node }: { node: NodeStatus }) {
  const result = useCanStop(node)
  return (
    result && (
      <div role="status">
        <CanStopBadge node={node} />
        {result.reasons.length > 0 && (
          <ul className="o-reasons">
            {result.reasons.map((reason) => (
              <li key={reason} className="o-sentence">
                <Message text={reason} />
              </li>
            ))}
          </ul>
        )}
        <Text size="sm" c="dimmed" mt={6}>
          {result.reservation ? t.reserved(result.reservation.node, dateTime(result.reservation.expires)) : t.oneAtATime}
        </Text>
      </div>
    )
  )
}
