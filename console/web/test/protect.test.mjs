// Backup and ransomware protection together: node protect.test.mjs path/to/ostraka [PATTERN]
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import * as S3 from '@aws-sdk/client-s3'
import { openConsole } from './harness.mjs'
import { afar, keys, signIn, startStore } from './store.mjs'

const binary = process.argv[2]
const [store, other] = await Promise.all([startStore(binary, { drives: 1 }), startStore(binary, { drives: 1 })])
const { page, s3, run, usable, atBothWidths, button, announced, openDialog, createVersionedBucket } = await openConsole(store)

const remote = new S3.S3Client({ endpoint: other.s3, region: 'us-east-1', credentials: keys, forcePathStyle: true })
const dialog = page.getByRole('dialog')
const steps = dialog.getByRole('list', { name: 'Steps' }).getByRole('listitem')
const cleanUp = dialog.getByLabel('Delete old versions after the window')
const put = (Bucket, Key, Body) => s3.send(new S3.PutObjectCommand({ Bucket, Key, Body }))
const readCopy = async (bucket, Key) => (await remote.send(new S3.GetObjectCommand({ Bucket: `${bucket}-backup`, Key }))).Body.transformToString()
const lifecycleOf = async (Bucket) => (await s3.send(new S3.GetBucketLifecycleConfigurationCommand({ Bucket }))).Rules
const setLifecycle = (Bucket, rule) => s3.send(new S3.PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules: [rule] } }))

const rejections = []
page.on('response', (r) => ['PUT', 'POST'].includes(r.request().method()) && !r.ok() && rejections.push(r.url()))

async function admin(...args) {
  const connection = ['--endpoint', store.s3, '--access-key', keys.accessKeyId, '--secret-key', keys.secretAccessKey]
  return (await promisify(execFile)(binary, ['admin', ...args, ...connection])).stdout
}

async function choose(bucket, item) {
  await page.getByRole('navigation', { name: 'Menu' }).getByRole('link', { name: 'Buckets' }).click()
  await button(`Actions for ${bucket}`).click()
  await openDialog(page.getByRole('menuitem', { name: item, exact: true }))
}

async function startBackup(bucket) {
  await button('Start backup').click()
  await announced(`Started the backup of ${bucket}`)
  await dialog.waitFor({ state: 'detached' })
}

async function confirmProtection(bucket, days) {
  await button('Protect bucket').click()
  await button('Done').click()
  const window = JSON.parse(await admin('undo-window', 'list', '--json')).windows.find((w) => w.bucket === bucket)
  assert.deepEqual([window.days, window.strict], [days, true])
}

async function checkBackupContinues(bucket) {
  await put(bucket, 'later', 'later')
  await put(bucket, 'changed', 'second')
  await admin('replication', 'wait', bucket)
  assert.deepEqual(await Promise.all(['kept', 'changed', 'later'].map((key) => readCopy(bucket, key))), ['first', 'second', 'later'])
  assert.deepEqual(rejections, [])
}

