import { ActionIcon, Alert, Button, Group, Paper, Stack, Switch, Table, Text } from '@mantine/core'
import { DeleteBucketLifecycleCommand, GetBucketLifecycleConfigurationCommand, type LifecycleRule, PutBucketLifecycleConfigurationCommand, type TransitionDefaultMinimumObjectSize } from '@aws-sdk/client-s3'
import { useMutation } from '@tanstack/react-query'
import t from '#text/settings'
import { useMay } from '../../calls/may'
import { bytes, count, when } from '../../parts/format'
import { IconClose, IconPlus } from '../../parts/icons'
import { Failed } from '../../parts/State'
import { useSession } from '../../shell/session'
import { hasNoAction, RuleFields, withoutFields } from './LifecycleRule'
import { type Of, orNone, Setting } from './Setting'

type Rules = { rules: LifecycleRule[]; smallest?: TransitionDefaultMinimumObjectSize }

/** A rule for everything, under a name that is free. */
function another(rules: LifecycleRule[]): LifecycleRule {
  let n = rules.length + 1
  while (rules.some((r) => r.ID === `rule-${n}`)) n++
  return { ID: `rule-${n}`, Status: 'Enabled', Filter: { Prefix: '' } }
}

export function Lifecycle({ bucket, may }: Of) {
  const { s3 } = useSession()
  const mayTry = useMay(['admin:TryLifecycle'])['admin:TryLifecycle']
  const x = t.lifecycle
  return (
    <Setting<Rules>
      id="lifecycle"
      bucket={bucket}
      may={may['s3:PutLifecycleConfiguration']}
      get={async () => {
        const answer = await orNone(s3.send(new GetBucketLifecycleConfigurationCommand({ Bucket: bucket })), 'NoSuchLifecycleConfiguration', undefined)
        return { rules: answer?.Rules ?? [], smallest: answer?.TransitionDefaultMinimumObjectSize }
      }}
      put={({ rules, smallest }) =>
        rules.length
          ? s3.send(new PutBucketLifecycleConfigurationCommand({ Bucket: bucket, LifecycleConfiguration: { Rules: rules }, TransitionDefaultMinimumObjectSize: smallest }))
          : s3.send(new DeleteBucketLifecycleCommand({ Bucket: bucket }))
      }
      wants={(v) => v.rules.some(hasNoAction) && x.wants}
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
              <Button size="xs" variant="default" leftSection={<IconPlus size={14} />} onClick={() => change({ rules: [...rules, another(rules)] })}>
                {x.add}
              </Button>
              {mayTry && rules.length > 0 && !rules.some(hasNoAction) && <Try key={JSON.stringify(rules)} bucket={bucket} rules={rules} />}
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
  const kept = withoutFields(r)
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
      {kept && <Kept of={kept} />}
    </Paper>
  )
}

/** What the form has no fields for. */
export function Kept({ of }: { of: unknown }) {
  return (
    <>
      <Text size="xs" c="dimmed" mb={4}>
        {t.kept}
      </Text>
      <pre className="o-text" tabIndex={0}>
        {JSON.stringify(of, null, 2)}
      </pre>
    </>
  )
}

/** Asks the store what rules would do tonight, before they are saved. */
function Try({ bucket, rules }: { bucket: string; rules: LifecycleRule[] }) {
  const { admin } = useSession()
  const x = t.lifecycle
  const trial = useMutation({ mutationFn: () => admin.post('lifecycle/try', { bucket, rules: JSON.stringify({ Rules: rules }) }) })
  const found = trial.data && (trial.data.rules ?? []).filter((r) => r.objects || r.locked)
  return (
    <>
      <Button size="xs" variant="light" loading={trial.isPending} onClick={() => trial.mutate()}>
        {x.trial}
      </Button>
      {trial.isError && <Failed error={trial.error} />}
      {found && (
        <Alert variant="light" w="100%" role="status">
          {found.length === 0 ? (
            x.nothing
          ) : (
            <>
              <Text size="sm" fw={600}>
                {x.at(when(trial.data!.at))}
              </Text>
              <Table verticalSpacing={4} aria-label={x.what}>
                <Table.Thead>
                  <Table.Tr>
                    <Table.Th>{x.who}</Table.Th>
                    <Table.Th>{x.what}</Table.Th>
                    <Table.Th className="o-number">{x.objects}</Table.Th>
                    <Table.Th className="o-number">{x.size}</Table.Th>
                  </Table.Tr>
                </Table.Thead>
                <Table.Tbody>
                  {found.map((r, i) => (
                    <Table.Tr key={i}>
                      <Table.Td>{r.id}</Table.Td>
                      <Table.Td>
                        {x.would[r.action] ?? r.action} {r.storage_class}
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
