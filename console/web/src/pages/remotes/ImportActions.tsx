import { Alert, Button, Checkbox, Group, List, MultiSelect, Text } from '@mantine/core'
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/imports'
import { usePermissions } from '../../api/permissions'
import type { Import, ImportBucket } from '../../api/schema'
import { Message } from '../../components/Code'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { Form } from '../../components/Form'
import { count, duration } from '../../components/format'
import { IconWarning } from '../../components/icons'
import { Spinner } from '../../components/Spinner'
import { Failed } from '../../components/State'
import { useSession } from '../../shell/session'
import { asksToShareBuckets } from './remotes'

/** Returns a function that reloads everything that a change of an import affects. */
function useReload() {
  const queries = useQueryClient()
  return () => Promise.all(['imports', 'buckets'].map((key) => queries.invalidateQueries({ queryKey: [key] })))
}

/** The buttons that finish, cancel, resume or release an import. */
export function ImportActions({ of }: { of: Import }) {
  const { admin } = useSession()
  const may = usePermissions(['admin:FinishImport', 'admin:CancelImport', 'admin:StartImport'])
  const reload = useReload()
  const [dialog, setDialog] = useState<'finish' | 'cancel' | 'release'>()
  const close = () => setDialog(undefined)

  const { remote, state } = of
  const readOnly = (of.buckets ?? []).filter((b) => b.read_only).map((b) => b.name)
  const held = (of.buckets ?? []).filter((b) => b.source_changed === true || (b.held_deletions ?? 0) > 0)
  const resume = useMutation({
    mutationFn: () => admin.post('imports/start', { remote, buckets: of.all_buckets ? undefined : readOnly }),
    onSettled: reload,
  })
  const cancel = () => admin.post('imports/cancel', { remote }).finally(reload)

  const isCanceled = state === 'canceled'
  const mayFinish = may['admin:FinishImport'] && ['waiting', 'failed'].includes(state)
  const mayCancel = may['admin:CancelImport'] && ['copying', 'waiting', 'finishing', 'failed'].includes(state)
  const mayResume = may['admin:StartImport'] && isCanceled
  const mayRelease = may['admin:CancelImport'] && isCanceled && readOnly.length > 0
  return (
    <>
      {(mayFinish || mayCancel || mayResume || mayRelease) && (
        <Group gap="xs">
          {mayFinish && <Button size="xs" onClick={() => setDialog('finish')}>{t.finish}</Button>}
          {mayCancel && <Button size="xs" variant="default" onClick={() => setDialog('cancel')}>{t.cancel}</Button>}
          {mayResume && <Button size="xs" loading={resume.isPending} onClick={() => resume.mutate()}>{t.resume}</Button>}
          {mayRelease && <Button size="xs" variant="default" onClick={() => setDialog('release')}>{t.release}</Button>}
        </Group>
      )}
      {mayFinish && held.map((b) => <ConfirmDeletions key={b.name} remote={remote} of={b} />)}
      {isCanceled && resume.isError && <Failed error={resume.error} />}
      {dialog === 'finish' && <FinishImport of={of} close={close} />}
      {dialog === 'cancel' && (
        <ConfirmDialog open close={close} title={t.cancelTitle(remote)} text={t.cancelWhy} confirmLabel={t.cancel} act={cancel} />
      )}
      {dialog === 'release' && <ReleaseBuckets remote={remote} buckets={readOnly} close={close} />}
    </>
  )
}

/** The button that lets the import delete the copies of a bucket that it holds back. */
function ConfirmDeletions({ remote, of: bucket }: { remote: string; of: ImportBucket }) {
  const { admin } = useSession()
  const reload = useReload()
  const [open, setOpen] = useState(false)
  const copies = bucket.held_deletions ?? 0
  const confirm = () => admin.post('imports/confirm-deletions', { remote, bucket: bucket.name, copies }).finally(reload)

  const label = t.confirmDeletions(bucket.name)
  const text = bucket.source_changed ? t.acceptSourceWhy(count(copies)) : t.confirmDeletionsWhy(count(copies))
  return (
    <Group>
      <Button size="xs" variant="default" onClick={() => setOpen(true)}>{label}</Button>
      {open && <ConfirmDialog open close={() => setOpen(false)} title={label} text={text} permanent confirmLabel={t.deleteCopies} act={confirm} />}
    </Group>
  )
}

