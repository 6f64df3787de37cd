import { Alert, Button, Checkbox, Group, List, MultiSelect, Text } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/imports'
import type { AdminClient } from '../../api/admin'
import { same } from '../../api/edits'
import { Failure, failureOf } from '../../api/failure'
import { usePermissions } from '../../api/permissions'
import type { Import, ImportBucket, ImportList } from '../../api/schema'
import { Message } from '../../components/Code'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { Form } from '../../components/Form'
import { count, duration } from '../../components/format'
import { IconWarning } from '../../components/icons'
import { Spinner } from '../../components/Spinner'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { asksToShareBuckets, useRemotes, useRequireSameRemote } from './remotes'

/** Returns a function that reloads everything that a change of an import affects. */
function useReload() {
  const queries = useQueryClient()
  return () => Promise.all(['imports', 'buckets'].map((key) => queries.invalidateQueries({ queryKey: [key] })))
}

const cancelableStates = ['copying', 'waiting', 'finishing', 'failed']

const importOf = (list: ImportList, remote: string) => list.imports?.find((other) => other.remote === remote)

const readOnlyOf = (of: Import) => (of.buckets ?? []).filter((b) => b.read_only).map((b) => b.name)

/** Throws unless the import from a remote is in one of the given states. */
function requireState(list: ImportList, remote: string, states: string[]) {
  const state = importOf(list, remote)?.state ?? ''
  if (!states.includes(state)) throw new Failure('refused', t.stateChanged(state)).withConsequence(t.checkState)
}

/** Throws if the import from a remote has a read-only bucket that the user has not seen. A finish or a cancellation would affect it too. */
function requireNoOtherBuckets(list: ImportList, remote: string, shown: ImportBucket[]) {
  const current = importOf(list, remote)?.buckets ?? []
  const added = current.filter((b) => b.read_only && !shown.some((other) => other.name === b.name))
  if (added.length > 0) throw new Failure('refused', t.bucketsAdded(added.map((b) => b.name).join(', '))).withConsequence(t.checkState)
}

/** Cancels a running import. The route also accepts a finished one, and then removes it from the list. */
async function cancelImport(admin: AdminClient, { remote, state, buckets }: Import) {
  const list = await admin.get('imports')
  const unseen = state === 'finishing' ? undefined : 'finishing' // Another client may have started a finish since.
  requireState(list, remote, [...cancelableStates, 'canceled'].filter((other) => other !== unseen))
  requireNoOtherBuckets(list, remote, buckets ?? [])
  requireState(await admin.post('imports/cancel', { remote }), remote, ['canceled'])
}

/** The buttons that finish, cancel, resume or release an import. */
export function ImportActions({ of }: { of: Import }) {
  const may = usePermissions(['admin:FinishImport', 'admin:CancelImport', 'admin:StartImport'])
  const [dialog, setDialog] = useState<'finish' | 'cancel' | 'resume' | 'release'>()
  const close = () => setDialog(undefined)

  const { remote, state } = of
  const readOnly = readOnlyOf(of)
  const held = (of.buckets ?? []).filter((b) => b.source_changed === true || (b.held_deletions ?? 0) > 0)

  const isCanceled = state === 'canceled'
  const mayFinish = may['admin:FinishImport'] && ['waiting', 'failed'].includes(state)
  const mayCancel = may['admin:CancelImport'] && cancelableStates.includes(state)
  const mayResume = may['admin:StartImport'] && isCanceled && (of.all_buckets || readOnly.length > 0) // An empty list would import all buckets.
  const mayRelease = may['admin:CancelImport'] && isCanceled && readOnly.length > 0
  return (
    <>
      {(mayFinish || mayCancel || mayResume || mayRelease) && (
        <Group gap="xs">
          {mayFinish && <Button size="xs" onClick={() => setDialog('finish')}>{t.finish}</Button>}
          {mayCancel && <Button size="xs" variant="default" onClick={() => setDialog('cancel')}>{t.cancel}</Button>}
          {mayResume && <Button size="xs" onClick={() => setDialog('resume')}>{t.resume}</Button>}
          {mayRelease && <Button size="xs" variant="default" onClick={() => setDialog('release')}>{t.release}</Button>}
        </Group>
      )}
      {mayFinish && held.map((b) => <ConfirmDeletions key={b.name} remote={remote} of={b} />)}
      {dialog === 'finish' && <FinishImport of={of} close={close} />}
      {dialog === 'cancel' && <CancelImport of={of} close={close} />}
      {dialog === 'resume' && <ResumeImport of={of} close={close} />}
      {dialog === 'release' && <ReleaseBuckets remote={remote} buckets={readOnly} close={close} />}
    </>
  )
}

function CancelImport({ of, close }: { of: Import; close: () => void }) {
  const { admin } = useSession()
  const reload = useReload()
  const [shown] = useState(of)
  const cancel = () => cancelImport(admin, shown).finally(reload)
  return <ConfirmDialog open close={close} title={t.cancelTitle(of.remote)} text={t.cancelWhy} confirmLabel={t.cancel} act={cancel} />
}

