import { Button, Group, Modal, Select, Stack, Text, TextInput } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/object'
import { Failure } from '../../api/failure'
import { hasDotSegment, presignedURL } from '../../api/objects'
import { Copy } from '../../components/Copy'
import { dateTime, duration } from '../../components/format'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useReturnFocus } from '../../components/useReturnFocus'
import { useSession } from '../../shell/session'
import { endpoint, s3PortUnknown } from '../../start'
import { last } from './Path'

const durations = [
  { value: '3600', label: t.hour },
  { value: '86400', label: t.day },
  { value: '604800', label: t.week }, // the longest that S3 allows
]

export function ShareDialog({ bucket, name, close }: { bucket: string; name: string; close: () => void }) {
  useReturnFocus()
  return (
    <Modal opened onClose={close} title={t.shareTitle(last(name))} centered size="lg" closeButtonProps={{ 'aria-label': common.close }}>
      <Share bucket={bucket} name={name} />
    </Modal>
  )
}

/** Returns a link's lifetime in seconds. A link stops working when the credentials that signed it expire. */
const lifetimeOf = (seconds: number, expiration?: Date | null) =>
  Math.min(seconds, expiration ? Math.floor((expiration.getTime() - Date.now()) / 1000) : Infinity)

/** Creates presigned URLs. */
export function Share({ bucket, name }: { bucket: string; name: string }) {
  const signedIn = useSession()
  const { s3, temporary } = signedIn
  const [seconds, setSeconds] = useState('86400')
  const getExpiration = async () => (await signedIn.expiration()) ?? null
  // The time of the check makes each result new, so that the remaining lifetime is displayed again.
  const session = useQuery({
    queryKey: ['sessionExpiration'],
    queryFn: async () => ({ expiration: await getExpiration(), checked: Date.now() }),
    gcTime: 0,
    refetchInterval: 30_000,
  }).data
  const lifetime = lifetimeOf(Number(seconds), session?.expiration)
  const make = useAction({
    mutationFn: async () => {
      const validSeconds = lifetimeOf(Number(seconds), await getExpiration())
      if (validSeconds < 1) throw new Failure('expired', '')
      return { url: await presignedURL(s3, bucket, name, validSeconds), until: new Date(Date.now() + validSeconds * 1000) }
    },
  })
  const publicURL = usePublicURL(bucket, name)
  return (
    <Stack gap="sm">
      {publicURL && <Address label={t.publicURL} note={t.publicWhy} url={publicURL} />}
      <Text size="sm">{t.shareWhy}</Text>
      <Group align="flex-end" gap="xs">
        <Select label={t.shareFor} data={durations} value={seconds} onChange={(v) => v && setSeconds(v)} allowDeselect={false} w={180} />
        <Button loading={make.isPending} onClick={() => make.mutate()}>
          {t.createLink}
        </Button>
      </Group>
      {session && (
        <Text size="sm" role="status" className={lifetime < Number(seconds) ? 'o-warning-text' : 'o-dimmed'}>
          {t.lifetime(duration(lifetime), dateTime(new Date(Date.now() + lifetime * 1000)))}{' '}
          {lifetime < Number(seconds) ? t.shareShortened : temporary && !session.expiration && t.shareSession}
        </Text>
      )}
      {make.isError && <Failed error={make.error} />}
      {make.data && <Address label={`${t.link}, ${t.until(dateTime(make.data.until))}`} url={make.data.url} />}
    </Stack>
  )
}

function Address({ label, note, url }: { label: string; note?: string; url: string }) {
  return <TextInput label={label} description={note} value={url} readOnly onFocus={(e) => e.currentTarget.select()} rightSection={<Copy text={url} />} classNames={{ input: 'o-mono' }} />
}

/** Returns the object's plain URL if an anonymous request for it succeeds. This covers bucket policies, ACLs and Block Public Access alike. */
function usePublicURL(bucket: string, key: string): string | undefined {
  const url = `${endpoint}/${bucket}/${key.split('/').map(encodeURIComponent).join('/')}`
  const { data } = useQuery({
    queryKey: ['object', bucket, key, 'public'],
    enabled: !s3PortUnknown && !hasDotSegment(key),
    staleTime: 0,
    queryFn: async () => (await fetch(url, { method: 'HEAD', credentials: 'omit', cache: 'no-store' })).ok,
  })
  return data ? url : undefined
}
