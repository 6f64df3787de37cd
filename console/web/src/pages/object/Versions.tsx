import { ActionIcon, Badge, Group, Paper, Text, Tooltip } from '@mantine/core'
import { DeleteObjectCommand } from '@aws-sdk/client-s3'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { type ReactNode, useRef, useState } from 'react'
import t from '#text/object'
import { same } from '../../api/edits'
import { Failure, failureOf, unlessMissing } from '../../api/failure'
import { type Listed, listVersionsOf } from '../../api/history'
import { refreshObjects } from '../../api/objectQueries'
import { arn, usePermissions } from '../../api/permissions'
import { changeFailure } from '../../api/unconfirmed'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { bytes, exactTime } from '../../components/format'
import { IconDownload, IconEye, IconRestore, IconTrash } from '../../components/icons'
import { failed } from '../../components/notices'
import { Loaded } from '../../components/State'
import { useSession } from '../../shell/session'
import { useBucketState } from './BucketBadges'
import { download } from './download'
import { VersionPreview } from './Preview'
import { useRestore } from './useRestore'

const maxVersions = 1000

const timeOf = (v: Listed) => (v.LastModified ? exactTime(v.LastModified) : '')

const isSame = (a: Listed, b: Listed) =>
  a.VersionId === b.VersionId && a.ETag === b.ETag && a.LastModified?.getTime() === b.LastModified?.getTime()

/** Identifies the current version, and the one that its deletion would make current. */
const newestTwo = (versions: Listed[]) => versions.slice(0, 2).map((v) => v.VersionId)

/** Lists the latest 1,000 versions of an object, and restores and deletes them. */
export function Versions({ bucket, name }: { bucket: string; name: string }) {
  const { s3 } = useSession()
  const may = usePermissions(['s3:GetObjectVersion', 's3:PutObject', 's3:DeleteObjectVersion'], arn(bucket, name))
  const state = useBucketState(bucket)
  const mayRestore = !state?.read_only && may['s3:PutObject'] && may['s3:GetObjectVersion']
  const mayDelete = !state?.read_only && may['s3:DeleteObjectVersion']
  const versions = useQuery({
    queryKey: ['versions', bucket, name],
    gcTime: 0,
    queryFn: () => listVersionsOf(s3, bucket, name, maxVersions),
  })
  const restore = useRestore(bucket)
  const [previewed, setPreviewed] = useState<string>()
  const [removing, setRemoving] = useState<Listed>()

  const versionButtons = (v: Listed) => (
    <>
      {may['s3:GetObjectVersion'] && (
        <>
          <ActionButton label={t.previewVersion(timeOf(v))} icon={<IconEye size={16} />} act={() => setPreviewed(previewed === v.VersionId ? undefined : v.VersionId)} />
          <ActionButton label={t.download} icon={<IconDownload size={16} />} act={() => void download(s3, bucket, name, v.VersionId).catch(failed)} />
        </>
      )}
      {mayRestore && !v.IsLatest && (
        <ActionButton
          label={t.restoreOne(timeOf(v))}
          icon={<IconRestore size={16} />}
          busy={restore.busy}
          act={() => restore.version({ bucket, key: name, version: v.VersionId, etag: v.ETag, modified: v.LastModified })}
        />
      )}
      {mayDelete && <ActionButton label={t.deleteVersion(timeOf(v))} icon={<IconTrash size={16} />} act={() => setRemoving(v)} />}
    </>
  )

  const markerButtons = (v: Listed) =>
    v.IsLatest && (
      <>
        {mayRestore && <ActionButton label={t.restoreLast} icon={<IconRestore size={16} />} busy={restore.busy} act={() => restore.deleted(name)} />}
        {mayDelete && !state?.strict_undo_window && <ActionButton label={t.removeMarker} icon={<IconTrash size={16} />} act={() => setRemoving(v)} />}
      </>
    )

  return (
    <>
      <Loaded of={versions}>
        {(all) => (
          <Paper withBorder component="ul" className="o-unstyled-list o-divided">
            {all.map((v) => (
              <Group component="li" key={v.VersionId} px="sm" py={8} gap="xs">
                <div className="o-grow">
                  <Group gap="xs">
                    <Text size="sm">{timeOf(v)}</Text>
                    {v.IsLatest && (
                      <Badge size="sm" variant="light" tt="none">
                        {t.current}
                      </Badge>
                    )}
                    {v.marker && (
                      <Badge size="sm" variant="light" color="gray" tt="none">
                        {t.deletion}
                      </Badge>
                    )}
                  </Group>
                  <Text size="xs" c="dimmed" className="o-mono">
                    {v.Size !== undefined && bytes(v.Size) + ' · '}
                    {v.VersionId}
                  </Text>
                </div>
                <Group gap={2} wrap="nowrap">
                  {v.marker ? markerButtons(v) : versionButtons(v)}
                </Group>
                {previewed && previewed === v.VersionId && (
                  <div className="o-full">
                    <VersionPreview bucket={bucket} name={name} version={previewed} />
                  </div>
                )}
              </Group>
            ))}
          </Paper>
        )}
      </Loaded>
      {restore.dialog}
      {removing && <DeleteVersion bucket={bucket} name={name} version={removing} listed={versions.data} close={() => setRemoving(undefined)} />}
    </>
  )
}

