// A single-page application that uses a store at another origin. integration/webapp_test.go bundles
// it, and serves it with its settings. It posts the result of each step to the page's server.
import { IAM } from '@aws-sdk/client-iam'
import { S3 } from '@aws-sdk/client-s3'
import { STS } from '@aws-sdk/client-sts'

const { endpoint, bucket: Bucket, accessKeyId, secretAccessKey } = await (await fetch('/settings')).json()
const common = { endpoint, region: 'us-east-1', maxAttempts: 1, credentials: { accessKeyId, secretAccessKey } }
const sts = new STS(common)
const role = { RoleArn: 'arn:minio:iam:::role/any', RoleSessionName: 'page' }
const imageURL = `${endpoint}/${Bucket}/logo.svg`
let credentials

const steps = {
  async show() {
    const image = document.body.appendChild(new Image())
    image.src = imageURL
    await image.decode()
    return image.naturalWidth
  },
  async fetch() {
    return (await fetch(imageURL)).status // The browser's cache has the response without CORS headers.
  },
  async 'STS error'() {
    const error = await sts.assumeRoleWithWebIdentity({ ...role, WebIdentityToken: 'expired' }).catch((e) => e)
    return error.$metadata?.httpStatusCode >= 400 ? 'readable' : error
  },
  async IAM() {
    return new IAM(common).listUsers({}).then(() => 'readable', (e) => e.name)
  },
  async credentials() {
    const { Credentials: c } = await sts.assumeRole(role)
    credentials = { accessKeyId: c.AccessKeyId, secretAccessKey: c.SecretAccessKey, sessionToken: c.SessionToken }
    return credentials.sessionToken ? 'temporary' : 'without a token'
  },
  // These are the requests of the SDK's Upload class.
  async upload() {
    const s3 = new S3({ ...common, credentials, forcePathStyle: true })
    const object = { Bucket, Key: 'upload.bin' }
    const { UploadId } = await s3.createMultipartUpload({ ...object, ChecksumAlgorithm: 'CRC32' })
    const Parts = []
    for (const size of [5 << 20, 1000]) {
      const PartNumber = Parts.length + 1
      const { ETag, ChecksumCRC32 } = await s3.uploadPart({ ...object, UploadId, PartNumber, Body: new Uint8Array(size) })
      Parts.push({ PartNumber, ETag, ChecksumCRC32 })
    }
    await s3.completeMultipartUpload({ ...object, UploadId, MultipartUpload: { Parts } })
    return (await s3.headObject(object)).ContentLength
  },
}

for (const [name, step] of Object.entries(steps)) {
  const result = await step().catch((e) => `failed with ${e}`)
  await fetch('/result', { method: 'POST', body: `${name}: ${result}` })
}
