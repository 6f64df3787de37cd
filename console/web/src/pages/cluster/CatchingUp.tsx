import { Group, Paper, Progress, Stack, Text } from '@mantine/core'
import { useState } from 'react'
import text from '#text/cluster'
import type { CatchUp } from '../../api/schema'
import { count } from '../../components/format'

const t = text.catchUp

/** Shows the progress of the nodes that are copying the writes that they missed. */
export function CatchingUp({ nodes }: { nodes: CatchUp[] }) {
  if (nodes.length === 0) return null
  return (
    <Paper withBorder p="sm">
      <Stack gap="sm">
        {nodes.map((n) => (
          <Row key={n.node ?? ''} of={n} />
        ))}
      </Stack>
    </Paper>
  )
}

function Row({ of: { node, drives, remaining_records: remaining } }: { of: CatchUp }) {
  // The server reports only what remains, so progress is relative to the largest count that this page has seen.
  const [most, setMost] = useState(remaining)
  if (remaining > most) setMost(remaining)
  const title = t.title(node, drives ?? [])
  return (
    <div>
      <Group justify="space-between" gap="xs">
        <Text size="sm" fw={550}>
          {title}
        </Text>
        <Text size="xs" c="dimmed">
          {remaining > 0 ? t.remaining(remaining, count(remaining)) : t.comparing}
        </Text>
      </Group>
      <Progress value={most ? Math.min(99, 100 * (1 - remaining / most)) : 0} size={6} mt={5} aria-label={title} animated />
    </div>
  )
}
