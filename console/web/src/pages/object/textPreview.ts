import { GetObjectCommand, type S3Client } from '@aws-sdk/client-s3'
import t from '#text/object'
import type { Location } from '../../api/copy'
import { Failure } from '../../api/failure'
import { required } from '../../api/required'

const limit = 100 << 10 // the number of bytes of text to show

/** The content encodings that a preview can decode. */
const formats: Partial<Record<string, CompressionFormat>> = { gzip: 'gzip', 'x-gzip': 'gzip', deflate: 'deflate' }

/** Returns the start of a text object. `encoding` is the object's Content-Encoding. */
export async function readText(s3: S3Client, { bucket, key, version }: Location, encoding = '') {
  const format = formats[encoding.toLowerCase()]
  const command = new GetObjectCommand({
    Bucket: bucket,
    Key: key,
    VersionId: version,
    // The extra byte shows whether the text continues. A compressed range cannot be decoded.
    Range: format ? undefined : `bytes=0-${limit}`,
    // To revalidate a cached range, a browser changes the signed Range header.
    ResponseCacheControl: 'no-store',
    ResponseContentEncoding: 'identity',
  })
  const body = required((await s3.send(command)).Body)

  const data = format ? await decompressStart(body.transformToWebStream(), format) : await body.transformToByteArray()
  return { content: decode(data.subarray(0, limit)), truncated: data.length > limit }
}

/** Decompresses a stream until it has more than `limit` bytes, and then cancels it. */
async function decompressStart(stream: ReadableStream, format: CompressionFormat): Promise<Uint8Array> {
  const reader = stream.pipeThrough(new DecompressionStream(format)).getReader()
  const chunks: BlobPart[] = []
  try {
    for (let size = 0; size <= limit; ) {
      const { done, value } = await reader.read()
      if (done) break
      chunks.push(value)
      size += value.length
    }
    await reader.cancel()
  } catch {
    throw new Failure('refused', t.notDecompressed(format))
  }
  return new Uint8Array(await new Blob(chunks).arrayBuffer())
}

/** Decodes UTF-16 if the text has its byte order mark, and otherwise UTF-8. */
function decode(data: Uint8Array): string {
  let encoding = 'utf-8'
  if (data[0] === 0xff && data[1] === 0xfe) encoding = 'utf-16le'
  if (data[0] === 0xfe && data[1] === 0xff) encoding = 'utf-16be'
  return new TextDecoder(encoding).decode(data, { stream: true }) // The last character may be cut.
}
