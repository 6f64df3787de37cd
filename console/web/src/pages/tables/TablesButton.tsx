import { Button } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import t from '#text/tables'
import { isWarehouse } from '../../api/iceberg'
import { IconTable } from '../../components/icons'
import { Link, to } from '../../components/router'
import { useSession } from '../../shell/session'

/** Links to a bucket's Iceberg tables if the bucket is a warehouse. */
export function TablesButton({ bucket }: { bucket: string }) {
  const session = useSession()
  const enabled = useQuery({ queryKey: ['iceberg', bucket], queryFn: () => isWarehouse(session, bucket), staleTime: 60_000 })
  if (!enabled.data) return null
  return (
    <Button component={Link} href={to('tables', bucket)} variant="default" leftSection={<IconTable />}>
      {t.title}
    </Button>
  )
}
