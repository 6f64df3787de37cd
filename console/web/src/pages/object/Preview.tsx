import { Group, SegmentedControl, Table, Text } from '@mantine/core'
import { HeadObjectCommand, type HeadObjectCommandOutput } from '@aws-sdk/client-s3'
import { useQuery } from '@tanstack/react-query'
import { useMemo, useState } from 'react'
import t from '#text/object'
import { presignedURL } from '../../api/objects'
import { Loaded } from '../../components/State'
import { useSession } from '../../shell/session'
import { parseCSV } from './csv'
import { readText } from './textPreview'

type Kind = 'image' | 'video' | 'audio' | 'pdf' | 'text'

const maxPreviewSize = 64 << 20 // the largest image or document to load automatically
const maxRows = 200 // of a table, apart from its header
const maxColumns = 50

const byExtension: Record<string, [Kind, string]> = {
  png: ['image', 'image/png'], jpg: ['image', 'image/jpeg'], jpeg: ['image', 'image/jpeg'], gif: ['image', 'image/gif'], webp: ['image', 'image/webp'],
  avif: ['image', 'image/avif'], svg: ['image', 'image/svg+xml'], mp4: ['video', 'video/mp4'], webm: ['video', 'video/webm'], mov: ['video', 'video/quicktime'],
  mp3: ['audio', 'audio/mpeg'], ogg: ['audio', 'audio/ogg'], wav: ['audio', 'audio/wav'], flac: ['audio', 'audio/flac'], pdf: ['pdf', 'application/pdf'],
}
const textTypes = /^text\/|[/+](json|xml|yaml|x-yaml|javascript|toml|x-sh|sql|x-ndjson)\b/
const textExtensions = /\.(txt|md|log|json|jsonl|ndjson|xml|ya?ml|csv|tsv|toml|ini|conf|cfg|env|sh|py|go|rs|c|h|cpp|java|js|ts|tsx|jsx|css|html?|sql|tf|hcl|diff|patch)$/i

function kindOf(name: string, type: string): [Kind, string] | undefined {
  const known = byExtension[name.split('.').pop()!.toLowerCase()]
  if (known) return known
  if (type.startsWith('image/')) return ['image', type]
  if (type.startsWith('video/')) return ['video', type]
  if (type.startsWith('audio/')) return ['audio', type]
  if (type === 'application/pdf') return ['pdf', type]
  if (textTypes.test(type) || textExtensions.test(name)) return ['text', 'text/plain']
}

/** Previews one version of an object. */
export function VersionPreview({ bucket, name, version }: { bucket: string; name: string; version: string }) {
  const { s3 } = useSession()
  const head = useQuery({ queryKey: ['object', bucket, name, 'version', version], queryFn: () => s3.send(new HeadObjectCommand({ Bucket: bucket, Key: name, VersionId: version })) })
  return <Loaded of={head}>{(o) => <Preview bucket={bucket} name={name} version={version} head={o} />}</Loaded>
}

/**
 * Shows what an object looks like. The browser fetches it from the origin of S3 or in a sandbox, so it cannot reach the console's session.
 * An HTML page is shown as text.
 */
export function Preview({ bucket, name, version, head }: { bucket: string; name: string; version?: string; head: HeadObjectCommandOutput }) {
  const { s3 } = useSession()
  const { ContentLength: size = 0, ContentType: type = '' } = head
  const identity = [bucket, name, version, head.ETag, head.LastModified] // A replaced object gets a new preview.
  const [kind, as] = kindOf(name, type) ?? []
  const fits = size > 0 && (kind === 'text' || kind === 'video' || kind === 'audio' || size <= maxPreviewSize)
  const address = useQuery({
    queryKey: ['preview', ...identity],
    enabled: !!kind && kind !== 'text' && fits,
    staleTime: 30 * 60_000,
    queryFn: () => presignedURL(s3, bucket, name, 3600, { as, version, etag: head.ETag }),
  })
  const content = useQuery({
    queryKey: ['text', ...identity],
    enabled: kind === 'text' && fits,
    queryFn: () => readText(s3, { bucket, key: name, version }, head.ContentEncoding),
  })
  if (!kind || !fits) return version ? <Text size="sm" c="dimmed">{t.noPreview}</Text> : null
  if (kind === 'text') {
    const tabular = /\.[ct]sv$/i.test(name) || /^text\/(csv|tab-separated-values)\b/.test(type)
    return <Loaded of={content}>{(shown) => <TextPreview {...shown} tabular={tabular} />}</Loaded>
  }
  return (
    <Loaded of={address}>
      {(url) => (
        <div className="o-preview">
          {kind === 'image' && <img src={url} alt={name} />}
          {kind === 'video' && <video src={url} controls preload="metadata" aria-label={name} />}
          {kind === 'audio' && <audio src={url} controls preload="metadata" aria-label={name} />}
          {/* Browsers show no PDF in a sandboxed frame. The frame still has a different origin. */}
          {kind === 'pdf' && <iframe src={url} title={name} referrerPolicy="no-referrer" />}
        </div>
      )}
    </Loaded>
  )
}

function TextPreview({ content, truncated, tabular }: { content: string; truncated: boolean; tabular: boolean }) {
  const [view, setView] = useState('table')
  const rows = useMemo(() => (tabular ? parseCSV(content, maxRows + 2, truncated) : []), [content, truncated, tabular])
  const asTable = rows.length > 0 && view === 'table'
  const width = Math.max(0, ...rows.map((row) => row.length))
  const cells = (row: string[]) => Array.from({ length: Math.min(width, maxColumns) }, (_, i) => row[i] ?? '')
  const cut = truncated || (asTable && (rows.length > maxRows + 1 || width > maxColumns))
  return (
    <div>
      {(cut || rows.length > 0) && (
        <Group justify="space-between" gap="xs" mb={4}>
          <Text size="xs" c="dimmed">
            {cut && t.tooLong}
          </Text>
          {rows.length > 0 && <SegmentedControl size="xs" aria-label={t.previewAs} value={view} onChange={setView} data={Object.entries(t.views).map(([value, label]) => ({ value, label }))} />}
        </Group>
      )}
      {asTable ? (
        <div className="o-csv" tabIndex={0} role="group" aria-label={t.preview}>
          <Table stickyHeader withColumnBorders fz="xs" data={{ head: cells(rows[0]).map((title, i) => title || t.column(i + 1)), body: rows.slice(1, maxRows + 1).map(cells) }} />
        </div>
      ) : (
        <pre className="o-text" tabIndex={0} aria-label={t.preview}>
          {content}
        </pre>
      )}
    </div>
  )
}
