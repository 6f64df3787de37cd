import { Badge, Text } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import text from '#text/buckets'
import type { UsableBucket } from '../../api/schema'
import { useSession } from '../../shell/session'

const kinds = ['closed', 'read_only', 'paused', 'warehouse'] as const

/** Returns the state of a bucket, or undefined if it is not known. */
export function useBucketState(bucket: string): UsableBucket | undefined {
  const { admin } = useSession()
  const { data } = useQuery({ queryKey: ['buckets', 'mine'], queryFn: () => admin.get('buckets/mine'), staleTime: 30_000 })
  return data?.buckets?.find((b) => b.bucket === bucket)
}

/** Marks a bucket that is closed, read-only, paused or an Iceberg warehouse. With `explain`, each mark is a line with its explanation. */
export function BucketBadges({ of, explain }: { of?: UsableBucket; explain?: boolean }) {
  return kinds
    .filter((kind) => of?.[kind])
    .map((kind) => {
      const { label, why } = text.marks[kind]
      const badge = (
        <Badge key={kind} component="span" size="sm" variant="light" color={kind === 'warehouse' ? 'gray' : 'yellow'} tt="none" title={why}>
          {label}
        </Badge>
      )
      return !explain ? badge : <Text key={kind} size="sm">{badge} {why}</Text>
    })
}
