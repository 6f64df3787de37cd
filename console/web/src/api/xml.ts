import type { S3Client } from '@aws-sdk/client-s3'
import { HttpResponse } from '@smithy/protocol-http'

// A key can contain control characters, which XML 1.0 forbids. Listings avoid them with encoding-type=url. Other responses, such as
// those of multipart uploads and errors, repeat the key, and the browser's parser would reject them.

const isAllowed = (code: number) => (code >= 0x20 ? code !== 0xfffe && code !== 0xffff : [0x09, 0x0a, 0x0d].includes(code))

/** Reports whether the SDK can send a key in an XML document. */
export const fitsXML = (key: string) => [...key].every((character) => isAllowed(character.charCodeAt(0)))

/** Replaces references to forbidden characters with U+FFFD. */
export const withoutControls = (xml: string) =>
  xml.replace(/&#x([0-9a-f]{1,2});/gi, (reference, hex: string) => (isAllowed(parseInt(hex, 16)) ? reference : '\ufffd'))

/** The commands whose successful response repeats a key without encoding it. The console does not use these copies of the key. */
const repeatsKey = ['CreateMultipartUploadCommand', 'CompleteMultipartUploadCommand', 'ListPartsCommand', 'ListObjectAnnotationsCommand']

/** Makes a client accept responses that repeat a key with control characters. */
export function tolerateControls(s3: S3Client): S3Client {
  s3.middlewareStack.add(
    (next, { commandName = '' }) =>
      async (args) => {
        const result = await next(args)
        const { response } = result
        if (HttpResponse.isInstance(response) && response.body && (response.statusCode >= 400 || repeatsKey.includes(commandName))) {
          const xml = await new Response(response.body as BodyInit).text()
          response.body = new Blob([withoutControls(xml)]).stream()
        }
        return result
      },
    { step: 'deserialize', priority: 'low' },
  )
  return s3
}
