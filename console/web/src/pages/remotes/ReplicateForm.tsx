import { Autocomplete } from '@mantine/core'
import { useState } from 'react'
import t from '#text/remotes'
import { useBucketNames } from '../../api/bucketNames'
import { Form } from '../../components/Form'
import { navigate, to } from '../../components/router'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { RuleForm } from '../settings/ReplicationRule'
import { plainText } from './remotes'

const maxSuggestions = 100

/** Asks for a source bucket, shows the form for its new replication rule, and then opens the page with the rule's status. */
export function ReplicateForm({ remote, close }: { remote: string; close: () => void }) {
  const { admin } = useSession()
  const names = useBucketNames()
  const [bucket, setBucket] = useState('')
  const load = useAction({ mutationFn: () => admin.get('replication', { bucket: bucket.trim() }) })
  const source = load.data?.buckets?.[0]
  if (source) return <RuleForm of={source} remotes={[remote]} close={close} saved={() => navigate(to('delivery'))} />
  return (
    <Form
      title={t.replicateTitle(remote)}
      close={close}
      confirmLabel={t.next}
      ready={!!bucket.trim()}
      busy={load.isPending}
      error={load.error}
      save={load.mutate}
    >
      <Autocomplete
        label={t.source}
        description={t.sourceWhy}
        data={names}
        limit={maxSuggestions}
        value={bucket}
        onChange={setBucket}
        {...plainText}
      />
    </Form>
  )
}
