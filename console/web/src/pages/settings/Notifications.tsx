import { ActionIcon, Alert, Button, Group, MultiSelect, Paper, Select, SimpleGrid, Stack, Text, TextInput } from '@mantine/core'
import { type Event, type FilterRule, GetBucketNotificationConfigurationCommand, type NotificationConfigurationFilter, PutBucketNotificationConfigurationCommand } from '@aws-sdk/client-s3'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/settings'
import type { NotifyTarget } from '../../api/schema'
import { Failure, failureOf } from '../../api/failure'
import { usePermissions } from '../../api/permissions'
import { Message } from '../../components/Code'
import { IconClose, IconPlus, IconWarning } from '../../components/icons'
import { Spinner } from '../../components/Spinner'
import { useSession } from '../../shell/session'
import { RemoveTarget, TargetForm, TargetList } from './NotificationTargets'
import { type SettingProps, Setting } from './Setting'
import { withoutPath } from './TargetURL'

type Rule = { id?: string; target: string; events: string[]; prefix: string; suffix: string }

const x = t.notifications
const newRule: Rule = { target: '', events: ['s3:ObjectCreated:*'], prefix: '', suffix: '' }

function ruleOf(c: { Id?: string; Events?: string[]; Filter?: NotificationConfigurationFilter }, target = ''): Rule {
  const filterValue = (name: string) => c.Filter?.Key?.FilterRules?.find((r) => r.Name?.toLowerCase() === name)?.Value ?? ''
  return { id: c.Id, target, events: c.Events ?? [], prefix: filterValue('prefix'), suffix: filterValue('suffix') }
}

/** S3 has one list for each kind of target. The ARN determines the kind. */
function configurationOf(rules: Rule[]) {
  const of = (service?: string) =>
    rules
      .filter((r) => ['sqs', 'lambda'].find((s) => r.target.split(':')[2] === s) === service)
      .map(({ id: Id, target, events, prefix, suffix }) => {
        const FilterRules = [prefix && { Name: 'prefix', Value: prefix }, suffix && { Name: 'suffix', Value: suffix }].filter((r) => r !== '') as FilterRule[]
        return { Id, Events: events as Event[], Filter: FilterRules.length ? { Key: { FilterRules } } : undefined, target }
      })
  return {
    TopicConfigurations: of().map(({ target: TopicArn, ...c }) => ({ ...c, TopicArn })),
    QueueConfigurations: of('sqs').map(({ target: QueueArn, ...c }) => ({ ...c, QueueArn })),
    LambdaFunctionConfigurations: of('lambda').map(({ target: LambdaFunctionArn, ...c }) => ({ ...c, LambdaFunctionArn })),
  }
}

/** Removes the region and the function version from an ARN, because neither changes the target. */
const withoutRegion = (arn: string) => arn.split(':').toSpliced(3, 1).slice(0, 6).join(':')

/** Returns the target that an ARN refers to. A MinIO ARN refers to the target NAME-TYPE if it exists, and otherwise to NAME. */
function findTarget(targets: NotifyTarget[], arn: string) {
  const [, partition, , , name, type] = arn.split(':')
  if (partition === 'minio') return targets.find((a) => a.name === `${name}-${type}`) ?? targets.find((a) => a.name === name)
  return targets.find((a) => a.arns?.some((other) => withoutRegion(other) === withoutRegion(arn)))
}

