// An operator's pages in a real browser: the dashboard, remotes and file type icons.
// Usage: node operator.test.mjs path/to/ostraka [PATTERN]
import assert from 'node:assert/strict'
import { renameSync } from 'node:fs'
import { createServer } from 'node:http'
import { CreateAccessKeyCommand, CreateUserCommand, PutUserPolicyCommand } from '@aws-sdk/client-iam'
import { CreateBucketCommand, GetObjectCommand, PutBucketVersioningCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3'
import { openConsole } from './harness.mjs'
import { afar, keys, signIn, startStore } from './store.mjs'

const binary = process.argv[2]
const hostile = '<img src=x onerror=alert(1)>\u202e\u0007&amp;'
const clientOf = (server) => new S3Client({ endpoint: server.s3, region: 'us-east-1', credentials: keys, forcePathStyle: true })
const [store, other] = await Promise.all([startStore(binary, { args: ['--profile', '2+2'] }), startStore(binary, { drives: 1 })])

// These requests precede the restarts, so the charts can show them only if the history is kept.
// A chart needs two steps of 30 seconds, and each restart completes one.
const sizes = { logs: 3 << 10, media: 2 << 20, backups: 1 << 20, mail: 2 << 10, site: 1 << 10, empty: 0 }
for (const [Bucket, size] of Object.entries(sizes)) {
  await clientOf(store).send(new CreateBucketCommand({ Bucket }))
  if (size > 0) await clientOf(store).send(new PutObjectCommand({ Bucket, Key: 'data', Body: Buffer.alloc(size) }))
}
await store.restart()
await store.restart()

// A remote whose bucket names and error messages are hostile.
let mockAccepts = true
const escaped = hostile.replace('\u0007', '').replaceAll('&', '&amp;').replaceAll('<', '&lt;') // XML cannot contain control characters.
const bucketList = `<ListAllMyBucketsResult><Buckets><Bucket><Name>${escaped}</Name></Bucket></Buckets></ListAllMyBucketsResult>`
const mock = createServer((_, response) => {
  if (mockAccepts) response.end(bucketList)
  else response.writeHead(403).end(`<Error><Code>InvalidAccessKeyId</Code><Message>${escaped}</Message></Error>`)
}).unref()
await new Promise((listening) => mock.listen(0, '127.0.0.1', listening))

const harness = await openConsole(store, { phoneWidth: 390 })
const { page, s3, iam, run, usable, atBothWidths, rewrite, button, heading, announced, openDialog } = harness
const remoteS3 = clientOf(other)
const dialog = page.getByRole('dialog')
const region = (name) => page.getByRole('region', { name, exact: true })
const figure = (name) => page.getByRole('group', { name, exact: true })
const visit = (path) => page.goto(afar(store.console) + path)
const assertNoInjection = async () => assert.equal(await page.locator('img[src=x]').count(), 0)

/** Checks that the parts are completely visible without scrolling. */
async function assertOnFirstScreen(...parts) {
  for (const part of parts) {
    await part.waitFor()
    const bottom = await part.evaluate((e) => e.getBoundingClientRect().bottom + scrollY)
    assert.ok(bottom <= page.viewportSize().height, `${part} ends at ${bottom} pixels`)
  }
}

async function fillRemote(name, url, { accessKeyId, secretAccessKey } = keys) {
  await dialog.getByLabel('Name', { exact: true }).fill(name)
  await dialog.getByLabel('Endpoint URL').fill(url)
  await dialog.getByLabel('Access key').fill(accessKeyId)
  await dialog.getByLabel('Secret key').fill(secretAccessKey)
  await button('Test and add').click()
}

/** Signs in as a new user who may perform only the given actions. */
async function signInWith(UserName, Action) {
  await iam.send(new CreateUserCommand({ UserName }))
  const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action, Resource: '*' }] })
  await iam.send(new PutUserPolicyCommand({ UserName, PolicyName: 'test', PolicyDocument }))
  const { AccessKey } = await iam.send(new CreateAccessKeyCommand({ UserName }))
  await button('Sign out').click()
  await signIn(page, { accessKeyId: AccessKey.AccessKeyId, secretAccessKey: AccessKey.SecretAccessKey })
  await page.getByRole('navigation').getByText(UserName, { exact: true }).waitFor()
}

