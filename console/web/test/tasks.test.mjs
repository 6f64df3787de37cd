// The everyday tasks of a new user in a real browser: keys, backups, space and past problems.
// Usage: node tasks.test.mjs path/to/ostraka [PATTERN]
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { renameSync } from 'node:fs'
import { promisify } from 'node:util'
import { GetUserPolicyCommand, ListUserPoliciesCommand } from '@aws-sdk/client-iam'
import {
  CreateBucketCommand, CreateMultipartUploadCommand, GetBucketVersioningCommand, ListObjectsV2Command, PutObjectCommand, S3Client, UploadPartCommand,
} from '@aws-sdk/client-s3'
import { openConsole } from './harness.mjs'
import { afar, keys, signIn, startStore } from './store.mjs'

const binary = process.argv[2]
const [store, other] = await Promise.all([startStore(binary, { args: ['--profile', '2+2'] }), startStore(binary, { drives: 1 })])
const harness = await openConsole(store, { phoneWidth: 390 })
const { page, s3, iam, run, usable, atBothWidths, rewrite, button, heading, announced, openDialog, createVersionedBucket } = harness

const clientOf = (server, credentials = keys) => new S3Client({ endpoint: server.s3, region: 'us-east-1', credentials, forcePathStyle: true })
const remoteS3 = clientOf(other)
const dialog = page.getByRole('dialog')
const region = (name) => page.getByRole('region', { name, exact: true })
const menuItem = (name) => page.getByRole('menuitem', { name, exact: true })
const visit = (path) => page.goto(afar(store.console) + path)
const put = (client, Bucket, Key, size = 1) => client.send(new PutObjectCommand({ Bucket, Key, Body: Buffer.alloc(size) }))
const keysIn = async (client, Bucket) => ((await client.send(new ListObjectsV2Command({ Bucket }))).Contents ?? []).map((o) => o.Key)
const versioningOf = async (client, Bucket) => (await client.send(new GetBucketVersioningCommand({ Bucket }))).Status
const look = (what, within) => atBothWidths(() => usable(what, within))

async function admin(...args) {
  const connection = ['--endpoint', store.s3, '--access-key', keys.accessKeyId, '--secret-key', keys.secretAccessKey]
  return (await promisify(execFile)(binary, ['admin', ...args, ...connection])).stdout
}

const rulesOf = async (bucket) => JSON.parse(await admin('replication', 'status', bucket, '--json')).buckets[0].rules

async function chooseFromMenu(name, item) {
  await button(`Actions for ${name}`).click()
  await openDialog(menuItem(item))
}

/** Returns the permissions of a user's inline policy, in a form that does not depend on how the statements are grouped. */
async function permissionsOf(UserName, PolicyName) {
  const { PolicyDocument } = await iam.send(new GetUserPolicyCommand({ UserName, PolicyName }))
  return listPermissions(decodeURIComponent(PolicyDocument))
}

const listPermissions = (policy) =>
  JSON.parse(policy).Statement.flatMap((s) => [s.Resource].flat().flatMap((r) => [s.Action].flat().map((a) => `${s.Effect} ${a} ${r}`))).sort()

