import { ActionIcon, Alert, Button, Group, Paper, Stack, Switch, Table, Text } from '@mantine/core'
import type { LifecycleRule } from '@aws-sdk/client-s3'
import t from '#text/settings'
import { same } from '../../api/edits'
import { type Lifecycle as Rules, readLifecycle, writeLifecycle } from '../../api/lifecycle'
import { usePermissions } from '../../api/permissions'
import { bytes, count, dateTime } from '../../components/format'
import { IconClose, IconPlus } from '../../components/icons'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { hasInvalidNumber } from '../../components/WholeNumberInput'
import { useSession } from '../../shell/session'
import { hasNoAction, RuleFields, withoutFields } from './LifecycleRule'
import { type SettingProps, Setting } from './Setting'

/** Returns a rule for all objects, with an unused ID. */
function newRule(rules: LifecycleRule[]): LifecycleRule {
  let n = rules.length + 1
  while (rules.some((r) => r.ID === `rule-${n}`)) n++
  return { ID: `rule-${n}`, Status: 'Enabled', Filter: { Prefix: '' } }
}

/** Returns the text that the user must confirm if a new or changed rule deletes data. */
function confirmation(next: Rules, before: Rules) {
  const deletes = (r: LifecycleRule) => r.Status === 'Enabled' && (r.Expiration?.Days || r.Expiration?.Date || r.NoncurrentVersionExpiration)
  const ids = next.rules.filter((r) => deletes(r) && !before.rules.some((old) => same(old, r))).map((r) => r.ID ?? '')
  return ids.length > 0 && t.lifecycle.confirmDeletion(ids)
}

export function Lifecycle({ bucket, may }: SettingProps) {
  const { s3 } = useSession()
  const mayTry = usePermissions(['admin:TryLifecycle'])['admin:TryLifecycle']
  const x = t.lifecycle
  return (
    <Setting<Rules>
      id="lifecycle"
      bucket={bucket}
      may={may['s3:PutLifecycleConfiguration']}
      get={() => readLifecycle(s3, bucket)}
      put={(next) => writeLifecycle(s3, bucket, next)}
      confirmation={confirmation}
      confirmLabel={x.confirm}
      validate={(v) => v.rules.some(hasNoAction) && x.incomplete}
      badge={(v) => v.rules.length > 0 && x.count(v.rules.length)}
    >
      {({ rules }, change) => (
        <Stack gap="sm">
          {rules.map((r, i) => (
            <Rule
              key={i}
              of={r}
              change={(part) => change({ rules: rules.with(i, { ...r, ...part }) })}
              remove={may['s3:PutLifecycleConfiguration'] ? () => change({ rules: rules.toSpliced(i, 1) }) : undefined}
            />
          ))}
          {may['s3:PutLifecycleConfiguration'] && (
            <Group>
              <Button size="xs" variant="default" leftSection={<IconPlus size={14} />} onClick={() => change({ rules: [...rules, newRule(rules)] })}>
                {x.add}
              </Button>
              {mayTry && rules.length > 0 && !rules.some(hasNoAction) && !hasInvalidNumber(rules) && <DryRun key={JSON.stringify(rules)} bucket={bucket} rules={rules} />}
            </Group>
          )}
        </Stack>
      )}
    </Setting>
  )
}

function Rule({ of: r, change, remove }: { of: LifecycleRule; change: (part: Partial<LifecycleRule>) => void; remove?: () => void }) {
  const x = t.lifecycle
  const name = r.ID ?? ''
  const otherFields = withoutFields(r)
  return (
    <Paper withBorder p="sm" component="section" aria-label={x.rule(name)} className="o-rule">
      <Group justify="space-between" mb="xs" wrap="nowrap">
        <Text size="sm" fw={600} className="o-title">
          {name}
        </Text>
        <Group gap="xs" wrap="nowrap">
          <Switch size="sm" label={x.active} aria-label={x.activeRule(name)} checked={r.Status === 'Enabled'} onChange={(e) => change({ Status: e.currentTarget.checked ? 'Enabled' : 'Disabled' })} />
          {remove && (
            <ActionIcon variant="subtle" color="gray" aria-label={t.remove(name)} onClick={remove}>
              <IconClose size={16} />
            </ActionIcon>
          )}
        </Group>
      </Group>
      <RuleFields of={r} change={change} />
      {otherFields && <PreservedFields of={otherFields} />}
    </Paper>
  )
}

/** Shows the fields that the form cannot edit. */
export function PreservedFields({ of }: { of: unknown }) {
  return (
    <>
      <Text size="xs" c="dimmed" mb={4}>
        {t.preservedFields}
      </Text>
      <pre className="o-text" tabIndex={0}>
        {JSON.stringify(of, null, 2)}
      </pre>
    </>
  )
}

/** Previews the next run of the rules before they are saved. */
function DryRun({ bucket, rules }: { bucket: string; rules: LifecycleRule[] }) {
  const { admin } = useSession()
  const x = t.lifecycle
  const dryRun = useAction({ mutationFn: () => admin.post('lifecycle/try', { bucket, rules: JSON.stringify({ Rules: rules }) }) })
  const found = dryRun.data && (dryRun.data.rules ?? []).filter((r) => r.objects || r.locked)
  return (
    <>
      <Button size="xs" variant="light" loading={dryRun.isPending} onClick={() => dryRun.mutate()}>
        {x.dryRun}
      </Button>
      {dryRun.isError && <Failed error={dryRun.error} />}
      {found && (
        <Alert variant="light" w="100%" role="status">
          {found.length === 0 ? (
            x.nothing
          ) : (
            <>
              <Text size="sm" fw={600}>
                {x.at(dateTime(dryRun.data!.at))}
              </Text>
              <Table verticalSpacing={4} aria-label={x.actionColumn}>
                <Table.Thead>
                  <Table.Tr>
                    <Table.Th>{x.ruleColumn}</Table.Th>
                    <Table.Th>{x.actionColumn}</Table.Th>
                    <Table.Th className="o-number">{x.objects}</Table.Th>
                    <Table.Th className="o-number">{x.size}</Table.Th>
                  </Table.Tr>
                </Table.Thead>
                <Table.Tbody>
                  {found.map((r, i) => (
                    <Table.Tr key={i}>
                      <Table.Td>{r.id}</Table.Td>
                      <Table.Td>
                        {x.plannedActions[r.action] ?? r.action} {r.storage_class}
                        {!!r.locked && (
                          <Text size="xs" c="dimmed">
                            {x.locked(count(r.locked))}
                          </Text>
                        )}
                      </Table.Td>
                      <Table.Td className="o-number">{count(r.objects)}</Table.Td>
                      <Table.Td className="o-number">{bytes(r.bytes)}</Table.Td>
                    </Table.Tr>
                  ))}
                </Table.Tbody>
              </Table>
            </>
          )}
        </Alert>
      )}
    </>
  )
}
