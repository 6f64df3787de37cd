import { Button, Group, Loader, Modal, Stack, Text } from '@mantine/core'
import { useEffect, useRef, useState } from 'react'
import common from '#text/common'
import text from '#text/objects'
import { Fingerprints } from '../../api/fingerprints'
import type { Entry } from '../../api/objects'
import { objectsIn, type Pages } from '../../api/walk'
import { bytes, count } from '../../components/format'
import { Failed } from '../../components/State'
import { useReturnFocus } from '../../components/useReturnFocus'
import { useSession } from '../../shell/session'
import { UsageDetails } from './BucketUsage'

const t = text.count

/** The number of items after which a task can start although they are still being counted. */
const maxCounted = 100_000

const maxListed = 100

type Progress = {
  items: number
  bytes: number
  /** The keys of the counted items. They are dropped when the count reaches `maxCounted`, which limits memory use. */
  keys?: Set<string>
  /** All counted items. */
  objects: Fingerprints
  /** The keys of the first items, for a preview. */
  firstKeys: string[]
  state: 'counting' | 'complete' | 'stopped'
  error?: unknown
}

/**
 * Counts the items of a listing while the component is mounted. `list` is called only once, and
 * again for each retry and each change of `scope`.
 */
export function useCount(list: (stop: AbortSignal) => Pages, scope?: string) {
  const [progress, setProgress] = useState<Progress>({ items: 0, bytes: 0, objects: new Fingerprints(), firstKeys: [], state: 'counting' })
  const [attempt, setAttempt] = useState(0)
  const running = useRef<AbortController>(undefined)

  useEffect(() => {
    const controller = new AbortController()
    running.current = controller
    const sum: Omit<Progress, 'state'> = { items: 0, bytes: 0, objects: new Fingerprints(), firstKeys: [], keys: new Set() }
    const show = (state: Progress['state'], error?: unknown) => running.current === controller && setProgress({ ...sum, state, error })
    const countAll = async () => {
      show('counting')
      for await (const items of list(controller.signal)) {
        sum.items += items.length
        if (sum.items >= maxCounted) sum.keys = undefined
        for (const item of items) {
          sum.bytes += item.size ?? 0
          sum.objects.add(item)
          sum.keys?.add(item.key)
          if (sum.firstKeys.length < maxListed) sum.firstKeys.push(item.key)
        }
        show('counting')
      }
      show('complete')
    }
    countAll().catch((error: unknown) => show('stopped', controller.signal.aborted ? undefined : error))
    return () => controller.abort()
  }, [attempt, scope])

  const complete = progress.state === 'complete'
  return {
    ...progress,
    total: complete ? progress.items : undefined,
    /** True if the user knows enough to start a task. */
    ready: complete || progress.items >= maxCounted,
    stop: () => running.current?.abort(),
    retry: () => setAttempt((n) => n + 1),
  }
}

export type Count = ReturnType<typeof useCount>

/** Counts the given objects, and the current objects in the given folders. */
export function useObjectCount(bucket: string, entries: Entry[]): Count {
  const { s3 } = useSession()
  return useCount((stop) => objectsIn(s3, bucket, entries, stop))
}

/** Shows the progress or the result of a count. `unit` describes a number of items. */
export function CountStatus({ of, unit = t.objects }: { of: Count; unit?: typeof t.objects }) {
  if (of.error) return <Failed error={of.error} heading={t.failed} retry={of.retry} />
  return (
    <Group className="o-notice" gap="xs" wrap="nowrap">
      {of.state === 'counting' && <Loader size="xs" aria-hidden />}
      <Text size="sm" fw={600} role="status" aria-busy={of.state === 'counting'}>
        {t[of.state](`${unit(of.items, count(of.items))}, ${bytes(of.bytes)}`)}
      </Text>
    </Group>
  )
}

/** Shows the number and size of the objects in a folder. */
export function FolderSize({ bucket, folder, close }: { bucket: string; folder: string; close: () => void }) {
  const counted = useObjectCount(bucket, [{ key: folder, folder: true }])
  const counting = counted.state === 'counting'
  useReturnFocus()
  return (
    <Modal opened onClose={close} title={t.title(folder || bucket)} centered closeButtonProps={{ 'aria-label': common.close }}>
      <Stack>
        <CountStatus of={counted} />
        <Text size="sm" c="dimmed">
          {t.help}
        </Text>
        {!folder && <UsageDetails bucket={bucket} />}
        <Group justify="flex-end">
          <Button variant="default" onClick={counting ? counted.stop : close} data-autofocus>
            {counting ? common.cancel : common.task.done}
          </Button>
        </Group>
      </Stack>
    </Modal>
  )
}
