// Takes the pictures of the README and the manual: node screenshots.mjs path/to/ostraka directory.
// It fills a standalone server with six drives, and sends it traffic for MINUTES minutes, so that the
// charts have something to show. It needs Linux, and permission to create a user namespace.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { deflateSync, crc32 } from 'node:zlib'
import { CreateBucketCommand, GetObjectCommand, PutBucketVersioningCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3'
import { keys, openBrowser, signIn, startProcess } from './store.mjs'

const [, , binary, out] = process.argv
const minutes = Number(process.env.MINUTES ?? 5)
const sleep = (ms) => new Promise((f) => setTimeout(f, ms))

// Without an alert target, the Health page asks for one.
const alertTarget = createServer((_, response) => response.end()).listen(0, '127.0.0.1')
await once(alertTarget, 'listening')

// The server runs in a private mount namespace with an empty /mnt, so it neither sees nor changes the
// host's mounts there. Each drive is a tmpfs, which uses memory only for its contents. Loop devices
// would need root, and the server would report that their images share a disk.
const mountDrives = `
  mount -t tmpfs empty /mnt
  for n in 1 2 3 4 5 6; do
    mkdir /mnt/d$n
    mount -t tmpfs -o size=4000000000000 d$n /mnt/d$n
  done
  exec "$@"`
const isolated = ['--map-root-user', '--mount', '--propagation', 'private', 'sh', '-ec', mountDrives, 'sh']
const server = await startProcess('unshare', [...isolated, binary, 'server', '--address', '127.0.0.1:0', '/mnt/d{1...6}'], {
  ...process.env,
  XDG_STATE_HOME: '/mnt',
  OSTRAKA_ROOT_ACCESS_KEY: keys.accessKeyId,
  OSTRAKA_ROOT_SECRET_KEY: keys.secretAccessKey,
  OSTRAKA_ALERT_URL: `http://127.0.0.1:${alertTarget.address().port}/`,
})
const endpoint = server.urls.s3

/** A picture of hills in the evening, as a PNG. */
function hills(width, height, seed) {
  const rows = []
  for (let y = 0; y < height; y++) {
    const row = Buffer.alloc(1 + width * 3)
    for (let x = 0; x < width; x++) {
      let c = [250 - (y * 70) / height, 190 - (y * 90) / height + 20 * Math.sin(seed), 150 + (y * 20) / height]
      for (let k = 0; k < 4; k++) {
        const edge = height * (0.42 + k * 0.14) + Math.sin(x / (60 + 25 * k) + seed * (k + 1)) * 22 + Math.sin(x / 23 + seed + k) * 5
        if (y > edge) c = [150 - k * 34, 96 - k * 20, 104 - k * 18]
      }
      row.set(c, 1 + x * 3)
    }
    rows.push(row)
  }
  const chunk = (type, data) => {
    const body = Buffer.concat([Buffer.from(type), data])
    const [length, sum] = [Buffer.alloc(4), Buffer.alloc(4)]
    length.writeUInt32BE(data.length)
    sum.writeUInt32BE(crc32(body))
    return Buffer.concat([length, body, sum])
  }
  const head = Buffer.alloc(13)
  head.writeUInt32BE(width)
  head.writeUInt32BE(height, 4)
  head.set([8, 2, 0, 0, 0], 8)
  return Buffer.concat([Buffer.from('\x89PNG\r\n\x1a\n', 'latin1'), chunk('IHDR', head), chunk('IDAT', deflateSync(Buffer.concat(rows))), chunk('IEND', Buffer.alloc(0))])
}

const s3 = new S3Client({ endpoint, region: 'us-east-1', credentials: keys, forcePathStyle: true })
const put = (Bucket, Key, Body, more = {}) => s3.send(new PutObjectCommand({ Bucket, Key, Body, ...more }))
for (const Bucket of ['backups', 'builds', 'photos', 'research', 'registry']) {
  await s3.send(new CreateBucketCommand({ Bucket }))
  if (Bucket === 'photos') await s3.send(new PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }))
}
const names = ['Above the fog', 'Evening walk', 'First snow', 'Harbour', 'Lighthouse', 'North ridge', 'Old bridge', 'Pine forest', 'Rooftops', 'The long way down']
for (const [i, n] of names.entries()) {
  await put('photos', `2026/Autumn/${n}.png`, hills(640, 360, i), { ContentType: 'image/png', Metadata: { camera: 'X100V' }, Tagging: 'album=autumn&rating=5' })
}
for (const [bucket, some] of [['backups', 12], ['builds', 30], ['research', 18], ['registry', 24]]) {
  for (let i = 0; i < some; i++) await put(bucket, `2026/${bucket}-${String(i).padStart(3, '0')}.tar`, Buffer.alloc(200_000 + ((i * 7919) % 90) * 10_000, i))
}
const end = Date.now() + minutes * 60_000
for (let n = 0; Date.now() < end; n++) {
  const busy = 3 + Math.round(3 * Math.sin(n / 90)) + (n % 5 ? 0 : 3)
  await Promise.all(
    Array.from({ length: busy }, async (_, i) => {
      const Key = `2026/builds-${String((n * 7 + i) % 30).padStart(3, '0')}.tar`
      if ((n + i) % 3 === 0) await put('builds', `tmp/${(n + i) % 40}`, Buffer.alloc(30_000 + 900 * (n % 70)))
      else await (await s3.send(new GetObjectCommand({ Bucket: 'builds', Key }))).Body.transformToByteArray()
    }),
  )
  await sleep(250)
}

// The dashboard shows the result of this integrity check.
const credentials = ['--access-key', keys.accessKeyId, '--secret-key', keys.secretAccessKey]
await promisify(execFile)(binary, ['admin', 'heal', 'start', '--watch', '--endpoint', endpoint, ...credentials])

const browser = await openBrowser()
const page = await browser.newPage({ viewport: { width: 1280, height: 696 }, reducedMotion: 'reduce' })
await page.goto(server.urls.console)
await signIn(page)
await page.getByRole('link', { name: 'Health', exact: true }).click()
await page.getByText('Requests per second').waitFor()
await page.getByText(/^Verified [\d,]+ metadata records$/).waitFor({ timeout: 120_000 })
await page.getByText('/mnt/d6').waitFor()
await sleep(1500)
mkdirSync(out, { recursive: true })
const shot = (name) => page.screenshot({ path: join(out, name + '.png') })
await shot('console-store')
await page.setViewportSize({ width: 1280, height: 760 })
await page.getByRole('link', { name: 'Buckets', exact: true }).click()
await page.getByRole('link', { name: 'photos' }).click()
await page.getByRole('link', { name: '2026' }).click()
await page.getByRole('link', { name: 'Autumn' }).click()
await page.getByRole('link', { name: 'Evening walk' }).click()
await page.getByText('album = autumn').waitFor()
await sleep(800)
await shot('console-object')
await browser.close()
await server.stop()
alertTarget.close()