const steps = {
  async 'the menu has Health near the top, and one entry for remotes, imports and replication'() {
    await createVersionedBucket('photos')
    for (const Bucket of ['notes', 'mail']) await s3.send(new CreateBucketCommand({ Bucket }))
    for (const bucket of ['photos', 'notes', 'mail']) await put(s3, bucket, 'old', 1 << 10)
    await visit('/')
    await signIn(page)
    const links = page.getByRole('navigation', { name: 'Menu' }).locator('.mantine-NavLink-root')
    await links.getByText('Health').waitFor()
    assert.deepEqual(await links.allInnerTexts(), ['Buckets', 'Health', 'Connect', 'Users', 'Backup and import', 'Accounts', 'Activity'])
    await links.getByText('Backup and import').click()
    for (const name of ['Imports', 'Remotes']) {
      await page.getByRole('navigation', { name: 'Related pages' }).getByRole('link', { name }).click()
      await heading(name)
    }
    await look('the tabs of a menu entry', 'main')
  },

  async 'an application gets a key for one bucket from the bucket’s menu'() {
    await visit('/buckets')
    await chooseFromMenu('photos', 'Create access key')
    await look('a key for a bucket', '[role=dialog]')
    await button('Create access key').click()
    await page.getByText('New access key for photos-app').waitFor()
    await look('the new key', '[role=dialog]')
    const [accessKeyId, secretAccessKey] = await dialog.locator('code').allInnerTexts()
    assert.equal(await dialog.getByRole('textbox', { name: 'S3 endpoint' }).inputValue(), afar(store.s3))
    assert.equal(await dialog.getByRole('textbox', { name: 'Region' }).inputValue(), 'us-east-1')
    assert.match(await dialog.locator('pre').innerText(), /s3 ls s3:\/\/photos$/)
    const app = clientOf(store, { accessKeyId, secretAccessKey })
    assert.deepEqual(await keysIn(app, 'photos'), ['old'])
    await put(app, 'photos', 'new', 1 << 10)
    await assert.rejects(keysIn(app, 'notes'), { name: 'AccessDenied' })
    await button('Done').click()
  },

  async 'an empty bucket field grants nothing, and the templates match those of the CLI'() {
    const bucket = dialog.getByRole('combobox', { name: 'Bucket', exact: true })
    const create = dialog.getByRole('button', { name: 'Create user' })
    await visit('/people')
    await openDialog(button('Create user'))
    await dialog.getByLabel('Name', { exact: true }).fill('plain')
    await look('a new user', '[role=dialog]')
    await bucket.fill('*')
    await dialog.getByText('Enter the name of one bucket.').waitFor()
    assert.ok(await create.isDisabled())
    await bucket.fill('')
    await bucket.blur()
    await create.click()
    await button('Done').click()
    assert.deepEqual((await iam.send(new ListUserPoliciesCommand({ UserName: 'plain' }))).PolicyNames, [])

    await openDialog(button('Create inline policy'))
    const policy = dialog.getByRole('textbox', { name: 'Policy', exact: true })
    assert.equal(await policy.inputValue(), '')
    await look('an empty policy', '[role=dialog]')
    await bucket.fill('notes')
    const labels = { read: 'Read', 'read-write': 'Read, write and delete', write: 'Write without delete', full: 'Full access' }
    for (const [template, label] of Object.entries(labels)) {
      await admin('app-key', template, 'notes', '--template', template)
      await dialog.getByRole('combobox', { name: 'Template' }).selectOption({ label })
      assert.deepEqual(listPermissions(await policy.inputValue()), await permissionsOf(template, 'notes'))
    }
    await bucket.fill('')
    assert.equal(await policy.inputValue(), '')
  },

  async 'a bucket is backed up to a new remote in one dialog'() {
    await visit('/buckets')
    await chooseFromMenu('notes', 'Back up this bucket')
    await dialog.getByLabel('Name', { exact: true }).fill('nas')
    await dialog.getByLabel('Endpoint URL').fill(other.s3)
    await dialog.getByLabel('Access key').fill(keys.accessKeyId)
    await dialog.getByLabel('Secret key').fill(keys.secretAccessKey)
    await look('a backup without a remote', '[role=dialog]')
    await button('Connect and continue').click()
    await dialog.getByText('The bucket notes-backup will be created').waitFor()
    await dialog.getByLabel('Also enable versioning on notes').waitFor()
    await look('a backup', '[role=dialog]')
    await button('Start backup').click()
    await page.getByRole('row', { name: 'notes → nas/notes-backup' }).waitFor()
    await admin('replication', 'wait', 'notes')
    assert.deepEqual(await keysIn(remoteS3, 'notes-backup'), ['old'])
    assert.equal(await versioningOf(remoteS3, 'notes-backup'), 'Enabled')
    assert.equal(await versioningOf(s3, 'notes'), undefined)
    const [rule] = await rulesOf('notes')
    assert.ok(!rule.deletes && !rule.delete_markers)
  },

  async 'a backup to a bucket with objects needs confirmation, and versioning is enabled on request'() {
    await remoteS3.send(new CreateBucketCommand({ Bucket: 'mail-backup' }))
    await put(remoteS3, 'mail-backup', 'other')
    await visit('/store')
    await openDialog(button('Back up a bucket'))
    await dialog.getByRole('combobox', { name: 'Bucket to back up' }).selectOption('mail')
    await dialog.getByText('The destination already has objects').waitFor()
    await dialog.getByLabel('Also enable versioning on mail').check()
    await dialog.getByLabel('Also copy deletions').check()
    assert.ok(await button('Start backup').isDisabled())
    await look('a backup to a bucket with objects', '[role=dialog]')
    await dialog.getByLabel('Use this bucket anyway').check()
    await button('Start backup').click()
    await announced('Started the backup of mail')
    assert.deepEqual([await versioningOf(s3, 'mail'), await versioningOf(remoteS3, 'mail-backup')], ['Enabled', 'Enabled'])
    assert.ok((await rulesOf('mail'))[0].delete_markers)
  },

  async 'every status says that a rule leaves out older objects, and one button copies them'() {
    await admin('replication', 'add', 'photos', 'nas/photos', '--create-destination', '--bandwidth', '50MiB', '--wait')
    const excluded = /skips objects that are older than the rule, so the copy may be incomplete/
    await admin('replication', 'add', 'mail', 'nas/inbox', '--create-destination', '--existing', '--prefix', 'inbox/')
    await visit('/store')
    await region('Bucket backups').getByRole('listitem').filter({ hasText: 'nas/inbox' }).getByText('Only the objects that match a prefix').waitFor()
    await region('Bucket backups').getByRole('listitem').filter({ hasText: /^notes → nas\/notes-backupCopy as of .*Up to date$/ }).waitFor()
    await region('Bucket backups').getByRole('listitem').filter({ hasText: excluded }).getByText('New objects only').waitFor()
    await look('the dashboard with backups', '[aria-label="Bucket backups"]')
    await region('Bucket backups').getByRole('link', { name: 'View details' }).click()
    await page.getByRole('row').filter({ hasText: excluded }).getByText('New objects only').waitFor()
    await look('a rule without existing objects', 'main')
    await page.getByRole('link', { name: 'Copy existing objects' }).click()
    const card = region('Destination nas/photos')
    await card.getByText(excluded).waitFor()
    assert.doesNotMatch(await card.innerText(), /Up to date|Every change/)
    await look('the settings of that rule', '#replication')

    const existing = dialog.getByLabel('Replicate existing objects')
    for (const [opener, checked] of [['Edit rule nas-photos', false], ['Add replication rule', true]]) {
      await openDialog(button(opener))
      assert.equal(await existing.isChecked(), checked)
      await button('Cancel').click()
    }
    assert.deepEqual(await keysIn(remoteS3, 'photos'), [])
    await button('Copy existing objects').click()
    await card.getByText(excluded).waitFor({ state: 'detached' })
    await admin('replication', 'wait', 'photos')
    assert.deepEqual(await keysIn(remoteS3, 'photos'), await keysIn(s3, 'photos'))
    assert.equal((await rulesOf('photos'))[0].bandwidth, 50 << 20)
  },

  async 'a bucket’s size is split into current objects, old versions and incomplete uploads'() {
    const Bucket = 'films'
    await createVersionedBucket(Bucket)
    for (const size of [60, 32]) await put(s3, Bucket, 'film', size << 10)
    const { UploadId } = await s3.send(new CreateMultipartUploadCommand({ Bucket, Key: 'part' }))
    await s3.send(new UploadPartCommand({ Bucket, Key: 'part', UploadId, PartNumber: 1, Body: Buffer.alloc(8 << 10) }))
    await visit('/buckets')
    await page.getByText('Includes 60.0 KiB of old versions and 8.00 KiB of incomplete uploads').waitFor()
    await look('the sizes of buckets', 'main')
    await openDialog(button('100 KiB'))
    const parts = /Current objects \(1\)\s+32.0 KiB[^]*Old versions \(1\)\s+60.0 KiB[^]*Incomplete uploads \(1\)\s+8.00 KiB/
    await dialog.getByRole('link', { name: 'Review and abort uploads' }).waitFor()
    assert.match(await dialog.innerText(), parts)
    await look('the space of a bucket', '[role=dialog]')
    await dialog.getByRole('link', { name: 'Delete old versions with a lifecycle rule' }).click()
    await page.waitForFunction(() => Math.abs(document.getElementById('lifecycle')?.getBoundingClientRect().top) < 100)

    await visit('/objects/films')
    await button('More actions').click()
    await openDialog(menuItem('Calculate size'))
    await dialog.getByText('100 KiB in total').waitFor()
    assert.match(await dialog.innerText(), parts)
    await look('the calculated size of a bucket', '[role=dialog]')
  },

  async 'a row’s menu shares, moves and deletes an object'() {
    await visit('/objects/films')
    await chooseFromMenu('film', 'Share')
    await dialog.getByText(/A new link works for [34] h/).waitFor()
    await look('a share link', '[role=dialog]')
    await page.keyboard.press('Escape')
    await chooseFromMenu('film', 'Move')
    await dialog.getByLabel('Destination folder').fill('seen')
    await dialog.getByRole('button', { name: 'Move' }).click()
    await announced('Moved 1 object')
    assert.deepEqual(await keysIn(s3, 'films'), ['seen/film'])
    await chooseFromMenu('seen', 'Delete')
    await dialog.getByRole('button', { name: 'Delete' }).click()
    await announced('Deleted 1 object')
    assert.deepEqual(await keysIn(s3, 'films'), [])
  },

  async 'past problems are listed, and the tab is marked while a drive is offline'() {
    // The server records a problem only after three minutes, so the history is supplied here.
    const start = Date.now()
    const hoursAgo = (n) => new Date(start - n * 3600_000).toISOString()
    const offline = (n) => ({ code: 'DRIVE_OFFLINE', severity: 'warning', drives: [n], summary: `Drive ${n} at /mnt/<b>d${n}</b> is offline.` })
    await rewrite('drives', ({ drives }) => drives.forEach((d) => Object.assign(d, { disk: 'sdx', model: undefined, serial: `S${d.number}` })))
    await rewrite('findings/history', ({ findings }) => {
      findings.push({ ...offline(2), appeared: hoursAgo(1.5), absent_since: hoursAgo(0.5) }, { ...offline(3), appeared: hoursAgo(9), cleared: hoursAgo(6) })
      findings.push({ ...offline(1), appeared: hoursAgo(50), cleared: hoursAgo(48) })
    })
    await visit('/store')
    await page.locator('.o-health').getByText('2 problems ended in the last 24 hours.').waitFor()
    await region('History of problems').getByText('serial number S2').waitFor()
    const history = await region('History of problems').innerText()
    assert.match(history, /Ended\s*Drive 2 [^]*\(1 h\).*S2\s+Ended\s*Drive 3 at \/mnt\/<b>d3<\/b> is offline[^]*\(3 h\).*S3\s+Ended\s*Drive 1 /)
    await look('the history of problems', 'main')
    assert.equal(await page.title(), 'Health · Ostraka')

    renameSync(store.paths[3], store.paths[3] + '.offline')
    await page.waitForFunction(() => document.title === '(!) Health · Ostraka')
    assert.match(await page.locator('link[rel=icon]').getAttribute('href'), /circle/)
    const replace = region('Findings').getByRole('button', { name: 'Replace drive 4…' })
    await replace.waitFor()
    assert.equal(await region('Findings').getByText('ostraka admin drive replace').isVisible(), false)
    assert.ok(await region('Findings').evaluate((e) => e.scrollHeight <= e.clientHeight), 'the findings scroll within their card')
    await look('a finding with a button', 'main')
    await openDialog(replace)
    await dialog.getByText(store.paths[3], { exact: true }).waitFor()
    await page.keyboard.press('Escape')
    await page.getByRole('link', { name: 'Buckets', exact: true }).click()
    await page.waitForFunction(() => document.title === '(!) Buckets · Ostraka')
    renameSync(store.paths[3] + '.offline', store.paths[3])
    await page.waitForFunction(() => document.title === 'Buckets · Ostraka')
    await page.unrouteAll({ behavior: 'wait' })
  },

  async 'finalizing shows the findings first, and needs confirmation'() {
    let older = ['node2 runs version 0.6.0']
    await rewrite('info', (info) => (info.finalization = { finalized: false, waiting: ['a new format'], older }))
    await rewrite('doctor', (d) => (d.findings = [{ code: 'HEALING_PAUSED', severity: 'warning', summary: 'Healing is paused.', branches: [] }]))
    await visit('/store')
    await openDialog(button('Finalize upgrade'))
    const finalize = dialog.getByRole('button', { name: 'Finalize upgrade' })
    const confirm = dialog.getByLabel('rolling back to the previous version becomes impossible')
    await dialog.getByText('Warning: Healing is paused.').waitFor()
    await confirm.check()
    assert.ok(await finalize.isDisabled(), 'a node runs an older version')
    await look('finalizing', '[role=dialog]')
    await confirm.uncheck()
    older = []
    await dialog.getByText('Upgrade these nodes first').waitFor({ state: 'detached' })
    assert.ok(await finalize.isDisabled(), 'the user has not confirmed')
    await confirm.check()
    await finalize.click()
    await announced('Upgrade finalized')
    await page.unrouteAll({ behavior: 'wait' })
  },
}

await run(steps, () => other.stop())
