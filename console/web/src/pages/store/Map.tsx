import { Badge, Group, Paper, Text, Title, UnstyledButton } from '@mantine/core'
import { type ReactNode, useState } from 'react'
import t from '#text/store'
import type { DriveStatus, NodeStatus } from '../../calls/api'
import { bytes } from '../../parts/format'
import { IconWarning } from '../../parts/icons'
import { CanStopBadge } from './CanStop'
import { DrivePanel } from './DrivePanel'
import { NodePanel } from './NodePanel'
import { isSpare } from './Safeguards'

const colors: Record<string, string> = { online: 'good', full: 'warning', empty: 'none', replaced: 'none', retired: 'bad', absent: 'bad', faulty: 'bad', foreign: 'bad', quarantined: 'warning' }

/** Where the drives are: zones, their nodes, and what each drive has to say. */
export function DriveMap({ drives, nodes, children }: { drives: DriveStatus[]; nodes: NodeStatus[]; children?: ReactNode }) {
  const [open, setOpen] = useState<DriveStatus>()
  const [about, setAbout] = useState<NodeStatus>()
  const places: { zone: string; node?: NodeStatus; drives: DriveStatus[] }[] = nodes.length
    ? nodes.map((node) => ({ zone: node.zone, node, drives: drives.filter((d) => (d.node ? d.node === node.name : node.self)) })).filter((p) => p.drives.length || p.node.roles?.includes('storage'))
    : [{ zone: '', drives }]
  const zones = [...new Set(places.map((p) => p.zone))].sort()
  return (
    <section>
      <Title order={2} size="h3" mb="xs">
        {t.map}
      </Title>
      <div className="o-zones">
        {zones.map((zone) => (
          <Paper key={zone} withBorder p="sm" component="section" aria-label={zone ? t.zone(zone) : t.map}>
            {zone && (
              <Text size="xs" fw={600} c="dimmed" mb={6}>
                {t.zone(zone)}
              </Text>
            )}
            <div className="o-nodes">
              {places
                .filter((p) => p.zone === zone)
                .sort((a, b) => (a.node?.name ?? '').localeCompare(b.node?.name ?? '', undefined, { numeric: true }))
                .map(({ node, drives }) => (
                  <div key={node?.id ?? ''} className="o-node">
                    {node && (
                      <Group gap={6} mb={6}>
                        <button type="button" className="o-sort o-name" onClick={() => setAbout(node)}>
                          {node.name}
                        </button>
                        {(node.state !== 'alive' || node.unreachable) && (
                          <Badge size="sm" color="red" variant="light" tt="none" title={node.unreachable}>
                            {node.unreachable ? t.states.failed : t.states[node.state]}
                          </Badge>
                        )}
                        {node.leader && (
                          <Badge size="sm" color="gray" variant="light" tt="none">
                            {t.leader}
                          </Badge>
                        )}
                        {node.state === 'alive' && !node.unreachable && <CanStopBadge node={node} />}
                      </Group>
                    )}
                    <Group gap={6}>
                      {drives.length === 0 && node?.drive_numbers?.map((n) => <Tile key={n} state="absent" number={n} />)}
                      {drives.map((d, i) => (
                        <UnstyledButton key={i} onClick={() => setOpen(d)} aria-label={`${isSpare(d) ? t.hotSpare : t.driveName(d.number, t.states[d.state])}. ${d.path}`}>
                          <Tile state={d.state} number={d.number} spare={isSpare(d)} used={d.total_bytes ? 1 - d.free_bytes / d.total_bytes : undefined} title={`${d.path}: ${t.states[d.state]}, ${bytes(d.free_bytes)}`} />
                        </UnstyledButton>
                      ))}
                    </Group>
                  </div>
                ))}
            </div>
          </Paper>
        ))}
      </div>
      <div className="o-below">{children}</div>
      {about && <NodePanel node={about} close={() => setAbout(undefined)} />}
      {open && <DrivePanel drive={open} all={drives} self={nodes.find((n) => n.self)?.name} alone={nodes.length === 0} close={() => setOpen(undefined)} />}
    </section>
  )
}

function Tile({ state, number, spare, used, title }: { state: string; number: number | null; spare?: boolean; used?: number; title?: string }) {
  // An empty directory in the place of a numbered drive is a failed drive. Without a number, it is a spare.
  const level = state === 'empty' && number !== null ? 'bad' : colors[state]
  return (
    <div className="o-tile" data-state={level} title={title}>
      <span>{number ?? (spare ? t.spare : '–')}</span>
      {level === 'bad' && <IconWarning size={18} />}
      {level !== 'bad' && used !== undefined && (
        <i>
          <b style={{ width: `${Math.round(100 * used)}%` }} />
        </i>
      )}
    </div>
  )
}