/** Configures the bucket's event notifications. */
export function Notifications({ bucket, may }: SettingProps) {
  const { s3, admin, account } = useSession()
  const mayTargets = usePermissions(['admin:ListNotificationTargets', 'admin:PutNotificationTarget'])
  const all = useQuery({ queryKey: ['targets'], enabled: mayTargets['admin:ListNotificationTargets'], queryFn: () => admin.get('notify/targets') })
  const targets = all.data && (all.data.targets ?? []).filter((a) => a.account === account)
  const [creating, setCreating] = useState(false)
  const [editing, setEditing] = useState<NotifyTarget>()
  const [removing, setRemoving] = useState<NotifyTarget>()
  const mayPut = may['s3:PutBucketNotification']
  const mayMake = !!targets && mayTargets['admin:PutNotificationTarget']
  return (
    <>
      <Setting<{ rules: Rule[] }>
        id="notifications"
        bucket={bucket}
        may={mayPut}
        get={async () => {
          const c = await s3.send(new GetBucketNotificationConfigurationCommand({ Bucket: bucket }))
          return {
            rules: [
              ...(c.TopicConfigurations ?? []).map((r) => ruleOf(r, r.TopicArn)),
              ...(c.QueueConfigurations ?? []).map((r) => ruleOf(r, r.QueueArn)),
              ...(c.LambdaFunctionConfigurations ?? []).map((r) => ruleOf(r, r.LambdaFunctionArn)),
            ],
          }
        }}
        put={async ({ rules }) => {
          try {
            await s3.send(new PutBucketNotificationConfigurationCommand({ Bucket: bucket, NotificationConfiguration: configurationOf(rules) }))
          } catch (e) {
            const { ArgumentName1: which, ArgumentValue1: why } = e as { ArgumentName1?: string; ArgumentValue1?: string }
            const f = failureOf(e)
            throw which && why ? new Failure(f.kind, `${which}: ${why}`, f.code, f.requestId) : f
          }
        }}
        validate={(v) => v.rules.some((r) => !r.target || !r.events.length) && x.incomplete}
        badge={(v) => v.rules.length > 0 && x.count(v.rules.length)}
      >
        {({ rules }, change) => all.isLoading ? <Spinner label={common.loading} /> : (
          <Stack gap="sm">
            {rules.map((r, i) => (
              <RuleForm
                key={r.id ?? i}
                of={r}
                nth={i + 1}
                targets={targets}
                change={(part) => change({ rules: rules.with(i, { ...r, ...part }) })}
                remove={mayPut ? () => change({ rules: rules.toSpliced(i, 1) }) : undefined}
              />
            ))}
            {mayPut && targets?.length === 0 && (
              <Text size="sm" c="dimmed">
                <Message text={mayMake ? x.noTargets : x.noTargetsYours} />
              </Text>
            )}
            {mayPut && (
              <Group gap="xs">
                {targets?.length !== 0 && (
                  <Button size="xs" variant="default" leftSection={<IconPlus size={14} />} onClick={() => change({ rules: [...rules, { ...newRule, target: (targets?.length === 1 && targets[0].arns?.[0]) || '' }] })}>
                    {x.add}
                  </Button>
                )}
                {mayMake && (
                  <Button size="xs" variant="default" leftSection={<IconPlus size={14} />} onClick={() => setCreating(true)}>
                    {x.create}
                  </Button>
                )}
              </Group>
            )}
            {targets && <TargetList targets={targets} edit={setEditing} remove={setRemoving} />}
          </Stack>
        )}
      </Setting>
      {creating && <TargetForm taken={targets?.map((a) => a.name) ?? []} close={() => setCreating(false)} />}
      {editing && <TargetForm target={editing} taken={[]} close={() => setEditing(undefined)} />}
      {removing && <RemoveTarget target={removing} close={() => setRemoving(undefined)} />}
    </>
  )
}

function RuleForm({ of: r, nth, targets, change, remove }: { of: Rule; nth: number; /** The value is undefined if the user may not list the targets. */ targets?: NotifyTarget[]; change: (part: Partial<Rule>) => void; remove?: () => void }) {
  const target = targets && findTarget(targets, r.target)
  const known = Object.keys(x.events)
  return (
    <Paper withBorder p="sm" component="section" aria-label={x.nth(nth)} className="o-rule">
      <Group justify="space-between" mb="xs" wrap="nowrap">
        <Text size="sm" fw={600}>
          {x.nth(nth)}
        </Text>
        {remove && (
          <ActionIcon variant="subtle" color="gray" aria-label={t.remove(x.nth(nth))} onClick={remove}>
            <IconClose size={16} />
          </ActionIcon>
        )}
      </Group>
      <Stack gap="sm">
        {targets ? (
          <Select
            label={x.target}
            data={[...targets.map((a) => ({ value: a === target ? r.target : (a.arns?.[0] ?? ''), label: `${a.name}: ${withoutPath(a.url)}` })), ...(r.target && !target ? [{ value: r.target, label: r.target }] : [])]}
            value={r.target || null}
            error={!!r.target && !target && x.targetMissing}
            onChange={(arn) => change({ target: arn ?? '' })}
            placeholder={x.choose}
            allowDeselect={false}
          />
        ) : (
          <TextInput label={x.target} description={x.arnWhy} value={r.target} onChange={(e) => change({ target: e.currentTarget.value.trim() })} spellCheck={false} autoCapitalize="none" />
        )}
        {target?.error && (
          <Alert variant="light" color="yellow" icon={<IconWarning />}>
            {x.failing(target.error)}
          </Alert>
        )}
        <MultiSelect label={x.when} data={[...known, ...r.events.filter((e) => !known.includes(e))].map((e) => ({ value: e, label: x.events[e] ?? e }))} value={r.events} onChange={(events) => change({ events })} hidePickedOptions />
        <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm">
          <TextInput label={x.prefix} placeholder={x.all} value={r.prefix} onChange={(e) => change({ prefix: e.currentTarget.value })} spellCheck={false} autoCapitalize="none" />
          <TextInput label={x.suffix} value={r.suffix} onChange={(e) => change({ suffix: e.currentTarget.value })} spellCheck={false} autoCapitalize="none" />
        </SimpleGrid>
      </Stack>
    </Paper>
  )
}
