import { Anchor, Breadcrumbs, Stack, Title } from '@mantine/core'
import { HeadBucketCommand } from '@aws-sdk/client-s3'
import { useIsFetching, useQuery, useQueryClient } from '@tanstack/react-query'
import { type ComponentType, useEffect } from 'react'
import objects from '#text/objects'
import t from '#text/settings'
import { useRequireSameBucket } from '../api/buckets'
import { failureOf } from '../api/failure'
import { arn, usePermissions } from '../api/permissions'
import { IconBucket, IconChevron, IconLock } from '../components/icons'
import { Page } from '../components/Page'
import { Link, to, useLocation } from '../components/router'
import { Loaded, EmptyState } from '../components/State'
import { useSession } from '../shell/session'
import { BucketBadges, useBucketState } from './object/BucketBadges'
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
import type { Id, SettingProps } from './settings/Setting'
import { BucketTags } from './settings/Tags'
import { UndoWindow } from './settings/UndoWindow'
import { Versioning } from './settings/Versioning'
import { Website } from './settings/Website'
import './settings/settings.css'

/** All settings, each with the actions needed to read and to change it. */
const settings: { id: Id; group: keyof typeof t.groups; readAction: string; change: string; shows: ComponentType<SettingProps> }[] = [
  { id: 'versioning', group: 'protection', readAction: 's3:GetBucketVersioning', change: 's3:PutBucketVersioning', shows: Versioning },
  { id: 'lock', group: 'protection', readAction: 's3:GetBucketObjectLockConfiguration', change: 's3:PutBucketObjectLockConfiguration', shows: ObjectLock },
  { id: 'undoWindow', group: 'protection', readAction: 'admin:GetUndoWindows', change: 'admin:SetUndoWindow', shows: UndoWindow },
  { id: 'replication', group: 'protection', readAction: 's3:GetReplicationConfiguration', change: 's3:PutReplicationConfiguration', shows: Replication },
  { id: 'encryption', group: 'protection', readAction: 's3:GetEncryptionConfiguration', change: 's3:PutEncryptionConfiguration', shows: Encryption },
  { id: 'lifecycle', group: 'storage', readAction: 's3:GetLifecycleConfiguration', change: 's3:PutLifecycleConfiguration', shows: Lifecycle },
  { id: 'compression', group: 'storage', readAction: 'admin:GetCompression', change: 'admin:SetCompression', shows: Compression },
  { id: 'quota', group: 'storage', readAction: 's3:ListBucket', change: 'admin:SetQuota', shows: Quota },
  { id: 'tags', group: 'storage', readAction: 's3:GetBucketTagging', change: 's3:PutBucketTagging', shows: BucketTags },
  { id: 'block', group: 'access', readAction: 's3:GetBucketPublicAccessBlock', change: 's3:PutBucketPublicAccessBlock', shows: PublicAccess },
  { id: 'policy', group: 'access', readAction: 's3:GetBucketPolicy', change: 's3:PutBucketPolicy', shows: Policy },
  { id: 'ownership', group: 'access', readAction: 's3:GetBucketOwnershipControls', change: 's3:PutBucketOwnershipControls', shows: Ownership },
  { id: 'acl', group: 'access', readAction: 's3:GetBucketAcl', change: 's3:PutBucketAcl', shows: Acl },
  { id: 'cors', group: 'web', readAction: 's3:GetBucketCORS', change: 's3:PutBucketCORS', shows: Cors },
  { id: 'website', group: 'web', readAction: 's3:GetBucketWebsite', change: 's3:PutBucketWebsite', shows: Website },
  { id: 'notifications', group: 'monitoring', readAction: 's3:GetBucketNotification', change: 's3:PutBucketNotification', shows: Notifications },
  { id: 'logging', group: 'monitoring', readAction: 's3:GetBucketLogging', change: 's3:PutBucketLogging', shows: Logging },
  { id: 'inventory', group: 'monitoring', readAction: 's3:GetInventoryConfiguration', change: 's3:PutInventoryConfiguration', shows: Inventory },
]
const actions = settings.flatMap((s) => [s.readAction, s.change])
const bucketActions = actions.filter((a) => a.startsWith('s3:'))
const adminActions = actions.filter((a) => a.startsWith('admin:')) // These have no resource.

/** The bucket settings page, /settings/BUCKET. */
export default function Settings() {
  const bucket = useLocation().name
  const { s3 } = useSession()
  const state = useBucketState(bucket)
  useRequireSameBucket(bucket)
  const bucketCheck = useQuery({
    queryKey: ['there', bucket],
    queryFn: async () => {
      try {
        await s3.send(new HeadBucketCommand({ Bucket: bucket }))
        return true
      } catch (e) {
        const { kind } = failureOf(e)
        if (kind === 'missing') return false
        if (kind === 'denied') return true // A user who cannot list the bucket may still read its settings.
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
      <BucketBadges of={state} explain />
      <Loaded of={bucketCheck}>{(is) => (is ? <AllSettings key={bucket} bucket={bucket} /> : <EmptyState icon={<IconBucket />} title={t.noBucket(bucket)} />)}</Loaded>
    </Page>
  )
}

function AllSettings({ bucket }: { bucket: string }) {
  const may = { ...usePermissions(bucketActions, arn(bucket)), ...usePermissions(adminActions) }
  const seen = settings.filter((s) => may[s.readAction])
  const permissionsLoaded = useQueryClient().getQueryState(['permissions', arn(bucket), ...bucketActions])?.status === 'success'
  // A link can name a setting. Its position changes while the settings above it load.
  const loading = useIsFetching({ queryKey: ['settings', bucket], predicate: (query) => query.state.data === undefined })
  useEffect(() => void document.getElementById(location.hash.slice(1))?.scrollIntoView(), [seen.length, loading])
  if (seen.length === 0) return permissionsLoaded ? <EmptyState icon={<IconLock />} title={t.noneForYou} /> : null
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
