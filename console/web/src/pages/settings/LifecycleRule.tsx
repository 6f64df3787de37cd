import { ActionIcon, Button, Checkbox, Group, SimpleGrid, Stack, TextInput } from '@mantine/core'
import type { LifecycleRule, LifecycleRuleAndOperator, TransitionStorageClass } from '@aws-sdk/client-s3'
import { Fragment, useState } from 'react'
import t from '#text/settings'
import { IconClose, IconPlus } from '../../components/icons'
import { WholeNumberInput } from '../../components/WholeNumberInput'

type Props = { of: LifecycleRule; change: (part: Partial<LifecycleRule>) => void }

const isSet = (value: unknown) => value !== undefined && value !== '' && !(Array.isArray(value) && value.length === 0)
const orNone = <T extends object>(fields: T) => (Object.values(fields).some(isSet) ? fields : undefined)

/** Returns a rule's conditions, whichever of the three forms of a filter it uses. */
function conditionsOf({ Filter = {} }: LifecycleRule): LifecycleRuleAndOperator {
  const { And, Tag, ...single } = Filter
  return And ?? { ...single, Tags: Tag && [Tag] }
}

/** Returns the filter for some conditions. S3 requires And for more than one condition. */
function filterOf(conditions: LifecycleRuleAndOperator): LifecycleRule['Filter'] {
  const set: LifecycleRuleAndOperator = Object.fromEntries(Object.entries(conditions).filter(([, value]) => isSet(value)))
  const { Tags = [], ...others } = set
  const count = Tags.length + Object.keys(others).length
  return count > 1 ? { And: set } : count === 0 ? { Prefix: '' } : { ...others, Tag: Tags[0] }
}

/** Reports whether a rule has no action, which the server rejects. */
export const hasNoAction = (r: LifecycleRule) =>
  ![r.Expiration, r.NoncurrentVersionExpiration, r.AbortIncompleteMultipartUpload, r.Transitions, r.NoncurrentVersionTransitions].some(isSet)

/** Returns the parts of a rule that RuleFields cannot edit, or undefined if there are none. */
export const withoutFields = (r: LifecycleRule) =>
  orNone({ Expiration: orNone({ Date: r.Expiration?.Date }), Transitions: r.Transitions?.some((step) => step.Date) ? r.Transitions.filter((step) => step.Date) : undefined })

function Count({ label, value, set, unit, min }: { label: string; value?: number; set: (n?: number) => void; unit?: (n: number) => string; min?: number }) {
  return <WholeNumberInput label={label} unit={unit?.(value ?? 0)} min={min} value={value} onChange={set} />
}