await run({
  async 'a bucket is backed up, and then protected'() {
    for (const Bucket of ['photos', 'notes', 'mail']) {
      await s3.send(new S3.CreateBucketCommand({ Bucket }))
      for (const key of ['kept', 'changed']) await put(Bucket, key, 'first')
    }
    for (const bucket of ['history', 'ruled']) await createVersionedBucket(bucket)
    await setLifecycle('photos', { ID: 'cleanup', Status: 'Enabled', Prefix: 'tmp/', Expiration: { Days: 9 } })
    await page.goto(afar(store.console) + '/buckets')
    await signIn(page)

    await choose('photos', 'Back up this bucket')
    await dialog.getByLabel('Name', { exact: true }).fill('nas')
    await dialog.getByLabel('Endpoint URL').fill(other.s3)
    await dialog.getByLabel('Access key').fill(keys.accessKeyId)
    await dialog.getByLabel('Secret key').fill(keys.secretAccessKey)
    await button('Connect and continue').click()
    await startBackup('photos')

    await choose('photos', 'Protect against ransomware')
    await steps.getByText('nas/photos-backup').waitFor()
    await dialog.getByText('ostraka admin backup').waitFor()
    await atBothWidths(() => usable('the protection of a mirrored bucket', '[role=dialog]'))
    await confirmProtection('photos', 30)
    await checkBackupContinues('photos')
    const rules = (await lifecycleOf('photos')).map((r) => [r.ID, r.Filter.Prefix, r.Expiration.Days, r.NoncurrentVersionExpiration?.NoncurrentDays])
    assert.deepEqual(rules, [['cleanup', 'tmp/', 9, undefined], ['cleanup-2', '', undefined, 1]])
  },

  async 'a bucket is protected, and then backed up'() {
    await choose('notes', 'Protect against ransomware')
    await dialog.getByLabel('Days of history').fill('7')
    await confirmProtection('notes', 7)
    await choose('notes', 'Back up this bucket')
    await startBackup('notes')
    await checkBackupContinues('notes')
  },

  async 'a destination that cannot receive versions prevents every step'() {
    await remote.send(new S3.CreateBucketCommand({ Bucket: 'mail-backup' }))
    await admin('replication', 'add', 'mail', 'nas/mail-backup')
    await choose('mail', 'Protect against ransomware')
    await dialog.getByText('versioning is not enabled on the destination').waitFor()
    assert.ok(await button('Protect bucket').isDisabled())
    await usable('a protection that is not possible', '[role=dialog]')
    await button('Cancel').click()
    assert.equal((await s3.send(new S3.GetBucketVersioningCommand({ Bucket: 'mail' }))).Status, undefined)
  },

  async 'the lifecycle rule is off if it would delete history'() {
    for (const body of ['first', 'second']) await put('history', 'key', body)
    await setLifecycle('ruled', { ID: 'year', Status: 'Enabled', Filter: { Prefix: '' }, NoncurrentVersionExpiration: { NoncurrentDays: 365 } })
    for (const [bucket, reason] of [['history', 'has old versions'], ['ruled', 'already has a lifecycle rule']]) {
      await choose(bucket, 'Protect against ransomware')
      await dialog.getByText(reason).waitFor()
      assert.ok(!(await cleanUp.isChecked()))
      await button('Cancel').click()
    }
  },

  async 'a rule that another client adds after the check is not overridden'() {
    await createVersionedBucket('late')
    await page.reload()
    await choose('late', 'Protect against ransomware')
    assert.ok(await cleanUp.isChecked())
    await setLifecycle('late', { ID: 'year', Status: 'Enabled', Filter: { Prefix: '' }, NoncurrentVersionExpiration: { NoncurrentDays: 365 } })
    await button('Protect bucket').click()
    await dialog.getByText('already has a lifecycle rule').waitFor()
    assert.deepEqual((await lifecycleOf('late')).map((r) => r.ID), ['year'])
    await button('Cancel').click()
  },

  async 'a rule that another client adds is converted only after the dialog has shown it'() {
    const Bucket = 'converted'
    const ruleNamed = (ID) => ({ ID, Status: 'Enabled', Prefix: 'tmp/', Expiration: { Days: 9 } })
    const checkStops = async (id) => {
      await button('Protect bucket').click()
      await steps.getByText(`with the same effect: ${id}.`).waitFor()
      assert.deepEqual(await lifecycleOf(Bucket), [ruleNamed(id)])
    }
    await s3.send(new S3.CreateBucketCommand({ Bucket }))
    await page.reload()
    await choose(Bucket, 'Protect against ransomware')
    await steps.getByText('Add the lifecycle rule.').waitFor()
    await setLifecycle(Bucket, ruleNamed('before'))
    await checkStops('before')
    assert.equal((await s3.send(new S3.GetBucketVersioningCommand({ Bucket }))).Status, undefined)

    await page.route(/\?object-lock/, async (route) => {
      if (route.request().method() === 'PUT') await setLifecycle(Bucket, ruleNamed('during'))
      await route.continue()
    })
    await checkStops('during')
    await page.unrouteAll()

    await confirmProtection(Bucket, 30)
    assert.deepEqual((await lifecycleOf(Bucket)).map((r) => [r.ID, r.Filter.Prefix]), [['during', 'tmp/'], ['cleanup', '']])
  },

  async 'an interrupted run adds no lifecycle rule, and continues with the remaining steps'() {
    await choose('history', 'Protect against ransomware')
    await cleanUp.check()
    await page.route(/undo-windows\/set/, (route) => (route.request().postData().includes('dry_run') ? route.continue() : route.abort()))
    await button('Protect bucket').click()
    await dialog.getByText('Some steps may be incomplete').waitFor()
    await steps.first().getByText('Set a strict undo window').waitFor()
    await usable('an interrupted protection', '[role=dialog]')
    await assert.rejects(lifecycleOf('history'), { name: 'NoSuchLifecycleConfiguration' })
    await page.unrouteAll()
    await confirmProtection('history', 30)
    assert.equal((await lifecycleOf('history')).length, 1)
  },

  async 'the list marks the buckets, and the space dialog does not offer to delete protected versions'() {
    await page.goto(afar(store.console) + '/buckets')
    await page.getByRole('row', { name: /^photos Protected Backed up/ }).waitFor()
    assert.doesNotMatch(await page.getByRole('row', { name: /^ruled/ }).innerText(), /Protected|Back/)
    await atBothWidths(() => usable('protected buckets', 'main'))
    await choose('photos', 'Space used')
    await dialog.getByText('The undo window protects each version for 30 days').waitFor()
    assert.equal(await dialog.getByRole('link').count(), 0)
  },

  async 'a backup that has lost an object is incomplete until a resync'() {
    await page.goto(afar(store.console) + '/settings/photos')
    const destination = page.getByRole('region', { name: 'Destination nas/photos-backup' })
    await destination.getByText('The copy was last verified').waitFor()
    const { Versions } = await remote.send(new S3.ListObjectVersionsCommand({ Bucket: 'photos-backup', Prefix: 'later' }))
    for (const { Key, VersionId } of Versions) await remote.send(new S3.DeleteObjectCommand({ Bucket: 'photos-backup', Key, VersionId }))
    await destination.getByRole('button', { name: 'Verify now' }).click()
    await destination.getByText('Incomplete', { exact: true }).waitFor()
    await destination.getByRole('list', { name: /^Missing or different/ }).getByText('later').waitFor()
    await usable('an incomplete backup', '#replication')
    await openDialog(destination.getByRole('button', { name: 'Resync' }))
    await dialog.getByRole('button', { name: 'Resync' }).click()
    await destination.getByText('Up to date').waitFor()
    assert.equal(await readCopy('photos', 'later'), 'later')
  },

  async 'a backup whose store is stopped is no longer up to date after two minutes'() {
    // This page makes the server probe nothing, so it depends on the periodic probe.
    await page.goto(afar(store.console) + '/store')
    const copy = page.getByRole('region', { name: 'Bucket backups' }).getByRole('listitem').filter({ hasText: 'photos-backup' })
    await copy.getByText('Up to date').waitFor()
    await other.stop()
    await copy.getByText('Unreachable').waitFor({ timeout: 120_000 })
    await copy.getByText('The destination last answered at').waitFor()
    await usable('an unreachable backup', 'main')
    await page.goto(afar(store.console) + '/buckets')
    await page.getByRole('row', { name: /^photos Protected Backup failing/ }).waitFor()
  },
}, () => other.stop())
