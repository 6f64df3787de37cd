import { Button, Checkbox, Group, Stack, Text } from '@mantine/core'
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/cluster'
import type { DoctorFinding } from '../../api/schema'
import { usePermissions } from '../../api/permissions'
import { done } from '../../components/notices'
import { Failed } from '../../components/State'
import { useBackgroundTask } from '../../components/unsaved'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

const x = t.layout

/** An empty directory that can become a drive. */
export type NewPath = { path: string; node?: string }

/** Opens the dialog that adds the unused paths, and also the selected one. */
export type AddDrives = (selected?: NewPath) => void

const nameOf = (p: NewPath) => x.pathOf(p.path, p.node)

/** Returns the paths that the doctor reports as unused. */
export const unusedPaths = (findings: DoctorFinding[]): NewPath[] =>
  findings
    .filter((f) => f.code === 'PATH_UNUSED')
    .flatMap((f) => f.branches?.[0]?.steps ?? [])
    .flatMap(({ path, node }) => (path ? [{ path, node }] : []))

/** Returns the list with the given path, which the doctor omits if it is a hot spare or a drive is offline. */
export function withPath(list: NewPath[], p?: NewPath): NewPath[] {
  // On a converted MinIO volume, a drive is in a subdirectory of the path that the doctor reports.
  const isListed = list.some((other) => other.node === p?.node && `${p?.path}/`.startsWith(`${other.path}/`))
  return !p || isListed ? list : [p, ...list]
}

/** Names the unused paths, and offers to add them. */
export function UnusedPathsNotice({ paths, addDrives }: { paths: NewPath[]; addDrives: AddDrives }) {
  const mayAdd = usePermissions(['admin:AddDrive'])['admin:AddDrive']
  if (paths.length === 0) return null
  return (
    <Group className="o-notice" justify="space-between" gap="xs" mb="xs">
      <Text size="sm" className="o-paths">{x.unused(paths.map(nameOf))}</Text>
      {mayAdd && (
        <Button size="xs" onClick={() => addDrives()}>
          {x.addDrives}
        </Button>
      )}
    </Group>
  )
}

/** Lets the user choose among the paths, and formats the chosen ones as drives. After a failure, it can continue with the others. */
export function AddDrivesForm({ paths, next, close }: { paths: NewPath[]; next: () => void; close: () => void }) {
  const { admin } = useSession()
  const queryClient = useQueryClient()
  const [chosen, setChosen] = useState(paths.map(nameOf))
  const [added, setAdded] = useState<string[]>([])
  const add = useAction({
    mutationFn: async () => {
      for (const p of paths.filter((p) => chosen.includes(nameOf(p)) && !added.includes(nameOf(p)))) {
        await admin.post('drives/add', p)
        setAdded((names) => [...names, nameOf(p)])
      }
    },
    onSuccess: () => {
      done(x.added)
      next()
    },
    onSettled: () => Promise.all(['drives', 'info', 'layout', 'nodes'].map((k) => queryClient.invalidateQueries({ queryKey: [k] }))),
  })
  useBackgroundTask(add.isPending)
  return (
    <Stack>
      <Text size="sm">{x.addWhy}</Text>
      <Checkbox.Group label={x.drives} value={chosen} onChange={setChosen}>
        {paths.map(nameOf).map((name) => (
          <Checkbox key={name} value={name} label={name} className="o-paths" disabled={added.includes(name)} mt="xs" />
        ))}
      </Checkbox.Group>
      {add.isError && <Failed error={add.error} />}
      <Group justify="flex-end" gap="xs">
        <Button variant="default" onClick={close} disabled={add.isPending}>
          {common.cancel}
        </Button>
        <Button disabled={chosen.length === 0} loading={add.isPending} onClick={() => add.mutate()}>
          {x.add}
        </Button>
      </Group>
    </Stack>
  )
}
