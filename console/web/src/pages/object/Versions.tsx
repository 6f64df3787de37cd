import { ActionIcon, Badge, Group, Paper, Text, Tooltip } from '@mantine/core'
import { CopyObjectCommand, DeleteObjectCommand, ListObjectVersionsCommand } from '@aws-sdk/client-s3'
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/object'
import { arn, usePermissions } from '../../api/permissions'
import { removeDeleteMarker, decodeKey } from '../../api/objects'
import { undeleteByCopy } from '../../api/undelete'
import { ConfirmDialog } from '../../components/ConfirmDialog'
import { bytes, dateTime } from '../../components/format'
import { IconDownload, IconEye, IconRestore, IconTrash } from '../../components/icons'
import { done, failed } from '../../components/notices'
import { Loaded } from '../../components/State'
import { useSession } from '../../shell/session'
import { useBucketState } from './BucketBadges'
import { download } from './download'
import { VersionPreview } from './Preview'

type Version = { id: string; modified: Date; size?: number; latest: boolean; isDeleteMarker: boolean }

/** Lists the latest 1,000 versions of an object, and restores them. */
export function Versions({ bucket, name, changed }: { bucket: string; name: string; changed: () => Promise<unknown> }) {
  const { s3 } = useSession()
  const queryClient = useQueryClient()
  const may = usePermissions(['s3:GetObjectVersion', 's3:PutObject', 's3:DeleteObjectVersion'], arn(bucket, name))
  const state = useBucketState(bucket)
  const strict = state?.strict_undo_window
  if (state?.read_only) may['s3:PutObject'] = may['s3:DeleteObjectVersion'] = false
  const versions = useQuery({
    queryKey: ['versions', bucket, name],
    queryFn: async () => {
      const command = new ListObjectVersionsCommand({ Bucket: bucket, Prefix: name, EncodingType: 'url' })
      const { Versions = [], DeleteMarkers = [] } = await s3.send(command)
      const all = [...Versions.map((v) => ({ ...v, isDeleteMarker: false })), ...DeleteMarkers.map((v) => ({ ...v, isDeleteMarker: true, Size: undefined }))]
      return all
        .filter((v) => decodeKey(v.Key) === name)
        .map((v): Version => ({ id: v.VersionId!, modified: v.LastModified!, size: v.Size, latest: !!v.IsLatest, isDeleteMarker: v.isDeleteMarker }))
        .sort((a, b) => Number(b.latest) - Number(a.latest) || +b.modified - +a.modified)
    },
  })
  const refresh = async () => {
    await Promise.all([changed(), ...['versions', 'object', 'text', 'preview', 'tags', 'annotations'].map((k) => queryClient.invalidateQueries({ queryKey: [k, bucket, name] }))])
  }
  const restore = useMutation({
    mutationFn: async (v: Version) => {
      if (v.isDeleteMarker) await (strict ? undeleteByCopy(s3, bucket, name) : removeDeleteMarker(s3, bucket, name, v.id))
      else await s3.send(new CopyObjectCommand({ Bucket: bucket, Key: name, CopySource: `${bucket}/${name.split('/').map(encodeURIComponent).join('/')}?versionId=${v.id}` }))
    },
    onSuccess: () => {
      done(t.restored)
      return refresh()
    },
    onError: failed,
  })
  const [previewed, setPreviewed] = useState<string>()
  const [removing, setRemoving] = useState<Version>()
  return (
    <>
      <Loaded of={versions}>
        {(all) => (
          <Paper withBorder component="ul" className="o-unstyled-list o-divided">
            {all.map((v) => (
              <Group component="li" key={v.id} px="sm" py={8} gap="xs">
                <div className="o-grow">
                  <Group gap="xs">
                    <Text size="sm">{dateTime(v.modified)}</Text>
                    {v.latest && (
                      <Badge size="sm" variant="light" tt="none">
                        {t.current}
                      </Badge>
                    )}
                    {v.isDeleteMarker && (
                      <Badge size="sm" variant="light" color="gray" tt="none">
                        {t.deletion}
                      </Badge>
                    )}
                  </Group>
                  <Text size="xs" c="dimmed" className="o-mono">
                    {v.size !== undefined && bytes(v.size) + ' · '}
                    {v.id}
                  </Text>
                </div>
                <Group gap={2} wrap="nowrap">
                  {!v.isDeleteMarker && may['s3:GetObjectVersion'] && (
                    <>
                      <ActionButton label={t.previewVersion(dateTime(v.modified))} icon={<IconEye size={16} />} act={() => setPreviewed(previewed === v.id ? undefined : v.id)} />
                      <ActionButton label={t.download} icon={<IconDownload size={16} />} act={() => void download(s3, bucket, name, v.id).catch(failed)} />
                    </>
                  )}
                  {(v.isDeleteMarker ? v.latest && may[strict ? 's3:PutObject' : 's3:DeleteObjectVersion'] : !v.latest && may['s3:PutObject']) && (
                    <ActionButton label={v.isDeleteMarker ? (strict ? t.restoreLast : t.restore) : t.restoreOne(dateTime(v.modified))} icon={<IconRestore size={16} />} act={() => restore.mutate(v)} />
                  )}
                  {may['s3:DeleteObjectVersion'] && !v.isDeleteMarker && <ActionButton label={t.deleteVersion(dateTime(v.modified))} icon={<IconTrash size={16} />} act={() => setRemoving(v)} />}
                </Group>
                {previewed === v.id && (
                  <div className="o-full">
                    <VersionPreview bucket={bucket} name={name} version={v.id} />
                  </div>
                )}
              </Group>
            ))}
          </Paper>
        )}
      </Loaded>
      <ConfirmDialog
        open={!!removing}
        close={() => setRemoving(undefined)}
        title={t.deleteVersionTitle}
        text={`${dateTime(removing?.modified)}. ${t.deleteVersionText}`}
        confirmLabel={t.delete}
        act={async () => {
          await s3.send(new DeleteObjectCommand({ Bucket: bucket, Key: name, VersionId: removing!.id }))
          await refresh()
        }}
      />
    </>
  )
}

function ActionButton({ label, icon, act }: { label: string; icon: React.ReactNode; act: () => void }) {
  return (
    <Tooltip label={label} multiline maw={240}>
      <ActionIcon variant="subtle" color="gray" aria-label={label} onClick={act}>
        {icon}
      </ActionIcon>
    </Tooltip>
  )
}