function ResumeImport({ of, close }: { of: Import; close: () => void }) {
  const { admin } = useSession()
  const reload = useReload()
  const requireSameRemote = useRequireSameRemote(useRemotes(false))
  const [shown] = useState(of)
  const resume = async () => {
    // The route would start a new import if another client has released the buckets.
    const buckets = readOnlyOf(shown)
    const current = importOf(await admin.get('imports'), shown.remote)
    if (current?.state !== 'canceled' || !same(readOnlyOf(current), buckets)) {
      throw new Failure('refused', t.stateChanged(current?.state)).withConsequence(t.checkState)
    }
    await requireSameRemote(shown.remote)
    await admin.post('imports/start', { remote: shown.remote, buckets: shown.all_buckets ? undefined : buckets }).finally(reload)
  }
  return <ConfirmDialog open close={close} title={t.resumeTitle(of.remote)} text={t.resetsIdentities} confirmLabel={t.resume} act={resume} />
}

type HoldProps = { remote: string; of: ImportBucket }

/** The button that lets the import delete the copies of a bucket that it holds back. */
function ConfirmDeletions({ remote, of: bucket }: HoldProps) {
  const [shown, setShown] = useState<ImportBucket>() // The confirmation covers the hold as it was when the dialog opened.
  return (
    <Group>
      <Button size="xs" variant="default" onClick={() => setShown(bucket)}>{t.confirmDeletions(bucket.name)}</Button>
      {shown && <DeleteCopies remote={remote} of={shown} close={() => setShown(undefined)} />}
    </Group>
  )
}

function DeleteCopies({ remote, of: shown, close }: HoldProps & { close: () => void }) {
  const { admin } = useSession()
  const reload = useReload()
  const requireSameRemote = useRequireSameRemote(useRemotes(false))
  const copies = shown.held_deletions ?? 0
  const confirm = async () => {
    await requireSameRemote(remote)
    try {
      await admin.post('imports/confirm-deletions', { remote, bucket: shown.name, copies, hold_id: shown.hold_id })
    } catch (e) {
      throw failureOf(e).code === 'precondition failed' ? new Failure('refused', t.holdChanged).withConsequence(t.checkState) : e
    } finally {
      await reload()
    }
  }
  const text = shown.source_changed ? t.acceptSourceWhy(count(copies)) : t.confirmDeletionsWhy(count(copies))
  return <ConfirmDialog open close={close} title={t.confirmDeletions(shown.name)} text={text} permanent confirmLabel={t.deleteCopies} act={confirm} />
}

/** Makes the selected buckets of a canceled import writable. */
function ReleaseBuckets({ remote, buckets, close }: { remote: string; buckets: string[]; close: () => void }) {
  const { admin } = useSession()
  const reload = useReload()
  const [selected, setSelected] = useState(buckets)
  const release = useAction({
    mutationFn: async () => {
      // The route would also cancel an import that another client has resumed.
      requireState(await admin.get('imports'), remote, ['canceled'])
      await admin.post('imports/cancel', { remote, release: true, buckets: selected }).finally(reload)
    },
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

function effectsOf(dryRun?: Import | null) {
  const buckets = dryRun?.buckets ?? []
  return {
    droppedRules: buckets.flatMap((b) => (b.dropped_rules ?? []).map((rule) => `${b.name}: ${rule}`)),
    problems: buckets.flatMap((b) => [b.error, ...(b.problems ?? []).map((p) => p.problem)].filter(Boolean).map((text) => `${b.name}: ${text}`)),
    identityChanges: dryRun?.identity_changes ?? [],
  }
}

/** Shows the result of a dry run, and then starts the finish. The import's card shows its outcome. */
function FinishImport({ of: { remote, buckets: listed, finish_seconds, finish_failed }, close }: { of: Import; close: () => void }) {
  const { admin } = useSession()
  const reload = useReload()
  const [keepIdentities, setKeepIdentities] = useState(false)
  const [shareBuckets, setShareBuckets] = useState(false)
  const [shownBuckets] = useState(listed ?? [])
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
  const { droppedRules, problems, identityChanges } = effectsOf(dryRun.data)
  const finish = useAction({
    mutationFn: async () => {
      // The route would also finish a canceled import, or restart another client's finish with other options.
      const list = await admin.get('imports')
      requireState(list, remote, ['copying', 'waiting', 'failed'])
      requireNoOtherBuckets(list, remote, shownBuckets)
      const shown = [...droppedRules, ...identityChanges, ...problems]
      const current = effectsOf((await dryRun.refetch({ throwOnError: true })).data)
      const effects = [...current.droppedRules, ...current.identityChanges, ...(force ? current.problems : [])]
      if (effects.some((effect) => !shown.includes(effect))) throw new Failure('refused', t.effectsChanged)
      await admin.post('imports/finish', { ...request, force }).finally(reload)
    },
    onSuccess: close,
  })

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
