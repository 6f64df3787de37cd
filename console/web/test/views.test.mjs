// Browsing a bucket with a strict undo window as of a date: node views.test.mjs path/to/ostraka
// A view exists only 90 seconds after its time, so this script mostly waits.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import * as S3 from '@aws-sdk/client-s3'
import { openConsole } from './harness.mjs'
import { afar, keys, signIn, startStore } from './store.mjs'

const store = await startStore(process.argv[2], { drives: 1 })
const { page, s3, signed, run, usable, atBothWidths, button, heading, announced } = await openConsole(store)

const Bucket = 'strict'
const put = (Key, Body) => s3.send(new S3.PutObjectCommand({ Bucket, Key, Body }))
const remove = (Key) => s3.send(new S3.DeleteObjectCommand({ Bucket, Key }))
const read = async (Key) => (await s3.send(new S3.GetObjectCommand({ Bucket, Key }))).Body.transformToString()
const entries = () => page.locator('.o-entry').allInnerTexts()
const banner = page.getByRole('status', { name: 'Past view' })
const changed = 'a+b %ü'
let time

const browse = (at) => page.goto(`${afar(store.console)}/objects/${Bucket}?asof=${at.toISOString()}`)

async function saved(name) {
  const [download] = await Promise.all([page.waitForEvent('download'), button(`Download ${name}`).click()])
  return readFileSync(await download.path(), 'latin1')
}

await run({
  async 'a time without a view is browsed by its versions'() {
    await s3.send(new S3.CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: true }))
    const response = await signed('POST', '/-/admin/v1/undo-windows/set', {}, JSON.stringify({ bucket: Bucket, days: 7, strict: true }))
    assert.equal(response.status, 200, await response.text())
    for (const key of [changed, 'docs/deleted']) await put(key, 'old content')
    time = new Date(Math.ceil(Date.now() / 1000 + 0.1) * 1000)
    await setTimeout(time - Date.now() + 10)
    for (const key of [changed, 'later/file']) await put(key, 'newer')
    await remove('docs/deleted')

    await page.goto(afar(store.console))
    await signIn(page, keys)
    await heading('Buckets')
    await browse(new Date(time - 3600_000))
    await banner.getByText('Its history is complete from').or(banner.getByText('must be between')).waitFor()
    await page.getByRole('link', { name: 'later' }).waitFor()
  },

  async 'a view shows only the folders of its time'() {
    await setTimeout(+time + 91_000 - Date.now())
    await browse(time)
    await button(`Restore ${changed}`).waitFor()
    assert.deepEqual(await entries(), [changed, 'docs'])
    await atBothWidths(() => usable('a view'))
  },

  async 'a file and a folder are downloaded from a view'() {
    assert.equal(await saved(changed), 'old content')
    assert.match(await saved('docs'), /docs\/deleted.*old content/s)
  },

  async 'a file and a folder are restored from a view'() {
    await button(`Restore ${changed}`).click()
    await announced(`Restored ${changed}`)
    assert.equal(await read(changed), 'old content')

    await button('Restore docs').click()
    await page.getByRole('dialog').locator('dt', { hasText: 'To restore' }).waitFor()
    await button('Start restore').click()
    await page.getByRole('region', { name: 'Point-in-time restore' }).getByText('Finished', { exact: true }).waitFor()
    assert.equal(await read('docs/deleted'), 'old content')
    assert.equal(await read('later/file'), 'newer')
  },
})