/** Makes the selected buckets of a canceled import writable. */
function ReleaseBuckets({ remote, buckets, close }: { remote: string; buckets: string[]; close: () => void }) {
  const { admin } = useSession()
  const reload = useReload()
  const [selected, setSelected] = useState(buckets)
  const release = useMutation({
    mutationFn: () => admin.post('imports/cancel', { remote, release: true, buckets: selected }).finally(reload),
    onSuccess: close,
  })

  const ready = selected.length > 0 // An empty list would release all buckets.
  return (
    <Form title={t.releaseTitle} close={close} confirmLabel={t.release} ready={ready} busy={release.isPending} error={release.error} save={release.mutate}>
      <Text size="sm">{t.releaseWhy}</Text>
      <MultiSelect label={t.releasedBuckets} data={buckets} value={selected} onChange={setSelected} hidePickedOptions />
      <Text size="sm" fw={600}>
        {common.permanent}
      </Text>
    </Form>
  )
}

/** Shows the result of a dry run, and then starts the finish. The import's card shows its outcome. */
function FinishImport({ of: { remote, finish_seconds, finish_failed }, close }: { of: Import; close: () => void }) {
  const { admin } = useSession()
  const reload = useReload()
  const [keepIdentities, setKeepIdentities] = useState(false)
  const [shareBuckets, setShareBuckets] = useState(false)
  const [force, setForce] = useState(false)
  // If an option is omitted, the import keeps its setting.
  const request = { remote, skip_identities: keepIdentities || undefined, share_buckets: shareBuckets || undefined }
  const dryRun = useQuery({
    queryKey: ['finishPreview', remote, keepIdentities, shareBuckets],
    queryFn: async () => (await admin.post('imports/finish', { ...request, dry_run: true })).imports?.[0] ?? null,
    gcTime: 0,
    staleTime: Infinity,
    retry: false,
  })
  const finish = useMutation({
    mutationFn: () => admin.post('imports/finish', { ...request, force }).finally(reload),
    onSuccess: close,
  })

  const buckets = dryRun.data?.buckets ?? []
  const droppedRules = buckets.flatMap((b) => (b.dropped_rules ?? []).map((rule) => `${b.name}: ${rule}`))
  const problems = buckets.flatMap((b) => (b.problems ?? []).map((p) => `${b.name}: ${p.problem}`))
  const identityChanges = dryRun.data?.identity_changes ?? []
  return (
    <Form title={t.finishTitle(remote)} size="lg" close={close} confirmLabel={t.finish} ready={dryRun.isSuccess} busy={finish.isPending} error={finish.error} save={finish.mutate}>
      <Text size="sm">{t.finishWhy}</Text>
      {finish_seconds != null && <Text size="sm">{t.finishTakes(duration(Math.max(finish_seconds, 1)))}</Text>}
      {dryRun.isFetching && <Spinner label={common.loading} />}
      {dryRun.isError && !dryRun.isFetching && <Failed error={dryRun.error} retry={() => void dryRun.refetch()} />}
      <Effects title={t.finishProblems} items={problems} />
      <Effects title={t.droppedRules} items={droppedRules} />
      <Effects title={t.identityChanges} items={identityChanges} />
      {(identityChanges.length > 0 || keepIdentities || dryRun.isError) && (
        <Checkbox label={t.keepIdentities} checked={keepIdentities} onChange={(e) => setKeepIdentities(e.currentTarget.checked)} />
      )}
      {(shareBuckets || asksToShareBuckets(dryRun.error)) && (
        <Checkbox label={t.shareBuckets} checked={shareBuckets} onChange={(e) => setShareBuckets(e.currentTarget.checked)} />
      )}
      {(force || problems.length > 0 || finish_failed != null) && (
        <Checkbox label={t.force} description={t.forceWhy} checked={force} onChange={(e) => setForce(e.currentTarget.checked)} />
      )}
      <Text size="sm" fw={600}>
        {common.permanent}
      </Text>
    </Form>
  )
}

function Effects({ title, items }: { title: string; items: string[] }) {
  if (items.length === 0) return null
  return (
    <Alert color="yellow" variant="light" icon={<IconWarning />} title={title} role="note">
      <List size="sm" className="o-keys" tabIndex={0} aria-label={title}>
        {items.map((item, i) => (
          <List.Item key={i}>
            <Message text={item} />
          </List.Item>
        ))}
      </List>
    </Alert>
  )
}
