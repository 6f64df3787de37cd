import { Anchor, Button, Group, Modal, Progress, Stack, Text } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import text from '#text/buckets'
import common from '#text/common'
import { arn, usePermissions } from '../../api/permissions'
import { bytes, count } from '../../components/format'
import { Link, to } from '../../components/router'
import { Loaded } from '../../components/State'
import { useReturnFocus } from '../../components/useReturnFocus'
import { useSession } from '../../shell/session'
import { useBucketState } from './BucketBadges'

const t = text.usage

/** The counters of a bucket, as the routes usage and usage/mine report them. */
export type Counters = { objects: number; bytes: number; noncurrent_versions?: number; noncurrent_bytes?: number; uploads?: number; upload_bytes?: number }

/** Returns the size of all versions and incomplete uploads, which is what a quota limits. */
export const totalBytes = (u: Counters) => u.bytes + (u.upload_bytes ?? 0)

const kinds = ['current', 'old', 'uploads'] as const
const colors = { current: 'var(--o-busy)', old: 'var(--o-warning-fill)', uploads: 'var(--o-none)' }

function partsOf(u: Counters) {
  return {
    current: { items: u.objects, size: u.bytes - (u.noncurrent_bytes ?? 0) },
    old: { items: u.noncurrent_versions ?? 0, size: u.noncurrent_bytes ?? 0 },
    uploads: { items: u.uploads ?? 0, size: u.upload_bytes ?? 0 },
  }
}

/** Names the parts of a size that a listing does not show. It returns '' if there are none. */
export function describeHidden(u: Counters): string {
  const parts = partsOf(u)
  const hidden = (['old', 'uploads'] as const).filter((kind) => parts[kind].size > 0)
  return hidden.length > 0 ? t.including(hidden.map((kind) => t.amounts[kind](bytes(parts[kind].size)))) : ''
}

/** A bar with a section for each kind of data. Its full width stands for `scale` bytes. */
export function UsageBar({ of, scale = totalBytes(of), size = 6 }: { of: Counters; scale?: number; size?: number }) {
  const parts = partsOf(of)
  return (
    <Progress.Root size={size} aria-hidden>
      {kinds.map((kind) => <Progress.Section key={kind} value={scale ? (100 * parts[kind].size) / scale : 0} color={colors[kind]} withAria={false} />)}
    </Progress.Root>
  )
}

/** Shows a bucket's current objects, old versions and incomplete uploads, each with the way to free its space. */
export function UsageDetails({ bucket }: { bucket: string }) {
  const { admin } = useSession()
  const usage = useQuery({ queryKey: ['usage'], queryFn: () => admin.get('usage/mine'), refetchOnMount: 'always' })
  const may = usePermissions(['s3:GetLifecycleConfiguration', 's3:ListBucketMultipartUploads'], arn(bucket))
  const state = useBucketState(bucket)
  const undoDays = state?.undo_window_days
  const link = (href: string, label: string) => (
    <Anchor component={Link} href={href} size="sm">
      {label}
    </Anchor>
  )
  const lifecycle = (label: string) => may['s3:GetLifecycleConfiguration'] && link(to('settings', bucket) + '#lifecycle', label)
  const remedies: Record<(typeof kinds)[number], ReactNode> = {
    current: state && !undoDays && lifecycle(t.expireCurrent),
    old: undoDays ? <Text size="sm">{t.protectedOld(undoDays)}</Text> : state && lifecycle(t.expireOld),
    uploads: (
      <>
        {may['s3:ListBucketMultipartUploads'] && link(to('uploads', bucket), t.reviewUploads)}
        {lifecycle(t.expireUploads)}
      </>
    ),
  }
  return (
    <Loaded of={usage}>
      {({ buckets }) => {
        const of = buckets?.find((b) => b.bucket === bucket)
        if (!of) return <Text size="sm">{t.unknown}</Text>
        const parts = partsOf(of)
        return (
          <Stack gap="xs">
            <Text fw={600}>{t.total(bytes(totalBytes(of)))}</Text>
            <UsageBar of={of} size={10} />
            <ul className="o-unstyled-list o-divided o-parts">
              {kinds.map((kind) => (
                <li key={kind}>
                  <i style={{ background: colors[kind] }} />
                  <span className="o-strong">{t.kinds[kind]} ({count(parts[kind].items)})</span>
                  <span className="o-number">{bytes(parts[kind].size)}</span>
                  <div>
                    <Text size="xs" c="dimmed">
                      {t.meanings[kind]}
                    </Text>
                    {parts[kind].items > 0 && remedies[kind]}
                  </div>
                </li>
              ))}
            </ul>
            <Text size="xs" c="dimmed">
              {t.logical}
            </Text>
          </Stack>
        )
      }}
    </Loaded>
  )
}

export function UsageDialog({ bucket, close }: { bucket: string; close: () => void }) {
  useReturnFocus()
  return (
    <Modal opened onClose={close} title={t.title(bucket)} centered closeButtonProps={{ 'aria-label': common.close }}>
      <UsageDetails bucket={bucket} />
      <Group justify="flex-end" mt="md">
        <Button variant="default" onClick={close} data-autofocus>
          {common.task.done}
        </Button>
      </Group>
    </Modal>
  )
}
