import { Paper, Text, Title } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import buckets from '#text/buckets'
import t from '#text/dashboard'
import type { Usage } from '../../api/schema'
import { useBucketNames } from '../../api/bucketNames'
import { bytes, count } from '../../components/format'
import { Link, to } from '../../components/router'
import { Loaded } from '../../components/State'
import { useSession } from '../../shell/session'
import { describeHidden, totalBytes, UsageBar, UsageDialog } from '../object/BucketUsage'

const maxShown = 5

/** Shows the largest buckets of all accounts. */
export function LargestBuckets() {
  const { admin } = useSession()
  const usage = useQuery({
    queryKey: ['usage', 'all'],
    queryFn: () => admin.get('usage'),
    // Without usable counters, the server lists all objects, which is expensive.
    refetchInterval: (query) => (query.state.data?.listed ? 3_600_000 : 60_000),
  })
  return (
    <Paper withBorder p="sm" component="section" aria-label={t.largest}>
      <Title order={3} fz="0.82rem" fw={600} mb={6}>
        {t.largest}
      </Title>
      <Loaded of={usage}>{(u) => <Ranking usage={u} />}</Loaded>
    </Paper>
  )
}

function Ranking({ usage }: { usage: Usage }) {
  const openable = new Set(useBucketNames())
  const [shown, setShown] = useState('')
  const all = [...(usage.buckets ?? [])].sort((a, b) => totalBytes(b) - totalBytes(a))
  const total = totalBytes(usage.total)
  return (
    <>
      <ol className="o-unstyled-list o-ranking">
        {all.slice(0, maxShown).map((b) => {
          const name = b.bucket ?? ''
          const size = bytes(totalBytes(b))
          return (
            <li key={name}>
              <span className="o-truncate" title={name}>
                {openable.has(name) ? <Link className="o-name" href={to('objects', name)}>{name}</Link> : name}
              </span>
              <UsageBar of={b} scale={total} />
              <span className="o-number o-dimmed">{t.objects(b.objects, count(b.objects))}</span>
              <span className="o-number">
                {openable.has(name) ? (
                  <button type="button" className="o-sort o-size" title={buckets.usage.show(size, name)} onClick={() => setShown(name)}>
                    {size}
                  </button>
                ) : (
                  size
                )}
              </span>
            </li>
          )
        })}
      </ol>
      <Text size="xs" c="dimmed" mt={6}>
        {all.length > 0 ? t.total(all.length, count(all.length), bytes(total), describeHidden(usage.total)) : t.noBuckets}
      </Text>
      {shown && <UsageDialog bucket={shown} close={() => setShown('')} />}
    </>
  )
}
