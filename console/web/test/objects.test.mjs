// The console's tasks on many objects, at desktop and phone width: node objects.test.mjs path/to/ostraka [PATTERN]
// With a pattern, only the first step and the steps whose names match are run. The other steps do not depend on each other.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { CreateAccessKeyCommand, CreateUserCommand, GetUserPolicyCommand, PutUserPolicyCommand } from '@aws-sdk/client-iam'
import * as S3 from '@aws-sdk/client-s3'
import { openConsole } from './harness.mjs'
import { afar, keys, signIn, startStore } from './store.mjs'

const store = await startStore(process.argv[2], { drives: 1 })
const { page, iam, s3, createVersionedBucket, run, ...helpers } = await openConsole(store, { phoneWidth: 390 })
const { usable, atBothWidths, splitPages, button, heading, announced, openDialog } = helpers

/** A name with HTML and control characters. XML 1.0 cannot contain U+0001. */
const hostile = '<img src=x onerror=alert(1)>&amp;\u0001\t+%'
page.on('dialog', (alert) => (alert.type() === 'beforeunload' ? alert.accept() : assert.fail(`a name ran as a script: ${alert.message()}`)))

const dialog = page.getByRole('dialog')
const inDialog = (name) => dialog.getByRole('button', { name, exact: true })
const menuItem = (name) => page.getByRole('menuitem', { name, exact: true })
const checkbox = (name) => page.getByRole('checkbox', { name: `Select ${name}`, exact: true })
const row = (name) => page.getByRole('row').filter({ has: page.getByRole('link', { name }) })
const problems = dialog.getByRole('region', { name: 'Skipped and failed items' })
const canceled = 'You canceled the operation, so it may be incomplete.'
const part = 16 << 20 // the size of the console's upload parts

/** Opens a page without reloading the console, which would take much longer. */
const visit = (path) =>
  page.evaluate((path) => {
    history.pushState(null, '', path)
    dispatchEvent(new Event('ostraka-moved'))
  }, path)

/** Opens a bucket's top level, and waits for its listing. */
async function openBucket(Bucket) {
  await visit(`/objects/${Bucket}`)
  await page.getByRole('grid', { name: `Contents of ${Bucket}` }).or(page.getByText('No objects')).waitFor()
  await heading(Bucket)
}

/** Opens the list of buckets, and reloads it. The heading comes first, because the previous page can also have a Refresh button. */
async function openBuckets() {
  await visit('/buckets')
  await heading('Buckets')
  await button('Refresh').click()
}

async function chooseFromMenu(opener, item) {
  await button(opener).click()
  await openDialog(menuItem(item))
}

/** Waits until the dialog has closed, and dismisses the notices, which can cover buttons on a phone. */
async function closed() {
  await dialog.waitFor({ state: 'detached' })
  await page.evaluate(() => document.querySelectorAll('.o-notices button').forEach((close) => close.click()))
}

/** Waits for a notice and for the dialog to close. It then forgets the notices, because the next width shows the same ones. */
async function finished(notice) {
  await announced(notice)
  await closed()
  await page.locator('.o-notices > *').first().waitFor({ state: 'detached' })
  await page.evaluate(() => announcements.clear())
}

async function check(what, within) {
  assert.equal(await page.locator('img[src=x]').count(), 0, 'a name was inserted as HTML')
  await usable(what, within)
}

/** Holds back the matching requests until the returned `release` is called. `reached` resolves when `count` of them are waiting. */
async function hold(matches, count = 1) {
  let release, arrive
  const released = new Promise((resolve) => (release = resolve))
  const reached = new Promise((resolve) => (arrive = resolve))
  await page.route(afar(store.s3) + '/**', async (route) => {
    if (matches(route.request())) {
      if (--count === 0) arrive()
      await released
    }
    await route.fallback()
  })
  return { reached, release }
}

const unroute = () => page.unrouteAll({ behavior: 'ignoreErrors' })

function admin(...args) {
  const credentials = ['--endpoint', store.s3, '--access-key', keys.accessKeyId, '--secret-key', keys.secretAccessKey]
  return promisify(execFile)(process.argv[2], ['admin', ...args, ...credentials])
}

let buckets = 0

/** Creates a bucket with the given objects, whose contents are three bytes, and returns its name. */
async function createBucket(objects = [], { versioned, locked } = {}) {
  const Bucket = `bucket-${++buckets}`
  if (versioned) await createVersionedBucket(Bucket)
  else await s3.send(new S3.CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: locked }))
  await Promise.all(objects.map((Key) => put(Bucket, Key)))
  return Bucket
}

