// Uses a store through a reverse proxy with the AWS SDK for JavaScript. integration/proxysdk_test.go
// runs it as `node test/proxy.mjs ACCESS_KEY SECRET_KEY BUCKET KEYS_AS_JSON UPLOAD_URL DOWNLOAD_URL...`.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import { S3 } from '@aws-sdk/client-s3'

const [accessKeyId, secretAccessKey, Bucket, keys, uploads, ...downloads] = process.argv.slice(2)
const clientOf = (endpoint) =>
  new S3({ endpoint, region: 'us-east-1', forcePathStyle: true, maxAttempts: 1, credentials: { accessKeyId, secretAccessKey } })

const objects = new Map(JSON.parse(keys).map((key) => [key, { Body: Buffer.from(`the key ${key}`) }]))
objects.set('compressed.json', { Body: gzipSync('{"a": 1}'.repeat(1000)), ContentEncoding: 'gzip' })
objects.set('large', { Body: randomBytes(3 << 20) }) // The SDK sends Expect: 100-continue.

const writer = clientOf(uploads)
for (const [Key, object] of objects) {
  await writer.putObject({ Bucket, Key, ...object }).catch((e) => assert.fail(`PUT ${Key}: ${e}`))
}
const listing = await writer.listObjectsV2({ Bucket })
assert.deepEqual(listing.Contents.map((o) => o.Key).sort(), [...objects.keys()].sort())

for (const endpoint of downloads) {
  const reader = clientOf(endpoint)
  for (const [Key, { Body, ContentEncoding }] of objects) {
    const whole = await reader.getObject({ Bucket, Key })
    assert.equal(whole.ContentEncoding, ContentEncoding, `the encoding of ${Key} at ${endpoint}`)
    assert.ok(Body.equals(await whole.Body.transformToByteArray()), `the data of ${Key} at ${endpoint}`)
    const range = await reader.getObject({ Bucket, Key, Range: 'bytes=2-5' })
    assert.ok(Body.subarray(2, 6).equals(await range.Body.transformToByteArray()), `a range of ${Key} at ${endpoint}`)
    assert.equal((await reader.headObject({ Bucket, Key })).ContentLength, Body.length, `the size of ${Key} at ${endpoint}`)
  }
  reader.destroy()
}
writer.destroy()
