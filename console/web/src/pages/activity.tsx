import { SegmentedControl } from '@mantine/core'
import { useState } from 'react'
import t from '#text/activity'
import { usePermissions } from '../api/permissions'
import { Page } from '../components/Page'
import { Top } from './activity/Top'
import { Trace } from './activity/Trace'

const actions = ['admin:GetTop', 'admin:TraceRequests'] as const

/** Shows the current load on the cluster, either summed up or request by request. */
export default function Activity() {
  const may = usePermissions(actions)
  const [chosen, choose] = useState('top')
  const views = [...(may['admin:GetTop'] ? [{ value: 'top', label: t.top }] : []), ...(may['admin:TraceRequests'] ? [{ value: 'trace', label: t.trace }] : [])]
  const view = views.length === 1 ? views[0].value : views.length > 1 && chosen
  return (
    <Page title={t.title} actions={views.length > 1 && <SegmentedControl aria-label={t.views} value={chosen} onChange={choose} data={views} />}>
      {view === 'top' && <Top />}
      {view === 'trace' && <Trace />}
    </Page>
  )
}
