import { Badge, Button, Drawer, Group, Stack, Tabs, Text, Title } from '@mantine/core'
import { HeadObjectCommand } from '@aws-sdk/client-s3'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { flushSync } from 'react-dom'
import common from '#text/common'
import t from '#text/object'
import objects from '#text/objects'
import { Failure, failureOf } from '../../api/failure'
import { hasDotSegment } from '../../api/objects'
import { arn, usePermissions } from '../../api/permissions'
import { Copy } from '../../components/Copy'
import { Facts } from '../../components/Facts'
import { bytes, count, dateTime } from '../../components/format'
import { IconDownload, IconTrash } from '../../components/icons'
import { failed } from '../../components/notices'
import { Failed, Loaded } from '../../components/State'
import { useSession } from '../../shell/session'
import { Annotations } from './Annotations'
import { useBucketState } from './BucketBadges'
import { DeleteDialog } from './Delete'
import { download } from './download'
import { Lock } from './Lock'
import { Preview } from './Preview'
import { Share } from './Share'
import { Tags } from './Tags'
import { Versions } from './Versions'

/** Shows the details of an object next to its folder. */
export function ObjectPanel({ bucket, name, versioned, close }: { bucket: string; name: string; versioned: boolean; close: () => void }) {
  const { s3 } = useSession()
  const may = usePermissions(['s3:GetObject', 's3:DeleteObject', 's3:GetObjectTagging', 's3:ListObjectAnnotations'], arn(bucket, name))
  if (useBucketState(bucket)?.read_only) may['s3:DeleteObject'] = false
  const [removing, setRemoving] = useState(false)
  const head = useQuery({
    queryKey: ['object', bucket, name],
    gcTime: 0, // The object may be replaced before the panel is opened again.
    queryFn: () => {
      if (hasDotSegment(name)) throw new Failure('refused', objects.dotSegment)
      return s3.send(new HeadObjectCommand({ Bucket: bucket, Key: name, ChecksumMode: 'ENABLED' }))
    },
  })
  const isDeleted = head.isError && failureOf(head.error).kind === 'missing' && versioned
  const short = name.split('/').pop() || name
  return (
    <Drawer opened onClose={close} closeOnEscape={!removing} position="right" size="lg" title={<Text fw={600} className="o-title" title={short}>{short}</Text>} closeButtonProps={{ 'aria-label': common.close }} overlayProps={{ backgroundOpacity: 0.25 }}>
      <Stack>
        {head.data && !isDeleted && (
          <Group gap="xs">
            {may['s3:GetObject'] && (
              <Button size="xs" leftSection={<IconDownload size={16} />} onClick={() => void download(s3, bucket, name).catch(failed)}>
                {t.download}
              </Button>
            )}
            {may['s3:DeleteObject'] && (
              <Button size="xs" variant="default" leftSection={<IconTrash size={16} />} onClick={() => setRemoving(true)}>
                {t.delete}
              </Button>
            )}
          </Group>
        )}
        <Group gap={4} wrap="nowrap">
          <Text className="o-mono o-clamp" c="dimmed" title={name}>
            s3://{bucket}/{name}
          </Text>
          <Copy text={`s3://${bucket}/${name}`} />
        </Group>
        <Tabs key={String(isDeleted)} defaultValue={isDeleted ? 'versions' : 'details'} keepMounted={false}>
          <Tabs.List>
            <Tabs.Tab value="details">{t.details}</Tabs.Tab>
            {versioned && <Tabs.Tab value="versions">{t.versions}</Tabs.Tab>}
            {head.data && !isDeleted && may['s3:GetObject'] && <Tabs.Tab value="share">{t.share}</Tabs.Tab>}
          </Tabs.List>
          <Tabs.Panel value="details" pt="md">
            {isDeleted ? (
              <Text size="sm">{t.isDeleted}</Text>
            ) : head.isError && !head.data ? (
              <Failed error={head.error} retry={() => void head.refetch()} />
            ) : (
              <Loaded of={head}>
                {(o) => {
                  const checksum = o.ChecksumCRC64NVME ?? o.ChecksumCRC32 ?? o.ChecksumCRC32C ?? o.ChecksumSHA256 ?? o.ChecksumSHA1
                  const kind = o.ChecksumCRC64NVME ? 'CRC64NVME' : o.ChecksumCRC32 ? 'CRC32' : o.ChecksumCRC32C ? 'CRC32C' : o.ChecksumSHA256 ? 'SHA256' : 'SHA1'
                  return (
                    <Stack gap="lg">
                      {may['s3:GetObject'] && <Preview bucket={bucket} name={name} head={o} />}
                      <Facts
                        of={[
                          [t.size, bytes(o.ContentLength ?? 0) + (o.ContentLength! >= 1024 ? ` (${count(o.ContentLength!)} B)` : '')],
                          [t.modified, dateTime(o.LastModified)],
                          [t.type, o.ContentType],
                          [t.storageClass, o.StorageClass ?? 'STANDARD'],
                          [t.etag, <span className="o-mono">{o.ETag?.replaceAll('"', '')}</span>],
                          [t.checksum, checksum && <span className="o-mono">{`${kind} ${checksum}`}</span>],
                          [t.version, o.VersionId && <span className="o-mono">{o.VersionId}</span>],
                          [t.encryption, o.ServerSideEncryption],
                          [t.replication, o.ReplicationStatus && (t.replicationStates[o.ReplicationStatus] ?? o.ReplicationStatus)],
                          [t.lockedUntil, o.ObjectLockRetainUntilDate && `${dateTime(o.ObjectLockRetainUntilDate)} (${o.ObjectLockMode?.toLowerCase()})`],
                          [t.legalHold, o.ObjectLockLegalHoldStatus === 'ON' && <Badge size="sm">ON</Badge>],
                        ]}
                      />
                      {Object.keys(o.Metadata ?? {}).length > 0 && (
                        <section>
                          <Title order={3} size="h4" mb={6}>
                            {t.metadata}
                          </Title>
                          <Facts of={Object.entries(o.Metadata!)} />
                        </section>
                      )}
                      {may['s3:GetObjectTagging'] && <Tags bucket={bucket} name={name} of={o} />}
                      {may['s3:ListObjectAnnotations'] && <Annotations bucket={bucket} name={name} of={o} />}
                      <Lock bucket={bucket} name={name} of={o} />
                    </Stack>
                  )
                }}
              </Loaded>
            )}
          </Tabs.Panel>
          <Tabs.Panel value="versions" pt="md">
            <Versions bucket={bucket} name={name} />
          </Tabs.Panel>
          <Tabs.Panel value="share" pt="md">
            <Share bucket={bucket} name={name} />
          </Tabs.Panel>
        </Tabs>
      </Stack>
      {removing && (
        <DeleteDialog
          bucket={bucket}
          entries={[{ key: name, size: head.data?.ContentLength, etag: head.data?.ETag, modified: head.data?.LastModified }]}
          close={() => setRemoving(false)}
          succeeded={() => {
            flushSync(() => setRemoving(false)) // While the dialog exists, its task would block the navigation.
            close()
          }}
        />
      )}
    </Drawer>
  )
}
