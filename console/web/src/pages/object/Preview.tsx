import { Text } from '@mantine/core'
import { GetObjectCommand } from '@aws-sdk/client-s3'
import { useQuery } from '@tanstack/react-query'
import t from '#text/object'
import { link } from '../../calls/objects'
import { Loaded } from '../../parts/State'
import { useSession } from '../../shell/session'

type Kind = 'image' | 'video' | 'audio' | 'pdf' | 'text'

const text = 100 << 10 // bytes of a text that are shown
const largest = 64 << 20 // of a picture or document that is fetched without being asked for

const byEnding: Record<string, [Kind, string]> = {
  png: ['image', 'image/png'], jpg: ['image', 'image/jpeg'], jpeg: ['image', 'image/jpeg'], gif: ['image', 'image/gif'], webp: ['image', 'image/webp'],
  avif: ['image', 'image/avif'], svg: ['image', 'image/svg+xml'], mp4: ['video', 'video/mp4'], webm: ['video', 'video/webm'], mov: ['video', 'video/quicktime'],
  mp3: ['audio', 'audio/mpeg'], ogg: ['audio', 'audio/ogg'], wav: ['audio', 'audio/wav'], flac: ['audio', 'audio/flac'], pdf: ['pdf', 'application/pdf'],
}
const texts = /^text\/|[/+](json|xml|yaml|x-yaml|javascript|toml|x-sh|sql|x-ndjson)\b/
const textEndings = /\.(txt|md|log|json|jsonl|ndjson|xml|ya?ml|csv|tsv|toml|ini|conf|cfg|env|sh|py|go|rs|c|h|cpp|java|js|ts|tsx|jsx|css|html?|sql|tf|hcl|diff|patch)$/i

function kindOf(name: string, type: string): [Kind, string] | undefined {
  const known = byEnding[name.split('.').pop()!.toLowerCase()]
  if (known) return known
  if (type.startsWith('image/')) return ['image', type]
  if (type.startsWith('video/')) return ['video', type]
  if (type.startsWith('audio/')) return ['audio', type]
  if (type === 'application/pdf') return ['pdf', type]
  if (texts.test(type) || textEndings.test(name)) return ['text', 'text/plain']
}

/**
 * Shows what an object looks like. The browser fetches it from the origin of S3 or in a sandbox, so it cannot reach the console's session.
 * An HTML page is shown as text.
 */
export function Preview({ bucket, name, size, type }: { bucket: string; name: string; size: number; type: string }) {
  const { s3 } = useSession()
  const [kind, as] = kindOf(name, type) ?? []
  const fits = size > 0 && (kind === 'text' || kind === 'video' || kind === 'audio' || size <= largest)
  const address = useQuery({
    queryKey: ['preview', bucket, name],
    enabled: !!kind && kind !== 'text' && fits,
    staleTime: 30 * 60_000,
    queryFn: () => link(s3, bucket, name, 3600, { as }),
  })
  const content = useQuery({
    queryKey: ['text', bucket, name],
    enabled: kind === 'text' && fits,
    queryFn: async () => (await s3.send(new GetObjectCommand({ Bucket: bucket, Key: name, Range: `bytes=0-${text - 1}` }))).Body!.transformToString(),
  })
  if (!kind || !fits) return null
  if (kind === 'text') {
    return (
      <Loaded of={content}>
        {(shown) => (
          <div>
            {size > text && (
              <Text size="xs" c="dimmed" mb={4}>
                {t.tooLong}
              </Text>
            )}
            <pre className="o-text" tabIndex={0} aria-label={t.preview}>
              {shown}
            </pre>
          </div>
        )}
      </Loaded>
    )
  }
  return (
    <Loaded of={address}>
      {(url) => (
        <div className="o-preview">
          {kind === 'image' && <img src={url} alt={name} />}
          {kind === 'video' && <video src={url} controls preload="metadata" aria-label={name} />}
          {kind === 'audio' && <audio src={url} controls preload="metadata" aria-label={name} />}
          {/* Browsers show no PDF in a frame with the attribute sandbox; the frame is of another origin all the same. */}
          {kind === 'pdf' && <iframe src={url} title={name} referrerPolicy="no-referrer" />}
        </div>
      )}
    </Loaded>
  )
}
