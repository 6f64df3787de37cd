import { ActionIcon, Alert, Button, Group, List, Paper, Stack, Text } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import backup from '#text/backup'
import t from '#text/replication'
import { useRequireSameBucket } from '../../api/buckets'
import type { BucketReplication, KeyProblem, ReplicationRule, ReplicationStatus } from '../../api/schema'
import { usePermissions } from '../../api/permissions'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { Message } from '../../components/Code'
import { ago, bytes, count, exactTime } from '../../components/format'
import { IconPencil, IconPlus, IconTrash, IconWarning } from '../../components/icons'
import { Failed, Loaded } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { AddRemote } from '../remotes/AddRemote'
import { BackUp, useMayBackUp } from '../remotes/BackUp'
import { useRemotes } from '../remotes/remotes'
import { isEditable, RemoveRule, requireReplaces, RuleForm, useChanged } from './ReplicationRule'
import { DestinationState, describeRule, excludesExisting, lastAnswerOf, useTransferErrors, verificationOf } from './ReplicationState'
import { type SettingProps, SettingFrame } from './Setting'

type Dialog = { kind: 'add' | 'backUp' } | { kind: 'edit' | 'remove'; rule: ReplicationRule } | { kind: 'resync'; destination: string }

const isBusy = (d: ReplicationStatus) => d.pending > 1000

/** Shows a bucket's replication rules by destination, with each destination's status. Each change affects one rule, and leaves the others as they are. */
export function Replication({ bucket, may }: SettingProps) {
  const { admin } = useSession()
  const changed = useChanged(bucket)
  const requireSameBucket = useRequireSameBucket(bucket)
  const resync = async (destination: string) => {
    await requireSameBucket()
    await admin.post('replication/resync', { bucket, destination })
    await changed(t.resyncing)
  }
  const mayChange = may['s3:PutReplicationConfiguration']
  const status = useQuery({
    queryKey: ['settings', bucket, 'replication'],
    queryFn: async () => (await admin.get('replication', { bucket })).buckets?.[0] ?? null,
    // Each request makes the server scan the backlog, so a large one is polled less often.
    refetchInterval: ({ state: { data } }) => !!data?.rules?.length && (data.destinations?.some(isBusy) ? 30_000 : 5000),
  })
  // An operator can use any remote, because adding a rule also grants its destination.
  const operator = usePermissions(['admin:ListRemotes', 'admin:SetReplication'])
  const mayUseAll = mayChange && operator['admin:ListRemotes'] && operator['admin:SetReplication']
  const mayBackUp = useMayBackUp()
  const remotes = useRemotes(mayUseAll)
  const { withError } = useTransferErrors()
  const names = [...new Set([...(remotes.data?.remotes ?? []).map((r) => r.name), ...(status.data?.granted ?? []).map((g) => g.split('/')[0])])]
  const [dialog, setDialog] = useState<Dialog>()
  const close = () => setDialog(undefined)
  const rules = status.data?.rules ?? []
  return (
    <SettingFrame id="replication" may={mayChange} word={status.data ? rules.length > 0 && t.count(rules.length) : undefined}>
      <Loaded of={status}>
        {(of) =>
          of && (
            <Stack gap="sm">
              {of.destinations?.map((d) => <Destination key={d.destination} of={of} status={withError({ ...d, bucket })} open={mayChange ? setDialog : undefined} />)}
              {remotes.isError && <Failed error={remotes.error} retry={() => void remotes.refetch()} />}
              <Group gap="xs">
                {mayBackUp && (
                  <Button size="xs" variant={rules.length ? 'default' : 'filled'} onClick={() => setDialog({ kind: 'backUp' })}>
                    {backup.action}
                  </Button>
                )}
                {mayChange && names.length > 0 && (
                  <Button size="xs" variant="default" leftSection={<IconPlus size={14} />} onClick={() => setDialog({ kind: 'add' })}>
                    {t.add}
                  </Button>
                )}
              </Group>
              {mayChange && names.length === 0 && (!mayUseAll || remotes.data) && (
                <Group gap="xs">
                  <Text size="sm" c="dimmed">
                    {mayUseAll ? t.noRemotes : t.noGrants}
                  </Text>
                  {mayUseAll && <AddRemote small />}
                </Group>
              )}
              {(dialog?.kind === 'add' || dialog?.kind === 'edit') && <RuleForm of={of} remotes={names} rule={dialog.kind === 'edit' ? dialog.rule : undefined} close={close} />}
            </Stack>
          )
        }
      </Loaded>
      {dialog?.kind === 'backUp' && <BackUp bucket={bucket} close={close} />}
      {dialog?.kind === 'remove' && <RemoveRule bucket={bucket} rule={dialog.rule} close={close} />}
      {dialog?.kind === 'resync' && (
        <ConfirmDialog
          open
          close={close}
          title={t.resyncTitle(dialog.destination)}
          text={t.resyncWhy}
          confirmLabel={t.resync}
          act={() => resync(dialog.destination)}
        />
      )}
    </SettingFrame>
  )
}

