// Takes the pictures of the README: node screenshots.mjs path/to/ostraka directory. It fills a cluster of five nodes on addresses of the loopback
// interface, and gives it some minutes of traffic, so that the charts have something to show.
// The pictures show the usage of the temporary directory's file system. If that is nearly full, set TMPDIR to another one, such as /dev/shm.
import { execFile, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { deflateSync, crc32 } from 'node:zlib'
import { CreateBucketCommand, GetObjectCommand, PutBucketVersioningCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3'
import { keys, openBrowser, signIn } from './store.mjs'

const [, , binary, out] = process.argv
const minutes = Number(process.env.MINUTES ?? 5)
const dir = mkdtempSync(join(tmpdir(), 'ostraka-pictures-'))
const env = { ...process.env, OSTRAKA_ROOT_ACCESS_KEY: keys.accessKeyId, OSTRAKA_ROOT_SECRET_KEY: keys.secretAccessKey }
const address = (i) => `127.0.3.${i}`
const sleep = (ms) => new Promise((f) => setTimeout(f, ms))
const children = []
process.on('exit', () => {
  for (const c of children) c.kill()
  rmSync(dir, { recursive: true, force: true })
})

for (const [i, zone] of ['north', 'north', 'east', 'east', 'west'].entries()) {
  const n = i + 1
  const drives = [1, 2, 3].map((d) => join(dir, `node${n}`, 'd' + d))
  drives.forEach((d) => mkdirSync(d, { recursive: true }))
  const args = ['server', '--address', address(n) + ':9000', '--node-address', address(n) + ':7000', '--name', 'node' + n, '--zone', zone, '--cluster-secret-file', join(dir, 'secret')]
  args.push(...(n === 1 ? ['--expect', '5', '--profile', '4+2'] : ['--join', address(1) + ':7000']), ...drives)
  children.push(spawn(binary, args, { env, stdio: 'ignore' }))
  await sleep(n === 1 ? 3000 : 300)
}
const endpoint = `http://${address(1)}:9000`
const ready = async () => (await fetch(endpoint + '/-/ready?writes').catch(() => ({}))).ok
for (let i = 0; i < 240 && !(await ready()); i++) await sleep(500)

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
const page = await browser.newPage({ viewport: { width: 1280, height: 1240 }, reducedMotion: 'reduce' })
await page.goto(endpoint)
await signIn(page)
await page.getByRole('link', { name: 'Health', exact: true }).click()
await page.getByText('Requests per second').waitFor()
await page.getByText(/^Verified [\d,]+ metadata records$/).waitFor({ timeout: 120_000 })
await page.getByText('Safe to stop', { exact: true }).nth(4).waitFor({ timeout: 120_000 })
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
for (const c of children) {
  c.kill()
  if (c.exitCode === null) await new Promise((f) => c.on('exit', f))
}
