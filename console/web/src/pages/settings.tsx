import { Anchor, Breadcrumbs, Stack, Title } from '@mantine/core'
import { HeadBucketCommand } from '@aws-sdk/client-s3'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import type { ComponentType } from 'react'
import objects from '#text/objects'
import t from '#text/settings'
import { failureOf } from '../calls/failure'
import { arn, useMay } from '../calls/may'
import { IconBucket, IconChevron, IconLock } from '../parts/icons'
import { Page } from '../parts/Page'
import { Link, to, usePlace } from '../parts/router'
import { Loaded, Nothing } from '../parts/State'
import { useSession } from '../shell/session'
import { BucketMarks, useBucketState } from './object/BucketMarks'
import { Acl } from './settings/Acl'
import { Compression } from './settings/Compression'
import { Cors } from './settings/Cors'
import { Encryption } from './settings/Encryption'
import { Inventory } from './settings/Inventory'
import { Lifecycle } from './settings/Lifecycle'
import { ObjectLock } from './settings/Lock'
import { Logging } from './settings/Logging'
import { Notifications } from './settings/Notifications'
import { Ownership } from './settings/Ownership'
import { Policy } from './settings/Policy'
import { PublicAccess } from './settings/PublicAccess'
import { Quota } from './settings/Quota'
import { Replication } from './settings/Replication'
import type { Id, Of } from './settings/Setting'
import { BucketTags } from './settings/Tags'
import { Versioning } from './settings/Versioning'
import { Website } from './settings/Website'
import './settings/settings.css'

/** Every setting, with the action that it takes to see it, and the one to change it. */
const settings: { id: Id; group: keyof typeof t.groups; see: string; change: string; shows: ComponentType<Of> }[] = [
  { id: 'versioning', group: 'protection', see: 's3:GetBucketVersioning', change: 's3:PutBucketVersioning', shows: Versioning },
  { id: 'lock', group: 'protection', see: 's3:GetBucketObjectLockConfiguration', change: 's3:PutBucketObjectLockConfiguration', shows: ObjectLock },
  { id: 'replication', group: 'protection', see: 's3:GetReplicationConfiguration', change: 's3:PutReplicationConfiguration', shows: Replication },
  { id: 'encryption', group: 'protection', see: 's3:GetEncryptionConfiguration', change: 's3:PutEncryptionConfiguration', shows: Encryption },
  { id: 'lifecycle', group: 'storage', see: 's3:GetLifecycleConfiguration', change: 's3:PutLifecycleConfiguration', shows: Lifecycle },
  { id: 'compression', group: 'storage', see: 'admin:GetCompression', change: 'admin:SetCompression', shows: Compression },
  { id: 'quota', group: 'storage', see: 's3:ListBucket', change: 'admin:SetQuota', shows: Quota },
  { id: 'tags', group: 'storage', see: 's3:GetBucketTagging', change: 's3:PutBucketTagging', shows: BucketTags },
  { id: 'block', group: 'access', see: 's3:GetBucketPublicAccessBlock', change: 's3:PutBucketPublicAccessBlock', shows: PublicAccess },
  { id: 'policy', group: 'access', see: 's3:GetBucketPolicy', change: 's3:PutBucketPolicy', shows: Policy },
  { id: 'ownership', group: 'access', see: 's3:GetBucketOwnershipControls', change: 's3:PutBucketOwnershipControls', shows: Ownership },
  { id: 'acl', group: 'access', see: 's3:GetBucketAcl', change: 's3:PutBucketAcl', shows: Acl },
  { id: 'cors', group: 'web', see: 's3:GetBucketCORS', change: 's3:PutBucketCORS', shows: Cors },
  { id: 'website', group: 'web', see: 's3:GetBucketWebsite', change: 's3:PutBucketWebsite', shows: Website },
  { id: 'notifications', group: 'monitoring', see: 's3:GetBucketNotification', change: 's3:PutBucketNotification', shows: Notifications },
  { id: 'logging', group: 'monitoring', see: 's3:GetBucketLogging', change: 's3:PutBucketLogging', shows: Logging },
  { id: 'inventory', group: 'monitoring', see: 's3:GetInventoryConfiguration', change: 's3:PutInventoryConfiguration', shows: Inventory },
]
const actions = settings.flatMap((s) => [s.see, s.change])
const asked = actions.filter((a) => a.startsWith('s3:'))
const askedOfStore = actions.filter((a) => a.startsWith('admin:')) // which are about no bucket

/** How a bucket behaves: /settings/BUCKET. */
export default function Settings() {
  const bucket = usePlace().name
  const { s3 } = useSession()
  const state = useBucketState(bucket)
  const there = useQuery({
    queryKey: ['there', bucket],
    queryFn: async () => {
      try {
        await s3.send(new HeadBucketCommand({ Bucket: bucket }))
        return true
      } catch (e) {
        const { kind } = failureOf(e)
        if (kind === 'missing') return false
        if (kind === 'denied') return true // who may not list it may be allowed to see its settings
        throw e
      }
    },
  })
  return (
    <Page
      title={t.titleOf(bucket)}
      above={
        <Breadcrumbs component="nav" aria-label={objects.path} separator={<IconChevron size={12} />} separatorMargin={4} fz="sm" className="o-path">
          <Anchor component={Link} href={to('buckets')} size="sm">
            {objects.buckets}
          </Anchor>
          <Anchor component={Link} href={to('objects', bucket)} size="sm">
            {bucket}
          </Anchor>
        </Breadcrumbs>
      }
    >
      <BucketMarks of={state} explain />
      <Loaded of={there}>{(is) => (is ? <All key={bucket} bucket={bucket} /> : <Nothing icon={<IconBucket />} title={t.noBucket(bucket)} />)}</Loaded>
    </Page>
  )
}

function All({ bucket }: { bucket: string }) {
  const may = { ...useMay(asked, arn(bucket)), ...useMay(askedOfStore) }
  const seen = settings.filter((s) => may[s.see])
  const known = useQueryClient().getQueryState(['may', arn(bucket), ...asked])?.status === 'success'
  if (seen.length === 0) return known ? <Nothing icon={<IconLock />} title={t.noneForYou} /> : null
  const groups = Object.entries(t.groups).map(([group, title]) => ({ id: 'group-' + group, title, cards: seen.filter((s) => s.group === group) })).filter((g) => g.cards.length > 0)
  return (
    <div className="o-settings">
      <nav className="o-contents" aria-label={t.contents}>
        {groups.map(({ id, title, cards }) => (
          <div key={id}>
            <a className="o-group" href={'#' + id}>
              {title}
            </a>
            {cards.map((s) => (
              <a key={s.id} href={'#' + s.id}>
                {t[s.id].title}
              </a>
            ))}
          </div>
        ))}
      </nav>
      <Stack gap="xl">
        {groups.map(({ id, title, cards }) => (
          <Stack key={id} id={id} gap="md" className="o-settings-group">
            <Title order={2} size="h3">
              {title}
            </Title>
            {cards.map((s) => (
              <s.shows key={s.id} bucket={bucket} may={may} />
            ))}
          </Stack>
        ))}
      </Stack>
    </div>
  )
}
