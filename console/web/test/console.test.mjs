// One person's way through the console, in a real browser against the real binary: node console.test.mjs path/to/ostraka [PATTERN]
// With a pattern, only the first step, which signs in, and the steps whose names match are run. Many steps need the data of earlier ones.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { connect, createServer as createTCPServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { AttachRolePolicyCommand, AttachUserPolicyCommand, CreateAccessKeyCommand, CreateRoleCommand, CreateUserCommand, PutUserPolicyCommand } from '@aws-sdk/client-iam'
import { CreateBucketCommand, DeleteBucketCommand, DeleteObjectCommand, DeletePublicAccessBlockCommand, GetBucketLifecycleConfigurationCommand, GetBucketReplicationCommand, GetObjectCommand, GetObjectTaggingCommand, ListBucketsCommand, ListObjectsV2Command, PutBucketLifecycleConfigurationCommand, PutBucketNotificationConfigurationCommand, PutBucketPolicyCommand, PutBucketReplicationCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { openConsole } from './harness.mjs'
import { startProvider } from './provider.mjs'
import { afar, keys, signIn, startStore } from './store.mjs'

const provider = await startProvider('console')
const store = await startStore(process.argv[2], { drives: 5, args: ['--profile', '2+2', '--private-issuers', '--console-oidc-issuer', provider.issuer, '--console-oidc-client', 'console'] })
const { context, page, wrong, timeout, iam, s3, signed, createVersionedBucket, run, ...helpers } = await openConsole(store)
const { accessible, usable, atBothWidths, rewrite, splitPages, button, heading, announced, openDialog } = helpers

const choose = (...files) => page.locator('input[type=file][multiple]').setInputFiles(files)
const file = (name, body) => {
  const path = join(tmpdir(), `ostraka-console-${process.pid}-${name}`)
  writeFileSync(path, body)
  process.on('exit', () => rmSync(path, { force: true }))
  return path
}
const named = (path) => path.split('/').pop()

const stored = () => page.evaluate(() => JSON.stringify([{ ...localStorage }, { ...sessionStorage }]))
const banner = page.getByRole('status', { name: 'Storage health' })
const readOnly = 'arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess'
const adminOf = (server, ...args) =>
  promisify(execFile)(process.argv[2], ['admin', ...args, '--endpoint', server.s3, '--access-key', keys.accessKeyId, '--secret-key', keys.secretAccessKey])
const admin = (...args) => adminOf(store, ...args)
const findings = page.getByRole('region', { name: 'Findings' })

/** Sends a request to the Iceberg catalog. The body can be JSON text, because numbers cannot represent all snapshot IDs. */
async function catalog(path, content) {
  const response = await signed('POST', `/_iceberg/v1/${path}`, {}, typeof content === 'string' ? content : JSON.stringify(content))
  const text = await response.text()
  assert.ok(response.ok, `${path}: ${text}`)
  return JSON.parse(text)
}

let evesPassword
let staffRole

const steps = {
  async 'the S3 address redirects to the console, which reports invalid credentials'() {
    await page.goto(afar(store.s3))
    await heading('Sign in')
    assert.equal(new URL(page.url()).origin, afar(store.console))
    assert.equal(await page.evaluate(() => typeof crypto.subtle), 'undefined', 'the browser takes the page for one of its own machine')
    await accessible('signing in')
    await signIn(page, { ...keys, secretAccessKey: 'wrong' })
    await page.getByText('Invalid credentials').waitFor()
    await signIn(page)
    await page.getByText('No buckets').waitFor()
  },

  async 'a bucket is created'() {
    await openDialog(button('Create bucket'))
    await page.getByLabel('Name').fill('first')
    await page.getByLabel('Enable versioning').check()
    await accessible('the dialog')
    await page.getByRole('dialog').getByRole('button', { name: 'Create bucket' }).click()
    await page.getByRole('link', { name: 'first' }).waitFor()
    await accessible('the buckets')
    await page.getByRole('link', { name: 'first' }).click()
    await page.getByText('No objects').waitFor()
  },

  async 'an interrupted upload resumes when the file is selected again'() {
    const large = file('large.bin', Buffer.alloc(33 << 20, 'ostraka')) // three parts
    const sent = { 1: 0, 2: 0, 3: 0 }
    const partOf = (request) => new URL(request.url()).searchParams.get('partNumber')
    const see = (request) => partOf(request) && request.method() === 'PUT' && sent[partOf(request)]++
    page.on('request', see)
    await page.route(/partNumber=2&/, () => {}) // and it never arrives
    // The progress bar counts bytes that were sent, so only the responses show that the server has stored a part.
    const acknowledged = (part) => page.waitForResponse((r) => r.request().method() === 'PUT' && partOf(r) === part && r.ok())
    await Promise.all([acknowledged('1'), acknowledged('3'), page.waitForRequest((r) => r.method() === 'PUT' && partOf(r) === '2'), choose(large)])
    await page.waitForFunction(() => +document.querySelector('section[aria-label=Uploads] [role=progressbar]')?.getAttribute('aria-valuenow') > 50)
    await button('Sign out').click() // Unlike Cancel, this keeps the parts.
    await button('Leave').click()
    await signIn(page)
    await page.unroute(/partNumber=2&/)
    const away = (route) => route.fulfill({ status: 502, headers: { 'Access-Control-Allow-Origin': 'null' } }) // as a proxy: the page may not read it
    const called = (url) => url.search.includes('partNumber=2&') || (url.pathname === '/first/' && !url.search)
    await page.route(called, away)
    await choose(large)
    await page.getByText('The upload will resume automatically').waitFor()
    let lost = 3 // completions: as many as the SDK tries by itself
    await page.route(/uploadId=[^&]*$/, (route) => (lost-- > 0 ? away(route) : route.continue()))
    await page.unroute(called, away)
    await page.getByText('Upload complete', { exact: true }).first().waitFor()
    assert.deepEqual(sent, { 1: 1, 2: 3, 3: 1 }, 'how often each part was sent')
    assert.equal(lost, -1, 'how many completions were to be lost still')
    await page.unroute(/uploadId=[^&]*$/)
    page.off('request', see)
  },

  async 'a text file is uploaded, previewed, tagged, and not overwritten without confirmation'() {
    const notes = file('notes ä+%.txt', 'kept in shards')
    const arrives = async (route) => { // and the answer is lost
      const url = new URL(route.request().url())
      const headers = { ...route.request().headers(), host: url.host }
      assert.equal((await route.fetch({ url: store.s3 + url.pathname + url.search, headers, postData: 'kept in shards' })).status(), 200)
      await route.abort()
    }
    await page.route(/x-id=PutObject/, arrives, { times: 1 })
    await choose(notes)
    await page.getByText('2 files uploaded').waitFor()
    await page.getByRole('link', { name: named(notes) }).waitFor()
    assert.equal(await button('Skip').count(), 0, 'what was sent is said to have been there')
    await choose(notes)
    await button('Skip').click()
    await page.getByRole('link', { name: named(notes) }).click()
    await page.getByText('kept in shards').waitFor()
    await button('Add tag').click()
    await page.getByLabel('Tag key').fill('kind')
    await page.getByLabel('Tag value').fill('notes')
    await button('Save').click()
    await page.getByText('kind = notes').waitFor()
    const annotations = page.getByRole('region', { name: 'Annotations' })
    await button('Add annotation').click()
    await page.getByLabel('Annotation name').fill('origin')
    await annotations.getByLabel('Text').fill('written by hand')
    await annotations.getByRole('button', { name: 'Save' }).click()
    await button('origin').click()
    await button('Add annotation').click()
    await page.getByLabel('Annotation name').fill('origin')
    await annotations.getByLabel('Text').fill('something else')
    await annotations.getByRole('button', { name: 'Save' }).click()
    await annotations.getByText('An annotation with this name already exists').waitFor()
    await annotations.getByRole('button', { name: 'Cancel' }).click()
    await page.getByText('written by hand').waitFor()
    await accessible('an object')
    const [download] = await Promise.all([page.waitForEvent('download'), button('Download').click()])
    assert.equal(download.suggestedFilename(), named(notes))
    assert.equal(readFileSync(await download.path(), 'utf8'), 'kept in shards')
    await page.getByRole('tab', { name: 'Share' }).click()
    await button('Create link').click()
    const link = await page.getByLabel(/^Link/).inputValue()
    assert.equal(await (await fetch(link.replace('store.test', '127.0.0.1'), { headers: { Host: new URL(link).host } })).status, 403, 'a link is signed for the host that it names')
    assert.equal(await page.evaluate(async (url) => (await fetch(url)).text(), link), 'kept in shards')
    assert.equal(new URL(link).searchParams.get('X-Amz-Expires'), '86400')
    assert.equal(await page.getByLabel('Public URL').count(), 0, 'a private object has a public URL')
  },

  // The steps up to the next sign-out use the stored session, which shows that it works for S3, IAM and the admin API.
  async 'a reload keeps the user signed in with a temporary session, which limits share links'() {
    assert.match(await stored(), /sessionToken/)
    assert.ok(!(await stored()).includes(keys.secretAccessKey), 'the long-term secret is stored')
    const later = { 'a/one ä+%': 'first text', 'a/sub/two': 'second text', 'b/sub/two': 'older text' } // for the step that copies folders
    for (const [Key, Body] of Object.entries(later)) await s3.send(new PutObjectCommand({ Bucket: 'first', Key, Body, Metadata: { by: 'test' } }))
    await page.reload()
    await page.getByRole('tab', { name: 'Share' }).click()
    await page.getByText(/A new link works for (3 h|4 h).*The link expires with your session/).waitFor()
    await button('Create link').click()
    const link = await page.getByLabel(/^Link/).inputValue()
    const seconds = Number(new URL(link).searchParams.get('X-Amz-Expires'))
    assert.ok(seconds > 3 * 3600 && seconds <= 4 * 3600, `the link lasts ${seconds} s`)
    assert.equal(await page.evaluate(async (url) => (await fetch(url)).text(), link), 'kept in shards')
    await page.keyboard.press('Escape')
  },

  async 'a deleted object is restored'() {
    const name = await page.getByRole('link', { name: /notes/ }).innerText()
    await page.getByLabel(`Select ${name}`).check()
    await button('Delete 1 selected').click()
    await button('Delete').click()
    await page.getByRole('link', { name }).waitFor({ state: 'detached' })
    await page.getByLabel('Show deleted').check()
    await button(`Restore ${name}`).click()
    await announced(`Restored ${name}`)
    await page.getByLabel('Show deleted').uncheck()
    await page.getByRole('link', { name }).waitFor()
    await accessible('a folder')
  },

  async 'a folder is copied, renamed, downloaded and restored'() {
    const Bucket = 'first'
    const dialog = page.getByRole('dialog')
    const list = async (Prefix) => (await s3.send(new ListObjectsV2Command({ Bucket, Prefix }))).Contents?.map((o) => o.Key) ?? []
    const transfer = async (name, action, label, path) => {
      await button(`Actions for ${name}`).click()
      await openDialog(page.getByRole('menuitem', { name: action }))
      await dialog.getByLabel(label).fill(path)
      await dialog.getByRole('button', { name: action, exact: true }).click()
    }
    await transfer('a', 'Copy', 'Destination path', 'b')
    await dialog.getByText('Copied 1 object. 1 skipped.').waitFor()
    await button('Done').click()
    await transfer('b', 'Rename', 'New path', 'c d/')
    await announced('Renamed 2 objects')
    assert.deepEqual([await list('b/'), await list('c d/')], [[], ['c d/one ä+%', 'c d/sub/two']])
    assert.deepEqual((await s3.send(new GetObjectCommand({ Bucket, Key: 'c d/one ä+%' }))).Metadata, { by: 'test' })

    const [download] = await Promise.all([page.waitForEvent('download'), button('Download c d').click()])
    assert.equal(download.suggestedFilename(), 'c d.zip')
    const zip = readFileSync(await download.path(), 'utf8') // The files are not compressed.
    for (const text of ['c d/one ä+%', 'first text', 'c d/sub/two', 'older text']) assert.ok(zip.includes(text), text)

    await s3.send(new DeleteObjectCommand({ Bucket, Key: 'b/sub/two' })) // a second delete marker
    await page.getByLabel('Show deleted').check()
    await button('Actions for b').click()
    await page.getByRole('menuitem', { name: 'Restore deleted objects' }).click()
    await dialog.getByRole('button', { name: 'Restore', exact: true }).click()
    await announced('Restored 2 objects')
    assert.deepEqual(await list('b/'), ['b/one ä+%', 'b/sub/two'])
    for (const Key of [...(await list('a/')), ...(await list('b/')), ...(await list('c d/'))]) await s3.send(new DeleteObjectCommand({ Bucket, Key }))
    await page.getByLabel('Show deleted').uncheck()
  },

  async 'a failed listing shows an error instead of an empty folder'() {
    const filtered = /list-type=2.*&prefix=la/ // The previous step may still be refreshing the unfiltered listing.
    await page.route(filtered, (route) => route.abort())
    await page.getByLabel(/Filter objects by prefix/).fill('la')
    await page.getByText('Cannot connect to the server').first().waitFor()
    assert.equal(await page.getByText('No objects').count(), 0)
    const settings = page.getByRole('link', { name: 'Settings' })
    const { x } = await settings.boundingBox()
    await page.unroute(filtered)
    await button('Retry').first().click()
    await page.getByText('No objects match the prefix la').waitFor() // The error disappears earlier, when the request is sent.
    assert.equal(await page.getByText('Cannot connect to the server').count(), 0)
    await page.getByLabel(/Filter objects by prefix/).clear()
    await button('Download as ZIP').waitFor()
    assert.equal((await settings.boundingBox()).x, x, 'the listing moved the Settings button')
  },

  async 'bucket settings are saved, and server errors are shown'() {
    const part = (name) => page.getByRole('region', { name, exact: true })
    const save = (name) => part(name).getByRole('button', { name: 'Save' }).click()
    await page.route(/\?lifecycle/, (route) => route.abort())
    await page.getByRole('link', { name: 'Settings' }).click()
    await part('Lifecycle').getByText('Cannot connect to the server').waitFor()
    assert.equal(await part('Lifecycle').getByRole('button', { name: 'Add rule' }).count(), 0, 'rules could be added to what is not known')
    await page.unroute(/\?lifecycle/)
    await part('Lifecycle').getByRole('button', { name: 'Retry' }).click()
    await part('Lifecycle').getByRole('button', { name: 'Add rule' }).click()
    await part('Lifecycle').getByLabel('Expire current versions after').fill('30')
    await part('Lifecycle').getByRole('button', { name: 'Preview next run' }).click()
    await part('Lifecycle').getByText('These rules would not affect any objects').waitFor()
    await save('Lifecycle')
    await button('Save rules').click()
    await part('Lifecycle').locator('[role=status]:focus', { hasText: 'Saved' }).waitFor() // who works by keyboard goes on from there
    await part('Bucket policy').getByRole('button', { name: 'Add statement' }).click()
    await page.getByRole('menuitem', { name: 'Allow public read access', exact: true }).click()
    await save('Bucket policy')
    await part('Bucket policy').getByText(/prevented by the BlockPublicPolicy setting/).waitFor()
    await part('Object Ownership').getByLabel('Object writer').check()
    await save('Object Ownership')
    await part('Object Ownership').getByText('Saved.', { exact: true }).waitFor()
    await part('Access control list').getByRole('button', { name: 'Add grant' }).click()
    await openDialog(part('Event notifications').getByRole('button', { name: 'Create target' }))
    await page.getByRole('dialog').getByLabel('Name').fill('index')
    await page.getByRole('dialog').getByLabel('Webhook URL').fill(provider.issuer + '/told')
    await page.getByRole('dialog').getByRole('button', { name: 'Create target' }).click()
    await part('Event notifications').getByRole('button', { name: 'Add rule' }).click()
    await save('Event notifications')
    await part('Event notifications').getByText('Saved.', { exact: true }).waitFor()
    await part('Inventory').getByRole('button', { name: 'Add report' }).click()
    await part('Inventory').getByLabel('Destination bucket').fill('first')
    await page.keyboard.press('Tab')
    await page.getByRole('listbox').waitFor({ state: 'detached' })
    await accessible('the settings')
    await save('Inventory')
    await part('Inventory').getByText('Saved.', { exact: true }).waitFor()
    await part('Event notifications').getByRole('button', { name: 'Remove Rule 1' }).click()
    await save('Event notifications')
    await part('Event notifications').getByText('None', { exact: true }).waitFor()
    await part('Access control list').getByRole('button', { name: 'Discard' }).click()
  },

  async 'leaving a page with unsaved changes requires confirmation'() {
    await page.getByRole('link', { name: 'Health', exact: true }).click()
    await button('Stay on page').click()
    await page.goBack()
    await page.getByText('Leave without saving?').waitFor()
    await button('Stay on page').click()
    await page.getByText(/prevented by the BlockPublicPolicy setting/).waitFor() // all is as it was
    await page.getByRole('link', { name: 'Health', exact: true }).click()
    await button('Leave').click()
    await heading('Health')
  },

  async 'a rebalance is previewed and started'() {
    await openDialog(button('Rebalance'))
    const dialog = page.getByRole('dialog')
    await dialog.getByText(/The drives are already balanced/).waitFor()
    await dialog.getByRole('combobox').click()
    await page.getByRole('option', { name: '5 on node1' }).click()
    await page.keyboard.press('Tab')
    await dialog.getByText('Will be drained and removed').waitFor()
    await accessible('a plan')
    await button('Start rebalance').click()
    await announced('Rebalance started')
    // The next step takes a drive offline, which must not interrupt the rebalance.
    await dialog.getByText('Finished. All data uses the new layout.').waitFor()
    await page.keyboard.press('Escape')
    await dialog.waitFor({ state: 'detached' })
  },

  async 'a drive goes offline, its replacement is previewed, and it comes back'() {
    await page.getByRole('link', { name: 'Health', exact: true }).click()
    const working = page.locator('.o-health').getByText(/^(Healthy|Working, without disk redundancy)$/)
    await working.or(page.getByText('Checking')).first().waitFor()
    await page.getByText('Not safe to stop').waitFor() // It is the only node.
    await accessible('the store')
    const drive = store.paths[3]
    renameSync(drive, drive + '.away')
    await page.getByRole('button', { name: /^Drive 4 Offline/ }).waitFor()
    await working.waitFor({ state: 'detached' })
    await page.locator('.o-tile[data-state=bad] svg').waitFor()
    await accessible('a failed drive', '.o-zones')
    await findings.getByText('DRIVE_OFFLINE').waitFor()
    assert.match(await findings.innerText(), /If it can return with its data:[^]*If that is not the case:[^]*You cannot undo these steps/)
    await atBothWidths(() => usable('a finding', '[aria-label=Findings]'))
    await page.getByRole('link', { name: 'Accounts', exact: true }).click()
    await banner.getByRole('link', { name: 'View details' }).click()
    mkdirSync(drive) // a new, empty disk
    await page.getByRole('button', { name: 'Drive 4 Offline (empty)' }).click()
    await page.getByText('This directory is empty').waitFor()
    await button('Replace drive').click()
    await page.getByText(/Drive 4 will be retired permanently.*Keep the old disk/).waitFor()
    await accessible('a drive replacement')
    await page.keyboard.press('Escape')
    renameSync(drive + '.away', drive)
    await page.getByRole('button', { name: 'Drive 4 Online' }).waitFor()
  },

  async 'catch-up progress, limited capacity and unknown health are shown'() {
    let change = (info) => (info.catching_up = [{ node: 'node1', drives: [4], remaining_records: 400 }])
    await rewrite('info', (info) => change(info))
    await page.getByText('400 records remaining').waitFor()
    change = (info) => (info.full_first = 2) // Uneven zones cause this even in a balanced cluster.
    await page.getByText('Limited by drive 2, which will fill up first', { exact: true }).waitFor()
    change = (info) => (info.redundancy.unknown = 'the leader is unreachable')
    await page.getByText('the leader is unreachable').waitFor()
    await page.getByRole('link', { name: 'Accounts', exact: true }).click()
    await banner.getByText('Health unknown').waitFor()
    await page.unrouteAll({ behavior: 'wait' })
  },

  async 'the cluster is not healthy after a restore has closed a bucket, or if the doctor fails'() {
    const steps = [{ action: 'review', text: 'Read `ostraka admin paused list`.' }, { action: 'run', command: ['ostraka', 'admin', 'drive', 'attach', "/mnt/ann's disk"] }]
    const finding = { code: 'BUCKETS_PRIVATE', severity: 'error', summary: 'A restore made 1 bucket private.', details: ['key "a`b`<i>c"'], branches: [{ irreversible: true, steps }] }
    await s3.send(new CreateBucketCommand({ Bucket: 'restored' }))
    await rewrite('doctor', (diagnosis) => Object.assign(diagnosis, { needs_attention: true, findings: [finding] }))
    await rewrite('paused', (paused) => (paused.buckets = [{ bucket: 'restored', private: true, reason: 'restore' }]))
    await rewrite('buckets/mine', ({ buckets }) => Object.assign(buckets.find((b) => b.bucket === 'restored'), { closed: true, paused: true }))
    await atBothWidths(async (phone) => {
      await page.goto(`${afar(store.console)}/buckets`)
      await banner.getByText('Action required. A restore made 1 bucket private.').waitFor()
      await page.getByRole('row', { name: phone ? /^restored Closed Paused/ : /^restored Closed Paused .* Private/ }).waitFor()
      await usable('a closed bucket', 'main')
      assert.equal(await page.getByText('Public', { exact: true }).count(), 0)
      await banner.getByRole('link', { name: 'View details' }).click()
      await findings.locator('code', { hasText: /^ostraka admin paused list$/ }).waitFor()
      assert.equal(await findings.locator('pre').innerText(), `ostraka admin drive attach '/mnt/ann'\\''s disk'`)
      const detail = findings.getByText(finding.details[0], { exact: true })
      assert.equal(await detail.isVisible(), false)
      await findings.getByText('Details', { exact: true }).click()
      await detail.waitFor()
      await page.getByText('restored (closed)').waitFor()
      assert.equal(await page.getByText('Healthy').count(), 0)
    })
    await page.unrouteAll({ behavior: 'wait' })
    await page.route(/admin\/v1\/doctor$/, (route) => route.abort())
    await page.reload()
    await page.getByText('Health unknown').waitFor()
    await page.unrouteAll({ behavior: 'wait' })
    await page.getByText('Health unknown').waitFor({ state: 'detached' })
    await s3.send(new DeleteBucketCommand({ Bucket: 'restored' }))
  },

  async 'a user is created with an access key and a validated policy'() {
    await page.getByRole('link', { name: 'Users', exact: true }).click()
    await page.getByText('No users').waitFor()
    await openDialog(button('Create user'))
    await page.getByLabel('Name', { exact: true }).fill('eve')
    await page.getByRole('dialog').getByRole('button', { name: 'Create user' }).click()
    await page.getByText('New access key for eve').waitFor()
    const [id, secret] = await page.getByRole('dialog').locator('code').allInnerTexts()
    await button('Copy secret key').click()
    await announced('Copied')
    await button('Done').click()
    await page.getByText(secret).first().waitFor({ state: 'detached' })
    await button(`Actions for access key ${id}`).waitFor()
    await openDialog(button('Create inline policy'))
    await page.getByLabel('Name', { exact: true }).fill('reads')
    await page.getByRole('combobox', { name: 'Bucket', exact: true }).fill('first')
    const text = page.getByRole('textbox', { name: 'Policy', exact: true })
    const good = await text.inputValue()
    await text.fill(good.replace('s3:GetObject"', 's3:GetObjekt"').replaceAll('"Allow"', '"Deny"'))
    await page.getByText('unknown action "s3:GetObjekt"').waitFor()
    await text.fill(good)
    await page.getByText('The policy is valid').waitFor()
    await button('Save').click()
    await button('Delete reads').waitFor()
    await button('Set password').click()
    const password = await page.getByRole('dialog').getByLabel('Password').inputValue()
    await page.getByRole('dialog').getByRole('button', { name: 'Set password' }).click()
    await page.getByText('The user must change the password at the next sign-in').waitFor()
    await page.getByRole('combobox', { name: 'Permissions boundary' }).click()
    await page.getByRole('option', { name: 'AmazonS3ReadOnlyAccess' }).click()
    await announced('Set the permissions boundary of eve to AmazonS3ReadOnlyAccess')
    evesPassword = password
  },

  async 'permissions are simulated'() {
    await page.getByLabel('Resource (bucket or bucket/key)').fill('first/large.bin')
    await button('Simulate').click()
    await page.getByText('eve can perform s3:GetObject on first/large.bin').waitFor()
    await page.getByText('reads (inline policy of user eve)').waitFor()
    await page.getByRole('combobox', { name: 'Action' }).fill('s3:DeleteObject')
    await button('Simulate').click()
    await page.getByText('The permissions boundary does not allow this action').waitFor()
    await accessible('a user')
  },

  async 'a user signs in by name, chooses another password, and is deleted'() {
    await button('Sign out').click()
    await page.getByText('Password', { exact: true }).click()
    await page.getByLabel('User name', { exact: true }).fill('eve')
    await page.getByLabel('Password', { exact: true }).last().fill(evesPassword)
    await button('Sign in').click()
    await page.getByLabel('New password').fill('Chosen-by-eve-8')
    await button('Sign in').click()
    await page.getByRole('link', { name: 'Buckets', exact: true }).first().click()
    await page.getByRole('link', { name: 'first' }).waitFor() // The one-bucket template does not allow ListBuckets.
    await button('Sign out').click()
    await signIn(page)
    await page.getByRole('link', { name: 'Users', exact: true }).click()
    await page.getByRole('link', { name: 'eve', exact: true }).click()
    await openDialog(button('Delete user'))
    await page.getByText('1 access key').waitFor()
    await page.getByLabel('To confirm, type eve').fill('eve')
    await page.getByRole('dialog').getByRole('button', { name: 'Delete user' }).click()
    await page.getByText('No users').waitFor()
  },

  async 'an account gets a quota, and its keys are rejected after it is closed'() {
    const dialog = page.getByRole('dialog')
    const choose = async (item) => {
      await button('Actions for research').click()
      await openDialog(page.getByRole('menuitem', { name: item }))
    }
    await page.getByRole('link', { name: 'Accounts', exact: true }).click()
    await openDialog(button('Create account'))
    await page.getByLabel('Name', { exact: true }).fill('research')
    await dialog.getByRole('button', { name: 'Create account' }).click()
    await page.getByText('New access key for the root user of research').waitFor()
    const [accessKeyId, secretAccessKey] = await dialog.locator('code').allInnerTexts()
    await button('Done').click()
    await choose('Edit quota')
    await page.getByLabel('Maximum size').fill('1 GiB')
    await button('Save').click()
    await page.getByText('0 B of 1.00 GiB').waitFor()
    await openDialog(button('Add rate limit'))
    await dialog.getByRole('radio', { name: 'Account' }).check()
    await page.getByLabel('Account name or ID').fill('research')
    await dialog.getByLabel('Bytes per second').fill('10 MiB')
    await button('Save').click()
    await button('Edit rate limit: Account research').waitFor()
    await dialog.waitFor({ state: 'detached' })
    await accessible('the accounts')
    await button('Remove rate limit: Account research').click()
    await dialog.getByRole('button', { name: 'Remove rate limit' }).click()
    await page.getByText('No rate limits are set.').waitFor()
    await choose('Close account')
    await page.getByLabel('To confirm, type research').fill('research')
    await dialog.getByRole('button', { name: 'Close account' }).click()
    await page.getByText('Closed', { exact: true }).waitFor()
    await button('Sign out').click()
    await signIn(page, { accessKeyId, secretAccessKey })
    await page.getByText('Invalid credentials').waitFor()
    wrong.length = 0 // the browser notes that it was refused
  },

  async 'an identity provider is added'() {
    await signIn(page)
    await page.getByRole('link', { name: 'Users', exact: true }).click()
    await page.getByRole('tab', { name: 'Identity providers' }).click()
    await openDialog(button('Add provider'))
    await page.getByLabel('Issuer URL').fill(provider.issuer)
    await page.getByLabel('Client IDs').fill('console')
    await page.getByRole('dialog').getByRole('button', { name: 'Add provider' }).click()
    const Federated = await page.getByText(/oidc-provider/).innerText()
    await accessible('the providers')
    const trust = { Version: '2012-10-17', Statement: [{ Effect: 'Allow', Principal: { Federated }, Action: 'sts:AssumeRoleWithWebIdentity' }] }
    const { Role } = await iam.send(new CreateRoleCommand({ RoleName: 'staff', AssumeRolePolicyDocument: JSON.stringify(trust) }))
    await iam.send(new AttachRolePolicyCommand({ RoleName: 'staff', PolicyArn: readOnly }))
    staffRole = Role.Arn
  },

  async 'a read-only user sees no write actions, and signing out leaves no credentials'() {
    await iam.send(new CreateUserCommand({ UserName: 'ann' }))
    await iam.send(new AttachUserPolicyCommand({ UserName: 'ann', PolicyArn: readOnly }))
    const { AccessKey } = await iam.send(new CreateAccessKeyCommand({ UserName: 'ann' }))
    await button('Sign out').click()
    assert.deepEqual(await context.cookies(), [])
    assert.doesNotMatch(await stored(), /sessionToken/)
    assert.ok(!(await stored()).includes(keys.secretAccessKey), 'the secret is stored')
    await signIn(page, { accessKeyId: AccessKey.AccessKeyId, secretAccessKey: AccessKey.SecretAccessKey })
    await page.getByRole('link', { name: 'Buckets', exact: true }).first().click()
    await page.getByText(/1 bucket, 2 objects/).waitFor() // he may list them, and so sees what they hold
    await page.getByRole('link', { name: 'first' }).click()
    await heading('first')
    await page.getByRole('link', { name: /notes/ }).waitFor()
    for (const name of ['Upload', 'Create bucket']) assert.equal(await button(name).count(), 0, name)
    for (const name of ['Health', 'Users']) assert.equal(await page.getByRole('link', { name, exact: true }).count(), 0, name)
    await page.getByRole('link', { name: 'Settings' }).click()
    assert.ok(await page.getByLabel('Expire current versions after').isDisabled(), 'who may only read can type')
    assert.equal(await button('Add rule').count(), 0)
  },

  async 'a user who cannot list buckets opens one by name'() {
    const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action: ['s3:ListBucket', 's3:GetObject'], Resource: ['arn:aws:s3:::first', 'arn:aws:s3:::first/*'] }] })
    await iam.send(new CreateUserCommand({ UserName: 'bea' }))
    await iam.send(new PutUserPolicyCommand({ UserName: 'bea', PolicyName: 'first', PolicyDocument }))
    const { AccessKey } = await iam.send(new CreateAccessKeyCommand({ UserName: 'bea' }))
    await button('Sign out').click()
    await signIn(page, { accessKeyId: AccessKey.AccessKeyId, secretAccessKey: AccessKey.SecretAccessKey })
    await page.getByRole('link', { name: 'Buckets', exact: true }).first().click()
    const name = page.getByLabel('Bucket or folder path')
    await name.fill('s3://first/')
    await accessible('buckets that may not be listed')
    await name.press('Enter')
    await page.getByRole('link', { name: /notes/ }).waitFor()
  },

  async 'a public object has a plain URL, and a long name leaves the buttons on the screen'() {
    const [Bucket, Key] = ['first', 'public/' + 'W'.repeat(1000)]
    await s3.send(new DeletePublicAccessBlockCommand({ Bucket }))
    await s3.send(new PutBucketPolicyCommand({ Bucket, Policy: JSON.stringify({ Statement: { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::first/public/*' } }) }))
    await s3.send(new PutObjectCommand({ Bucket, Key, Body: 'for all' }))
    await page.setViewportSize({ width: 400, height: 600 })
    await page.goto(`${afar(store.console)}/objects/first?key=${Key}`)
    const box = await button('Download').boundingBox()
    assert.ok(box.x + box.width <= 400 && box.y + box.height <= 600, `the button is at ${JSON.stringify(box)}`)
    await page.getByRole('tab', { name: 'Share' }).click()
    assert.equal(await page.getByLabel('Public URL').inputValue(), `${afar(store.s3)}/first/${Key}`)
    await page.keyboard.press('Escape')
    await page.setViewportSize({ width: 1280, height: 800 })
  },

  async 'a user signs in through an identity provider and assumes a role'() {
    await button('Sign out').click()
    await page.getByText('Single sign-on').click()
    await page.getByLabel('Role ARN').fill(staffRole)
    await accessible('single sign-on')
    const [other] = await Promise.all([context.waitForEvent('page'), button('Sign in').click()])
    await other.getByRole('link', { name: 'Go on as ann' }).click()
    await page.getByText('ann', { exact: true }).waitFor()
    await page.getByRole('link', { name: 'Buckets', exact: true }).first().click()
    await page.getByRole('link', { name: 'first' }).waitFor()
  },

  async 'activity shows the busiest buckets and a filtered trace'() {
    // Only requests that complete during a measurement are shown, so requests are sent until one appears.
    const requestUntil = async (locator) => {
      const deadline = Date.now() + timeout
      while ((await locator.count()) === 0) {
        assert.ok(Date.now() < deadline, `the page does not show ${locator}`)
        await s3.send(new ListObjectsV2Command({ Bucket: 'first' }))
        await assert.rejects(s3.send(new GetObjectCommand({ Bucket: 'first', Key: '<b>missing' })), { name: 'NoSuchKey' })
        await page.waitForTimeout(100) // leaves CPU time for the browser
      }
    }
    await button('Sign out').click()
    await signIn(page)
    let release
    const held = new Promise((resolve) => (release = resolve))
    await page.route(/admin\/v1\/top/, (route) => held.then(() => route.continue()))
    await page.getByRole('link', { name: 'Activity', exact: true }).click()
    await page.getByText(/^Measuring/).waitFor()
    await accessible('a spinner', 'main')
    release()
    await page.unrouteAll({ behavior: 'wait' })
    await requestUntil(page.getByRole('table', { name: 'Buckets' }).getByText('first', { exact: true }))
    await page.getByText('Live requests', { exact: true }).click()
    await page.getByLabel('Status', { exact: true }).fill('404')
    await button('Start').click()
    await requestUntil(page.getByText('first/<b>missing'))
    await button('Stop').click()
    assert.equal(await page.getByText('ListObjects').count(), 0, 'the trace shows requests that do not match the filter')
    await accessible('the trace')
  },

  async 'a notification target is tested, changed to a broker, and removed'() {
    const dialog = page.getByRole('dialog')
    const target = page.getByRole('region', { name: 'Target index' })
    await page.goto(`${afar(store.console)}/settings/first`)
    await target.getByRole('button', { name: 'Send test event' }).click()
    await announced('Target index accepted the test event')
    await openDialog(target.getByRole('button', { name: 'Edit target' }))
    const url = `nats://${new URL(provider.issuer).host}/events` // No rule uses the target, so nothing is sent to it.
    await dialog.getByLabel('Webhook URL').fill(url)
    await dialog.getByLabel('NATS URL').waitFor()
    await dialog.getByRole('button', { name: 'Update target' }).click()
    await target.getByText(url).waitFor()
    await target.getByRole('button', { name: 'Remove target' }).click()
    await dialog.getByRole('button', { name: 'Remove target' }).click()
    await target.waitFor({ state: 'detached' })
  },

  async 'an import is followed until it is finished'() {
    const source = await startStore(process.argv[2], { drives: 1 })
    try {
      const old = new S3Client({ endpoint: source.s3, region: 'us-east-1', credentials: keys, forcePathStyle: true })
      await old.send(new CreateBucketCommand({ Bucket: 'photos' }))
      await old.send(new PutObjectCommand({ Bucket: 'photos', Key: 'one', Body: 'imported' }))
      await page.getByRole('link', { name: 'Backup and import' }).click()
      await page.getByRole('link', { name: 'Imports', exact: true }).click()
      await page.getByText('No imports').waitFor()
      const credentials = file('credentials', `[default]\naws_access_key_id = ${keys.accessKeyId}\naws_secret_access_key = ${keys.secretAccessKey}\n`)
      await admin('remote', 'set', 'old', source.s3, '--credentials-file', credentials)
      await admin('import', 'start', 'old', '--wait')
      const card = page.getByRole('region', { name: 'Import from old' })
      await card.getByRole('button', { name: 'Finish import' }).waitFor()
      await card.getByRole('row', { name: /photos.*Read-only.*8 B/ }).waitFor()
      await accessible('an import')
      await page.goto(`${afar(store.console)}/buckets`)
      await atBothWidths(() => page.getByRole('row', { name: /^photos Read-only/ }).waitFor())
      await page.getByRole('link', { name: 'photos' }).click()
      await page.getByText('The bucket rejects changes until its import is finished').waitFor()
      await button('Download as ZIP').waitFor()
      assert.equal(await button('Upload').count(), 0)
      await page.getByRole('link', { name: 'Backup and import' }).click()
      await page.getByRole('link', { name: 'Imports', exact: true }).click()
      await admin('import', 'finish', 'old')
      await card.getByRole('row', { name: /photos.*Finished.*Writable/ }).waitFor()
    } finally {
      await source.stop()
    }
  },

  async 'a replication rule is added, reports a failure, and is edited and removed'() {
    const Bucket = 'reports'
    const dialog = page.getByRole('dialog')
    const card = page.getByRole('region', { name: 'Destination site/copies' })
    const rules = async () => (await s3.send(new GetBucketReplicationCommand({ Bucket }))).ReplicationConfiguration
    for (const name of [Bucket, 'copies']) await createVersionedBucket(name)
    await s3.send(new PutObjectCommand({ Bucket, Key: 'one', Body: 'replicated' }))
    const credentials = file('site', `[default]\naws_access_key_id = ${keys.accessKeyId}\naws_secret_access_key = ${keys.secretAccessKey}\n`)
    await admin('remote', 'set', 'site', store.s3, '--credentials-file', credentials)
    await page.goto(`${afar(store.console)}/settings/${Bucket}`)
    await openDialog(button('Add replication rule'))
    await dialog.getByRole('combobox', { name: 'Remote' }).click()
    await page.getByRole('option', { name: 'site' }).click()
    await dialog.getByRole('combobox', { name: 'Destination bucket' }).fill('copies')
    await button('Save rule').click()
    await card.getByText(/Every change acknowledged before .* has reached the destination/).waitFor()

    const { Role, Rules: [first] } = await rules()
    const tagged = { ID: 'tagged', Priority: 9, Status: 'Enabled', Filter: { Tag: { Key: 'a', Value: 'b' } }, DeleteMarkerReplication: { Status: 'Disabled' }, Destination: first.Destination }
    await s3.send(new PutBucketReplicationCommand({ Bucket, ReplicationConfiguration: { Role, Rules: [first, tagged] } }))
    const saved = (await rules()).Rules[1]
    await card.getByText('This rule has settings that the console cannot edit').waitFor()
    await openDialog(button(`Edit rule ${first.ID}`))
    await dialog.getByLabel('Bandwidth limit').fill('50 MiB')
    await button('Save rule').click()
    await card.getByText('Up to 50.0 MiB/s').waitFor()
    assert.deepEqual((await rules()).Rules.find((r) => r.ID === 'tagged'), saved)
    await button('Resync').click()
    await dialog.getByRole('button', { name: 'Resync' }).click()
    await announced('Resync started')

    const deny = { Effect: 'Deny', Principal: '*', Action: 's3:*', Resource: 'arn:aws:s3:::copies/denied' }
    await s3.send(new PutBucketPolicyCommand({ Bucket: 'copies', Policy: JSON.stringify({ Statement: deny }) }))
    await s3.send(new PutObjectCommand({ Bucket, Key: 'denied', Body: 'rejected' }))
    await card.getByRole('list', { name: 'Failed to replicate 1 object' }).getByText(/denied \(version .*\): ./).waitFor()
    await card.getByText('Pending: 1 object, 8 B').waitFor()
    await accessible('replication', '#replication')
    await banner.getByText('Replication to remote site fails.').waitFor()
    await banner.getByRole('link', { name: 'View details' }).click()
    await page.getByRole('row', { name: /reports → site\/copies.*Rule tagged.*Failing.*Failed to replicate 1 object.*denied: / }).waitFor()
    await accessible('all rules')
    await page.getByRole('link', { name: Bucket, exact: true }).click()
    await button('Retry failed objects').click()
    await announced('The failed objects will be sent again')

    await button('Remove rule tagged').click()
    await button('Remove rule').click()
    await dialog.waitFor({ state: 'detached' })
    await button(`Remove rule ${first.ID}`).click()
    await button('Remove rule').click()
    await dialog.getByLabel('Discard the pending changes').check()
    await button('Remove rule').click()
    await card.waitFor({ state: 'detached' })
    await page.goto(`${afar(store.console)}/objects/copies?key=one`)
    await dialog.getByText('Replica of an object at another site').waitFor()
  },

  async 'a folder is browsed as of a date, and restored to that date'() {
    const Bucket = 'history'
    const dialog = page.getByRole('dialog')
    const put = (Key, Body) => s3.send(new PutObjectCommand({ Bucket, Key, Body }))
    const list = async () => (await s3.send(new ListObjectsV2Command({ Bucket }))).Contents.map((o) => `${o.Key} ${o.Size}`)
    await createVersionedBucket(Bucket)
    for (const Key of ['docs/changed', 'docs/deleted', 'docs/deleted-earlier', 'other']) await put(Key, 'old')
    await s3.send(new DeleteObjectCommand({ Bucket, Key: 'docs/deleted-earlier' }))
    const time = new Date(Math.ceil(Date.now() / 1000 + 0.1) * 1000) // The date field has whole seconds.
    await page.goto(`${afar(store.console)}/objects/${Bucket}`)
    await page.waitForFunction((t) => Date.now() > t, +time)
    for (const Key of ['docs/changed', 'docs/newer', 'other']) await put(Key, 'newer')
    await s3.send(new DeleteObjectCommand({ Bucket, Key: 'docs/deleted' }))

    await openDialog(button('Browse as of a date'))
    await dialog.getByLabel('Date and time').fill(new Date(+time - time.getTimezoneOffset() * 60_000).toISOString().slice(0, 19).replace(/:00$/, ''))
    await button('Browse').click()
    await page.getByRole('status', { name: 'Past view' }).waitFor()
    await page.getByRole('link', { name: 'docs' }).click()
    await button('Download deleted').waitFor()
    assert.deepEqual(await page.locator('.o-entry').allInnerTexts(), ['changed', 'deleted'])
    for (const status of ['Overwritten', 'Deleted']) await page.getByText(status, { exact: true }).waitFor()
    assert.equal(await button('Upload').count(), 0)
    const [download] = await Promise.all([page.waitForEvent('download'), button('Download changed').click()])
    assert.equal(readFileSync(await download.path(), 'utf8'), 'old')

    await button('Restore this folder').click()
    await dialog.getByText('1 object with no version older than the selected time').waitFor()
    await dialog.getByLabel('Delete objects that have no version').check()
    await dialog.locator('dt', { hasText: 'To delete' }).waitFor()
    await accessible('a dry run')
    assert.deepEqual(await list(), ['docs/changed 5', 'docs/newer 5', 'other 5'])
    await button('Start restore').click()
    await page.getByRole('region', { name: 'Point-in-time restore' }).getByText('Finished', { exact: true }).waitFor()
    assert.deepEqual(await list(), ['docs/changed 3', 'docs/deleted 3', 'other 5'])
    await page.getByText('Same content as now').nth(1).waitFor()
    await accessible('a past view')
  },

  async 'lifecycle rules of mc are edited in the form'() {
    const Bucket = 'ilm'
    const Tags = [{ Key: 'kind', Value: 'log' }]
    const rules = (days, keep, filter) => [
      { ID: 'tags', Status: 'Enabled', Filter: filter, Expiration: { Days: 3 } },
      { ID: 'old', Status: 'Enabled', Filter: { Prefix: '' }, Expiration: { ExpiredObjectDeleteMarker: true }, NoncurrentVersionExpiration: { NoncurrentDays: days, NewerNoncurrentVersions: keep } },
      { ID: 'tier', Status: 'Enabled', Filter: { ObjectSizeLessThan: 5242880 }, Transitions: [{ Days: 30 + days, StorageClass: 'STANDARD_IA' }] },
    ]
    await createVersionedBucket(Bucket)
    await s3.send(new PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules: rules(7, 2, { And: { Prefix: 'a/', Tags, ObjectSizeGreaterThan: 1024 } }) } }))
    await page.goto(`${afar(store.console)}/objects/${Bucket}`)
    await page.getByRole('link', { name: 'Settings' }).click()
    const part = page.getByRole('region', { name: 'Lifecycle', exact: true })
    const rule = (id) => page.getByRole('region', { name: `Rule ${id}` })
    await rule('tags').getByLabel('Prefix').fill('')
    await rule('tags').getByLabel('Only objects larger than').fill('')
    await rule('old').getByLabel('Delete noncurrent versions after').fill('9')
    await rule('old').getByLabel('Noncurrent versions to keep').fill('5')
    await rule('tier').getByLabel('Transition current versions after').fill('39')
    await accessible('lifecycle rules', '#lifecycle')
    await part.getByRole('button', { name: 'Save' }).click()
    await button('Save rules').click()
    await part.locator('[role=status]:focus', { hasText: 'Saved' }).waitFor()
    assert.deepEqual((await s3.send(new GetBucketLifecycleConfigurationCommand({ Bucket }))).Rules, rules(9, 5, { Tag: Tags[0] }))
  },

  async 'a failing notification target is shown on the cluster page, until it recovers'() {
    const Bucket = 'events'
    let status = 200
    const hook = createServer((request, response) => request.resume().on('end', () => response.writeHead(status).end())).unref()
    await new Promise((listening) => hook.listen(0, '127.0.0.1', listening))
    const { stdout } = await admin('notify', 'set', 'flaky', `http://127.0.0.1:${hook.address().port}/events`, '--json')
    const [TopicArn] = JSON.parse(stdout).targets.find((x) => x.name === 'flaky').arns
    await s3.send(new CreateBucketCommand({ Bucket }))
    await s3.send(new PutBucketNotificationConfigurationCommand({ Bucket, NotificationConfiguration: { TopicConfigurations: [{ TopicArn, Events: ['s3:ObjectCreated:*'] }] } }))
    status = 503
    await s3.send(new PutObjectCommand({ Bucket, Key: 'one', Body: 'event' }))
    await page.goto(`${afar(store.console)}/store`)
    await findings.getByText(/^Warning.*Event delivery to 1 target fails/).waitFor()
    await findings.getByText(/flaky/).waitFor({ state: 'attached' })
    await accessible('a failing target', '.o-health')
    await page.getByRole('link', { name: 'View rules and targets' }).click()
    await page.getByRole('row', { name: /flaky.*Failing.*503/ }).waitFor()
    await accessible('all targets')
    status = 200
    await page.getByRole('row', { name: /flaky.*Delivering/ }).waitFor()
    await page.getByText('Event delivery to 1 target fails.').waitFor({ state: 'detached' })
  },

  async 'disabled identities and service accounts are marked'() {
    const key = (name, more) => ({ [`carl-${name}`]: { secret: `file:${file('secret-' + name, 'a-secret-for-' + name + '-of-carl')}`, ...more } })
    const service = (name) => key(name, { 'service-account': { name, expires: '2099-01-31T12:00:00Z' } })
    const state = { users: { carl: { disabled: true, keys: { ...key('plain'), ...service('nightly') } }, dora: {} }, groups: { former: { disabled: true } } }
    await admin('apply', file('state.yaml', JSON.stringify(state)))
    await page.goto(`${afar(store.console)}/people`)
    await page.getByRole('row', { name: /^carl Disabled/ }).waitFor()
    assert.doesNotMatch(await page.getByRole('row', { name: /^dora/ }).innerText(), /Disabled/)
    await accessible('a list with a disabled user')
    await page.getByRole('link', { name: 'carl', exact: true }).click()
    await page.getByText('This user is disabled').waitFor()
    const keyRow = (name) => page.getByRole('region', { name: 'Access keys' }).getByRole('listitem').filter({ hasText: `carl-${name}` })
    await keyRow('nightly').getByText(/Service account nightly.*Expires on .*2099/).waitFor()
    assert.match(await keyRow('plain').innerText(), /^carl-plain Active when the user is enabled\s+Created/)
    await button('Create access key').waitFor() // A service account does not count toward the limit of two keys.
    await accessible('a disabled user')
    await page.goto(`${afar(store.console)}/group/former`)
    await page.getByText('This group is disabled').waitFor()
  },

  async 'an expiring access key is created and rotated'() {
    await iam.send(new CreateUserCommand({ UserName: 'visitor' }))
    const listed = async () => JSON.parse((await admin('access-key', 'list', 'visitor', '--json')).stdout).access_keys
    const shownKey = async () => {
      const dialog = page.getByRole('dialog', { name: 'New access key for visitor' })
      const id = await dialog.locator('.o-secret code').first().innerText()
      await dialog.getByRole('button', { name: 'Done' }).click()
      return id
    }
    await page.goto(`${afar(store.console)}/user/visitor`)
    await button('Add expiring key').click()
    await button('Add key').click()
    const first = await shownKey()
    const [{ expires }] = await listed()
    assert.equal(Math.round((new Date(expires) - Date.now()) / 86_400_000), 7)

    await button(`Actions for access key ${first}`).click()
    await page.getByRole('menuitem', { name: 'Rotate access key' }).click()
    await button('Rotate access key').click()
    const second = await shownKey()
    const keys = Object.fromEntries((await listed()).map((k) => [k.access_key, k]))
    assert.deepEqual([keys[first].active, keys[second].active, keys[second].expires], [false, true, expires])
  },

  async 'Iceberg tables are browsed, with their schema and exact snapshot IDs'() {
    await s3.send(new CreateBucketCommand({ Bucket: 'lake' }))
    await admin('iceberg', 'enable', 'lake')
    for (const namespace of [['sales'], ['sales', 'é (1)']]) await catalog('lake/namespaces', { namespace })
    const inner = 'lake/namespaces/sales%1F%C3%A9%20%281%29'
    const tags = { type: 'list', 'element-id': 4, element: 'string', 'element-required': false }
    const fields = [
      { id: 1, name: 'id', type: 'long', required: true, doc: '<b>Order "12345678901234567890"</b>' },
      { id: 2, name: 'placed', type: 'timestamptz', required: false },
      { id: 3, name: 'tags', type: tags, required: false },
    ]
    const schema = { type: 'struct', 'schema-id': 0, fields }
    const spec = { 'spec-id': 0, fields: [{ 'source-id': 2, 'field-id': 1000, name: 'placed_day', transform: 'day' }] }
    const { metadata } = await catalog(`${inner}/tables`, { name: 'orders', schema, 'partition-spec': spec, properties: { 'write.parquet.compression-codec': 'zstd' } })
    const ids = ['9223372036854775801', '9223372036854775802'] // These are the same number in JavaScript.
    for (const [i, id] of ids.entries()) {
      const summary = { operation: 'append', 'added-records': '21', 'total-records': `${21 * (i + 1)}` }
      const snapshot = { 'snapshot-id': 'ID', 'sequence-number': i + 1, 'timestamp-ms': Date.now(), 'manifest-list': `${metadata.location}/metadata/${i}.avro`, summary }
      const updates = [{ action: 'add-snapshot', snapshot }, { action: 'set-snapshot-ref', 'ref-name': 'main', type: 'branch', 'snapshot-id': 'ID' }]
      await catalog(`${inner}/tables/orders`, JSON.stringify({ requirements: [], updates }).replaceAll('"ID"', id))
    }
    const representations = [{ type: 'sql', dialect: 'trino', sql: 'SELECT * FROM orders' }]
    const version = { 'version-id': 1, 'schema-id': 0, 'timestamp-ms': Date.now(), summary: {}, 'default-namespace': ['sales'], representations }
    await catalog(`${inner}/views`, { name: 'recent', schema, 'view-version': version, properties: {} })

    await page.goto(`${afar(store.console)}/buckets`)
    await atBothWidths(() => page.getByRole('row', { name: /^lake Iceberg/ }).waitFor())
    await page.getByRole('link', { name: 'lake' }).click()
    await page.getByText('This bucket is an Iceberg warehouse').waitFor()
    for (const name of ['Iceberg tables', 'sales', 'é (1)']) await page.getByRole('link', { name, exact: true }).click()
    await page.getByRole('row', { name: 'recent View' }).waitFor()
    await accessible('a namespace')
    await page.getByRole('link', { name: 'orders', exact: true }).click()
    await page.getByRole('row', { name: 'tags.element string No' }).waitFor()
    for (const text of [fields[0].doc, 'day(placed)']) await page.getByText(text, { exact: true }).waitFor()
    const snapshots = page.getByRole('table', { name: 'Snapshots' }).locator('tbody td:first-child')
    assert.deepEqual(await snapshots.allTextContents(), [ids[1] + 'Current', ids[0]])
    await accessible('a table')
    await page.getByRole('link', { name: 'é (1)', exact: true }).click()
    await page.getByRole('link', { name: 'recent', exact: true }).click()
    await page.getByText('SELECT * FROM orders').waitFor()
    await page.goto(`${afar(store.console)}/tables/absent`)
    await page.getByText('is not a warehouse').waitFor()
  },

  async 'objects are found by name, size, tag and metadata, and results are shown as they arrive'() {
    const Bucket = 'invoices'
    const statement = (n) => `Quarterly statement of accounts for the customer ${n} (final, signed copy).pdf`
    const objects = { '2026/05/invoice-19223-Wayne ä+.txt': 'w', 'b-wayne.pdf': 'x'.repeat(3000), 'c.txt': 'cc', 'wayne/': Buffer.alloc(0), [statement(17)]: 'one', [statement(18)]: 'three' }
    await s3.send(new CreateBucketCommand({ Bucket }))
    for (const [Key, Body] of Object.entries(objects)) await s3.send(new PutObjectCommand({ Bucket, Key, Body, Metadata: Key === 'b-wayne.pdf' ? { author: 'Ann' } : undefined, Tagging: Key === 'c.txt' ? 'kind=note' : undefined }))
    const field = page.getByLabel(/Filter objects by prefix/)
    const found = () => page.getByRole('grid', { name: 'Search results' }).locator('.o-entry').allInnerTexts()
    await atBothWidths(async () => {
      await page.goto(`${afar(store.console)}/objects/${Bucket}`)
      const release = await splitPages(/ostraka-search/, 1)
      await field.fill('WAYNE')
      await field.press('Enter')
      await page.getByText('Searching for “WAYNE”. 1 match among 1 object.').waitFor()
      assert.deepEqual(await found(), ['2026/05/invoice-19223-Wayne ä+.txt'])
      await usable('a running search', 'main')
      await button('Stop').click()
      await page.getByText('The search for “WAYNE” is incomplete.').waitFor()
      await button('Continue').click()
      release()
      await page.getByText('is complete. 2 matches among 6 objects.').waitFor()
      await page.unrouteAll({ behavior: 'wait' })

      await openDialog(button('Filters'))
      await page.getByLabel('Name', { exact: true }).fill('*.PDF')
      await page.getByLabel('Minimum size').fill('2 kilos')
      await page.getByText('Enter a size such as').waitFor()
      await page.getByLabel('Modified on or after').fill('2020-01-31')
      await page.getByLabel('Minimum size').fill('2.5 kB')
      await usable('search filters', '[role=dialog]')
      await page.keyboard.press('Enter')
      await page.getByText('for “*.PDF” with 2 filters is complete').waitFor()
      assert.deepEqual(await found(), ['b-wayne.pdf'])
      await button('Close search').click()

      // The objects were written just now, so each date filter excludes all of them or none.
      for (const [label, date, matches] of [
        ['Modified on or after', '2099-01-31', 0],
        ['Modified on or after', '2020-01-31', 5],
        ['Modified before', '2020-01-31', 0],
        ['Modified before', '2099-01-31', 5],
      ]) {
        await openDialog(button('Filters'))
        await page.getByLabel(label).fill(date)
        await page.getByRole('dialog').getByRole('button', { name: 'Search' }).click()
        await page.getByText('with 1 filter is complete').waitFor()
        assert.equal((await found()).length, matches, `matches for "${label} ${date}"`)
        await button('Close search').click()
      }

      for (const [label, value, key] of [['Tag', 'kind=note', 'c.txt'], ['Metadata', 'author=Ann', 'b-wayne.pdf']]) {
        await page.goto(`${afar(store.console)}/objects/${Bucket}`)
        await openDialog(button('Filters'))
        await page.getByLabel(label, { exact: true }).fill(value)
        await page.keyboard.press('Enter')
        await page.getByText('1 match among 6 objects').waitFor()
        assert.deepEqual(await found(), [key])
        await button('Close search').click()
      }
    })
    for (const [tag, result] of [['=note', 'tag must have the form NAME or NAME=VALUE'], ['kind=note', '1 match among 6 objects']]) {
      await openDialog(button('Filters'))
      await page.getByLabel('Tag', { exact: true }).fill(tag)
      await page.keyboard.press('Enter')
      await page.getByText(result).waitFor()
    }
    assert.deepEqual(await found(), ['c.txt'])
  },

  async 'objects are sorted, and a selection is downloaded, tagged and deleted'() {
    const Bucket = 'invoices'
    const titles = () => page.locator('.o-truncate').evaluateAll((names) => names.map((e) => e.title.slice(0, 5)))
    const tags = async (Key) => (await s3.send(new GetObjectTaggingCommand({ Bucket, Key }))).TagSet.map((x) => `${x.Key}=${x.Value}`).sort()
    await atBothWidths(async (phone) => {
      await s3.send(new PutObjectCommand({ Bucket, Key: 'd.tmp', Body: 'd' }))
      await page.goto(`${afar(store.console)}/objects/${Bucket}`)
      await button('Size').click()
      assert.deepEqual(await titles(), ['2026/', 'wayne', 'b-way', 'Quart', 'Quart', 'c.txt', 'd.tmp'])
      await button('Name').click()
      await button('Name').click()
      assert.deepEqual(await titles(), ['wayne', 'd.tmp', 'c.txt', 'b-way', 'Quart', 'Quart', '2026/'])
      for (const name of ['2026', 'c.txt']) await page.getByLabel(`Select ${name}`).check()
      await usable('a selection', 'main')
      for (const number of [17, 18]) {
        const name = page.locator('.o-truncate', { hasText: `mer ${number}` })
        assert.ok(await name.evaluate((e) => e.scrollHeight <= e.clientHeight + 1 && e.scrollWidth <= e.clientWidth), `the name of statement ${number} is clipped`)
      }
      const [download] = await Promise.all([page.waitForEvent('download'), button('Download 2 selected').click()])
      const zip = readFileSync(await download.path(), 'utf8')
      assert.deepEqual(['invoices/2026/05/invoice-19223-Wayne ä+.txt', 'invoices/c.txt', 'b-wayne'].map((name) => zip.includes(name)), [true, true, false])
      await openDialog(button('Tag 2 selected'))
      await page.getByLabel('Tag key').fill('phone')
      await page.getByLabel('Tag value').fill(String(phone))
      await button('Add tag').click()
      await page.getByRole('dialog').waitFor({ state: 'detached' })
      assert.deepEqual(await Promise.all(['c.txt', '2026/05/invoice-19223-Wayne ä+.txt', 'b-wayne.pdf'].map(tags)), [['kind=note', `phone=${phone}`], [`phone=${phone}`], []])

      await page.getByLabel(/Filter objects by prefix/).fill('.TMP')
      await button('Search').click()
      await page.getByText('1 match among').waitFor()
      assert.equal(await page.getByRole('group', { name: 'Selected items' }).count(), 0, 'hidden rows are still selected')
      await page.getByLabel('Select all listed items').check()
      await button('Delete 1 selected').click()
      await button('Delete').click()
      await page.getByText('No objects match').waitFor()
      assert.equal((await s3.send(new ListObjectsV2Command({ Bucket }))).KeyCount, 6)
    })

    const release = await splitPages(/list-type=2/, 3)
    await page.reload()
    await button('Last modified').click()
    await atBothWidths(() => page.getByText('Only the 3 loaded items are sorted.').waitFor())
    release()
    await page.getByText('6 items', { exact: true }).waitFor()
    await page.unrouteAll({ behavior: 'wait' })
  },

  async 'Cancel stops the deletion of a folder, and a deleted object is found by its full name'() {
    const Bucket = 'canceled'
    await createVersionedBucket(Bucket)
    for (const Key of ['logs/1', 'logs/2', 'logs/3']) await s3.send(new PutObjectCommand({ Bucket, Key, Body: Key }))
    await page.goto(`${afar(store.console)}/objects/${Bucket}`)
    await page.getByLabel('Select logs').check()
    await openDialog(button('Delete 1 selected'))
    await page.getByText('3 objects, 18 B', { exact: true }).waitFor()
    await splitPages(/prefix=logs/, 1)
    await Promise.all([page.waitForRequest(/continuation-token/), button('Delete').click()])
    await button('Cancel').click()
    await announced('Deleted 1 objectYou canceled the operation, so it may be incomplete.')
    await page.unrouteAll({ behavior: 'ignoreErrors' }) // The browser has canceled the held request.
    assert.equal((await s3.send(new ListObjectsV2Command({ Bucket }))).KeyCount, 2)

    await page.getByRole('link', { name: 'logs', exact: true }).click()
    await heading('logs')
    await page.getByLabel('Show deleted').check()
    await page.getByLabel(/Filter objects by prefix/).fill('1')
    await page.getByText('1 item', { exact: true }).waitFor()
    await page.getByRole('link', { name: '1 Deleted' }).waitFor()
  },

  async 'a read-only bucket offers no deletion'() {
    const Bucket = 'frozen'
    await createVersionedBucket(Bucket)
    await s3.send(new PutObjectCommand({ Bucket, Key: 'a.txt', Body: 'a' }))
    await rewrite('buckets/mine', ({ buckets }) => (buckets.find((b) => b.bucket === Bucket).read_only = true))
    await page.goto(`${afar(store.console)}/buckets`)
    await atBothWidths(() => page.getByRole('row', { name: /^frozen Read-only/ }).waitFor())
    await page.goto(`${afar(store.console)}/objects/${Bucket}?key=a.txt`)
    await atBothWidths(() => page.getByText('The bucket rejects changes').waitFor())
    const panel = page.getByRole('dialog')
    await panel.getByRole('tab', { name: 'Versions' }).click()
    await panel.getByRole('button', { name: /^Preview the version/ }).waitFor()
    await panel.getByRole('button', { name: 'Download' }).nth(1).waitFor()
    assert.equal(await panel.getByRole('button', { name: /delete/i }).count(), 0)
    await page.unrouteAll({ behavior: 'wait' })
  },

  async 'a CSV file is previewed as a table, and so is its previous version'() {
    const [Bucket, Key] = ['sheets', 'prices.csv']
    await createVersionedBucket(Bucket)
    await s3.send(new PutObjectCommand({ Bucket, Key, Body: 'item,price\ncafé,1\n' }))
    await s3.send(new PutObjectCommand({ Bucket, Key, Body: '\ufeffitem;price;note\r\n"tea; ""green""";1,50;"two\nlines"\r\n<b>é;2,00\r\n' }))
    const cells = async () => {
      await page.locator('.o-csv').waitFor()
      return page.locator('.o-csv :is(th, td)').allTextContents()
    }
    await atBothWidths(async () => {
      await page.goto(`${afar(store.console)}/objects/${Bucket}?key=${Key}`)
      assert.deepEqual(await cells(), ['item', 'price', 'note', 'tea; "green"', '1,50', 'two\nlines', '<b>é', '2,00', ''])
      await usable('a table preview', '[role=dialog]')
      await page.getByText('Text', { exact: true }).click()
      await page.getByText('item;price;note').waitFor()
      await page.getByRole('tab', { name: 'Versions' }).click()
      await page.getByRole('listitem').filter({ hasNotText: 'Current' }).getByRole('button', { name: /^Preview the version/ }).click()
      assert.deepEqual(await cells(), ['item', 'price', 'café', '1'])
      await usable('a version preview', '[role=dialog]')
    })
  },

  async 'an undo window is enabled after a confirmation, and its pending change can be canceled'() {
    await s3.send(new CreateBucketCommand({ Bucket: 'undoable', ObjectLockEnabledForBucket: true }))
    await page.goto(`${afar(store.console)}/settings/undoable`)
    const card = page.locator('#undoWindow')
    const toggle = async (question) => {
      await card.getByRole('switch', { name: 'Enable the undo window' }).click()
      if (question.includes('root keys')) await card.getByRole('radio', { name: 'Ordinary' }).click()
      await card.getByRole('button', { name: 'Save' }).click()
      await page.getByRole('dialog').getByText(question).waitFor()
      await page.getByRole('dialog').getByRole('button', { name: 'Confirm' }).click()
      await page.getByRole('dialog').waitFor({ state: 'detached' })
    }
    await toggle('takes 30 days, even if the drives are full. Does not protect against stolen root keys')
    await card.getByText('30 days', { exact: true }).waitFor()
    await toggle('The change takes effect in 30 days')
    await card.getByText('The window will be disabled on').waitFor()
    await usable('a pending change of an undo window', '#undoWindow')
    await card.getByRole('button', { name: 'Cancel the change' }).click()
    await card.getByText('The window will be disabled on').waitFor({ state: 'detached' })
    await card.getByText('30 days', { exact: true }).waitFor()
  },

  async 'bucket settings are grouped'() {
    await s3.send(new CreateBucketCommand({ Bucket: 'grouped' }))
    await page.goto(`${afar(store.console)}/settings/grouped`)
    await heading('Compression')
    await heading('Inventory')
    assert.deepEqual(await page.getByRole('heading', { level: 2 }).allInnerTexts(), ['Data protection', 'Storage management', 'Permissions', 'Web access', 'Events and reports'])
    assert.equal(await page.locator('.o-settings-group > .o-setting').count(), 18)
    await atBothWidths(async () => {
      await usable('grouped settings', '.o-contents')
      await page.getByRole('link', { name: 'Web access' }).click()
      const { y } = await page.getByRole('heading', { name: 'Web access' }).boundingBox()
      assert.ok(y >= 0 && y < 400, `the group is at ${y}`)
    })
  },

  async 'a new key comes with client settings, and stops working while its user is disabled'() {
    const dialog = page.getByRole('dialog')
    await iam.send(new CreateUserCommand({ UserName: 'finn' }))
    await iam.send(new AttachUserPolicyCommand({ UserName: 'finn', PolicyArn: readOnly }))
    await atBothWidths(async () => {
      await page.goto(`${afar(store.console)}/connect`)
      assert.equal(await page.getByLabel('S3 endpoint').inputValue(), afar(store.s3))
      await usable('connect', 'main')
      await page.goto(`${afar(store.console)}/user/finn`)
      await openDialog(button('Create access key'))
      const [accessKeyId, secretAccessKey] = await dialog.locator('code').allInnerTexts()
      for (const [name, keyword] of [['boto3', 'endpoint_url'], ['rclone', 'provider=Other'], ['AWS CLI', '--endpoint-url']]) {
        await dialog.getByRole('tab', { name }).click()
        const settings = await dialog.locator('pre', { hasText: keyword }).innerText()
        for (const value of [accessKeyId, secretAccessKey, afar(store.s3)]) assert.ok(settings.includes(value), `${value} is not in ${settings}`)
      }
      await usable('a new key', '[role=dialog]')
      await button('Done').click()

      const client = new S3Client({ endpoint: store.s3, region: 'us-east-1', credentials: { accessKeyId, secretAccessKey } })
      await openDialog(button('Disable user'))
      await dialog.getByRole('button', { name: 'Disable user' }).click()
      await page.getByText('This user is disabled').waitFor()
      await assert.rejects(client.send(new ListBucketsCommand({})), (e) => e.$metadata.httpStatusCode === 403)
      await button('Enable user').click()
      await page.getByText('This user is disabled').waitFor({ state: 'detached' })
      await client.send(new ListBucketsCommand({}))
    })
  },

  async 'the cluster page shows the alerts and their last deliveries'() {
    const hook = createServer((request, response) => response.writeHead(request.url === '/ok' ? 200 : 500).end()).unref()
    await new Promise((listening) => hook.listen(0, '127.0.0.1', listening))
    const base = `127.0.0.1:${hook.address().port}`
    const other = await startStore(process.argv[2], { drives: 1, args: ['--alert-url', `http://${base}/ok slack+http://${base}/broken`] })
    try {
      await page.goto(`${afar(other.console)}/store`)
      await signIn(page)
      await button('Test alerts').click()
      await page.getByText('The test failed for target 2 (slack)').waitFor()
      assert.equal(await page.getByText('Alerts are not set up').count(), 0)
      await atBothWidths(async () => {
        await page.getByText(/Webhook: Nothing delivered yet\. Last tested/).waitFor()
        await page.getByText('Delivery fails: the service responded with HTTP 500').waitFor()
        await page.getByText('To be notified if the server stops').waitFor()
        await usable('a cluster with alerts', 'main')
      })
      await page.goto(afar(store.console))
    } finally {
      await other.stop()
    }
  },

  async 'the cluster page shows a hot spare, the last backup and a lost version'() {
    const [spare, backups] = ['spare', 'backups'].map((name) => mkdtempSync(join(tmpdir(), `ostraka-console-${name}-`)))
    const recipient = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p'
    const other = await startStore(process.argv[2], { drives: 3, args: ['--profile', '2+1', '--spare', spare, '--backup-dir', backups, '--backup-recipient', recipient] })
    try {
      const client = new S3Client({ endpoint: other.s3, region: 'us-east-1', credentials: keys, forcePathStyle: true })
      await client.send(new CreateBucketCommand({ Bucket: 'films' }))
      await client.send(new PutObjectCommand({ Bucket: 'films', Key: 'rotten', Body: randomBytes(1 << 20) }))
      const files = other.paths.flatMap((drive) => readdirSync(drive, { recursive: true }).filter((name) => !name.startsWith('meta')).map((name) => join(drive, name)))
      const shards = files.filter((name) => Math.abs((statSync(name, { throwIfNoEntry: false })?.size ?? 0) - (1 << 19)) < 10_000)
      for (const shard of shards) writeFileSync(shard, readFileSync(shard).fill(0, 100_000, 200_000))
      await assert.rejects(adminOf(other, 'heal', 'start', '--watch'), { code: 1 })
      await page.goto(`${afar(other.console)}/store`)
      await signIn(page)
      await atBothWidths(async () => {
        await findings.getByText('OBJECTS_LOST').waitFor()
        await page.getByRole('button', { name: `Hot spare ${spare}` }).waitFor()
        await page.getByText(`, in ${backups}.`).waitFor()
        await usable('a cluster with a loss', 'main')
        assert.doesNotMatch(await page.locator('main').innerText(), /Healthy|`/)
        await openDialog(button('List lost versions'))
        await page.getByText('The scan is complete. Found: 1').waitFor()
        await page.getByRole('row', { name: /films\/rotten.* Lost/ }).waitFor()
        await usable('lost versions', '[role=dialog]')
        await page.keyboard.press('Escape')
      })
      await page.goto(afar(store.console))
    } finally {
      await other.stop()
      for (const dir of [spare, backups]) rmSync(dir, { recursive: true })
    }
  },

  async 'the console works on a mapped port, where objects run in a sandbox'() {
    const mapping = createTCPServer((outer) => {
      const inner = connect(new URL(store.console).port, '127.0.0.1')
      for (const [from, to] of [[outer, inner], [inner, outer]]) from.on('error', () => to.destroy()).pipe(to)
    }).unref()
    await new Promise((listening) => mapping.listen(0, '127.0.0.1', listening))
    const origin = afar(`http://127.0.0.1:${mapping.address().port}`)
    const Bucket = 'mapped'
    await s3.send(new CreateBucketCommand({ Bucket }))
    await s3.send(new PutObjectCommand({ Bucket, Key: 'page.html', ContentType: 'text/html', Body: '<h1>stored</h1><script>document.title = "ran"</script>' }))
    const tab = await context.newPage()
    await tab.route(afar(store.s3) + '/**', (route) => route.abort())
    await tab.goto(`${origin}/objects/${Bucket}`)
    await signIn(tab)
    await tab.getByRole('link', { name: 'page.html' }).waitFor()
    await tab.locator('input[type=file][multiple]').setInputFiles(file('mapped.txt', 'through the mapped port'))
    await tab.getByRole('link', { name: /mapped\.txt/ }).click()
    await tab.getByText('through the mapped port').waitFor()
    await tab.goto(`${origin}/connect`)
    assert.equal(await tab.getByLabel('S3 endpoint').inputValue(), 'http://store.test:S3_PORT')
    assert.ok(!(await tab.locator('main').innerText()).includes(origin), 'the console is presented as the S3 endpoint')
    await tab.getByLabel('S3 endpoint').fill('http://store.test:9090')
    await tab.getByText('aws --endpoint-url http://store.test:9090 s3 ls').waitFor()
    const presigner = new S3Client({ endpoint: origin, region: 'us-east-1', credentials: keys, forcePathStyle: true })
    await tab.goto(await getSignedUrl(presigner, new GetObjectCommand({ Bucket, Key: 'page.html' })))
    assert.deepEqual(await tab.evaluate(() => [document.querySelector('h1').textContent, document.title, window.origin]), ['stored', '', 'null'])
    await tab.close()
  },
}

await run(steps, () => provider.stop())
