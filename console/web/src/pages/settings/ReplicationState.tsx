import { Badge } from '@mantine/core'
import t from '#text/replication'
import type { ReplicationRule, ReplicationStatus } from '../../api/schema'
import { bytes } from '../../components/format'

const colors: Record<string, string> = { failing: 'red', disabled: 'gray', unknown: 'gray' }

export function DestinationState({ of: d }: { of: ReplicationStatus }) {
  return (
    <Badge variant="light" color={d.error ? 'red' : colors[d.state]} tt="none" miw="max-content">
      {t.states[d.state] ?? d.state}
    </Badge>
  )
}

/** Summarizes a rule's scope and options in one line. */
export function describeRule(r: ReplicationRule): string {
  const x = t.summary
  const included = [r.existing && x.existing, r.delete_markers && x.deleteMarkers, r.deletes && x.deletes, r.replica_modifications && x.replicaModifications].filter(Boolean)
  const tags = Object.entries(r.tags ?? {}).map(([key, value]) => x.tag(key, value))
  return [
    r.disabled && x.disabled,
    r.prefix ? x.prefix(r.prefix) : tags.length === 0 && t.all,
    ...tags,
    included.length > 0 && x.includes(included.join(', ')),
    !r.existing && x.notExisting,
    x.replicas[r.replicas ?? ''],
    r.drop_tags && x.dropTags,
    r.unversioned_destination && x.unversioned,
    r.storage_class && x.storageClass(r.storage_class),
    r.bandwidth > 0 && x.bandwidth(bytes(r.bandwidth)),
  ]
    .filter(Boolean)
    .join(' · ')
}
