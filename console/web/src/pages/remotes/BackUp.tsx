import { PutBucketVersioningCommand } from '@aws-sdk/client-s3'
import { Alert, Checkbox, NativeSelect, SimpleGrid, Text, TextInput } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/backup'
import replication from '#text/replication'
import { isBucketName, useBucketNames } from '../../api/bucketNames'
import { useRequireSameBucket } from '../../api/buckets'
import { requireUnchanged, runInOrder } from '../../api/edits'
import { arn, usePermissions } from '../../api/permissions'
import type { BucketReplication, Remote, RemoteBucket } from '../../api/schema'
import { Form } from '../../components/Form'
import { IconWarning } from '../../components/icons'
import { navigate, to } from '../../components/router'
import { Spinner } from '../../components/Spinner'
import { Failed } from '../../components/State'
import { useSession } from '../../shell/session'
import type { Versioning } from '../../api/objects'
import { useAction } from '../../components/useAction'
import { useVersioning } from '../object/useVersioning'
import { requireReplaces, useChanged } from '../settings/ReplicationRule'
import { RemoteFields, useNewRemote } from './AddRemote'
import { plainText, useRemotes, useRequireSameRemote } from './remotes'

const actions = ['admin:ListRemotes', 'admin:GrantRemote', 'admin:GetReplication', 'admin:SetReplication']

/** Reports whether the user may create a destination bucket and a rule for it. */
export const useMayBackUp = () => Object.values(usePermissions(actions)).every(Boolean)

type Props = { bucket?: string; close: () => void }

/**
 * Backs up a bucket: it adds a remote if necessary, creates a versioned bucket there, and adds a
 * replication rule that includes existing objects. Without `bucket`, the user selects one.
 */
export function BackUp({ bucket: given, close }: Props) {
  const { admin, s3 } = useSession()
  const queries = useQueryClient()
  const names = useBucketNames()
  const remotes = useRemotes()
  const requireSameRemote = useRequireSameRemote(remotes)
  const mayAddRemote = usePermissions(['admin:SetRemote'])['admin:SetRemote']
  const [picked, setPicked] = useState('')
  const bucket = given ?? picked
  const changed = useChanged(bucket)
  const requireSameBucket = useRequireSameBucket(bucket)
  const [chosenRemote, setRemote] = useState<string>()
  const remote = chosenRemote ?? remotes.data?.remotes?.[0]?.name ?? '' // '' stands for a new remote.
  const newRemote = useNewRemote(setRemote)
  const [typedTarget, setTarget] = useState<string>()
  const target = (typedTarget ?? (bucket && `${bucket.slice(0, 56)}-backup`)).trim()
  const [deletes, setDeletes] = useState(false)
  const [enableVersioning, setEnableVersioning] = useState(false)

  const versioning = useVersioning(bucket, true)
  const source = useQuery({
    queryKey: ['settings', bucket, 'replication'],
    queryFn: async () => (await admin.get('replication', { bucket })).buckets?.[0] ?? null,
    enabled: !!bucket,
  })
  const destination = useDestination(remote, target)
  const [accepted, setAccepted] = useState('') // the destination whose objects the user has agreed to replace
  const path = `${remote}/${target}`

  const start = useAction({
    mutationFn: async () => {
      // Versioning cannot be turned off again, so the checks come first.
      await requireSameBucket()
      await requireSameRemote(remote)
      await requireReplaces(admin, bucket, path)
      const now = await admin.get('remotes/bucket', { remote, bucket: target })
      if (accepted !== path) requireUnchanged(destination.data?.has_objects, now.has_objects)

      const enable = () => s3.send(new PutBucketVersioningCommand({ Bucket: bucket, VersioningConfiguration: { Status: 'Enabled' } }))
      const deletions = enableVersioning || source.data?.versioned ? { delete_markers: deletes } : { deletes }
      const addRule = () => admin.post('replication/add', { bucket, destination: path, existing: true, create_destination: true, ...deletions })
      await runInOrder(enableVersioning ? [enable, addRule] : [addRule], t.versioningEnabled(bucket))
      await changed(t.started(bucket))
    },
    onSuccess: () => {
      close()
      navigate(to('delivery'))
    },
    onError: destination.retry,
    onSettled: () => {
      for (const queryKey of [['versioning', bucket], ['settings', bucket, 'versioning']]) void queries.invalidateQueries({ queryKey })
    },
  })

  const sourceField = given === undefined && (
    <NativeSelect
      label={t.source}
      data={[{ value: '', label: t.selectBucket }, ...names]}
      value={picked}
      onChange={(e) => {
        setPicked(e.currentTarget.value)
        setEnableVersioning(false)
      }}
    />
  )
  const title = given ? t.titleOf(given) : t.title
  const frame = { title, close, size: 'lg' }
  const remoteField = !!remotes.data?.remotes?.length && (
    <RemoteSelect remotes={remotes.data.remotes} mayAdd={mayAddRemote} value={remote} set={setRemote} />
  )

  if (!remote) {
    const { save } = newRemote
    return (
      <Form {...frame} confirmLabel={t.connect} ready={newRemote.ready} busy={save.isPending} error={remotes.error ?? save.error} save={save.mutate}>
        <Text size="sm">{t.why}</Text>
        {remoteField}
        {remotes.isPending && <Spinner label={t.loading} />}
        {remotes.data && <Text size="sm">{mayAddRemote ? t.newRemoteWhy : t.needsRemote}</Text>}
        {remotes.data && mayAddRemote && <RemoteFields of={newRemote} />}
      </Form>
    )
  }

  const taken = !start.isPending && !!source.data?.rules?.some((r) => r.destination === path)
  const mayHaveObjects = !!destination.data && destination.data.has_objects !== false
  const needsVersioning = versioning === 'Suspended' && !enableVersioning
  const ready = !!source.data && !!destination.data && !taken && !needsVersioning && (!mayHaveObjects || accepted === path)
  return (
    <Form {...frame} confirmLabel={t.start} ready={ready} busy={start.isPending} error={start.error ?? source.error} save={start.mutate}>
      <Text size="sm">{t.why}</Text>
      {sourceField}
      <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm">
        {remoteField}
        <TextInput
          label={replication.bucket}
          value={typedTarget ?? target}
          error={taken ? t.taken : target.length > 2 && !isBucketName(target) && t.nameRule}
          onChange={(e) => setTarget(e.currentTarget.value)}
          {...plainText}
        />
      </SimpleGrid>
      {destination.error && <Failed error={destination.error} heading={t.checkFailed} retry={destination.retry} />}
      {!taken && !destination.error && isBucketName(target) && (
        <Text size="sm" c="dimmed" role="status">
          {describe(destination.data, target)}
        </Text>
      )}
      {!taken && mayHaveObjects && (
        <Alert color="yellow" variant="light" icon={<IconWarning />}>
          <Text size="sm">{destination.data?.has_objects ? t.hasObjects : t.mayHaveObjects}</Text>
          <Checkbox mt="xs" label={t.useAnyway} checked={accepted === path} onChange={(e) => setAccepted(e.currentTarget.checked ? path : '')} />
        </Alert>
      )}
      <Checkbox label={t.deletes} description={t.deletesWhy} checked={deletes} onChange={(e) => setDeletes(e.currentTarget.checked)} />
      {source.data && <SourceVersioning of={source.data} versioning={versioning} checked={enableVersioning} set={setEnableVersioning} />}
    </Form>
  )
}