/** Shows one destination. If `open` is undefined, the user cannot change anything. */
function Destination({ of, status: d, open }: { of: BucketReplication; status: ReplicationStatus; open?: (dialog: Dialog) => void }) {
  const { admin } = useSession()
  const changed = useChanged(of.bucket)
  const retry = useAction({
    mutationFn: () => admin.post('replication/retry', { bucket: of.bucket, destination: d.destination }).then(() => changed(t.retrying)),
  })
  const verify = useAction({
    mutationFn: () => admin.post('replication/verify', { bucket: of.bucket, destination: d.destination }).then(() => changed(t.verifyStarted)),
  })
  const verification = [d.verifying ? t.verifying : d.compared && t.compared(ago(d.compared)), !!d.expiry_days && t.expiry(d.expiry_days), verificationOf(d)]
  const rules = of.rules?.filter((r) => r.destination === d.destination) ?? []
  const partialRules = rules.filter(excludesExisting)
  const losses = !!(d.lost_versions || d.withheld_deletions)
  const watermark = (time: string) => (partialRules.length > 0 ? t.watermarkOfNew(time, losses) : losses ? t.watermarkWithLosses(time) : t.watermark(time))
  const backlog = [
    !!d.unanswered_keys && t.unanswered(d.unanswered_keys, count(d.unanswered_keys)),
    d.pending > 0 ? t.pending(d.pending, count(d.pending), bytes(d.pending_bytes)) : d.state === 'current' && t.nothingPending,
    d.oldest && t.oldest(ago(d.oldest)),
    !!d.rechecks && t.rechecks(d.rechecks, count(d.rechecks)),
    d.surveyed && t.surveyed(ago(d.surveyed)),
  ]
  return (
    <Paper withBorder p="sm" component="section" aria-label={t.destination(d.destination)} className="o-rule">
      <Stack gap="xs">
        <Group justify="space-between" gap="xs">
          <Text size="sm" fw={600}>
            {d.destination}
          </Text>
          <DestinationState of={d} rules={rules} />
        </Group>
        <div>
          <Text size="sm">{d.watermark ? watermark(exactTime(d.watermark)) : t.noWatermark}</Text>
          <Text size="sm" c="dimmed">
            {backlog.filter(Boolean).join(' ')}
          </Text>
          <Text size="sm" c="dimmed">
            {verification.filter(Boolean).join(' ')}
          </Text>
        </div>
        {partialRules.map((r) => <Exclusion key={r.id} rule={r} of={of} mayChange={!!open} />)}
        {d.error && (
          <Alert color="red" variant="light" icon={<IconWarning />} role="status">
            <Text size="sm" className="o-sentence">
              <Message text={d.error} />
            </Text>
            {lastAnswerOf(d) && <Text size="sm">{lastAnswerOf(d)}</Text>}
          </Alert>
        )}
        {!!d.missing_copies && <KeyProblems title={t.misses(d.missing_copies, count(d.missing_copies))} list={d.misses ?? []} total={d.missing_copies} />}
        {d.failed > 0 && <KeyProblems title={t.failed(d.failed, count(d.failed))} list={d.failures ?? []} total={d.failed} />}
        {!!d.lost_versions && (
          <KeyProblems title={t.lost(d.lost_versions, count(d.lost_versions))} list={d.lost ?? []} total={d.lost_versions} />
        )}
        {!!d.stalled?.length && <KeyProblems title={t.stalled} list={d.stalled} total={d.stalled.length} />}
        {d.tags_dropped && (
          <Text size="sm" className="o-warning-text">
            {t.tagsDropped(d.tags_dropped_key)}
          </Text>
        )}
        <ul className="o-unstyled-list o-rules">
          {rules.map((r) => <Rule key={r.id} rule={r} of={of} open={open} />)}
        </ul>
        {retry.isError && <Failed error={retry.error} />}
        {verify.isError && <Failed error={verify.error} />}
        {open && (
          <Group gap="xs">
            {d.failed > 0 && (
              <Button size="xs" variant="default" loading={retry.isPending} onClick={() => retry.mutate()}>
                {t.retry}
              </Button>
            )}
            {d.state !== 'paused' && d.state !== 'disabled' && (
              <Button size="xs" variant="default" loading={verify.isPending} onClick={() => verify.mutate()}>
                {t.verify}
              </Button>
            )}
            <Button size="xs" variant="default" onClick={() => open({ kind: 'resync', destination: d.destination })}>
              {t.resync}
            </Button>
          </Group>
        )}
      </Stack>
    </Paper>
  )
}