const put = (Bucket, Key, Body = 'abc', more = {}) => s3.send(new S3.PutObjectCommand({ Bucket, Key, Body, ...more }))
const read = async (Bucket, Key) => (await s3.send(new S3.GetObjectCommand({ Bucket, Key }))).Body.transformToString()
const numbered = (prefix, n) => Array.from({ length: n }, (_, i) => prefix + String(i).padStart(3, '0'))
const keysOf = (items = []) => items.map(({ Key }) => decodeURIComponent(Key.replaceAll('+', ' ')))
const EncodingType = 'url'
const list = async (Bucket, Prefix) => keysOf((await s3.send(new S3.ListObjectsV2Command({ Bucket, Prefix, EncodingType }))).Contents)
const listUploads = async (Bucket) => keysOf((await s3.send(new S3.ListMultipartUploadsCommand({ Bucket, EncodingType }))).Uploads)

async function startUpload(Bucket, Key, size) {
  const { UploadId } = await s3.send(new S3.CreateMultipartUploadCommand({ Bucket, Key }))
  await s3.send(new S3.UploadPartCommand({ Bucket, Key, UploadId, PartNumber: 1, Body: Buffer.alloc(size) }))
}

/** Selects a file of zeros for upload. The browser creates it, because sending it there would be slow. */
async function upload(name, size) {
  await page.locator('input[type=file][multiple]').evaluate(
    (input, [name, size]) => {
      const transfer = new DataTransfer()
      transfer.items.add(new File([new Uint8Array(size)], name))
      input.files = transfer.files
      input.dispatchEvent(new Event('change', { bubbles: true }))
    },
    [name, size],
  )
}

/** Runs a check as a new user with an inline policy, and then signs in as root again. */
async function asUser(UserName, Statement, act) {
  await iam.send(new CreateUserCommand({ UserName }))
  const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement })
  await iam.send(new PutUserPolicyCommand({ UserName, PolicyName: 'test', PolicyDocument }))
  const { AccessKey } = await iam.send(new CreateAccessKeyCommand({ UserName }))
  await switchTo({ accessKeyId: AccessKey.AccessKeyId, secretAccessKey: AccessKey.SecretAccessKey })
  await act()
  await switchTo(keys)
}

async function switchTo(credentials) {
  await visit('/connect')
  await button('Sign out').click()
  await signIn(page, credentials)
  await button('Sign out').waitFor()
}

const allow = (...Action) => ({ Effect: 'Allow', Action, Resource: '*' })