type DeleteProps = { bucket: string; name: string; version: Listed; listed?: Listed[]; close: () => void }

function DeleteVersion({ bucket, name, version, listed = [], close }: DeleteProps) {
  const { s3 } = useSession()
  const queries = useQueryClient()
  const attempted = useRef(false)
  const [shown] = useState(listed)

  const remove = async () => {
    // If versioning is suspended, each write reuses the ID "null", so an ID does not identify the content.
    const now = await listVersionsOf(s3, bucket, name)
    const current = now.find((v) => isSame(v, version))
    if (!current && attempted.current) {
      // The response to the earlier attempt may have been lost.
      if (now.some((v) => v.VersionId === version.VersionId)) throw new Failure('refused', t.versionRewritten)
      return
    }
    if (!current) throw new Failure('refused', t.versionChanged)
    if (current.IsLatest && !version.IsLatest) throw new Failure('refused', t.becameCurrent)
    if (version.IsLatest && !same(newestTwo(shown), newestTwo(now))) throw new Failure('refused', t.historyChanged)

    // The condition protects a write that arrives after the listing, or before the SDK repeats the request.
    const condition = version.VersionId === 'null' && { IfMatch: version.ETag, IfMatchLastModifiedTime: version.LastModified, IfMatchSize: version.Size ?? 0 }
    const command = new DeleteObjectCommand({ Bucket: bucket, Key: name, VersionId: version.VersionId, ...condition })
    attempted.current = true
    await unlessMissing(s3.send(command)).catch((error: unknown) => {
      throw failureOf(error).code === 'PreconditionFailed' ? new Failure('refused', t.versionRewritten) : changeFailure(error)
    })
  }

  return (
    <ConfirmDialog
      open
      close={close}
      title={version.marker ? t.removeMarkerTitle : t.deleteVersionTitle}
      text={`${timeOf(version)}. ${version.marker ? '' : t.deletesTags} ${version.IsLatest ? t.previousBecomesCurrent : ''}`}
      permanent
      confirmLabel={t.delete}
      act={() => remove().finally(() => refreshObjects(queries))}
    />
  )
}

function ActionButton({ label, icon, busy, act }: { label: string; icon: ReactNode; busy?: boolean; act: () => void }) {
  return (
    <Tooltip label={label} multiline maw={240}>
      <ActionIcon variant="subtle" color="gray" aria-label={label} disabled={busy} onClick={act}>
        {icon}
      </ActionIcon>
    </Tooltip>
  )
}