const steps = {
  async 'the dashboard shows the traffic from before a restart, the drives and the largest buckets'() {
    await visit('/store')
    const history = page.waitForResponse((r) => r.request().method() === 'GET' && r.url().includes('/admin/v1/history'))
    await signIn(page)
    const past = await (await history).json()
    const received = past.received_bytes_per_second.reduce((sum, rate) => sum + rate * past.step_seconds, 0)
    assert.ok(received >= sizes.media + sizes.backups, `the history has ${received} received bytes`)

    await atBothWidths(async (phone) => {
      await page.getByText(/^Version \S+ · Uptime /).waitFor()
      assert.doesNotMatch(await figure('Last integrity check').innerText(), /Version/)
      await page.locator('.o-health').waitFor()
      await figure('Throughput').waitFor()
      if (!phone) await assertOnFirstScreen(region('Alerts are not set up.'), figure('Available capacity'), page.locator('.o-zones'))
      const headings = await page.locator('main h2').allInnerTexts()
      assert.ok(headings.indexOf('Drives') < headings.indexOf('Traffic'), `the headings are ${headings}`)
      assert.equal(await region('History of problems').or(region('Bucket backups')).or(button('Test alerts')).count(), 0)
      for (const [i, path] of store.paths.entries()) {
        const tile = page.getByRole('button', { name: `Drive ${i + 1} Online ${path}` })
        assert.match(await tile.innerText(), /\/d\d\s+\d+% of [\d.]+ \w+ used\s+No errors$/)
      }
      await region('Largest buckets').getByRole('listitem').filter({ hasText: /^media1 object2\.00 MiB$/ }).waitFor()
      await region('Largest buckets').getByRole('link', { name: 'site' }).waitFor()
      assert.deepEqual(await region('Largest buckets').getByRole('link').allInnerTexts(), ['media', 'backups', 'logs', 'mail', 'site'])
      await usable('the dashboard')
    })
  },

  async 'drives that share a disk are not called fully redundant'() {
    await rewrite('info', (info) => {
      info.heal_state = 'healthy'
      Object.assign(info.redundancy, { disks: 1, may_lose_disks: 0 })
    })
    await visit('/store')
    await page.getByText('drives share a disk, and its failure can lose data').waitFor()
    assert.equal(await page.getByText(/full redundancy|Healthy/).count(), 0)
    await page.unrouteAll({ behavior: 'wait' })
  },

  async 'the health becomes unknown while the server does not respond'() {
    const overdue = page.locator('.o-health').filter({ hasText: /^Health unknown.*for more than 30 seconds/ })
    for (const path of ['info', 'doctor']) {
      // The page's 30-second timers fire early, so that the test need not wait for them.
      await page.evaluate(() => {
        window.realSetTimeout = setTimeout
        window.setTimeout = (f, ms, ...rest) => realSetTimeout(f, ms === 30_000 ? 1000 : ms, ...rest)
      })
      let release
      const held = new Promise((resolve) => (release = resolve))
      await page.route(`**/admin/v1/${path}`, (route) => held.then(() => route.continue()))
      await overdue.waitFor()
      await page.evaluate(() => void (window.setTimeout = realSetTimeout))
      release()
      await page.unrouteAll({ behavior: 'wait' })
      await overdue.waitFor({ state: 'detached' })
    }
  },

  async 'findings share the first screen, and a tile shows errors and a hostile path as text'() {
    await rewrite('drives', ({ drives }) => {
      Object.assign(drives[0], { path: `/mnt/${hostile}`, read_errors: 2, write_errors: 1 })
      drives[1].stale = true
    })
    renameSync(store.paths[3], store.paths[3] + '.offline')
    await region('Findings').getByText('DRIVE_OFFLINE').waitFor()
    const tile = (name) => page.getByRole('button', { name })
    await atBothWidths(async (phone) => {
      await tile('Drive 1 Online').getByText('2 read errors, 1 write error').waitFor()
      assert.equal(await tile('Drive 1 Online').locator('bdi').textContent(), `/mnt/${hostile}`)
      for (const name of ['Drive 2 Not responding', 'Drive 4 Offline']) assert.doesNotMatch(await tile(name).innerText(), /No errors/)
      if (phone) await assertOnFirstScreen(region('Findings').locator('summary').first())
      else await assertOnFirstScreen(region('Findings'), figure('Available capacity'), tile('Drive 4 Offline').locator('.o-tile-head'))
      await assertNoInjection()
      await usable('the dashboard with a finding', 'main')
    })
    await page.unrouteAll({ behavior: 'wait' })
    renameSync(store.paths[3] + '.offline', store.paths[3])
  },

  async 'a problem is stated once, with its consequences and raw errors folded away'() {
    const cause = { code: 'DRIVE_OFFLINE', severity: 'warning', drives: [4], summary: 'Drive 4 has failed.', details: ['input/output error'], branches: [] }
    const consequence = { code: 'NO_LEADER', severity: 'error', summary: 'There is no leader.', follows_from: cause.code, branches: [] }
    await rewrite('doctor', (diagnosis) => (diagnosis.findings = [consequence, cause]))
    await rewrite('findings/history', (history) => (history.findings = [{ ...cause, appeared: new Date().toISOString() }]))
    await visit('/store')
    await page.locator('.o-health').getByText('Action required').waitFor()
    await region('Findings').getByText(/^Since /).waitFor()
    const shown = await page.locator('main').innerText()
    assert.equal(shown.split(cause.summary).length, 2, shown)
    assert.doesNotMatch(shown, /no leader|input\/output error/)
    await region('Findings').getByText('1 consequence').click()
    await region('Findings').getByText(consequence.summary).waitFor()
    await usable('a finding with a consequence', '[aria-label=Findings]')
    await page.unrouteAll({ behavior: 'wait' })
  },

  async 'a remote is added only if it accepts the credentials, and never replaces another'() {
    await visit('/remotes')
    await heading('No remotes')
    for (const path of ['/imports', '/settings/logs']) {
      await visit(path)
      await button('Add remote').waitFor()
    }
    await visit('/remotes')
    await atBothWidths(async (phone) => {
      await openDialog(button('Add remote'))
      if (phone) {
        await fillRemote('old', `http://127.0.0.1:${mock.address().port}`)
        await dialog.getByText('A remote with this name already exists.').waitFor()
        await dialog.getByText('Advanced settings').click()
        await dialog.getByLabel('Region').fill('eu-west-1')
        await dialog.getByLabel('Addressing style').selectOption('path')
      } else {
        await fillRemote('old', other.s3, { ...keys, secretAccessKey: 'a-wrong-secret' })
        await dialog.getByText(/SignatureDoesNotMatch/).waitFor()
      }
      await usable('a new remote', '[role=dialog]')
      if (phone) await fillRemote('mock', `http://127.0.0.1:${mock.address().port}`, { ...keys, accessKeyId: '<img src=x>' })
      else await fillRemote('old', other.s3)
      await dialog.waitFor({ state: 'detached' })
    })
    await region('Remote old').getByText(other.s3).waitFor()
    assert.match(await region('Remote mock').innerText(), /<img src=x>[^]*eu-west-1[^]*Path /)
    assert.ok(!(await page.content()).includes(keys.secretAccessKey))
  },

  async 'a remote is tested, and its bucket names and errors stay text'() {
    await openDialog(region('Remote mock').getByRole('button', { name: 'Start import' }))
    await dialog.getByLabel('Selected buckets').check()
    await dialog.getByRole('combobox', { name: 'Bucket names' }).click()
    await page.getByRole('option', { name: '<img src=x onerror=alert(1)>' }).waitFor()
    await assertNoInjection()
    await dialog.getByRole('button', { name: 'Close' }).click()
    mockAccepts = false
    await atBothWidths(async () => {
      for (const name of ['old', 'mock']) await region(`Remote ${name}`).getByRole('button', { name: 'Test connection' }).click()
      await region('Remote old').getByText('The remote was reachable and accepted the credentials').waitFor()
      await region('Remote mock').getByRole('alert').getByText('<img src=x onerror=alert(1)>\\u202e&amp;').waitFor()
      await assertNoInjection()
      await usable('remotes')
    })
    await openDialog(region('Remote mock').getByRole('button', { name: 'Remove remote' }))
    await dialog.getByRole('button', { name: 'Remove remote' }).click()
    await region('Remote mock').waitFor({ state: 'detached' })
  },

  async 'an import is started for a selected bucket, and then for all'() {
    await remoteS3.send(new CreateBucketCommand({ Bucket: 'photos' }))
    await remoteS3.send(new PutObjectCommand({ Bucket: 'photos', Key: 'one', Body: 'imported' }))
    await remoteS3.send(new CreateBucketCommand({ Bucket: 'locked', ObjectLockEnabledForBucket: true }))
    const start = dialog.getByRole('button', { name: 'Start import' })
    const card = region('Import from old')
    await atBothWidths(async (phone) => {
      await openDialog(button('Start import')) // first on the Remotes page, then on the Imports page
      await dialog.getByText('The remote has 2 buckets to import.').waitFor()
      if (!phone) {
        await dialog.getByLabel('Selected buckets').check()
        assert.ok(await start.isDisabled(), 'an empty selection would import all buckets')
        await dialog.getByRole('combobox', { name: 'Bucket names' }).click()
        await page.getByRole('option', { name: 'photos' }).click()
        await dialog.getByLabel('Bandwidth limit').fill('50 MiB')
      }
      await usable('a new import', '[role=dialog]')
      await start.click()
      if (phone) {
        await dialog.getByText('the bucket locked has Object Lock').waitFor()
        await usable('the warnings of an import', '[role=dialog]')
        await button('View progress').click()
        await card.getByRole('row', { name: /^locked/ }).waitFor()
      }
      await card.getByRole('row', { name: /^photos Copied.*8 B/ }).waitFor()
      await card.getByText('Limited to 50.0 MiB/s').waitFor()
      assert.equal(await card.getByRole('row', { name: /^locked/ }).count(), phone ? 1 : 0)
      await usable('imports', 'main')
    })
  },

  async 'a replication rule is added from a remote'() {
    await atBothWidths(async (phone) => {
      const Bucket = phone ? 'mail' : 'logs'
      await remoteS3.send(new CreateBucketCommand({ Bucket: `${Bucket}-copy` }))
      const VersioningConfiguration = { Status: 'Enabled' }
      await remoteS3.send(new PutBucketVersioningCommand({ Bucket: `${Bucket}-copy`, VersioningConfiguration }))
      await s3.send(new PutBucketVersioningCommand({ Bucket, VersioningConfiguration }))
      await visit('/remotes')
      await openDialog(button('Add replication rule'))
      await usable('the source of a rule', '[role=dialog]')
      await dialog.getByRole('combobox', { name: 'Source bucket' }).click()
      await page.getByRole('option', { name: Bucket }).click()
      await button('Continue').click()
      await dialog.getByRole('combobox', { name: 'Destination bucket' }).waitFor()
      await page.locator('[role=dialog]:focus-within').waitFor()
      await dialog.getByRole('combobox', { name: 'Destination bucket' }).fill(`${Bucket}-copy`)
      await button('Save rule').click()
      await announced('Replication rule saved')
      await page.getByRole('row', { name: `${Bucket} → old/${Bucket}-copy` }).waitFor()
    })
    const deadline = Date.now() + 180_000
    const read = () => remoteS3.send(new GetObjectCommand({ Bucket: 'logs-copy', Key: 'data' })).catch(() => undefined)
    let replica = await read()
    for (; !replica && Date.now() < deadline; replica = await read()) await page.waitForTimeout(200)
    assert.equal((await replica?.Body.transformToByteArray())?.length, sizes.logs)
  },

  async 'objects have icons for their file types'() {
    const types = {
      'a.JPG': 'image', 'b.mp4': 'video', 'c.flac': 'audio', 'd.tar.gz': 'archive', 'e.parquet': 'table', 'f.json': 'code',
      'g.pdf': 'document', 'h.constructor': 'other',
      [`i-a-very-long-name-of-a-holiday-photo-${hostile}-2026.png`]: 'image',
      png: 'other',
    }
    await Promise.all(Object.keys(types).map((Key) => s3.send(new PutObjectCommand({ Bucket: 'empty', Key, Body: 'x' }))))
    await visit('/objects/empty')
    await atBothWidths(async () => {
      const icons = page.locator('[data-file-type]:has(svg)')
      await icons.nth(Object.keys(types).length - 1).waitFor({ state: 'attached' })
      assert.deepEqual(await icons.evaluateAll((all) => all.map((e) => e.dataset.fileType)), Object.values(types))
      await assertNoInjection()
      await usable('file types', 'main')
    })
  },

  async 'a node that was replaced under its name is not reported as removed'() {
    let id = 'a'.repeat(32)
    await rewrite('nodes', ({ nodes }) => nodes.push({ ...nodes[0], id, name: 'replaced', self: false, state: 'left', drive_numbers: [] }))
    await visit('/store')
    await openDialog(page.getByRole('button', { name: /^replaced/ }))
    await button('Remove node').click()
    await button('Cancel').waitFor()
    await page.route(/admin\/v1\/nodes\/remove$/, (route) => {
      id = 'b'.repeat(32)
      return route.fallback()
    })
    await button('Remove node').click()
    await dialog.getByText('Another client has changed or replaced this item').waitFor()
    await page.unrouteAll({ behavior: 'ignoreErrors' })
    await visit('/store') // The dialog would block the next step.
  },

  async 'users see only the parts and actions that they are allowed to use'() {
    await signInWith('viewer', ['admin:GetInfo', 'admin:ListRemotes', 'admin:ListImports'])
    await atBothWidths(async () => {
      await visit('/store')
      await page.getByText('you need the permission').waitFor()
      await figure('Throughput').waitFor()
      await usable('the dashboard of a viewer', 'main')
      assert.equal(await region('Largest buckets').or(page.locator('.o-tile')).or(page.getByRole('alert')).count(), 0)
      await visit('/remotes')
      await region('Remote old').waitFor()
      await usable('the remotes of a viewer', 'main')
      assert.equal(await page.locator('main').getByRole('button').count(), 0)
      await visit('/imports')
      await region('Import from old').waitFor()
      await usable('the imports of a viewer', 'main')
      assert.equal(await button('Start import').count(), 0)
    })
    await visit('/remotes')
    await signInWith('reader', ['s3:ListAllMyBuckets'])
    await page.getByRole('link', { name: 'Buckets', exact: true }).click()
    await page.getByRole('link', { name: 'media' }).waitFor()
    assert.equal(await page.getByRole('link', { name: /^(Backup and import|Health)$/ }).count(), 0)
  },
}

await run(steps, () => other.stop())