await run({
  async 'the root user signs in'() {
    await page.goto(afar(store.console))
    await signIn(page)
    await page.getByText('No buckets').waitFor()
  },

  async 'Cancel aborts an upload, even before its ID is known'() {
    await atBothWidths(async (phone) => {
      const Bucket = await createBucket()
      await openBucket(Bucket)
      // At phone width, CreateMultipartUpload is held back. At desktop width, the second part is stored and the first is held back.
      const held = await hold((r) => (phone ? r.method() === 'POST' && r.url().includes('?uploads') : r.url().includes('partNumber=1&')))
      const stored = !phone && page.waitForResponse((r) => r.request().method() === 'PUT' && r.ok())
      await upload(hostile, part + 1)
      await Promise.all([held.reached, stored])
      assert.deepEqual(await listUploads(Bucket), phone ? [] : [hostile])

      const aborted = page.waitForResponse((r) => r.request().method() === 'DELETE')
      await page.getByRole('button', { name: /^Cancel uploading/ }).click()
      held.release()
      await aborted
      assert.deepEqual([await listUploads(Bucket), await list(Bucket)], [[], []])
      await unroute()
    })
  },

  async 'incomplete uploads are listed with their size and age, and aborted'() {
    await atBothWidths(async () => {
      const Bucket = await createBucket()
      await Promise.all([startUpload(Bucket, hostile, 2048), startUpload(Bucket, 'backups/one.tar', 5), startUpload(Bucket, 'two', 7)])
      await openBuckets()
      await button(`Actions for ${Bucket}`).click()
      await menuItem('Incomplete uploads').click()
      await page.getByRole('row', { name: /<img src=x.*2\.00 KiB.*(now|ago)/ }).waitFor()
      await page.getByRole('row', { name: /backups\/one\.tar.*5 B/ }).waitFor()
      await openDialog(button('Abort the upload of two'))
      await inDialog('Abort').click()
      await finished('Aborted 1 upload')
      await page.getByText('2 uploads', { exact: true }).waitFor()
      await checkbox('all listed items').check()
      await check('incomplete uploads', 'main')
      await openDialog(button('Abort 2 selected'))
      await inDialog('Abort').click()
      await finished('Aborted 2 uploads')
      await page.getByText('No incomplete uploads').waitFor()
      assert.deepEqual(await listUploads(Bucket), [])
    })
  },

  async 'a folder is measured, and a large permanent deletion requires its name'() {
    await atBothWidths(async () => {
      const Bucket = await createBucket([...numbered('logs/', 99), `logs/sub/${hostile}`, 'logs.txt', 'small/one'])
      await openBucket(Bucket)
      const release = await splitPages(/prefix=logs/, 10)
      await chooseFromMenu('Actions for logs', 'Calculate size')
      await dialog.getByText('Counting: 10 objects, 30 B so far').waitFor()
      await inDialog('Cancel').click()
      await dialog.getByText('Counting was stopped: at least 10 objects, 30 B').waitFor()
      await inDialog('Done').click()

      await checkbox('logs').check()
      await openDialog(button('Delete 1 selected'))
      await dialog.getByText('Counting: 10 objects').waitFor()
      await dialog.getByText('permanently deleted').waitFor()
      assert.ok(await inDialog('Delete').isDisabled(), 'Delete is enabled before the objects are counted')
      release()
      await dialog.getByText('100 objects, 300 B', { exact: true }).waitFor()
      await unroute()
      await dialog.getByLabel('To confirm, type logs').fill('log')
      assert.ok(await inDialog('Delete').isDisabled(), 'Delete is enabled with the wrong name')
      await dialog.getByLabel('To confirm, type logs').fill('logs')
      await check('a large deletion', '[role=dialog]')
      await inDialog('Delete').click()
      await finished('Deleted 100 objects')
      assert.deepEqual(await list(Bucket), ['logs.txt', 'small/one'])

      await chooseFromMenu('More actions', 'Calculate size')
      await dialog.getByText('2 objects, 6 B', { exact: true }).waitFor()
      await check('a folder size', '[role=dialog]')
      await inDialog('Done').click()
      await checkbox('small').check()
      await openDialog(button('Delete 1 selected'))
      await inDialog('Delete').click() // A small deletion needs no name.
      await finished('Deleted 1 object')
    })
  },

  async 'a deletion skips the objects that were added after the count'() {
    await atBothWidths(async () => {
      const Bucket = await createBucket(['dir/counted'])
      await openBucket(Bucket)
      await checkbox('dir').check()
      await openDialog(button('Delete 1 selected'))
      await dialog.getByText('1 object, 3 B', { exact: true }).waitFor()
      await put(Bucket, 'dir/added')
      await inDialog('Delete').click()
      await inDialog('Done').waitFor()
      await dialog.getByText('Deleted 1 object. 1 skipped.').waitFor()
      assert.match(await problems.innerText(), /added after the count.*\s+dir\/added/)
      await check('a deletion with a new object', '[role=dialog]')
      await inDialog('Done').click()
      await closed()
      assert.deepEqual(await list(Bucket), ['dir/added'])
    })
  },

  async '"Show deleted" is kept in the URL, and deleted folders are marked'() {
    const Bucket = await createBucket(['gone/sub/a', 'gone-not/a', 'mixed/old/a', 'mixed/new', `${hostile}/a`], { versioned: true })
    for (const Key of ['gone/sub/a', 'mixed/old/a', `${hostile}/a`]) await s3.send(new S3.DeleteObjectCommand({ Bucket, Key }))
    const marked = () => page.locator('.o-entry[data-deleted=true] .o-truncate').allTextContents()
    await atBothWidths(async (phone) => {
      await openBucket(Bucket)
      await page.getByLabel('Show deleted').check()
      await page.getByRole('link', { name: 'gone Deleted' }).waitFor()
      assert.deepEqual(await marked(), [hostile, 'gone'])
      assert.equal(await checkbox('gone').count(), 0)
      await check('deleted folders', 'main')
      await page.getByRole('link', { name: 'mixed', exact: true }).click()
      if (phone) await page.reload()
      await page.getByRole('link', { name: 'old Deleted' }).waitFor()
      await page.getByRole('link', { name: 'new', exact: true }).click()
      await inDialog('Close').click()
      await page.getByRole('link', { name: Bucket }).click()
      await page.getByRole('link', { name: 'gone Deleted' }).waitFor()
      assert.equal(new URL(page.url()).search, '?deleted=1')
      await page.getByLabel('Show deleted').uncheck()
      await page.getByRole('link', { name: 'gone Deleted' }).waitFor({ state: 'detached' })
    })
  },

  async 'a list is refreshed, selected by range, and used with the keyboard'() {
    const Bucket = await createBucket(numbered('file-', 80))
    const focused = () => page.evaluate(() => document.activeElement.ariaLabel ?? document.activeElement.textContent)
    const press = async (key, expected) => {
      await page.keyboard.press(key)
      assert.equal(await focused(), expected, `the focus after ${key}`)
    }
    const selected = (n) => page.getByText(`${n} selected`, { exact: true }).waitFor()
    await atBothWidths(async (phone) => {
      await visit('/connect')
      await openBucket(Bucket)
      const added = phone ? 'added-2' : 'added-1'
      await put(Bucket, added)
      await button('Refresh').click()
      await row(added).waitFor()

      const distanceFromTitle = () =>
        page.locator('.o-virtual-list').evaluate((rows) => rows.getBoundingClientRect().y - document.querySelector('h1').getBoundingClientRect().y)
      const distance = await distanceFromTitle()
      await checkbox('file-001').click()
      await selected(1)
      assert.equal(await distanceFromTitle(), distance, 'selecting has moved the rows')
      await checkbox('file-005').click({ modifiers: ['Shift'] })
      await selected(5)
      await checkbox('file-004').click({ modifiers: ['Shift'] })
      await selected(3)
      await check('a selected range', 'main')

      await button('Delete 3 selected').focus()
      await press('Tab', 'Select all listed items')
      await button('Last modified').focus()
      await press('Tab', 'Select file-004')
      await press('ArrowRight', 'file-004')
      await press('End', 'file-079')
      await press('Space', 'file-079')
      await press('Shift+ArrowUp', 'file-078')
      await selected(5)
      const tabStops = await page.locator('.o-row-body, .o-row-body *').evaluateAll((all) => all.filter((e) => e.tabIndex >= 0).length)
      assert.equal(tabStops, 1, 'the number of tab stops in all rows')
      await page.locator('.o-virtual-list').evaluate((frame) => frame.scrollTo(0, 0))
      await row('file-000').waitFor()
      assert.equal(await focused(), 'file-078', 'scrolling has lost the focus')
      await press('Home', 'added-1')

      await button('Tag 5 selected').focus()
      await page.keyboard.press('Enter')
      await page.locator('[role=dialog]:focus-within').waitFor()
      await page.keyboard.press('Escape')
      await page.locator('main :focus').waitFor()
    })
  },

  async 'the focus follows into a bucket and a folder, and a row menu is accessible'() {
    const Bucket = await createBucket(['folder/inner'])
    const focusedLink = (name) => page.getByRole('link', { name, exact: true }).and(page.locator(':focus')).waitFor()
    await openBuckets()
    await page.getByRole('link', { name: Bucket, exact: true }).press('Enter')
    await focusedLink('folder')
    await page.keyboard.press('Enter')
    await focusedLink('inner')

    await button('Actions for inner').press('Enter')
    await page.locator('[role=menuitem]:focus').waitFor()
    await check('a row menu')
    await page.keyboard.press('Escape')
    await button('Actions for inner').and(page.locator(':focus')).waitFor()

    await visit(`/objects/${Bucket}?at=empty/`)
    await page.locator('h1:focus', { hasText: 'empty' }).waitFor()
  },

  async 'a selection is copied to another bucket, and existing objects are reported'() {
    await atBothWidths(async () => {
      const [Bucket, target] = [await createBucket(['a.txt', 'b.txt', 'dir/one', `dir/${hostile}`]), await createBucket()]
      await put(target, `in/dir/${hostile}`, 'older')
      await openBucket(Bucket)
      for (const name of ['a.txt', 'dir']) await checkbox(name).check()
      await openDialog(button('Copy 2 selected'))
      await dialog.getByText('3 objects, 9 B', { exact: true }).waitFor()
      await dialog.getByLabel('Destination folder').fill('dir/inner')
      await dialog.getByText('must not overlap').waitFor()
      assert.ok(await inDialog('Copy').isDisabled())
      await dialog.getByRole('combobox', { name: 'Destination bucket' }).fill(target)
      await dialog.getByLabel('Destination folder').fill('in')
      await page.getByRole('listbox').waitFor({ state: 'hidden' })
      await check('copying a selection', '[role=dialog]')
      await inDialog('Copy').click()
      await problems.getByText('The destination already exists').waitFor()
      await dialog.getByText('Copied 2 objects. 1 skipped.').waitFor()
      assert.deepEqual(await problems.locator('bdi').allTextContents(), [`dir/${hostile}`])
      await inDialog('Done').click()
      assert.deepEqual(await list(target), ['in/a.txt', `in/dir/${hostile}`, 'in/dir/one'])
      assert.equal(await read(target, `in/dir/${hostile}`), 'older')
      assert.equal((await list(Bucket)).length, 4)
    })
  },

  async 'a move deletes only the sources that were copied and are unchanged'() {
    await atBothWidths(async () => {
      const Bucket = await createBucket(['from/after', 'from/before', 'from/exists', `from/${hostile}`])
      await put(Bucket, 'to/from/exists', 'other')
      await openBucket(Bucket)
      const isCopyOf = (r, key) => r.method() === 'PUT' && r.url().includes(key)
      const held = await hold((r) => isCopyOf(r, '/before') || (r.method() === 'DELETE' && r.url().includes('/after')), 2)
      await checkbox('from').check()
      await openDialog(button('Move 1 selected'))
      await dialog.getByLabel('Destination folder').fill('to/')
      await inDialog('Move').click()
      await held.reached
      await dialog.getByText('Moved 1 object of 4. 1 skipped.').waitFor()
      assert.equal(await dialog.getByRole('progressbar').getAttribute('aria-valuenow'), '50')
      await check('a running move', '[role=dialog]')
      for (const key of ['from/after', 'from/before']) await put(Bucket, key, 'newer')
      held.release()
      await dialog.getByText('Moved 1 object. 1 skipped. 2 failed.').waitFor()
      assert.match(await problems.innerText(), /so this attempt did not delete the original.*\s+from\/after/)
      assert.match(await problems.innerText(), /so this attempt did not copy it.*\s+from\/before/)
      await check('the report of a move', '[role=dialog]')
      await inDialog('Done').click()
      await unroute()
      assert.deepEqual(await list(Bucket, 'from/'), ['from/after', 'from/before', 'from/exists'])
      assert.deepEqual(await list(Bucket, 'to/'), [`to/from/${hostile}`, 'to/from/after', 'to/from/exists'])
      assert.equal(await read(Bucket, 'from/after'), 'newer')
    })
  },

  async 'a move keeps encryption and attributes, and explains unusable paths'() {
    await admin('keys', 'named', 'create', 'payroll')
    const encrypted = { ServerSideEncryption: 'aws:kms', SSEKMSKeyId: 'payroll' }
    const attributes = { StorageClass: 'STANDARD_IA', ContentType: 'text/csv', Metadata: { owner: 'ann' }, Tagging: 'team=finance' }
    async function describe(Bucket, Key) {
      const head = await s3.send(new S3.HeadObjectCommand({ Bucket, Key }))
      const { TagSet } = await s3.send(new S3.GetObjectTaggingCommand({ Bucket, Key }))
      return [head.ServerSideEncryption, head.SSEKMSKeyId, head.StorageClass, head.ContentType, head.Metadata, TagSet]
    }
    await atBothWidths(async () => {
      const Bucket = await createBucket(['dir/up/../dotted', 'vanishes'])
      await put(Bucket, 'dir/secret', 'abc', { ...encrypted, ...attributes })
      const before = await describe(Bucket, 'dir/secret')
      await openBucket(Bucket)
      for (const name of ['dir', 'vanishes']) await checkbox(name).check()
      await openDialog(button('Move 2 selected'))
      await dialog.getByText('3 objects, 9 B', { exact: true }).waitFor()
      for (const [folder, reason] of [['/dir/inner', 'must not overlap'], ['../to', 'A browser cannot use a path']]) {
        await dialog.getByLabel('Destination folder').fill(folder)
        await dialog.getByText(reason).waitFor()
        assert.ok(await inDialog('Move').isDisabled(), `Move is enabled for ${folder}`)
      }
      await s3.send(new S3.DeleteObjectCommand({ Bucket, Key: 'vanishes' }))
      await dialog.getByLabel('Destination folder').fill('/to')
      await inDialog('Move').click()
      await inDialog('Done').waitFor()
      await dialog.getByText('Moved 1 object. 1 skipped. 1 failed.').waitFor()
      assert.match(await problems.innerText(), /no longer exists\.\s+vanishes\s+A browser cannot use a path.*\s+dir\/up\/\.\.\/dotted/)
      await check('unusable paths', '[role=dialog]')
      await inDialog('Done').click()
      await closed()
      assert.deepEqual(await list(Bucket), ['dir/up/../dotted', 'to/dir/secret'])
      assert.deepEqual(await describe(Bucket, 'to/dir/secret'), before)
    })
  },

  async 'a canceled move leaves each object in one place'() {
    await atBothWidths(async () => {
      const Bucket = await createBucket(numbered('from/', 10))
      await openBucket(Bucket)
      const held = await hold((r) => r.method() === 'PUT', 4)
      await checkbox('from').check()
      await openDialog(button('Move 1 selected'))
      await dialog.getByLabel('Destination folder').fill('to')
      await inDialog('Move').click()
      await held.reached
      await inDialog('Cancel').click()
      await dialog.getByText('Canceling').waitFor()
      held.release()
      await finished('Moved 4 objects' + canceled)
      await unroute()
      assert.deepEqual(await list(Bucket), [...numbered('from/', 10).slice(4), ...numbered('to/from/', 4)])
    })
  },

  async 'a bucket is emptied, except for its locked versions'() {
    await atBothWidths(async (phone) => {
      const Bucket = await createBucket(['twice', 'deleted', hostile], { locked: true })
      await put(Bucket, 'twice')
      await s3.send(new S3.DeleteObjectCommand({ Bucket, Key: 'deleted' }))
      const retention = { ObjectLockMode: 'GOVERNANCE', ObjectLockRetainUntilDate: new Date(Date.now() + 86_400_000) }
      await put(Bucket, `retained ${hostile}`, 'abc', retention) // Root could bypass this retention.
      await put(Bucket, 'held', 'abc', { ObjectLockLegalHoldStatus: 'ON' })
      await startUpload(Bucket, 'unfinished', 5)
      if (phone) await openBucket(Bucket)
      else await openBuckets()
      await chooseFromMenu(phone ? 'More actions' : `Actions for ${Bucket}`, 'Empty bucket')
      await dialog.getByText('7 versions, 18 B', { exact: true }).waitFor()
      assert.ok(await inDialog('Empty bucket').isDisabled(), 'the bucket can be emptied without its name')
      await dialog.getByLabel(`To confirm, type ${Bucket}`).fill(Bucket)
      await check('emptying a bucket', '[role=dialog]')
      await inDialog('Empty bucket').click()
      await dialog.getByText('Deleted 5 versions and aborted 1 upload. 2 failed.').waitFor()
      await problems.getByText(/object lock/i).first().waitFor()
      assert.deepEqual(await problems.locator('bdi').allTextContents(), ['held', `retained ${hostile}`])
      await check('locked versions', '[role=dialog]')
      await inDialog('Done').click()
      const left = await s3.send(new S3.ListObjectVersionsCommand({ Bucket, EncodingType: 'url' }))
      assert.deepEqual(keysOf(left.Versions), ['held', `retained ${hostile}`])
      assert.deepEqual([keysOf(left.DeleteMarkers), await listUploads(Bucket)], [[], []])
    })
  },

  async 'emptying a bucket is canceled, and then completed'() {
    await atBothWidths(async () => {
      const Bucket = await createBucket(numbered('', 5))
      const empty = async () => {
        await dialog.getByLabel('To confirm').fill(Bucket)
        await inDialog('Empty bucket').click()
      }
      await openBucket(Bucket)
      await chooseFromMenu('More actions', 'Empty bucket')
      await dialog.getByText('5 objects, 15 B', { exact: true }).waitFor()
      await splitPages(/list-type=2(?!.*delimiter)(?<!delimiter.*)/, 2)
      await empty()
      await dialog.getByText('Deleted 2 objects of 5').waitFor()
      await inDialog('Cancel').click()
      await finished('Deleted 2 objects' + canceled)
      await unroute()
      assert.equal((await list(Bucket)).length, 3)
      await chooseFromMenu('More actions', 'Empty bucket')
      await empty()
      await finished('Deleted 3 objects')
      await page.getByText('No objects').waitFor()
    })
  },

  async 'a full quota and a CORS origin with a trailing slash are explained'() {
    await atBothWidths(async () => {
      const Bucket = await createBucket()
      await admin('quota', 'set', Bucket, '1KiB')
      await openBucket(Bucket)
      await upload(hostile, 4096)
      await page.getByText(/^Quota exceeded\. /).waitFor()
      const cancel = await page.getByRole('button', { name: /^Cancel uploading/ }).boundingBox()
      assert.ok(cancel.x + cancel.width <= page.viewportSize().width - 16, 'a long name has pushed Cancel out of the panel')
      await check('a full quota', '[aria-label=Uploads]')
      await page.getByRole('button', { name: /^Cancel uploading/ }).click()

      await visit(`/settings/${Bucket}`)
      const cors = page.getByRole('region', { name: 'CORS', exact: true })
      await cors.getByRole('button', { name: 'Add rule' }).click()
      await cors.getByLabel('Allowed origins').fill('https://good.example.net:8443 https://app.example.net/')
      const warning = cors.getByText('never matches')
      assert.match(await warning.innerText(), /^https:\/\/app\.example\.net\/ never matches.* Use https:\/\/app\.example\.net instead\.$/)
      await check('a CORS warning', '#cors')
      await cors.getByRole('button', { name: 'Save' }).click()
      await cors.getByText('Saved.', { exact: true }).waitFor()
      const { CORSRules } = await s3.send(new S3.GetBucketCorsCommand({ Bucket }))
      assert.deepEqual(CORSRules[0].AllowedOrigins, ['https://good.example.net:8443', 'https://app.example.net/'])
    })
  },

  async 'the template "Read, write and delete" shows versions, but cannot delete them'() {
    const Bucket = await createBucket(['deleted', hostile, ...numbered('many/', 100)], { versioned: true })
    await s3.send(new S3.DeleteObjectCommand({ Bucket, Key: 'deleted' }))
    await iam.send(new CreateUserCommand({ UserName: 'template' }))
    await visit('/user/template')
    await openDialog(button('Create inline policy'))
    await page.getByLabel('Name', { exact: true }).fill('writes')
    await dialog.getByRole('combobox', { name: 'Template' }).selectOption('Read, write and delete')
    await dialog.getByRole('combobox', { name: 'Bucket', exact: true }).fill(Bucket)
    await page.keyboard.press('Tab')
    await inDialog('Save').click()
    await closed()
    const { PolicyDocument } = await iam.send(new GetUserPolicyCommand({ UserName: 'template', PolicyName: 'writes' }))
    const { Statement } = JSON.parse(decodeURIComponent(PolicyDocument))
    assert.deepEqual(Statement.map((s) => s.Action), [
      ['s3:ListBucket', 's3:ListBucketVersions', 's3:GetBucketLocation', 's3:ListBucketMultipartUploads'],
      ['s3:GetObject', 's3:GetObjectVersion', 's3:PutObject', 's3:AbortMultipartUpload', 's3:ListMultipartUploadParts', 's3:DeleteObject'],
    ])

    await asUser('writer', Statement, () =>
      atBothWidths(async () => {
        await visit(`/objects/${Bucket}?deleted=1`)
        await page.getByRole('link', { name: 'deleted Deleted' }).waitFor()
        await button('Restore deleted').waitFor()
        await page.getByRole('link', { name: '<img' }).click()
        await dialog.getByRole('tab', { name: 'Versions' }).click()
        await dialog.getByText('Current', { exact: true }).waitFor()
        await inDialog('Close').click()

        // This user cannot read the versioning status, so the deletion may be permanent.
        await checkbox('many').check()
        await openDialog(button('Delete 1 selected'))
        await dialog.getByText('cannot read the bucket’s versioning status').waitFor()
        await dialog.getByLabel('To confirm, type many').waitFor()
        await inDialog('Cancel').click()
        await button('More actions').click()
        await menuItem('Incomplete uploads').waitFor()
        assert.equal(await menuItem('Empty bucket').count(), 0)
        await page.keyboard.press('Escape')
      }),
    )
  },

  async 'a read-only user is offered no changes, and a denied copy is reported'() {
    const Bucket = await createBucket(['dir/one', 'dir/two', 'deleted', 'secret/one'], { versioned: true })
    await s3.send(new S3.DeleteObjectCommand({ Bucket, Key: 'deleted' }))
    await startUpload(Bucket, 'unfinished', 5)
    const denySecret = { Effect: 'Deny', Action: 's3:ListBucket', Resource: '*', Condition: { StringLike: { 's3:prefix': 'secret/*' } } }
    await asUser('reader', [allow('s3:ListBucket', 's3:GetObject', 's3:ListBucketMultipartUploads'), denySecret], () =>
      atBothWidths(async () => {
        await visit(`/objects/${Bucket}?deleted=1`)
        await checkbox('dir').check()
        await button('Copy 1 selected').waitFor()
        const actions = page.getByRole('group', { name: 'Selected items' }).getByRole('button')
        const offered = await actions.evaluateAll((all) => all.map((b) => b.ariaLabel))
        assert.deepEqual(offered, ['Download 1 selected', 'Copy 1 selected'])
        assert.equal(await page.getByLabel('Show deleted').or(row('deleted')).count(), 0)
        await openDialog(button('Copy 1 selected'))
        await dialog.getByLabel('Destination folder').fill('copy')
        await inDialog('Copy').click()
        await dialog.getByText('Copied 0 objects. 2 failed.').waitFor()
        await problems.getByText('AccessDenied').first().waitFor()
        await inDialog('Done').click()

        await chooseFromMenu('Actions for secret', 'Calculate size')
        await dialog.getByText('Failed to count the objects').waitFor()
        await inDialog('Done').click()

        await button('More actions').click()
        await menuItem('Incomplete uploads').waitFor()
        assert.equal(await menuItem('Empty bucket').count(), 0)
        await menuItem('Incomplete uploads').click()
        await page.getByRole('row', { name: /unfinished.*Unknown/ }).waitFor()
        assert.equal(await page.getByRole('checkbox').or(page.getByRole('button', { name: /^Abort/ })).count(), 0)
        await check('uploads without permissions', 'main')
      }),
    )
  },

  async 'denied deletions and aborts are reported'() {
    const Bucket = await createBucket(['dir/kept'])
    const denyKept = { Effect: 'Deny', Action: 's3:DeleteObject', Resource: `arn:aws:s3:::${Bucket}/dir/kept` }
    await asUser('limited', [allow('s3:ListBucket', 's3:GetObject', 's3:PutObject', 's3:DeleteObject'), denyKept], () =>
      atBothWidths(async () => {
        await put(Bucket, 'dir/other')
        await openBucket(Bucket)
        await checkbox('dir').check()
        await openDialog(button('Delete 1 selected'))
        await inDialog('Delete').click()
        await dialog.getByText('Deleted 1 object. 1 failed.').waitFor()
        await inDialog('Done').click()
        await openDialog(button('Move 1 selected'))
        await dialog.getByLabel('Destination folder').fill('moved')
        await dialog.getByLabel('Replace existing objects').check()
        await inDialog('Move').click()
        await problems.getByText('The object was copied, but deleting the original failed').waitFor()
        await inDialog('Done').click()
        assert.deepEqual(await list(Bucket), ['dir/kept', 'moved/dir/kept'])

        const held = await hold((r) => r.url().includes('partNumber=1&'))
        await upload('large', part + 1)
        await held.reached
        await button('Cancel uploading large').click()
        await page.getByText('The upload of large has stopped, but its parts may remain').waitFor()
        await closed()
        await unroute()
        await visit(`/uploads/${Bucket}`)
        await page.getByRole('alert').getByText('Access denied', { exact: true }).waitFor()
      }),
    )
  },

  // This step is the last, because Playwright cannot remove its clock.
  async 'a wrong clock is explained, and the console recovers when it is corrected'() {
    const Bucket = await createBucket()
    const banner = page.getByRole('status', { name: 'Clock' })
    await atBothWidths(async (phone) => {
      await page.clock.setSystemTime(Date.now() + (phone ? -2 : 2) * 3600_000)
      await page.goto(`${afar(store.console)}/objects/${Bucket}`)
      await banner.getByText(new RegExp(`clock is (2 h|1 h 59 min|2 h 1 min) ${phone ? 'behind' : 'ahead of'} the server’s`)).waitFor()
      await page.getByText('The console cannot check the server’s health until').waitFor()
      assert.equal(await page.getByText('Some data may be unavailable').count(), 0)
      await button('Upload').waitFor()
      await upload(`at-${phone}`, 3)
      await page.getByText(/^The clocks do not agree/).waitFor()
      await check('a wrong clock', 'main')

      await page.clock.setSystemTime(Date.now())
      await banner.waitFor({ state: 'detached' })
      await page.getByText('The console cannot check the server’s health until').waitFor({ state: 'detached' })
      await button(`Retry uploading at-${phone}`).click()
      await row(`at-${phone}`).waitFor()
    })
  },
})
