// The console destroys no object by accident, and reports what happened:
// node safety.test.mjs path/to/ostraka [PATTERN]
// Each step checks its result through the S3 API. The steps after the first are independent.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { CreateAccessKeyCommand, CreateUserCommand, PutUserPolicyCommand } from '@aws-sdk/client-iam'
import * as S3 from '@aws-sdk/client-s3'
import { openConsole } from './harness.mjs'
import { afar, signIn, startStore } from './store.mjs'

const store = await startStore(process.argv[2], { drives: 1, standalone: true })
const { page, iam, s3, signed, createVersionedBucket, run, ...helpers } = await openConsole(store)
const { usable, atBothWidths, button, heading, announced, openDialog } = helpers

const dialog = page.getByRole('dialog').last()
const inDialog = (name) => dialog.getByRole('button', { name, exact: true })
const link = (name) => page.getByRole('link', { name, exact: true })
const problems = page.getByRole('region', { name: 'Skipped and failed items' })
const s3Requests = afar(store.s3) + '/**'

const put = (Bucket, Key, Body, more) => s3.send(new S3.PutObjectCommand({ Bucket, Key, Body, ...more }))
const remove = (Bucket, Key) => s3.send(new S3.DeleteObjectCommand({ Bucket, Key }))
const head = (Bucket, Key) => s3.send(new S3.HeadObjectCommand({ Bucket, Key }))
const read = async (Bucket, Key) => (await s3.send(new S3.GetObjectCommand({ Bucket, Key }))).Body.transformToString()
const list = async (Bucket) => (await s3.send(new S3.ListObjectsV2Command({ Bucket }))).Contents?.map((o) => o.Key) ?? []
const history = (Bucket) => s3.send(new S3.ListObjectVersionsCommand({ Bucket }))
const suspend = (Bucket) => s3.send(new S3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Suspended' } }))

let buckets = 0

async function createBucket({ versioned, locked } = {}) {
  const Bucket = `bucket-${++buckets}`
  if (versioned) await createVersionedBucket(Bucket)
  else await s3.send(new S3.CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: locked }))
  return Bucket
}

/** Opens a page without reloading the console, and forgets the earlier notices. */
async function visit(path) {
  await page.evaluate((path) => {
    for (const close of document.querySelectorAll('.o-notices button')) close.click()
    history.pushState(null, '', path)
    dispatchEvent(new Event('ostraka-moved'))
  }, path)
  await page.locator('.o-notices > *').first().waitFor({ state: 'detached' })
  await page.evaluate(() => announcements.clear())
}

async function openVersions(Bucket, key) {
  await visit(`/objects/${Bucket}?key=${key}`)
  await page.getByRole('tab', { name: 'Versions' }).click()
}

async function rename(name, path) {
  await button(`Actions for ${name}`).click()
  await openDialog(page.getByRole('menuitem', { name: 'Rename' }))
  await dialog.getByLabel('New path').fill(path)
  await inDialog('Rename').click()
}

/** Never answers the requests with a method. `reached` resolves when the first one is sent. */
async function stall(method) {
  const { promise, resolve } = withResolvers()
  await page.route(s3Requests, (route) => (route.request().method() === method ? resolve() : route.fallback()))
  return { reached: promise }
}

/** Holds back the requests with a method until `release` is called. `reached` resolves when the first one is sent. */
async function hold(method) {
  const reached = withResolvers()
  const released = withResolvers()
  await page.route(s3Requests, async (route) => {
    if (route.request().method() === method) {
      reached.resolve()
      await released.promise
    }
    await route.fallback()
  })
  return { reached: reached.promise, release: released.resolve }
}

function withResolvers() {
  let resolve
  const promise = new Promise((r) => (resolve = r))
  return { promise, resolve }
}

const uploads = page.getByRole('region', { name: 'Uploads' })
const upload = (name, buffer) => page.locator('input[type=file][multiple]').setInputFiles({ name, mimeType: 'text/plain', buffer })

async function saved(control) {
  const [download] = await Promise.all([page.waitForEvent('download'), control.click()])
  return readFileSync(await download.path())
}

async function createInConsole(name) {
  await openDialog(button('Create bucket'))
  await dialog.getByLabel('Name').fill(name)
  await dialog.getByRole('switch').check()
  await inDialog('Create bucket').click()
}

/** Stores an object as a multipart upload of one part, whose checksum is not of the full object. */
async function putComposite(Bucket, Key, Body) {
  const at = { Bucket, Key, ChecksumAlgorithm: 'SHA256' }
  const { UploadId } = await s3.send(new S3.CreateMultipartUploadCommand(at))
  const { ETag, ChecksumSHA256 } = await s3.send(new S3.UploadPartCommand({ ...at, UploadId, PartNumber: 1, Body }))
  const MultipartUpload = { Parts: [{ PartNumber: 1, ETag, ChecksumSHA256 }] }
  await s3.send(new S3.CompleteMultipartUploadCommand({ Bucket, Key, UploadId, MultipartUpload }))
}

