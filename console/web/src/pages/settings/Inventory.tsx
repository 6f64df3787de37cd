import { ActionIcon, Autocomplete, Button, Checkbox, Group, Paper, Select, SimpleGrid, Stack, Switch, Text, TextInput } from '@mantine/core'
import { DeleteBucketInventoryConfigurationCommand, type InventoryConfiguration, type InventoryFormat, type InventoryFrequency, type InventoryOptionalField, ListBucketInventoryConfigurationsCommand, PutBucketInventoryConfigurationCommand } from '@aws-sdk/client-s3'
import { useQuery } from '@tanstack/react-query'
import common from '#text/common'
import t from '#text/settings'
import { IconClose, IconPlus } from '../../components/icons'
import { useSession } from '../../shell/session'
import { listBuckets } from '../../api/buckets'
import { runInOrder, same } from '../../api/edits'
import { type SettingProps, Setting } from './Setting'

type Lists = { lists: InventoryConfiguration[] }

const arnOf = 'arn:aws:s3:::'
const defaultFields: InventoryOptionalField[] = ['Size', 'LastModifiedDate', 'StorageClass', 'ETag', 'EncryptionStatus']
const target = (c: InventoryConfiguration) => c.Destination?.S3BucketDestination

function newInventory(lists: InventoryConfiguration[]): InventoryConfiguration {
  let n = lists.length + 1
  while (lists.some((l) => l.Id === `list-${n}`)) n++
  return { Id: `list-${n}`, IsEnabled: true, IncludedObjectVersions: 'Current', Schedule: { Frequency: 'Daily' }, OptionalFields: defaultFields, Destination: { S3BucketDestination: { Bucket: arnOf, Format: 'CSV' } } }
}

/** Configures the bucket's periodic inventory reports. */
export function Inventory({ bucket, may }: SettingProps) {
  const { s3 } = useSession()
  const buckets = useQuery({ queryKey: ['buckets'], queryFn: () => listBuckets(s3) })
  const x = t.inventory
  const mayPut = may['s3:PutInventoryConfiguration']
  return (
    <Setting<Lists>
      id="inventory"
      bucket={bucket}
      may={mayPut}
      get={async () => {
        const lists: InventoryConfiguration[] = []
        for (let after: string | undefined; ; ) {
          const page = await s3.send(new ListBucketInventoryConfigurationsCommand({ Bucket: bucket, ContinuationToken: after }))
          lists.push(...(page.InventoryConfigurationList ?? []))
          if (!page.IsTruncated || !(after = page.NextContinuationToken)) return { lists }
        }
      }}
      put={async ({ lists }, before) => {
        const changed = lists.filter((l) => !before.lists.some((b) => same(b, l)))
        const removed = before.lists.filter((b) => !lists.some((l) => l.Id === b.Id))
        const steps = [
          ...changed.map((l) => () => s3.send(new PutBucketInventoryConfigurationCommand({ Bucket: bucket, Id: l.Id, InventoryConfiguration: l }))),
          ...removed.map(({ Id }) => () => s3.send(new DeleteBucketInventoryConfigurationCommand({ Bucket: bucket, Id }))),
        ]
        await runInOrder(steps, common.partlySaved)
      }}
      validate={(v) => v.lists.some((l) => (target(l)?.Bucket ?? arnOf) === arnOf) && x.incomplete}
      badge={(v) => v.lists.length > 0 && x.count(v.lists.length)}
    >
      {({ lists }, change) => (
        <Stack gap="sm">
          {lists.map((l, i) => {
            const set = (part: Partial<InventoryConfiguration>) => change({ lists: lists.with(i, { ...l, ...part }) })
            const to = target(l)!
            const send = (part: Partial<typeof to>) => set({ Destination: { S3BucketDestination: { ...to, ...part } } })
            return (
              <Paper key={l.Id} withBorder p="sm" component="section" aria-label={l.Id} className="o-rule">
                <Group justify="space-between" mb="xs" wrap="nowrap">
                  <Text size="sm" fw={600} className="o-title">
                    {l.Id}
                  </Text>
                  <Group gap="xs" wrap="nowrap">
                    <Switch size="sm" label={x.active} aria-label={x.activeList(l.Id!)} checked={!!l.IsEnabled} onChange={(e) => set({ IsEnabled: e.currentTarget.checked })} />
                    {mayPut && (
                      <ActionIcon variant="subtle" color="gray" aria-label={t.remove(l.Id!)} onClick={() => change({ lists: lists.toSpliced(i, 1) })}>
                        <IconClose size={16} />
                      </ActionIcon>
                    )}
                  </Group>
                </Group>
                <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm">
                  <Autocomplete label={x.target} data={buckets.data?.map((b) => b.Name!) ?? []} value={to.Bucket!.replace(arnOf, '')} onChange={(b) => send({ Bucket: arnOf + b.trim() })} spellCheck={false} autoCapitalize="none" />
                  <TextInput label={x.folder} value={to.Prefix ?? ''} onChange={(e) => send({ Prefix: e.currentTarget.value || undefined })} spellCheck={false} autoCapitalize="none" />
                  <Select label={x.frequency} data={[{ value: 'Daily', label: x.daily }, { value: 'Weekly', label: x.weekly }]} value={l.Schedule?.Frequency ?? 'Daily'} onChange={(f) => set({ Schedule: { Frequency: f as InventoryFrequency } })} allowDeselect={false} />
                  <Select label={x.format} data={['CSV', 'Parquet']} value={to.Format ?? 'CSV'} onChange={(f) => send({ Format: f as InventoryFormat })} allowDeselect={false} />
                </SimpleGrid>
                <Checkbox mt="sm" size="xs" label={x.versions} checked={l.IncludedObjectVersions === 'All'} onChange={(e) => set({ IncludedObjectVersions: e.currentTarget.checked ? 'All' : 'Current' })} />
              </Paper>
            )
          })}
          {lists.length > 0 && (
            <Text size="sm" c="dimmed">
              {t.logging.hint}
            </Text>
          )}
          {mayPut && (
            <Button size="xs" variant="default" w="fit-content" leftSection={<IconPlus size={14} />} onClick={() => change({ lists: [...lists, newInventory(lists)] })}>
              {x.add}
            </Button>
          )}
        </Stack>
      )}
    </Setting>
  )
}
