// The console with a strict undo window: node undo.test.mjs path/to/ostraka
// The window affects the whole store, so these steps have a store of their own. Each step continues the previous one.
import assert from 'node:assert/strict'
import * as S3 from '@aws-sdk/client-s3'
import { openConsole } from './harness.mjs'
import { afar, signIn, startStore } from './store.mjs'

const store = await startStore(process.argv[2], { drives: 1 })
const { page, s3, run, usable, atBothWidths, button, announced, openDialog } = await openConsole(store)

const Bucket = 'vault'
const dialog = page.getByRole('dialog')
const inDialog = (name) => dialog.getByRole('button', { name, exact: true })
const card = page.locator('#undoWindow')
const open = (path) => page.goto(afar(store.console) + path)
const put = (Key, Body) => s3.send(new S3.PutObjectCommand({ Bucket, Key, Body }))
const remove = (Key) => s3.send(new S3.DeleteObjectCommand({ Bucket, Key }))
const read = async (Key) => (await s3.send(new S3.GetObjectCommand({ Bucket, Key }))).Body.transformToString()
const markersIn = async (Prefix) => (await s3.send(new S3.ListObjectVersionsCommand({ Bucket, Prefix }))).DeleteMarkers?.length ?? 0

async function save(question) {
  await card.getByRole('button', { name: 'Save' }).click()
  await dialog.getByText(question).waitFor()
  await inDialog('Confirm').click()
  await dialog.waitFor({ state: 'detached' })
}

await run({
  async 'a new window is strict, and shows its history and the next steps'() {
    await s3.send(new S3.CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: true }))
    await open(`/settings/${Bucket}`)
    await signIn(page)
    await card.getByRole('switch', { name: 'Enable the undo window' }).click()
    assert.ok(await card.getByRole('radio', { name: 'Strict' }).isChecked())
    await save('Also protects against stolen root keys')
    await card.getByText('30 days, strict').waitFor()
    await card.getByText('The history is complete from').waitFor()
    await card.getByText('Next steps').waitFor()
    await atBothWidths(() => usable('a strict undo window', '#undoWindow'))
  },

  async 'leaving strict mode waits, and can be canceled'() {
    await card.getByRole('radio', { name: 'Ordinary' }).click()
    await save('The change takes effect in 30 days')
    await card.getByText('The window will leave strict mode on').waitFor()
    await card.getByRole('button', { name: 'Cancel the change' }).click()
    await card.getByText('The window will leave strict mode on').waitFor({ state: 'detached' })
  },

  async 'deleted objects are restored by copies, and their delete markers stay'() {
    for (const key of ['one', 'one more', 'folder/a b', 'folder/twice']) {
      await put(key, 'old')
      await put(key, key)
      await remove(key)
    }
    await remove('folder/twice')
    await remove('folder/never written')
    await put('folder/current', 'current')

    await open(`/objects/${Bucket}`)
    await page.getByLabel('Show deleted').check()
    await button('Restore one').click()
    await announced('Restored one')
    assert.equal(await read('one'), 'one')
    await assert.rejects(read('one more'), { name: 'NoSuchKey' })

    await openDialog(button('Restore deleted objects'))
    await dialog.getByText('The delete markers stay').waitFor()
    await inDialog('Restore').click()
    await announced('Restored 3 objects')
    for (const key of ['one more', 'folder/a b', 'folder/twice']) assert.equal(await read(key), key)
    assert.equal(await markersIn(''), 6)
  },

  async 'the restore dialog counts the changes per hour, and restores to before an hour'() {
    await put('report/a', 'good')
    await put('report/b', 'good')
    await put('report/a', 'encrypted')
    await remove('report/b')
    await open(`/objects/${Bucket}?at=report/&asof=2020-01-01T00:00:00Z`)
    await openDialog(button('Restore this folder'))
    await dialog.getByText('Changes per hour').click()
    const rows = dialog.getByRole('table', { name: 'Changes per hour' }).locator('tbody tr')
    await rows.first().waitFor()
    const sum = async (column) => (await rows.locator(`td:nth-child(${column})`).allInnerTexts()).reduce((n, text) => n + Number(text), 0)
    assert.deepEqual([await sum(2), await sum(3)], [1, 1]) // The changes can fall into two hours.
    await atBothWidths(() => usable('changes per hour', '[role=dialog]'))
    await rows.last().getByRole('button').click()
    await dialog.getByText('To restore').first().waitFor()
    await inDialog('Start restore').click()
    await page.getByText('Finished', { exact: true }).waitFor()
    assert.deepEqual([await read('report/a'), await read('report/b')], ['good', 'good'])
  },

  async 'emptying removes what the window allows, and reports the rest'() {
    await open(`/objects/${Bucket}`)
    await button('More actions').click()
    await openDialog(page.getByRole('menuitem', { name: 'Empty bucket' }))
    await dialog.getByLabel('To confirm').fill(Bucket)
    await inDialog('Empty bucket').click()
    await dialog.getByRole('region', { name: 'Skipped and failed items' }).getByText('undo window').first().waitFor()
    await dialog.getByText('Deleted 1 version.').waitFor()
    assert.equal(await markersIn('folder/never'), 0)
    assert.equal(await markersIn(''), 6) // The previous step has added one.
  },

  async 'a forced operation shows the command to run on the server'() {
    await open('/store')
    await openDialog(page.getByRole('button', { name: /^Drive 1/ }))
    await inDialog('Quarantine drive').click()
    await dialog.getByRole('checkbox').click()
    await inDialog('Quarantine drive').click()
    await dialog.getByRole('alert').locator('code', { hasText: /^ostraka admin drive quarantine .*--server-drive/ }).waitFor()
  },
})
