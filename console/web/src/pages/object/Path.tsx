import { Anchor, Breadcrumbs } from '@mantine/core'
import t from '#text/objects'
import { IconChevron } from '../../components/icons'
import { Link, to } from '../../components/router'

/** Returns the last element of a key or folder. */
export const last = (key: string) => key.replace(/\/$/, '').split('/').pop() || key

/** Returns the name of an entry for a dialog's title. The empty key is the top level of the bucket. */
export const titleOf = (bucket: string, key: string) => (key ? last(key) : t.allObjectsIn(bucket))

/** Links to the list of buckets and to a bucket, above a page about that bucket. */
export const BucketPath = ({ bucket }: { bucket: string }) => <Path bucket={bucket} at="/" />

/** Links to the parents of a folder. With `asof`, they lead to the view of that time. With `deleted`, they also show deleted objects. */
export function Path({ bucket, at, asof, deleted }: { bucket: string; at: string; asof?: string; deleted?: string }) {
  const parts = at.split('/').slice(0, -1)
  const address = (folder: string) => to('objects', bucket, { at: folder, asof, deleted })
  return (
    <Breadcrumbs component="nav" aria-label={t.path} separator={<IconChevron size={12} />} separatorMargin={4} fz="sm" className="o-path">
      <Anchor component={Link} href={to('buckets')} size="sm">
        {t.buckets}
      </Anchor>
      {at ? (
        <Anchor component={Link} href={address('')} size="sm">
          {bucket}
        </Anchor>
      ) : null}
      {parts.slice(0, -1).map((p, i) => (
        <Anchor key={i} component={Link} href={address(parts.slice(0, i + 1).join('/') + '/')} size="sm">
          {p || '/'}
        </Anchor>
      ))}
    </Breadcrumbs>
  )
}
