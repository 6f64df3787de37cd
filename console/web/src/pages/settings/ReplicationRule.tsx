import { Autocomplete, Checkbox, Select, SimpleGrid, TextInput } from '@mantine/core'
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/replication'
import type { BucketReplication, ReplicationRule } from '../../api/schema'
import type { AdminClient } from '../../api/admin'
import { useRequireSameBucket } from '../../api/buckets'
import { requireUnchanged } from '../../api/edits'
import { Failure, failureOf } from '../../api/failure'
import { DeleteDialog } from '../../components/DeleteDialog'
import { Form } from '../../components/Form'
import { exactSize } from '../../components/format'
import { done } from '../../components/notices'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { bandwidthOf, plainText, useRemotes, useRequireSameRemote } from '../remotes/remotes'

/** Returns the rule that the route replication/add would replace: the first one with this destination and prefix, and without tags. */
const replaced = (of: BucketReplication, destination: string, prefix = '') =>
  of.rules?.find((r) => r.destination === destination && (r.prefix ?? '') === prefix && Object.keys(r.tags ?? {}).length === 0)

const settingsOf = (rule?: ReplicationRule) => ({ ...rule, warnings: undefined })

/** Reports whether saving the form would replace exactly this rule, and lose none of its settings. */
export const isEditable = (r: ReplicationRule, of: BucketReplication) =>
  !r.disabled && r.replica_modifications === of.versioned && replaced(of, r.destination, r.prefix) === r

/**
 * Throws unless the route replication/add would replace exactly the given rule, as the user has
 * seen it. Without a rule, it throws if the route would replace any rule.
 */
export async function requireReplaces(admin: AdminClient, bucket: string, destination: string, prefix?: string, rule?: ReplicationRule) {
  const status = (await admin.get('replication', { bucket })).buckets?.[0]
  const current = status && replaced(status, destination, prefix)
  if (rule) requireUnchanged(settingsOf(rule), settingsOf(current))
  else if (current) throw new Failure('refused', t.taken)
}

/** Returns a function that reloads the bucket's replication status after a change, and shows a notice. */
export function useChanged(bucket: string) {
  const queries = useQueryClient()
  return async (notice: string) => {
    await queries.invalidateQueries({ queryKey: ['settings', bucket, 'replication'] })
    for (const key of ['replication', 'buckets']) void queries.invalidateQueries({ queryKey: [key] })
    done(notice)
  }
}

type RuleFormProps = { of: BucketReplication; remotes: string[]; rule?: ReplicationRule; close: () => void; saved?: () => void }

/** Edits the given rule, or adds one. After a successful save, it calls `saved`, which defaults to `close`. */
export function RuleForm({ of, remotes, rule, close, saved = close }: RuleFormProps) {
  const { admin } = useSession()
  const changed = useChanged(of.bucket)
  const requireSameBucket = useRequireSameBucket(of.bucket)
  const requireSameRemote = useRequireSameRemote(useRemotes(false))
  const [remote, setRemote] = useState(rule?.destination.split('/')[0] ?? remotes[0])
  const [target, setTarget] = useState(rule?.destination.split('/')[1] ?? '')
  const [prefix, setPrefix] = useState(rule?.prefix ?? '')
  const [existing, setExisting] = useState(rule?.existing ?? true)
  const [deletes, setDeletes] = useState(!!(rule?.delete_markers || rule?.deletes))
  const [bandwidth, setBandwidth] = useState(exactSize(rule?.bandwidth ?? 0))
  const destination = `${remote}/${target.trim()}`
  const granted = (of.granted ?? []).filter((g) => g.startsWith(remote + '/')).map((g) => g.slice(remote.length + 1))
  const save = useAction({
    mutationFn: async () => {
      const deletions = of.versioned ? { delete_markers: deletes } : { deletes }
      const limit = bandwidthOf(bandwidth) || 0
      await requireSameBucket()
      await requireSameRemote(remote)
      await requireReplaces(admin, of.bucket, destination, prefix, rule)
      await admin.post('replication/add', { bucket: of.bucket, destination, prefix, existing, bandwidth: limit, ...deletions })
      await changed(t.saved)
    },
    onSuccess: saved,
  })
  const taken = !rule && !save.isPending && !!replaced(of, destination, prefix)
  return (
    <Form title={rule ? t.editTitle : t.add} size="lg" close={close} confirmLabel={t.save} ready={!!target.trim() && !taken} busy={save.isPending} error={save.error} save={save.mutate}>
      <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm">
        <Select label={t.remote} data={rule ? [remote] : remotes} value={remote} onChange={(name) => name && setRemote(name)} allowDeselect={false} disabled={!!rule} />
        <Autocomplete
          label={t.bucket}
          description={!rule && granted.length > 0 && t.granted(granted.join(', '))}
          inputWrapperOrder={['label', 'input', 'description']}
          data={[...new Set(granted.filter((g) => !g.endsWith('*')))]}
          value={target}
          onChange={setTarget}
          disabled={!!rule}
          {...plainText}
        />
      </SimpleGrid>
      <TextInput label={t.prefix} placeholder={t.all} error={taken && t.taken} value={prefix} onChange={(e) => setPrefix(e.currentTarget.value)} disabled={!!rule} {...plainText} />
      <Checkbox label={t.existing} description={t.existingWhy} checked={existing} onChange={(e) => setExisting(e.currentTarget.checked)} />
      <Checkbox label={of.versioned ? t.deleteMarkers : t.deletes} description={of.versioned ? t.deleteMarkersWhy : t.deletesWhy} checked={deletes} onChange={(e) => setDeletes(e.currentTarget.checked)} />
      <TextInput label={t.bandwidth} description={t.bandwidthWhy} value={bandwidth} onChange={(e) => setBandwidth(e.currentTarget.value)} {...plainText} />
    </Form>
  )
}

/** Asks for confirmation, and removes a rule. If the server rejects this because changes are pending, the user can choose to discard them. */
export function RemoveRule({ bucket, rule, close }: { bucket: string; rule: ReplicationRule; close: () => void }) {
  const { admin } = useSession()
  const changed = useChanged(bucket)
  const requireSameBucket = useRequireSameBucket(bucket)
  const [force, setForce] = useState<boolean>() // undefined until the server has rejected a request
  const remove = async () => {
    await requireSameBucket()
    try {
      await admin.post('replication/remove', { bucket, id: rule.id, force })
    } catch (e) {
      if (failureOf(e).code !== 'precondition failed') throw e
      setForce(false)
      throw new Failure('refused', t.stillPending) // The server's message refers to the command line.
    }
  }
  const read = async () => {
    const status = (await admin.get('replication', { bucket })).buckets?.[0]
    return status?.rules?.filter((r) => r.id === rule.id).map(settingsOf) ?? []
  }
  const requireDeleted = async () => {
    const status = (await admin.get('replication', { bucket })).buckets?.[0]
    const successor = status?.rules?.find((r) => r.destination === rule.destination && r.prefix === rule.prefix)
    if (successor) throw new Failure('refused', t.replacedBy(successor.id)).withConsequence(t.checkRules)
  }
  return (
    <DeleteDialog
      open
      close={close}
      title={t.removeTitle(rule.id)}
      text={t.removeWhy}
      confirmLabel={t.removeYes}
      shown={[settingsOf(rule)]}
      read={read}
      remove={remove}
      requireDeleted={requireDeleted}
      deleted={() => changed(t.removed)}
    >
      {force !== undefined && <Checkbox label={t.force} checked={force} onChange={(e) => setForce(e.currentTarget.checked)} />}
    </DeleteDialog>
  )
}
