import { Paper } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useMemo } from 'react'
import t from '#text/cluster'
import { bytes } from '../../components/format'
import { useSession } from '../../shell/session'
import { Chart, type Line } from './Chart'
import { blue } from './Traffic'

/** Shows storage usage over the last weeks. */
export function StorageUsage() {
  const { admin } = useSession()
  const { data } = useQuery({ queryKey: ['growth'], queryFn: () => admin.get('usage/history'), refetchInterval: 600_000 })
  const lines = useMemo((): Line[] => [{ name: t.heldBytes, values: data?.bytes ?? [], color: blue, fill: true }], [data])
  if (!data?.at || data.at.length < 2) return null
  return (
    <Paper withBorder p="sm">
      <Chart title={t.storageUsage} at={data.at} lines={lines} show={bytes} binary />
    </Paper>
  )
}