function RemoteSelect({ remotes, mayAdd, value, set }: { remotes: Remote[]; mayAdd: boolean; value: string; set: (name: string) => void }) {
  const options = remotes.map((r) => ({ value: r.name, label: `${r.name} (${r.url})` }))
  if (mayAdd) options.push({ value: '', label: t.newRemote })
  return <NativeSelect label={replication.remote} data={options} value={value} onChange={(e) => set(e.currentTarget.value)} />
}

/** Looks up the destination bucket while its name is typed. `data` is undefined until the result for this very name is known. */
function useDestination(remote: string, bucket: string) {
  const { admin } = useSession()
  const [settled] = useDebouncedValue(bucket, 400)
  const query = useQuery({
    queryKey: ['remoteBucket', remote, bucket],
    queryFn: () => admin.get('remotes/bucket', { remote, bucket }),
    enabled: !!remote && settled === bucket && isBucketName(bucket),
    gcTime: 0,
    retry: false,
  })
  return { data: query.isError ? undefined : query.data, error: query.error, retry: () => void query.refetch() }
}

function describe(destination: RemoteBucket | undefined, name: string) {
  if (!destination) return t.checking
  if (!destination.exists) return t.willCreate(name)
  return destination.versioned ? t.exists(name) : t.willVersion(name)
}

/** Offers to enable the source's versioning, which is impossible while the bucket has a rule. */
function SourceVersioning({ of, versioning, checked, set }: {
  of: BucketReplication
  versioning?: Versioning
  checked: boolean
  set: (checked: boolean) => void
}) {
  const may = usePermissions(['s3:PutBucketVersioning'], arn(of.bucket))['s3:PutBucketVersioning']
  const suspended = versioning === 'Suspended'
  if (of.versioned || of.rules?.length || (!may && !suspended)) return null
  return (
    <Checkbox
      label={t.enableVersioning(of.bucket)}
      description={suspended ? t.suspended : t.enableVersioningWhy}
      disabled={!may}
      checked={checked}
      onChange={(e) => set(e.currentTarget.checked)}
    />
  )
}
