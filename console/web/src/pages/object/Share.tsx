import { Button, Group, Select, Stack, Text, TextInput } from '@mantine/core'
import { useMutation, useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/object'
import { Failure } from '../../api/failure'
import { hasDotSegment, presignedURL } from '../../api/objects'
import { Copy } from '../../components/Copy'
import { dateTime } from '../../components/format'
import { Failed } from '../../components/State'
import { useSession } from '../../shell/session'
import { endpoint, s3PortUnknown } from '../../start'

const durations = [
  { value: '3600', label: t.hour },
  { value: '86400', label: t.day },
  { value: '604800', label: t.week }, // the longest that S3 allows
]

/** Creates presigned URLs. */
export function Share({ bucket, name }: { bucket: string; name: string }) {
  const { s3, temporary } = useSession()
  const [seconds, setSeconds] = useState('86400')
  const make = useMutation({
    mutationFn: async () => {
      // A link stops working when the credentials that signed it expire.
      const { expiration } = await s3.config.credentials()
      const now = Date.now()
      const validSeconds = Math.min(Number(seconds), expiration ? Math.floor((expiration.getTime() - now) / 1000) : Infinity)
      if (validSeconds < 1) throw new Failure('expired', '')
      const note = validSeconds < Number(seconds) ? t.shareShortened : temporary && !expiration ? t.shareSession : undefined
      return { url: await presignedURL(s3, bucket, name, validSeconds), until: new Date(now + validSeconds * 1000), note }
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
      {make.isError && <Failed error={make.error} />}
      {make.data && <Address label={`${t.link}, ${t.until(dateTime(make.data.until))}`} note={make.data.note} url={make.data.url} />}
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
