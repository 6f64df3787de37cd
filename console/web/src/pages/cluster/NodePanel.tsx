import { Alert, Button, Group, Modal, Stack, Text, TextInput } from '@mantine/core'
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/cluster'
import type { NodeStatus } from '../../api/schema'
import { requireUnchanged } from '../../api/edits'
import { Failure, failureOf } from '../../api/failure'
import { usePermissions } from '../../api/permissions'
import { Facts } from '../../components/Facts'
import { duration } from '../../components/format'
import { done } from '../../components/notices'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { CanStopDetails } from './CanStop'

const x = t.nodePanel

/** Shows a node's status and zone, and lets the user remove the node. */
export function NodePanel({ node: n, close }: { node: NodeStatus; close: () => void }) {
  const { admin } = useSession()
  const queryClient = useQueryClient()
  const may = usePermissions(['admin:SetNodeZone', 'admin:RemoveNode'])
  const [shownZone] = useState(n.zone)
  const [zone, setZone] = useState(n.zone)
  const [confirmed, setConfirmed] = useState(false)
  const over = (text: string) => () => {
    done(text)
    close()
    return Promise.all(['nodes', 'drives', 'layout', 'info'].map((k) => queryClient.invalidateQueries({ queryKey: [k] })))
  }
  const move = useAction({
    mutationFn: async () => {
      requireUnchanged(shownZone, (await admin.get('nodes')).nodes?.find((other) => other.id === n.id)?.zone)
      await admin.post('nodes/zone', { node: n.id, zone })
    },
    onSuccess: over(x.moved(n.name)),
  })
  const remove = useAction({
    mutationFn: () =>
      admin.post('nodes/remove', { node: n.id }).catch(async (e: unknown) => {
        if (failureOf(e).code !== 'not found') throw e
        // An earlier attempt or another client has removed the node. A new node can have its name.
        const isReplaced = (await admin.get('nodes')).nodes?.some((other) => other.name === n.name && other.id !== n.id)
        if (isReplaced) throw new Failure('refused', common.changedSinceShown).withConsequence(common.nothingDeleted)
      }),
    onSuccess: over(x.removed(n.name)),
  })
  return (
    <Modal opened onClose={close} title={n.name} centered size="lg" closeButtonProps={{ 'aria-label': common.close }}>
      <Stack>
        <Facts
          of={[
            [t.state, n.unreachable ?? (n.since ? x.for(t.states[n.state], duration((Date.now() - +new Date(n.since)) / 1000)) : t.states[n.state])],
            [x.roles, n.roles?.map((r) => x.roleNames[r] ?? r).join(', ')],
            [x.address, <span className="o-mono">{n.address}</span>],
            [x.s3, n.s3 && <span className="o-mono">{n.s3}</span>],
            [x.version, n.version],
            [t.map, n.drive_numbers?.join(', ')],
          ]}
        />
        {n.state === 'alive' && !n.unreachable && <CanStopDetails node={n} />}
        {may['admin:SetNodeZone'] && (
          <form
            onSubmit={(e) => {
              e.preventDefault()
              move.mutate()
            }}
          >
            <Group gap="xs" align="flex-end">
              <TextInput className="o-grow" label={x.zone} description={x.zoneWhy} value={zone} onChange={(e) => setZone(e.currentTarget.value)} spellCheck={false} />
              <Button type="submit" variant="default" loading={move.isPending} disabled={zone === n.zone}>
                {x.move}
              </Button>
            </Group>
          </form>
        )}
        {move.isError && <Failed error={move.error} />}
        {may['admin:RemoveNode'] && !n.self && (
          <>
            {n.drive_numbers?.length ? (
              <Text size="sm" c="dimmed">
                {x.emptyFirst}
              </Text>
            ) : confirmed ? (
              <Alert color="red" variant="light">
                <Text size="sm" mb="sm">
                  {x.removeWhy}
                </Text>
                <Group gap="xs">
                  <Button size="xs" color="red" loading={remove.isPending} onClick={() => remove.mutate()}>
                    {x.remove}
                  </Button>
                  <Button size="xs" variant="default" onClick={() => setConfirmed(false)} disabled={remove.isPending}>
                    {common.cancel}
                  </Button>
                </Group>
              </Alert>
            ) : (
              <Group justify="flex-end">
                <Button variant="default" onClick={() => setConfirmed(true)}>
                  {x.remove}
                </Button>
              </Group>
            )}
          </>
        )}
        {remove.isError && <Failed error={remove.error} />}
      </Stack>
    </Modal>
  )
}