await run({
  async 'creating a bucket never changes an existing one'() {
    const Bucket = await createBucket()
    await page.goto(afar(store.console) + '/buckets')
    await signIn(page)
    await createInConsole(Bucket)
    await dialog.getByText(`Bucket ${Bucket} already exists.`).waitFor()
    assert.equal((await s3.send(new S3.GetBucketVersioningCommand({ Bucket }))).Status, undefined)

    await dialog.getByLabel('Name').fill('new-name')
    await inDialog('Create bucket').click()
    await announced('Created bucket new-name')
    assert.equal((await s3.send(new S3.GetBucketVersioningCommand({ Bucket: 'new-name' }))).Status, 'Enabled')
  },

  async 'a restored version keeps its attributes, and a double click restores once'() {
    const Bucket = await createBucket({ versioned: true })
    await put(Bucket, 'file', 'old', { ServerSideEncryption: 'AES256', StorageClass: 'STANDARD_IA' })
    await put(Bucket, 'file', 'new')
    await openVersions(Bucket, 'file')

    // The second click comes after the first restore has finished, so no busy state can prevent it.
    const restore = page.getByRole('button', { name: /^Restore the version from .*\d:\d\d:\d\d/ })
    await restore.hover()
    await page.mouse.down()
    await page.mouse.up()
    await announced('Restored file')
    await restore.nth(1).and(page.locator(':enabled')).waitFor()
    await restore.first().hover()
    await page.mouse.down({ clickCount: 2 })
    await page.mouse.up({ clickCount: 2 })
    await usable('the versions of an object', '[role=dialog]')
    await restore.first().and(page.locator(':enabled')).waitFor()

    assert.equal((await history(Bucket)).Versions.length, 3)
    const { ServerSideEncryption, StorageClass } = await head(Bucket, 'file')
    assert.deepEqual([await read(Bucket, 'file'), ServerSideEncryption, StorageClass], ['old', 'AES256', 'STANDARD_IA'])
  },

  async 'with versioning suspended, a restore asks, and destroys only the content that it named'() {
    const Bucket = await createBucket({ versioned: true })
    await put(Bucket, 'file', 'old')
    await suspend(Bucket)
    await put(Bucket, 'file', 'current')
    await openVersions(Bucket, 'file')
    const restore = page.getByRole('button', { name: /^Restore the version/ })
    await restore.click()
    await dialog.getByText('permanently destroys the current content').waitFor()
    await usable('a restore that destroys', '[role=dialog] form')
    assert.equal(await read(Bucket, 'file'), 'current')

    await put(Bucket, 'file', 'by another client')
    await inDialog('Restore and destroy').click()
    await dialog.getByText('Another client has changed the object').waitFor()
    assert.equal(await read(Bucket, 'file'), 'by another client')
    await inDialog('Cancel').click()

    await restore.click()
    await inDialog('Restore and destroy').click()
    await announced('Restored file')
    assert.equal(await read(Bucket, 'file'), 'old')
  },

  async 'a version that another client has replaced is not deleted'() {
    const Bucket = await createBucket()
    await suspend(Bucket)
    await put(Bucket, 'file', 'seen')
    await openVersions(Bucket, 'file')
    await page.getByRole('button', { name: /^Permanently delete the version/ }).click()
    await put(Bucket, 'file', 'unseen')
    await inDialog('Delete').click()
    await dialog.getByText('this attempt deleted nothing').waitFor()
    assert.equal(await read(Bucket, 'file'), 'unseen')
    await inDialog('Cancel').click()
  },

  async 'a repeated deletion of the version null spares a new object, and removes a delete marker'() {
    const Bucket = await createBucket()
    await suspend(Bucket)
    await put(Bucket, 'file', 'seen')
    await openVersions(Bucket, 'file')

    let deletions = 0
    await page.route(s3Requests, async (route) => {
      if (route.request().method() !== 'DELETE' || ++deletions > 1) return route.fallback()
      await s3.send(new S3.DeleteObjectCommand({ Bucket, Key: 'file', VersionId: 'null' }))
      await put(Bucket, 'file', 'unseen')
      await route.abort() // The deletion has taken effect, and its response is lost.
    })
    await page.getByRole('button', { name: /^Permanently delete the version/ }).click()
    await inDialog('Delete').click()
    await dialog.getByText('which was not deleted').waitFor()
    assert.equal(await read(Bucket, 'file'), 'unseen')
    await inDialog('Cancel').click()
    await page.unrouteAll()

    await put(Bucket, 'deleted', 'old')
    await remove(Bucket, 'deleted')
    await openVersions(Bucket, 'deleted')
    await openDialog(button('Remove delete marker'))
    await inDialog('Delete').click()
    await page.getByText('Permanently remove this delete marker?').waitFor({ state: 'detached' })
    assert.equal((await history(Bucket)).DeleteMarkers, undefined)
  },

  async 'a bucket that another client has created again is not emptied'() {
    // ListBuckets has whole seconds, so on a fast machine both buckets have the same time there.
    await page.route(
      (url) => url.pathname === '/' && url.searchParams.has('max-buckets'),
      async (route) => {
        const listing = await (await signed('GET', '/', {})).text()
        const body = listing.replaceAll(/<CreationDate>[^<]*/g, '<CreationDate>2026-01-02T03:04:05.000Z')
        await route.fulfill({ headers: { 'Access-Control-Allow-Origin': '*' }, body })
      },
    )
    const Bucket = await createBucket()
    await put(Bucket, 'old', 'old')
    await visit(`/objects/${Bucket}`)
    await button('More actions').click()
    await openDialog(page.getByRole('menuitem', { name: 'Empty bucket' }))
    await dialog.getByRole('textbox').fill(Bucket)
    await dialog.locator('button[type=submit]:enabled').waitFor()

    await remove(Bucket, 'old')
    await s3.send(new S3.DeleteBucketCommand({ Bucket }))
    await s3.send(new S3.CreateBucketCommand({ Bucket }))
    await put(Bucket, 'new', 'new')
    await inDialog('Empty bucket').click()
    await dialog.getByText('created a new one with the same name').waitFor()
    assert.deepEqual(await list(Bucket), ['new'])
    await page.unrouteAll({ behavior: 'wait' })
    await page.keyboard.press('Escape')
    await page.getByRole('dialog').waitFor({ state: 'detached' })
  },

  async 'deleted objects are shown before they are restored, and their history stays'() {
    const Bucket = await createBucket({ versioned: true })
    for (const key of ['twice', 'dir/a', 'dir/b', 'dir/later']) await put(Bucket, key, key)
    for (const key of ['twice', 'twice', 'dir/a', 'dir/b', 'dir/b', 'dir/never written']) await remove(Bucket, key)
    await visit(`/objects/${Bucket}?deleted=1`)
    await button('Restore twice').click()
    await announced('Restored twice')
    assert.equal(await read(Bucket, 'twice'), 'twice')

    await openDialog(button('Restore deleted objects'))
    await dialog.getByText('2 objects, 10 B', { exact: true }).waitFor()
    assert.deepEqual(await dialog.getByRole('listitem').allInnerTexts(), ['dir/a', 'dir/b'])
    await usable('the preview of a restore', '[role=dialog]')
    await remove(Bucket, 'dir/later')
    await inDialog('Restore').click()
    await problems.getByText('deleted after the preview').waitFor()
    await inDialog('Done').click()
    assert.deepEqual(await list(Bucket), ['dir/a', 'dir/b', 'twice'])
    assert.equal((await history(Bucket)).DeleteMarkers.length, 7)
  },

  async 'restoring a folder destroys no version that was written without versioning'() {
    const Bucket = await createBucket()
    await put(Bucket, 'file', 'unversioned')
    await s3.send(new S3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }))
    await put(Bucket, 'file', 'versioned')
    await remove(Bucket, 'file')
    await suspend(Bucket)
    await visit(`/objects/${Bucket}?deleted=1`)
    await openDialog(button('Restore deleted objects'))
    await inDialog('Restore').click()
    await problems.getByText('destroys one of its older versions').waitFor()
    await inDialog('Done').click()
    assert.deepEqual((await history(Bucket)).Versions.map((v) => v.Size), [9, 11])
  },

  async 'one file is restored as of a date'() {
    const Bucket = await createBucket({ versioned: true })
    for (const key of ['one', 'other']) await put(Bucket, key, 'old', { StorageClass: 'STANDARD_IA' })
    const time = Math.max(...(await history(Bucket)).Versions.map((v) => +v.LastModified)) + 1
    await page.waitForFunction((t) => Date.now() > t + 1000, time)
    for (const key of ['one', 'other']) await put(Bucket, key, 'new')
    await visit(`/objects/${Bucket}?asof=${new Date(time + 999).toISOString()}`)
    await button('Restore one').click()
    await announced('Restored one')
    await usable('a file that was restored as of a date')
    assert.deepEqual([await read(Bucket, 'one'), await read(Bucket, 'other')], ['old', 'new'])
    assert.equal((await head(Bucket, 'one')).StorageClass, 'STANDARD_IA')
  },

  async 'removing a tag keeps the tags of other clients'() {
    const [Bucket, Key] = [await createBucket(), 'file']
    await put(Bucket, Key, 'abc', { Tagging: 'mine=1' })
    await visit(`/objects/${Bucket}?key=${Key}`)
    await button('Remove tag mine').waitFor()
    const theirs = { Key: 'theirs', Value: '2' }
    await s3.send(new S3.PutObjectTaggingCommand({ Bucket, Key, Tagging: { TagSet: [{ Key: 'mine', Value: '1' }, theirs] } }))
    await button('Remove tag mine').click()
    await announced('Tags saved')
    assert.deepEqual((await s3.send(new S3.GetObjectTaggingCommand({ Bucket, Key }))).TagSet, [theirs])

    await button('Add tag').click()
    await dialog.getByPlaceholder('Key').fill(' typed ')
    await inDialog('Save').click()
    await button('Remove tag typed').waitFor()
    const { TagSet } = await s3.send(new S3.GetObjectTaggingCommand({ Bucket, Key }))
    assert.deepEqual(TagSet.map((tag) => tag.Key).sort(), ['theirs', 'typed'])
  },

  async 'a deletion says whether it is permanent, also if versioning changes'() {
    const Bucket = await createBucket({ versioned: true })
    await put(Bucket, 'file', 'abc')
    await visit(`/objects/${Bucket}?key=file`)
    await button('Delete').click()
    await dialog.getByText('you can restore deleted objects').waitFor()
    await suspend(Bucket)
    await inDialog('Delete').click()
    await dialog.getByText('so the deletion stopped').waitFor()
    await dialog.getByText('will be permanently deleted').waitFor()
    assert.deepEqual(await list(Bucket), ['file'])

    await inDialog('Delete').click()
    await dialog.waitFor({ state: 'detached' })
    assert.deepEqual(await list(Bucket), [])
  },

  async 'the details panel says that a deletion without versioning is permanent'() {
    const Bucket = await createBucket()
    await put(Bucket, 'file', 'abc')
    await visit(`/objects/${Bucket}?key=file`)
    await button('Delete').click()
    await dialog.getByText('Versioning is not enabled, so the objects will be permanently deleted.').waitFor()
    assert.deepEqual(await list(Bucket), ['file'])

    await inDialog('Delete').click()
    await dialog.waitFor({ state: 'detached' })
    assert.deepEqual(await list(Bucket), [])
  },

  async 'a deletion skips the objects that another client has replaced'() {
    const Bucket = await createBucket()
    const replaced = ['dir/control \u0001', 'dir/replaced', 'row']
    for (const key of [...replaced, 'dir/unchanged', 'dir/vanishes']) await put(Bucket, key, 'abc', { ServerSideEncryption: 'AES256' })
    await visit(`/objects/${Bucket}`)
    await page.getByLabel('Select all listed items').check()
    await openDialog(button('Delete 2 selected'))
    await dialog.getByText('5 objects, 15 B', { exact: true }).waitFor()
    for (const key of replaced) await put(Bucket, key, 'newer')
    await remove(Bucket, 'dir/vanishes')
    await inDialog('Delete').click()
    await problems.getByText('Another client has replaced the object').waitFor()
    await dialog.getByText('Deleted 1 object. 3 skipped.').waitFor()
    await inDialog('Done').click()
    for (const key of replaced) assert.equal(await read(Bucket, key), 'newer')
    await assert.rejects(read(Bucket, 'dir/unchanged'), { name: 'NoSuchKey' })
  },

  async 'a retention in compliance mode asks first'() {
    const Bucket = await createBucket({ locked: true })
    await put(Bucket, 'file', 'abc')
    await visit(`/objects/${Bucket}?key=file`)
    await button('Set retention').click()
    await page.getByLabel('Retain through').fill(new Date(Date.now() + 2 * 86_400_000).toISOString().slice(0, 10))
    await page.getByRole('combobox', { name: 'Retention mode' }).click()
    await page.getByRole('option', { name: 'Compliance' }).click()
    await button('Set retention').click()
    await dialog.getByText('This action cannot be undone.').waitFor()
    assert.equal((await head(Bucket, 'file')).ObjectLockMode, undefined)

    await inDialog('Set retention').click()
    await announced('Retention saved')
    assert.equal((await head(Bucket, 'file')).ObjectLockMode, 'COMPLIANCE')
  },

  async 'Back and a reload ask before they interrupt a move, and the next move finishes'() {
    const Bucket = await createBucket()
    await put(Bucket, 'from/file', 'abc', { Tagging: 'a=b', Metadata: { by: 'ann' } })
    await visit(`/objects/${Bucket}?at=from/`)
    await link(Bucket).click()
    const { reached } = await stall('DELETE')
    await rename('from', 'to')
    await reached
    await page.goBack()
    await heading('Stop the running task?')
    await button('Stay on page').click()

    const asked = []
    page.once('dialog', (question) => (asked.push(question.type()), question.accept()))
    await page.reload()
    await page.unrouteAll({ behavior: 'ignoreErrors' })
    assert.deepEqual(asked, ['beforeunload'])
    assert.deepEqual(await list(Bucket), ['from/file', 'to/file'])

    await rename('from', 'to')
    await announced('Renamed 1 object')
    assert.deepEqual(await list(Bucket), ['to/file'])
  },

  async 'a move keeps both objects unless the destination is proven to be a copy'() {
    const Bucket = await createBucket()
    const pair = async (name, source, copy) => {
      await put(Bucket, `from/${name}`, 'abc', source)
      await put(Bucket, `to/${name}`, 'abc', copy)
    }
    await pair('content', {}, { Body: 'abd' })
    await pair('metadata', { Metadata: { by: 'ann' } }, { Metadata: { by: 'bob' } })
    await pair('tags', { Tagging: 'a=b' }, {})
    await pair('encryption', { ServerSideEncryption: 'AES256' }, {})
    await pair('annotation')
    await s3.send(new S3.PutObjectAnnotationCommand({ Bucket, Key: 'from/annotation', AnnotationName: 'note', AnnotationPayload: 'text' }))
    for (const [key, body] of [['from/bytes', 'abc'], ['to/bytes', 'abd'], ['from/equal', 'abc'], ['to/equal', 'abc']]) {
      await putComposite(Bucket, key, body)
    }

    await visit(`/objects/${Bucket}`)
    await rename('from', 'to')
    await inDialog('Done').waitFor()
    await dialog.getByText('Renamed 1 object. 6 skipped.').waitFor()
    await problems.getByText('or annotations, so both objects were kept').waitFor()
    await inDialog('Done').click()
    const kept = ['annotation', 'bytes', 'content', 'encryption', 'metadata', 'tags'].map((name) => `from/${name}`)
    assert.deepEqual((await list(Bucket)).filter((key) => key.startsWith('from/')), kept)
    assert.deepEqual([await read(Bucket, 'to/bytes'), await read(Bucket, 'to/equal')], ['abd', 'abc'])
  },

  async 'with versioning suspended, a move destroys no previous version'() {
    const Bucket = await createBucket()
    for (const key of ['from/source', 'to/destination']) await put(Bucket, key, 'unversioned')
    await s3.send(new S3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }))
    for (const key of ['from/source', 'from/destination', 'from/plain']) await put(Bucket, key, 'versioned')
    await remove(Bucket, 'to/destination')
    await suspend(Bucket)

    await visit(`/objects/${Bucket}`)
    await rename('from', 'to')
    await problems.getByText('would destroy one of its previous versions').waitFor()
    await problems.getByText('would destroy a previous version there').waitFor()
    await inDialog('Done').click()
    assert.deepEqual(await list(Bucket), ['from/destination', 'from/source', 'to/plain'])
    for (const Key of ['from/source', 'to/destination']) {
      const { Body } = await s3.send(new S3.GetObjectCommand({ Bucket, Key, VersionId: 'null' }))
      assert.equal(await Body.transformToString(), 'unversioned')
    }
  },

  async 'signing out asks before it stops an upload'() {
    const Bucket = await createBucket()
    await visit(`/objects/${Bucket}`)
    await page.getByText('No objects').waitFor()
    const held = withResolvers()
    await page.route(s3Requests, async (route) => {
      if (route.request().method() === 'PUT') await held.promise
      await route.fallback()
    })
    await page.locator('input[type=file][multiple]').setInputFiles({ name: 'file', mimeType: 'text/plain', buffer: Buffer.from('abc') })
    await page.getByText('Uploading: 0 of 1').waitFor()
    await button('Sign out').click()
    await dialog.getByText('Stop the running task?').waitFor()
    await inDialog('Stay on page').click()
    held.resolve()
    await page.getByText('Upload complete').waitFor()
    await page.unrouteAll({ behavior: 'wait' })
    assert.equal(await read(Bucket, 'file'), 'abc')
    await page.getByRole('region', { name: 'Uploads' }).getByRole('button', { name: 'Close' }).click()
  },

  async 'the whole folder can be selected, including the rows that are not loaded'() {
    const Bucket = await createBucket()
    const names = ['dir/a', 'dir/b', 'dir/c', 'dir/sub/d']
    for (const key of [...names, 'dir2/kept']) await put(Bucket, key, key)

    // The folder's first page has two rows, and the next one never arrives.
    await page.route(/delimiter=.*list-type=2/, async (route) => {
      const url = new URL(route.request().url())
      if (url.searchParams.has('continuation-token')) return
      const response = await signed('GET', url.pathname, { ...Object.fromEntries(url.searchParams), 'max-keys': '2' })
      await route.fulfill({ headers: { 'Access-Control-Allow-Origin': '*' }, body: await response.text() })
    })
    const zipped = async (name) => {
      const zip = await saved(button(name))
      return [...names, 'kept'].filter((key) => zip.includes(key))
    }

    await visit(`/objects/${Bucket}?at=dir/`)
    await page.getByLabel('Select all listed items').check()
    await page.getByText('2 selected. More items are not loaded.').waitFor()
    await atBothWidths(() => usable('a selection of the loaded rows'))
    assert.deepEqual(await zipped('Download 2 selected'), ['dir/a', 'dir/b'])
    assert.deepEqual(await zipped('Download as ZIP'), names)

    await button('Select the whole folder').click()
    await page.getByText('The whole folder is selected.').waitFor()
    assert.deepEqual(await zipped('Download the whole folder'), names)
    await openDialog(button('Delete the whole folder'))
    await inDialog('Delete').click()
    await announced('Deleted 4 objects')
    await page.unrouteAll({ behavior: 'ignoreErrors' })
    assert.deepEqual(await list(Bucket), ['dir2/kept'])
  },

  async 'Escape answers the question about a running task, and does not cancel the task'() {
    const Bucket = await createBucket()
    for (const name of 'abcdef') await put(Bucket, `from/${name}`, name)
    await visit(`/objects/${Bucket}?at=from/`)
    await link(Bucket).click()
    const { reached, release } = await hold('DELETE')
    await rename('from', 'to')
    await reached
    await page.goBack()
    await heading('Stop the running task?')
    await page.keyboard.press('Escape')
    await button('Stay on page').waitFor({ state: 'detached' })
    release()
    await announced('Renamed 6 objects')
    await page.unrouteAll({ behavior: 'wait' })
    assert.deepEqual(await list(Bucket), [...'abcdef'].map((name) => `to/${name}`))
  },

  async 'with versioning suspended, an upload or a deletion destroys no previous version'() {
    const Bucket = await createBucket()
    const enable = () => s3.send(new S3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }))
    for (const key of ['deleted', 'replaced']) await put(Bucket, key, 'unversioned')
    await enable()
    await remove(Bucket, 'deleted')
    for (const key of ['replaced', 'plain']) await put(Bucket, key, 'versioned')
    await suspend(Bucket)

    await visit(`/objects/${Bucket}`)
    await link('plain').waitFor()
    await page.getByLabel('Select all listed items').check()
    await openDialog(button('Delete 2 selected'))
    await inDialog('Delete').click()
    await problems.getByText('would destroy a previous version').waitFor()
    await inDialog('Done').click()
    assert.deepEqual(await list(Bucket), ['replaced'])

    await upload('deleted', Buffer.from('uploaded'))
    await uploads.getByText('would destroy a previous version').waitFor()

    // Versioning is suspended again while the upload waits for its second attempt.
    await enable()
    const isUpload = (request) => request.method() === 'PUT' && request.url().includes('/deleted')
    await page.route('**/*', (route) => (isUpload(route.request()) ? suspend(Bucket).then(() => route.abort()) : route.fallback()))
    // The list shows the first error for a moment longer, so only the second attempt's check proves that it has run.
    const checkedAgain = page.waitForEvent('requestfailed', isUpload).then(() => page.waitForResponse((r) => r.url().includes('?versioning')))
    await Promise.all([checkedAgain, button('Retry uploading deleted').click()])
    await page.unrouteAll({ behavior: 'wait' })
    await uploads.getByText('would destroy a previous version').waitFor()

    await enable()
    await button('Retry uploading deleted').click()
    await uploads.getByText('Upload complete').waitFor()
    await uploads.getByRole('button', { name: 'Close' }).click()
    assert.equal(await read(Bucket, 'deleted'), 'uploaded')
    await uploads.waitFor({ state: 'detached' })
    assert.equal(await page.getByText('The upload of deleted was canceled').count(), 0)
    for (const Key of ['deleted', 'replaced']) {
      const { Body } = await s3.send(new S3.GetObjectCommand({ Bucket, Key, VersionId: 'null' }))
      assert.equal(await Body.transformToString(), 'unversioned')
    }
  },

  async 'an upload neither continues nor aborts the upload of another client'() {
    const Bucket = await createBucket()
    const at = { Bucket, Key: 'large', ChecksumAlgorithm: 'CRC32' }
    const others = []
    for (const PartNumber of [1, 3]) {
      const { UploadId } = await s3.send(new S3.CreateMultipartUploadCommand({ ...at, ChecksumType: 'FULL_OBJECT', Metadata: { by: 'ann' } }))
      const { ETag } = await s3.send(new S3.UploadPartCommand({ ...at, UploadId, PartNumber, Body: 'theirs' }))
      others.push({ UploadId, ETag })
    }

    await visit(`/objects/${Bucket}`)
    await page.getByText('No objects').waitFor()
    await page.locator('input[type=file][multiple]').evaluate((input) => {
      const selection = new DataTransfer()
      selection.items.add(new File([new Uint8Array(17 << 20)], 'large'))
      input.files = selection.files
      input.dispatchEvent(new Event('change', { bubbles: true }))
    })
    await uploads.getByText('Upload complete').waitFor()
    await uploads.getByRole('button', { name: 'Close' }).click()
    assert.deepEqual((await head(Bucket, 'large')).Metadata, {})
    for (const { UploadId, ETag } of others) {
      const { Parts } = await s3.send(new S3.ListPartsCommand({ Bucket, Key: 'large', UploadId }))
      assert.deepEqual(Parts.map((part) => part.ETag), [ETag])
    }
  },

  async 'a move keeps a source whose tags or annotations change during the copy'() {
    const Bucket = await createBucket()
    const changes = {
      annotated: (at) => s3.send(new S3.PutObjectAnnotationCommand({ ...at, AnnotationName: 'note', AnnotationPayload: 'text' })),
      tagged: (at) => s3.send(new S3.PutObjectTaggingCommand({ ...at, Tagging: { TagSet: [{ Key: 'a', Value: 'b' }] } })),
    }
    for (const name of ['annotated', 'tagged', 'unchanged']) await put(Bucket, `from/${name}`, name)
    await visit(`/objects/${Bucket}`)
    await page.route(/x-id=CopyObject/, async (route) => {
      const url = new URL(route.request().url())
      const headers = { ...route.request().headers(), host: url.host }
      const response = await route.fetch({ url: store.s3 + url.pathname + url.search, headers })
      const name = url.pathname.split('/').pop()
      await changes[name]?.({ Bucket, Key: `from/${name}` })
      await route.fulfill({ response })
    })
    await rename('from', 'to')
    await problems.getByText('changed after it was copied').waitFor()
    await inDialog('Done').click()
    await page.unrouteAll({ behavior: 'wait' })
    assert.deepEqual(await list(Bucket), ['from/annotated', 'from/tagged', 'to/annotated', 'to/tagged', 'to/unchanged'])
  },

  async 'an object that is already deleted is not reported as replaced'() {
    const Bucket = await createBucket({ versioned: true })
    await put(Bucket, 'file', 'abc')
    await visit(`/objects/${Bucket}`)
    await link('file').waitFor()
    await page.getByLabel('Select all listed items').check()
    await openDialog(button('Delete 1 selected'))
    await remove(Bucket, 'file')
    await inDialog('Delete').click()
    await announced('Deleted 1 object')
    assert.equal((await history(Bucket)).DeleteMarkers.length, 1)
  },

  async 'a very large deletion skips the objects that were added after the count'() {
    const Bucket = await createBucket()
    await put(Bucket, 'dir/old', 'abc')
    const [{ ETag, LastModified }] = (await history(Bucket)).Versions
    await visit(`/objects/${Bucket}`)

    // The count gets this listing, and the deletion gets the real one.
    const old = `<Contents><Key>dir/old</Key><ETag>${ETag}</ETag><LastModified>${LastModified.toISOString()}</LastModified></Contents>`
    const body = `<ListBucketResult>${'<Contents><Key>k</Key></Contents>'.repeat(100_000)}${old}</ListBucketResult>`
    await page.route(/list-type=2.*prefix=dir/, (route) => route.fulfill({ headers: { 'Access-Control-Allow-Origin': '*' }, body }), { times: 1 })
    await button('Actions for dir').click()
    await openDialog(page.getByRole('menuitem', { name: 'Delete' }))
    await dialog.getByText('100,001 objects, 0 B', { exact: true }).waitFor()
    await put(Bucket, 'dir/new', 'abc')
    await dialog.getByLabel('To confirm').fill('dir')
    await inDialog('Delete').click()
    await problems.getByText('added after the count').waitFor()
    await inDialog('Done').click()
    assert.deepEqual(await list(Bucket), ['dir/new'])
  },

  async 'a preview shows the current content'() {
    const Bucket = await createBucket()
    const picture = (width) => `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="10"/>`
    for (const width of [10, 20]) {
      await put(Bucket, 'picture.svg', picture(width), { CacheControl: 'max-age=3600' })
      await visit(`/objects/${Bucket}?key=picture.svg`)
      await page.waitForFunction(() => document.querySelector('.o-preview img')?.naturalWidth > 0)
      assert.equal(await page.locator('.o-preview img').evaluate((image) => image.naturalWidth), width)
      await inDialog('Close').click()
      await dialog.waitFor({ state: 'detached' })
    }
  },

  async 'text is decoded by its Content-Encoding and byte order mark, and downloaded as stored'() {
    const Bucket = await createBucket()
    const compressed = gzipSync('line\n'.repeat(100_000))
    await put(Bucket, 'log.gz', compressed, { ContentType: 'text/plain', ContentEncoding: 'gzip' })
    await put(Bucket, 'utf16.txt', Buffer.from('\ufeffcafé', 'utf16le'))
    await put(Bucket, 'utf16be.txt', Buffer.from('\ufeffnaïve', 'utf16le').swap16())
    await put(Bucket, 'latin1.txt', Buffer.from('café!', 'latin1'))
    for (const [key, text] of [['utf16.txt', 'café'], ['utf16be.txt', 'naïve'], ['latin1.txt', 'caf\ufffd!'], ['log.gz', 'line line']]) {
      await visit(`/objects/${Bucket}?key=${key}`)
      await page.locator('pre', { hasText: text }).waitFor()
    }
    await page.getByText('only the start of this file').waitFor()
    assert.deepEqual(await saved(inDialog('Download')), compressed)

    await visit(`/objects/${Bucket}?key=missing`)
    await dialog.getByText('The object or bucket does not exist.', { exact: true }).waitFor()
  },

  async 'typed names and paths mean what they seem to'() {
    const Bucket = await createBucket()
    await put(Bucket, 'dir/2026/report', 'abc')
    await visit(`/objects/${Bucket}?at=dir/2026/`)
    await rename('report', 'summary ')
    await announced('Renamed 1 object')
    assert.deepEqual(await list(Bucket), ['dir/2026/summary'])

    await button('Upload').click()
    await openDialog(page.getByRole('menuitem', { name: 'New folder' }))
    await dialog.getByLabel('Name').fill('..')
    assert.ok(await inDialog('Open folder').isDisabled())
    await inDialog('Cancel').click()

    await link(Bucket).click()
    await heading(Bucket)
    const field = page.getByLabel(/Filter objects by prefix/)
    await field.fill('2026/sum')
    await field.press('Enter')
    await page.getByText('1 match among').waitFor()
    await field.fill('dir/2026/summary')
    await field.press('Enter')
    await dialog.getByText(`s3://${Bucket}/dir/2026/summary`).waitFor()
  },

  async 'a user who cannot read the versioning status destroys no previous version'() {
    const Bucket = await createBucket()
    await put(Bucket, 'key', 'unversioned')
    await s3.send(new S3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }))
    await remove(Bucket, 'key')
    await suspend(Bucket)

    const UserName = 'writer'
    const Statement = [{ Effect: 'Allow', Action: ['s3:ListBucket', 's3:ListBucketVersions', 's3:GetObject', 's3:PutObject'], Resource: '*' }]
    await iam.send(new CreateUserCommand({ UserName }))
    await iam.send(new PutUserPolicyCommand({ UserName, PolicyName: 'test', PolicyDocument: JSON.stringify({ Version: '2012-10-17', Statement }) }))
    const { AccessKey } = await iam.send(new CreateAccessKeyCommand({ UserName }))
    await visit('/buckets')
    await button('Sign out').click()
    await signIn(page, { accessKeyId: AccessKey.AccessKeyId, secretAccessKey: AccessKey.SecretAccessKey })
    await button('Sign out').waitFor()

    await visit(`/objects/${Bucket}`)
    await upload('key', Buffer.from('uploaded'))
    await uploads.getByText('would destroy a previous version').waitFor()
    const { Body } = await s3.send(new S3.GetObjectCommand({ Bucket, Key: 'key', VersionId: 'null' }))
    assert.equal(await Body.transformToString(), 'unversioned')
    await uploads.getByRole('button', { name: 'Close' }).click()
  },

  async 'a user who may only create buckets gets no half-configured bucket'() {
    const UserName = 'creator'
    const Statement = [{ Effect: 'Allow', Action: 's3:CreateBucket', Resource: '*' }]
    await iam.send(new CreateUserCommand({ UserName }))
    await iam.send(new PutUserPolicyCommand({ UserName, PolicyName: 'test', PolicyDocument: JSON.stringify({ Version: '2012-10-17', Statement }) }))
    const { AccessKey } = await iam.send(new CreateAccessKeyCommand({ UserName }))
    const existing = await createBucket()
    await visit('/buckets')
    await button('Sign out').click()
    await signIn(page, { accessKeyId: AccessKey.AccessKeyId, secretAccessKey: AccessKey.SecretAccessKey })

    await createInConsole(existing)
    await dialog.getByText('already exists').waitFor()
    await dialog.getByLabel('Name').fill('limited')
    await inDialog('Create bucket').click()
    await dialog.getByText('permission to enable versioning').waitFor()
    await assert.rejects(s3.send(new S3.HeadBucketCommand({ Bucket: 'limited' })), { name: 'NotFound' })

    await dialog.getByRole('switch').uncheck()
    await inDialog('Create bucket').click()
    await announced('Created bucket limited')
    await s3.send(new S3.HeadBucketCommand({ Bucket: 'limited' }))
  },
})