/** The fields of one lifecycle rule. A change to one field leaves the rest of the rule as it is. */
export function RuleFields({ of: r, change }: Props) {
  const x = t.lifecycle
  const conditions = conditionsOf(r)
  const { Prefix = '', Tags = [], ObjectSizeGreaterThan, ObjectSizeLessThan } = conditions
  const noncurrent = r.NoncurrentVersionExpiration
  const marker = r.Expiration?.ExpiredObjectDeleteMarker ?? false
  const [more] = useState(marker || [Tags, ObjectSizeGreaterThan, ObjectSizeLessThan, noncurrent?.NewerNoncurrentVersions].some(isSet))
  const filter = (part: LifecycleRuleAndOperator) => change({ Filter: filterOf({ ...conditions, ...part }) })
  const expireNoncurrent = (part: typeof noncurrent) => change({ NoncurrentVersionExpiration: orNone({ ...noncurrent, ...part }) })
  return (
    <Stack gap="sm">
      <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm">
        <TextInput
          label={x.prefix}
          placeholder={x.all}
          value={Prefix}
          onChange={(e) => filter({ Prefix: e.currentTarget.value })}
          spellCheck={false}
          autoCapitalize="none"
        />
        <Count label={x.after} unit={x.days} value={r.Expiration?.Days} set={(Days) => change({ Expiration: orNone({ Days }) })} />
        <Count label={x.old} unit={x.days} value={noncurrent?.NoncurrentDays} set={(NoncurrentDays) => expireNoncurrent({ NoncurrentDays })} />
        <Count
          label={x.uploads}
          unit={x.days}
          value={r.AbortIncompleteMultipartUpload?.DaysAfterInitiation}
          set={(DaysAfterInitiation) => change({ AbortIncompleteMultipartUpload: orNone({ DaysAfterInitiation }) })}
        />
        <Transitions of={r} change={change} />
      </SimpleGrid>
      <details className="o-details" open={more}>
        <summary>{x.more}</summary>
        <Stack gap="sm" mt="xs">
          <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm">
            <Count label={x.larger} unit={x.bytes} min={0} value={ObjectSizeGreaterThan} set={(n) => filter({ ObjectSizeGreaterThan: n })} />
            <Count label={x.smaller} unit={x.bytes} value={ObjectSizeLessThan} set={(n) => filter({ ObjectSizeLessThan: n })} />
            <Count label={x.newer} value={noncurrent?.NewerNoncurrentVersions} set={(n) => expireNoncurrent({ NewerNoncurrentVersions: n })} />
          </SimpleGrid>
          <Checkbox
            label={x.markers}
            description={x.markersWhy}
            disabled={isSet(r.Expiration?.Days ?? r.Expiration?.Date)}
            checked={marker}
            onChange={(e) => change({ Expiration: e.currentTarget.checked ? { ExpiredObjectDeleteMarker: true } : undefined })}
          />
          {Tags.map((tag, i) => (
            <Group key={i} gap="xs" wrap="nowrap" maw={520}>
              {([[t.tags.key, 'Key'], [t.tags.value, 'Value']] as const).map(([label, field]) => (
                <TextInput
                  key={field}
                  className="o-grow"
                  aria-label={`${label}, ${t.tags.nth(i + 1)}`}
                  placeholder={label}
                  value={tag[field] ?? ''}
                  onChange={(e) => filter({ Tags: Tags.with(i, { ...tag, [field]: e.currentTarget.value }) })}
                />
              ))}
              <ActionIcon variant="subtle" color="gray" aria-label={t.remove(tag.Key || t.tags.nth(i + 1))} onClick={() => filter({ Tags: Tags.toSpliced(i, 1) })}>
                <IconClose size={16} />
              </ActionIcon>
            </Group>
          ))}
          <Button size="xs" variant="default" w="fit-content" leftSection={<IconPlus size={14} />} onClick={() => filter({ Tags: [...Tags, { Key: '', Value: '' }] })}>
            {x.addTag}
          </Button>
        </Stack>
      </details>
    </Stack>
  )
}

/** The fields of a rule's existing transitions, except those that have a date. */
function Transitions({ of: { Transitions: current = [], NoncurrentVersionTransitions: noncurrent = [] }, change }: Props) {
  const x = t.lifecycle
  const storageClass = (value: string | undefined, set: (name: TransitionStorageClass) => void) => (
    <TextInput label={x.storageClass} value={value ?? ''} onChange={(e) => set(e.currentTarget.value as TransitionStorageClass)} spellCheck={false} />
  )
  return (
    <>
      {current.map((step, i) => {
        const set = (part: Partial<typeof step>) => change({ Transitions: current.with(i, { ...step, ...part }) })
        return (
          !step.Date && (
            <Fragment key={i}>
              <Count label={x.transition} unit={x.days} min={0} value={step.Days} set={(Days) => set({ Days })} />
              {storageClass(step.StorageClass, (StorageClass) => set({ StorageClass }))}
            </Fragment>
          )
        )
      })}
      {noncurrent.map((step, i) => {
        const set = (part: Partial<typeof step>) => change({ NoncurrentVersionTransitions: noncurrent.with(i, { ...step, ...part }) })
        return (
          <Fragment key={i}>
            <Count label={x.transitionOld(step.NewerNoncurrentVersions)} unit={x.days} min={0} value={step.NoncurrentDays} set={(NoncurrentDays) => set({ NoncurrentDays })} />
            {storageClass(step.StorageClass, (StorageClass) => set({ StorageClass }))}
          </Fragment>
        )
      })}
    </>
  )
}
