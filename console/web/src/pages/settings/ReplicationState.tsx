import { Anchor, Badge, Text } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import deliveryText from '#text/delivery'
import t from '#text/replication'
import { usePermissions } from '../../api/permissions'
import type { ReplicationList, ReplicationRule, ReplicationStatus } from '../../api/schema'
import { ago, bytes, exactTime } from '../../components/format'
import { Link, to } from '../../components/router'
import { useSession } from '../../shell/session'

const colors: Record<string, string> = { failing: 'red', unreachable: 'red', incomplete: 'red', disabled: 'gray', unknown: 'gray' }

/** The status of a destination, with its source bucket and its rules. */
export type Destination = ReplicationStatus & { bucket: string; versioned: boolean; rules: ReplicationRule[] }

/** Returns the destinations of all buckets. */
export const destinationsOf = (list: ReplicationList): Destination[] =>
  (list.buckets ?? []).flatMap(({ bucket, versioned, rules, destinations }) =>
    (destinations ?? []).map((d) => ({ ...d, bucket, versioned, rules: rules?.filter((r) => r.destination === d.destination) ?? [] })),
  )

/** Returns the state that every screen shows for a destination. An error outranks a state that only reports progress. */
export const stateOf = (d: ReplicationStatus) => (d.error && !['paused', 'disabled', 'unreachable', 'incomplete'].includes(d.state) ? 'failing' : d.state)

/** Reports whether a destination cannot be used, or is missing objects. */
export const hasProblem = (d: ReplicationStatus) => ['failing', 'unreachable', 'incomplete'].includes(stateOf(d))

/** Returns the sentence about the last answer of a destination that does not respond, or false. */
export const lastAnswerOf = (d: ReplicationStatus) => !!d.error && d.state !== 'incomplete' && !!d.last_answer && t.lastAnswer(exactTime(d.last_answer))

/** Returns the sentence about the last verification of a destination's copies. */
export function verificationOf(d: ReplicationStatus): string {
  const last = d.verified ? t.verified(ago(d.verified)) : t.neverVerified
  if (!d.not_verified) return last
  return d.verified ? `${last} ${t.notVerified(d.not_verified)}` : t.notVerified(d.not_verified)
}

/**
 * Returns the transfer errors of all nodes, which only the overview has. The lists of rules and
 * targets have the errors of one node.
 */
export function useTransferErrors() {
  const { admin } = useSession()
  const enabled = usePermissions(['admin:GetInfo'])['admin:GetInfo']
  const delivery = useQuery({ queryKey: ['info'], queryFn: () => admin.get('info'), enabled, refetchInterval: 10_000 }).data?.delivery

  const errorOf = (name: string, bucket?: string) => {
    const found = delivery?.failing?.find((x) => x.name === name && x.bucket === bucket)
    return found && (found.error ?? deliveryText.failsElsewhere)
  }
  const withError = <D extends ReplicationStatus & { bucket: string }>(d: D): D => {
    const error = (d.state === 'pending' || d.state === 'backfilling') && errorOf(d.destination, d.bucket)
    return error ? { ...d, error } : d
  }
  return { errorOf, withError, unknownNodes: delivery?.unknown_nodes ?? [] }
}

/** Reports whether a rule leaves out the objects that are older than the rule. An empty backlog then does not mean a complete copy. */
export const excludesExisting = (r: ReplicationRule) => !r.disabled && !r.existing

export function DestinationState({ of: d, rules }: { of: ReplicationStatus; rules: ReplicationRule[] }) {
  const state = stateOf(d)
  const partial = state === 'current' && rules.some(excludesExisting)
  return (
    <Badge variant="light" color={partial ? 'yellow' : colors[state]} tt="none" miw="max-content">
      {partial ? t.newOnly : (t.states[state] ?? state)}
    </Badge>
  )
}

/** States that older objects are left out, and links to the setting that copies them. */
export function ExclusionHint({ bucket }: { bucket: string }) {
  return (
    <Text size="xs" mt={2} className="o-warning-text">
      {t.excluded}{' '}
      <Anchor component={Link} href={to('settings', bucket) + '#replication'} inherit c="inherit" underline="always">
        {t.copyExisting}
      </Anchor>
    </Text>
  )
}

/** Summarizes a rule's scope and options in one line. */
export function describeRule(r: ReplicationRule, versioned: boolean): string {
  const x = t.summary
  const included = [r.existing && x.existing, r.delete_markers && x.deleteMarkers, r.deletes && x.deletes].filter(Boolean)
  const tags = Object.entries(r.tags ?? {}).map(([key, value]) => x.tag(key, value))
  return [
    r.disabled && x.disabled,
    r.prefix ? x.prefix(r.prefix) : tags.length === 0 && (r.existing ? t.all : x.allNew),
    ...tags,
    included.length > 0 && x.includes(included.join(', ')),
    !r.existing && x.notExisting,
    x.replicas[r.replicas ?? ''],
    versioned && !r.replica_modifications && x.noReplicaModifications,
    r.drop_tags && x.dropTags,
    r.unversioned_destination && x.unversioned,
    r.storage_class && x.storageClass(r.storage_class),
    r.bandwidth > 0 && x.bandwidth(bytes(r.bandwidth)),
  ]
    .filter(Boolean)
    .join(' · ')
}
