// The owner of a standalone server with one drive adds two more in a real browser.
// Usage: node adddrives.test.mjs path/to/ostraka
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { CreateBucketCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { openConsole } from './harness.mjs'
import { afar, signIn, startStore } from './store.mjs'

process.env.OSTRAKA_UNSAFE_TESTING = 'yes' // A short grace period lets the re-encoding start sooner.
const store = await startStore(process.argv[2], { drives: 1, standalone: true, args: ['--unsafe-test-grace', '1s'] })
const newPaths = ['-second', '-third'].map((suffix) => store.paths[0] + suffix)
newPaths.forEach((path) => mkdirSync(path))
store.paths.push(...newPaths)
await store.restart()

const { page, s3, signed, run, usable, atBothWidths, rewrite, button, heading, openDialog } = await openConsole(store)
await s3.send(new CreateBucketCommand({ Bucket: 'photos' }))
await s3.send(new PutObjectCommand({ Bucket: 'photos', Key: 'a', Body: Buffer.alloc(2 << 20) }))
const dialog = page.getByRole('dialog')
const fact = (name) => dialog.locator('.o-facts > div').filter({ hasText: name }).locator('dd')

await run({
  async 'the Health page names the unused paths'() {
    await page.goto(afar(store.console) + '/store')
    await signIn(page)
    await heading('Health')
    await page.getByText(`${newPaths.join(' and ')} are unused until you add them as drives.`).waitFor()
    await usable('unused paths')
  },

  async 'the dialog adds the drives, although its finding then disappears'() {
    const finding = page.locator('.o-finding').filter({ hasText: 'PATH_UNUSED' }).filter({ hasText: newPaths[0] })
    await finding.locator('summary').first().click()
    await openDialog(finding.getByRole('button', { name: 'Add drives…' }))
    await usable('the new drives', '[role=dialog]')
    const { promise: checked, resolve: release } = Promise.withResolvers()
    await page.route(/drives\/add$/, (route) => checked.then(() => route.fallback()))
    await button('Add and show plan').click()
    await dialog.getByRole('button', { name: 'Cancel', disabled: true }).waitFor() // It could not stop the requests.
    release()
    await finding.waitFor({ state: 'detached' })
  },

  async 'the recommended plan adds parity, and the plan without it has a warning'() {
    const parity = dialog.getByLabel('Add parity with the erasure profile 2+1 (recommended)')
    await parity.uncheck()
    await dialog.getByText(/spreads data without parity over 3 drives instead of 1/).waitFor()
    await usable('a plan without parity', '[role=dialog]')

    await rewrite('layout/plan', (plan) => (plan.recoded_bytes = 2 << 20)) // A slow server omits the size.
    await parity.check()
    await dialog.getByText(/cannot be undone/).waitFor()
    await dialog.getByText(/existing objects have no parity until their re-encoding ends/).waitFor()
    assert.equal(await fact('Failure tolerance').innerText(), '0 drives → 1 drive')
    assert.match(await fact('Re-encoding').innerText(), /^About 2.00 MiB/)
    assert.match(await fact('Usable capacity').innerText(), /→/)
    await atBothWidths(() => usable('a plan with parity', '[role=dialog]'))
  },

  async 'the dialog shows the progress until the objects are re-encoded'() {
    // The real re-encoding can end between two polls.
    let holdsRecoding = true
    await rewrite('heal', (heal) => (heal.awaits_recoding ||= holdsRecoding))
    await button('Start rebalance').click()
    await dialog.getByText(/only when their re-encoding ends/).waitFor()
    await usable('the progress', '[role=dialog]')
    holdsRecoding = false
    await dialog.getByText('Finished. All data uses the new layout.').waitFor()
  },

  async "a quarantine does not replace another client's"() {
    await page.goto(afar(store.console) + '/store')
    await rewrite('drives/quarantine', (preview) => delete preview.refused) // The verdict depends on the progress of healing.
    await openDialog(page.getByRole('button', { name: /^Drive 3/ }))
    await button('Quarantine drive').click()
    await dialog.getByText('until you release it').waitFor()
    const response = await signed('POST', '/-/admin/v1/drives/quarantine', {}, JSON.stringify({ drive: 3, reason: 'bad cable', force: true }))
    assert.ok(response.ok, await response.text())
    await button('Quarantine drive').click()
    await dialog.getByText('Another client has changed this').waitFor()
    const { drives } = await (await signed('GET', '/-/admin/v1/drives', {})).json()
    assert.match(drives.find((d) => d.number === 3).reason, /bad cable/)
  },
})