/** Warns that a rule leaves out older objects, and offers to include them. */
function Exclusion({ rule, of, mayChange }: { rule: ReplicationRule; of: BucketReplication; mayChange: boolean }) {
  const { admin } = useSession()
  const changed = useChanged(of.bucket)
  const { destination, prefix, delete_markers, deletes, bandwidth } = rule
  const requireSameBucket = useRequireSameBucket(of.bucket)
  const include = useAction({
    mutationFn: async () => {
      await requireSameBucket()
      await requireReplaces(admin, of.bucket, destination, prefix, rule)
      await admin.post('replication/add', { bucket: of.bucket, destination, prefix, delete_markers, deletes, bandwidth, existing: true })
      await changed(t.copyingExisting)
    },
  })
  const editable = isEditable(rule, of)
  return (
    <>
      <Alert color="yellow" variant="light" icon={<IconWarning />} role="status">
        <Text size="sm">
          {t.excludedBy(rule.id)} {!editable && t.excludedNotEditable}
        </Text>
        {mayChange && editable && (
          <Button mt="xs" size="xs" variant="default" loading={include.isPending} onClick={() => include.mutate()}>
            {t.copyExisting}
          </Button>
        )}
      </Alert>
      {include.isError && <Failed error={include.error} />}
    </>
  )
}

function KeyProblems({ title, list, total }: { title: string; list: KeyProblem[]; total: number }) {
  return (
    <Alert color="red" variant="light" icon={<IconWarning />} title={title} role="group">
      <List size="sm" className="o-keys" tabIndex={0} aria-label={title}>
        {list.map((f, i) => (
          <List.Item key={i}>
            <bdi>
              <b>{f.key}</b>
            </bdi>
            {f.version_id && f.version_id !== 'null' && ` (${t.version(f.version_id)})`}: {f.problem}
          </List.Item>
        ))}
        {total > list.length && <List.Item>{t.moreFailures(count(total - list.length))}</List.Item>}
      </List>
    </Alert>
  )
}

function Rule({ rule, of, open }: { rule: ReplicationRule; of: BucketReplication; open?: (dialog: Dialog) => void }) {
  const editable = isEditable(rule, of)
  return (
    <Group component="li" justify="space-between" wrap="nowrap" gap="xs" py={6}>
      <div className="o-grow">
        <Text size="sm">{t.rule(rule.id)}</Text>
        <Text size="xs" c="dimmed">
          {describeRule(rule, of.versioned)}
        </Text>
        {rule.warnings?.map((warning) => (
          <Text key={warning} size="xs" className="o-warning-text o-sentence">
            <Message text={warning} />
          </Text>
        ))}
        {open && !editable && (
          <Text size="xs" c="dimmed">
            {t.notEditable}
          </Text>
        )}
      </div>
      {open && (
        <Group gap={2} wrap="nowrap">
          {editable && (
            <ActionIcon variant="subtle" color="gray" title={t.edit(rule.id)} aria-label={t.edit(rule.id)} onClick={() => open({ kind: 'edit', rule })}>
              <IconPencil size={16} />
            </ActionIcon>
          )}
          <ActionIcon variant="subtle" color="gray" title={t.remove(rule.id)} aria-label={t.remove(rule.id)} onClick={() => open({ kind: 'remove', rule })}>
            <IconTrash size={16} />
          </ActionIcon>
        </Group>
      )}
    </Group>
  )
}
