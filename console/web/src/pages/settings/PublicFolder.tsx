import { Alert, Checkbox, Text, TextInput } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/publicFolder'
import { blocksPolicies, list, makeFolderPublic, planPublicFolder, type PublicFolderPlan } from '../../api/bucketPolicy'
import { useRequireSameBucket } from '../../api/buckets'
import { folderPrefix } from '../../api/folders'
import { Form } from '../../components/Form'
import { IconWarning } from '../../components/icons'
import { done } from '../../components/notices'
import { Spinner } from '../../components/Spinner'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { plainText } from '../remotes/remotes'
import { StatementList } from './StatementList'

/** Lets the public download the objects of one folder. It first shows what else would become accessible. */
export function PublicFolder({ bucket, close }: { bucket: string; close: () => void }) {
  const session = useSession()
  const queries = useQueryClient()
  const requireSameBucket = useRequireSameBucket(bucket)
  const check = useQuery({
    queryKey: ['publicFolder', bucket],
    queryFn: () => planPublicFolder(session, bucket),
    gcTime: 0,
    staleTime: Infinity,
    retry: false,
  })
  const plan = check.isError || check.isFetching ? undefined : check.data
  const [folder, setFolder] = useState('')
  const [accepted, setAccepted] = useState<PublicFolderPlan>() // the plan whose other statements the user has accepted
  const prefix = folderPrefix(folder)

  const save = useAction({
    mutationFn: async (shown: PublicFolderPlan) => {
      await requireSameBucket()
      await makeFolderPublic(session, bucket, prefix, shown)
    },
    onSuccess: () => {
      done(t.done(`${bucket}/${prefix}`))
      close()
    },
    onError: () => void check.refetch(),
    onSettled: () => {
      for (const key of ['buckets', 'settings', 'object']) void queries.invalidateQueries({ queryKey: [key] })
    },
  })

  const ready = !!plan && !!prefix && (plan.unblocked.length === 0 || accepted === plan)
  return (
    <Form title={t.title(bucket)} size="lg" close={close} confirmLabel={t.confirm} ready={ready} busy={save.isPending} error={save.error} save={() => plan && save.mutate(plan)}>
      <Text size="sm">{t.why}</Text>
      <TextInput label={t.folder} description={t.example} value={folder} onChange={(e) => setFolder(e.currentTarget.value)} data-autofocus {...plainText} />
      {check.isFetching && <Spinner label={common.loading} />}
      {check.isError && !check.isFetching && <Failed error={check.error} heading={t.blocked} retry={() => void check.refetch()} />}
      {plan && blocksPolicies(plan.block) && <Text size="sm">{t.liftsBlocks}</Text>}
      {list(plan?.policy?.Statement).some((s) => s.Effect === 'Deny') && <Text size="sm">{t.denies}</Text>}
      {plan && plan.unblocked.length > 0 && (
        <Alert color="yellow" variant="light" icon={<IconWarning />} title={t.unblocked} role="note">
          <StatementList statements={plan.unblocked} bucket={bucket} />
          <Checkbox mt="sm" label={t.acceptUnblocked} checked={accepted === plan} onChange={(e) => setAccepted(e.currentTarget.checked ? plan : undefined)} />
        </Alert>
      )}
    </Form>
  )
}
