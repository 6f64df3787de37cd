// Lost responses, and a second client between display and confirmation:
// node concurrent.test.mjs path/to/ostraka [PATTERN]
// Each step checks its result through the S3, IAM or admin API. The steps after the first are independent.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import * as IAM from '@aws-sdk/client-iam'
import * as S3 from '@aws-sdk/client-s3'
import { GetCallerIdentityCommand, STSClient } from '@aws-sdk/client-sts'
import { openConsole } from './harness.mjs'
import { afar, keys, signIn, startStore } from './store.mjs'

const binary = process.argv[2]
const [store, other] = await Promise.all([1, 2].map(() => startStore(binary, { drives: 1, standalone: true })))
const { page, s3, iam, signed, run, rewrite, createVersionedBucket, button, announced, openDialog } = await openConsole(store)

const dialog = page.getByRole('dialog').last()
const press = (name, within = dialog) => within.getByRole('button', { name, exact: true }).click()
const shows = (text, within = dialog) => within.getByText(text).waitFor()
const announcedPart = (part) => page.waitForFunction((part) => [...announcements].some((text) => text.includes(part)), part)
const isReady = () => dialog.locator('button[type=submit]:enabled').waitFor()

const callS3 = (operation, input) => s3.send(new S3[operation + 'Command'](input))
const callIAM = (operation, input) => iam.send(new IAM[operation + 'Command'](input))
const put = (Bucket, Key, Body) => callS3('PutObject', { Bucket, Key, Body })
const read = async (Bucket, Key) => (await callS3('GetObject', { Bucket, Key })).Body.transformToString()
const adminGet = async (path, query = {}) => (await signed('GET', '/-/admin/v1/' + path, query)).json()

async function admin(...args) {
  const connection = ['--endpoint', store.s3, '--access-key', keys.accessKeyId, '--secret-key', keys.secretAccessKey]
  return (await promisify(execFile)(binary, ['admin', ...args, ...connection])).stdout
}

/** Sends an admin request that involves a secret, and returns the response. */
async function adminSecret(path, body) {
  const response = await signed('POST', '/-/admin/v1/' + path, {}, JSON.stringify(body), 'ostraka-secrets')
  assert.equal(response.status, 200, await response.clone().text())
  return response.json()
}

const addRemote = (name, url = other.s3) =>
  adminSecret('remotes/set', { name, url, access_key: keys.accessKeyId, secret_key: keys.secretAccessKey, addressing: 'path' })

const inFlight = new Set()
page.on('request', (request) => inFlight.add(request))
for (const event of ['requestfinished', 'requestfailed']) page.on(event, (request) => inFlight.delete(request))

/** Waits for the responses to the requests that the page has sent. */
const responses = () => Promise.all([...inFlight].map((request) => request.response()))

async function visit(path) {
  await page.unrouteAll({ behavior: 'ignoreErrors' })
  await page.goto(afar(store.console) + path)
  inFlight.clear()
}

/** Lets the server process the first matching request, runs `meanwhile`, and then drops the response. */
async function loseResponse(matches, meanwhile) {
  let isLost = false
  await page.route(afar(store.s3) + '/**', async (route) => {
    const request = route.request()
    if (isLost || !matches(request)) return route.fallback()
    isLost = true
    const url = new URL(request.url())
    const response = await route.fetch({ url: store.s3 + url.pathname + url.search, headers: { ...request.headers(), host: url.host } })
    assert.ok(response.ok(), await response.text())
    await meanwhile?.()
    await route.abort()
  })
}

const isRequest = (method, part) => (request) => request.method() === method && request.url().includes(part)
const isAction = (action) => (request) => !!request.postData()?.includes(`Action=${action}`)

async function chooseFor(name, item) {
  await button(`Actions for ${name}`).click()
  await openDialog(page.getByRole('menuitem', { name: item, exact: true }))
}

/** Waits until a write gives an object another time. S3's times have whole seconds. */
async function nextSecond(Bucket, Key) {
  const { LastModified } = await callS3('HeadObject', { Bucket, Key })
  await page.waitForFunction((time) => Date.now() > time + 1000, LastModified.getTime())
}

async function recreate(Bucket) {
  await callS3('DeleteBucket', { Bucket })
  await callS3('CreateBucket', { Bucket })
}

const setVersioning = (Bucket, Status) => callS3('PutBucketVersioning', { Bucket, VersioningConfiguration: { Status } })
const listKeys = async (Bucket) => (await callS3('ListObjectsV2', { Bucket })).Contents?.map((o) => o.Key) ?? []
const readNullVersion = async (Bucket, Key) => (await callS3('GetObject', { Bucket, Key, VersionId: 'null' })).Body.transformToString()
const isCopy = (request) => 'x-amz-copy-source' in request.headers()

/** Creates a versioned bucket in which each key has the version "null", with the content "unversioned", below a newer version. */
async function createWithNullVersions(Bucket, names, newer = 'versioned') {
  await callS3('CreateBucket', { Bucket })
  for (const key of names) await put(Bucket, key, 'unversioned')
  await setVersioning(Bucket, 'Enabled')
  for (const key of names) await put(Bucket, key, newer)
}

/** Holds back the matching requests until it has suspended versioning. */
async function suspendBefore(Bucket, matches) {
  let suspension
  await page.route(afar(store.s3) + '/**', async (route) => {
    if (matches(route.request())) await (suspension ??= setVersioning(Bucket, 'Suspended'))
    await route.fallback()
  })
}

/** Makes the page copy an object of 5 MiB in parts, as if it had more than 5 GiB. Each part gets the whole object. */
function pretendLarge(Bucket, key) {
  return page.route(afar(store.s3) + '/**', async (route) => {
    const request = route.request()
    const { host, pathname, search, searchParams } = new URL(request.url())
    if (request.method() === 'HEAD' && pathname === `/${Bucket}/${key}`) {
      const response = await route.fetch({ url: store.s3 + pathname + search, headers: { ...request.headers(), host } })
      return route.fulfill({ status: response.status(), headers: { ...response.headers(), 'content-length': String(5 * 2 ** 30 + 1) } })
    }
    if (!isCopy(request)) return route.fallback()

    const { CopyPartResult } = await callS3('UploadPartCopy', {
      Bucket,
      Key: pathname.slice(Bucket.length + 2),
      UploadId: searchParams.get('uploadId'),
      PartNumber: Number(searchParams.get('partNumber')),
      CopySource: request.headers()['x-amz-copy-source'],
    })
    await route.fulfill({ headers: { 'Access-Control-Allow-Origin': '*' }, body: `<CopyPartResult><ETag>${CopyPartResult.ETag}</ETag></CopyPartResult>` })
  })
}

const uploadList = page.getByRole('region', { name: 'Uploads' })
const upload = (...names) =>
  page.locator('input[type=file][multiple]').setInputFiles(names.map((name) => ({ name, mimeType: 'text/plain', buffer: Buffer.from('uploaded') })))

const responseHeaders = () => ({ 'Access-Control-Allow-Origin': '*', 'Access-Control-Expose-Headers': 'Date', Date: new Date().toUTCString() })
const respond = (route, status, body) => route.fulfill({ status, headers: responseHeaders(), body })
const errorXML = (code) => `<Error><Code>${code}</Code><Message>Injected failure.</Message></Error>`

/** Lets `handle` respond to the matching requests. */
const intercept = (matches, handle) => page.route(afar(store.s3) + '/**', (route) => (matches(route.request()) ? handle(route) : route.fallback()))

/** Lets the server process an intercepted request. */
async function forward(route) {
  const { host, pathname, search } = new URL(route.request().url())
  const response = await route.fetch({ url: store.s3 + pathname + search, headers: { ...route.request().headers(), host } })
  assert.ok(response.ok(), await response.text())
  return response
}

/** Lets the server process the first matching request, but responds with SlowDown. `handleLater` responds to the later ones. */
function failAfterEffect(matches, handleLater = (route) => respond(route, 503, errorXML('SlowDown'))) {
  let attempts = 0
  return intercept(matches, async (route) => {
    if (++attempts > 1) return handleLater(route)
    await forward(route)
    await respond(route, 503, errorXML('SlowDown'))
  })
}

/** Returns the key in the dialog for a new access key, and checks that the server accepts it. */
async function readNewKey() {
  const secrets = page.locator('.o-secret code')
  await secrets.nth(1).waitFor()
  const [accessKeyId, secretAccessKey] = await secrets.allInnerTexts()
  const credentials = { accessKeyId, secretAccessKey }
  await new STSClient({ endpoint: store.s3, region: 'us-east-1', credentials }).send(new GetCallerIdentityCommand({}))
  return credentials
}

/** Signs in as a new user who may perform only the given actions. */
async function signInAs(UserName, Action) {
  const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action, Resource: '*' }] })
  await callIAM('CreateUser', { UserName })
  await callIAM('PutUserPolicy', { UserName, PolicyName: 'test', PolicyDocument })
  const { AccessKey } = await callIAM('CreateAccessKey', { UserName })
  await visit('/buckets')
  await button('Sign out').click()
  await signIn(page, { accessKeyId: AccessKey.AccessKeyId, secretAccessKey: AccessKey.SecretAccessKey })
  await page.waitForFunction(() => sessionStorage.getItem('ostraka-session'))
}

async function makePublic(Bucket, folder, afterVisit) {
  await visit(`/objects/${Bucket}`)
  await afterVisit?.()
  await button('More actions').click()
  await openDialog(page.getByRole('menuitem', { name: 'Make a folder public' }))
  await dialog.getByRole('textbox').fill(folder)
  await press('Make public')
}

const policyOf = (statement) => JSON.stringify({ Version: '2012-10-17', Statement: [statement] })
const denyReads = policyOf({ Effect: 'Deny', Action: 's3:GetObject', Resource: '*' })

/** Opens the dialog that deletes an identity or a policy, types its name, and waits until the dialog has loaded. */
async function prepareDeletion(label, name) {
  await openDialog(button(label))
  await dialog.getByRole('textbox').fill(name)
  await shows(/No other resources are affected|also removes/i)
  await responses()
}

/** Follows the advice after a failed deletion: closes the dialog, and deletes the item from a new one. */
async function deleteAgain(label, name) {
  await press('Cancel')
  await dialog.waitFor({ state: 'detached' })
  await prepareDeletion(label, name)
  await press(label)
  await announced(`Deleted ${name}`)
}

/** Runs `change` before the server receives the first matching request. */
function changeBefore(matches, change) {
  let changed
  return intercept(matches, (route) => (changed ??= change()).then(() => route.fallback()))
}

await run({
  async 'a bucket whose settings have changed is not deleted'() {
    const Bucket = 'changed'
    await callS3('CreateBucket', { Bucket })
    await visit('/buckets')
    await signIn(page)
    await page.waitForFunction(() => sessionStorage.getItem('ostraka-session'))
    const confirm = async (meanwhile) => {
      await chooseFor(Bucket, 'Delete bucket')
      await responses()
      await meanwhile?.()
      await dialog.getByRole('textbox').fill(Bucket)
      await press('Delete bucket')
    }
    await confirm(() => callS3('PutBucketTagging', { Bucket, Tagging: { TagSet: [{ Key: 'in', Value: 'use' }] } }))
    await shows('Another client has changed or replaced this item')
    await callS3('HeadBucket', { Bucket })

    await press('Cancel')
    await dialog.waitFor({ state: 'detached' })
    await confirm()
    await announced(`Deleted bucket ${Bucket}`)
    await assert.rejects(callS3('HeadBucket', { Bucket }), { name: 'NotFound' })
  },

  async 'a bucket that was created again is not locked, published or configured'() {
    const Bucket = 'again'
    await callS3('CreateBucket', { Bucket })
    for (const [item, label] of [['Protect against ransomware', 'Protect bucket'], ['Make a folder public', 'Make public']]) {
      await visit('/buckets')
      await button(`Actions for ${Bucket}`).waitFor()
      await recreate(Bucket)
      await chooseFor(Bucket, item)
      if (label === 'Make public') await dialog.getByRole('textbox').fill('folder')
      await isReady()
      await press(label)
      await shows('created a new one with the same name')
      assert.equal((await callS3('GetBucketVersioning', { Bucket })).Status, undefined)
      await assert.rejects(callS3('GetBucketPolicy', { Bucket }), { name: 'NoSuchBucketPolicy' })
    }

    await visit(`/settings/${Bucket}`)
    const versioning = page.getByRole('region', { name: 'Versioning', exact: true })
    await versioning.getByRole('switch').check()
    await recreate(Bucket)
    await press('Save', versioning)
    await shows('created a new one with the same name', versioning)
    assert.equal((await callS3('GetBucketVersioning', { Bucket })).Status, undefined)
    await press('Discard', versioning)
  },

  async 'a protection whose last response was lost is not reported as incomplete'() {
    const Bucket = 'protected'
    await callS3('CreateBucket', { Bucket })
    await visit('/buckets')
    await chooseFor(Bucket, 'Protect against ransomware')
    await isReady()
    await loseResponse(isRequest('PUT', 'lifecycle'))
    await press('Protect bucket')
    await shows('Some steps may be incomplete')
    assert.equal((await callS3('GetBucketLifecycleConfiguration', { Bucket })).Rules.length, 1)
  },

  async 'tags are not sent again after a lost response, or set on a replaced object'() {
    const at = { Bucket: 'tags', Key: 'key' }
    const tags = async () => (await callS3('GetObjectTagging', at)).TagSet.map((tag) => tag.Key)
    await callS3('CreateBucket', { Bucket: at.Bucket })
    await put(at.Bucket, at.Key, 'old')
    await visit('/objects/tags?key=key')
    await loseResponse(isRequest('PUT', 'tagging'), () => callS3('PutObjectTagging', { ...at, Tagging: { TagSet: [{ Key: 'theirs', Value: '' }] } }))
    await press('Add tag')
    await dialog.getByLabel('Tag key').fill('mine')
    await press('Save')
    await shows('may have taken effect')
    assert.deepEqual(await tags(), ['theirs'])

    await button('Remove tag theirs').waitFor()
    await responses()
    await put(at.Bucket, at.Key, 'new')
    await press('Save')
    await shows('Another client has replaced this object')
    assert.deepEqual(await tags(), [])
  },

  async 'a repeated request that fails its condition is not reported as having had no effect'() {
    const Bucket = 'repeated'
    const versionsOf = (Prefix) => callS3('ListObjectVersions', { Bucket, Prefix })
    const confirm = async (label, request, key) => {
      await loseResponse(request, () => put(Bucket, key, 'theirs'))
      await press(label)
      await shows('A request got no response, but may have taken effect')
      assert.equal(await read(Bucket, key), 'theirs')
    }
    await createVersionedBucket(Bucket)
    for (const key of ['deleted', 'moved', 'restored']) await put(Bucket, key, 'old')

    await visit(`/objects/${Bucket}`)
    await chooseFor('deleted', 'Delete')
    await confirm('Delete', isRequest('POST', 'delete'), 'deleted')
    assert.equal((await versionsOf('deleted')).DeleteMarkers.length, 1)

    await visit(`/objects/${Bucket}`)
    await chooseFor('moved', 'Rename')
    await dialog.getByLabel('New path').fill('renamed')
    await confirm('Rename', isRequest('DELETE', 'moved'), 'moved')
    assert.equal((await versionsOf('moved')).DeleteMarkers.length, 1)
    assert.equal(await read(Bucket, 'renamed'), 'old')

    await callS3('PutBucketVersioning', { Bucket, VersioningConfiguration: { Status: 'Suspended' } })
    await put(Bucket, 'restored', 'destroyed')
    await visit(`/objects/${Bucket}?key=restored`)
    await page.getByRole('tab', { name: 'Versions' }).click()
    await page.getByRole('button', { name: /^Restore the version/ }).click()
    await confirm('Restore and destroy', isRequest('PUT', 'restored'), 'restored')
  },

  async 'a deletion detects new tags and rate limits of an identity, and says that it includes the tags of an object'() {
    const name = 'tagged'
    const Tags = [{ Key: 'in', Value: 'use' }]
    const trust = { Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action: 'sts:AssumeRole', Principal: { AWS: '123456789012' } }] }
    await callIAM('CreateUser', { UserName: name })
    await callIAM('CreateRole', { RoleName: name, AssumeRolePolicyDocument: JSON.stringify(trust) })
    const confirm = async (kind, change) => {
      await visit(`/${kind}/${name}`)
      await openDialog(button(`Delete ${kind}`))
      await dialog.getByRole('textbox').fill(name)
      await shows(/This also removes|No other resources/)
      await responses()
      await change?.()
      await press(`Delete ${kind}`)
      if (change) await shows('Another client has changed or replaced this item')
    }
    await confirm('role', () => callIAM('TagRole', { RoleName: name, Tags }))
    assert.deepEqual((await callIAM('GetRole', { RoleName: name })).Role.Tags, Tags)
    await confirm('user', () => callIAM('TagUser', { UserName: name, Tags }))
    await confirm('user', () => signed('POST', '/-/admin/v1/rate-limits/set', {}, JSON.stringify({ user: name, requests_per_second: 5 })))
    assert.deepEqual((await callIAM('GetUser', { UserName: name })).User.Tags, Tags)
    await confirm('user')
    await announced(`Deleted ${name}`)
    await assert.rejects(callIAM('GetUser', { UserName: name }), { name: 'NoSuchEntityException' })

    await callS3('CreateBucket', { Bucket: name })
    await put(name, 'key', 'data')
    await visit(`/objects/${name}`)
    await chooseFor('key', 'Delete')
    await shows('Their tags and annotations are deleted too')
  },

  async 'a folder is made public from the objects page'() {
    const Bucket = 'published'
    await callS3('CreateBucket', { Bucket })
    await put(Bucket, 'folder/key', 'data')
    await makePublic(Bucket, 'folder')
    await announced(`Allowed public downloads from ${Bucket}/folder/`)
    assert.equal((await fetch(`${store.s3}/${Bucket}/folder/key`)).status, 200)
  },

  async 'a public folder keeps the meaning of a policy with an older version'() {
    for (const [Bucket, Version] of [['old-version', '2008-10-17'], ['no-version', undefined]]) {
      const [denied, allowed] = ['a$/$secret', 'a$/open']
      const resourceOf = (key) => ({ Resource: `arn:aws:s3:::${Bucket}/${key}` })
      const deny = (more) => {
        const Statement = [{ Effect: 'Deny', Principal: '*', Action: 's3:GetObject', ...resourceOf(denied), ...more }]
        return callS3('PutBucketPolicy', { Bucket, Policy: JSON.stringify({ Version, Statement }) })
      }
      await callS3('CreateBucket', { Bucket })
      for (const key of [denied, allowed]) await put(Bucket, key, 'data')

      // The console may raise the version only because such a policy cannot have text that would become a variable.
      for (const text of ['${aws:username}', '${*}']) {
        const conditions = ['StringEquals', 'StringLike'].map((operator) => ({ Condition: { [operator]: { 'aws:Referer': text } } }))
        for (const more of [resourceOf(text), ...conditions]) await assert.rejects(deny(more), /policy variables require Version/)
      }

      await deny()
      await makePublic(Bucket, 'a$')
      await announced(`Allowed public downloads from ${Bucket}/a$/`)
      const statusOf = async (key) => (await fetch(`${store.s3}/${Bucket}/${key}`)).status
      assert.deepEqual([await statusOf(denied), await statusOf(allowed)], [403, 200])
    }
  },

  async 'an upload that was stored despite SlowDown is not reported as rejected'() {
    const Bucket = 'slow-upload'
    await callS3('CreateBucket', { Bucket })
    await visit(`/objects/${Bucket}`)
    await button('Upload').waitFor()
    let attempts = 0
    await intercept(isRequest('PUT', '/file'), async (route) => {
      if (++attempts > 1) return respond(route, 403, errorXML('QuotaExceeded'))
      await callS3('PutObject', { Bucket, Key: 'file', Body: 'uploaded', ChecksumAlgorithm: 'CRC32' }) // A route cannot forward a file.
      await respond(route, 503, errorXML('SlowDown'))
    })
    await upload('file')
    await shows('may have stored the file', uploadList)

    await page.unrouteAll({ behavior: 'wait' })
    await press('Retry uploading file', uploadList)
    await shows('Upload complete', uploadList)
    assert.equal(await read(Bucket, 'file'), 'uploaded')
  },

  async 'a change that took effect despite a 503 error is not reported as rejected'() {
    const Bucket = 'slow-change'
    await callS3('CreateBucket', { Bucket })
    await put(Bucket, 'key', 'data')
    const failAfter = (matches, status, body) => intercept(matches, (route) => forward(route).then(() => respond(route, status, body)))

    await visit(`/objects/${Bucket}`)
    await failAfter(isRequest('POST', '?delete'), 200, `<DeleteResult>${errorXML('SlowDown').replace('<Code>', '<Key>key</Key><Code>')}</DeleteResult>`)
    await chooseFor('key', 'Delete')
    await press('Delete')
    await shows('may have taken effect')
    assert.deepEqual(await listKeys(Bucket), [])

    await visit('/buckets')
    await failAfter(isRequest('DELETE', Bucket), 503, errorXML('SlowDown'))
    await chooseFor(Bucket, 'Delete bucket')
    await dialog.getByRole('textbox').fill(Bucket)
    await press('Delete bucket')
    await page.getByText('may have taken effect').first().waitFor()
    await assert.rejects(callS3('HeadBucket', { Bucket }), { name: 'NotFound' })

    await addRemote('slow')
    await visit('/remotes')
    await failAfter(isRequest('POST', 'remotes/remove'), 503, JSON.stringify({ error: { kind: 'outcome unknown', message: 'the leader has changed' } }))
    await press('Remove remote', page.getByRole('region', { name: /slow/ }))
    await press('Remove remote')
    await shows('may have taken effect', page.locator('.o-notices'))
    assert.ok(!(await adminGet('remotes')).remotes?.some((r) => r.name === 'slow'))
  },

  async 'nothing is deleted or uploaded while the versioning status cannot be read'() {
    const Bucket = 'status-outage'
    await createWithNullVersions(Bucket, ['shown', 'hidden'])
    await callS3('DeleteObject', { Bucket, Key: 'hidden' })
    await visit(`/objects/${Bucket}`)
    await chooseFor('shown', 'Delete')
    await shows('you can restore deleted objects')
    await isReady()

    await setVersioning(Bucket, 'Suspended')
    const readsStatus = isRequest('GET', '?versioning')
    await intercept(readsStatus, (route) => respond(route, 503, errorXML('SlowDown')))
    await press('Delete')
    await shows('Service unavailable')
    await press('Cancel')

    await chooseFor('shown', 'Delete')
    await shows('cannot read the bucket’s versioning status')
    await press('Delete')
    await shows('Service unavailable')
    await press('Cancel')

    // The upload checks whether the server is reachable after its own check has failed.
    await Promise.all([page.waitForRequest((request) => request.method() === 'HEAD'), upload('hidden')])
    await page.unrouteAll({ behavior: 'wait' })
    await shows('would destroy a previous version', uploadList)
    assert.deepEqual(await listKeys(Bucket), ['shown'])
    for (const key of ['shown', 'hidden']) assert.equal(await readNullVersion(Bucket, key), 'unversioned')
  },

  async 'an upload replaces only the object that the user was asked about'() {
    const Bucket = 'uploads'
    const uploads = page.getByRole('region', { name: 'Uploads' })
    await callS3('CreateBucket', { Bucket })
    for (const status of [200, 400, 403]) {
      await put(Bucket, 'file', 'first')
      await visit(`/objects/${Bucket}`)
      // The server rejects a HEAD request for an SSE-C object, or from a user who may not read.
      const rejection = { status, headers: { 'access-control-allow-origin': '*' } }
      if (status !== 200) await intercept(isRequest('HEAD', '/file'), (route) => route.fulfill(rejection))
      await button('Upload').waitFor()
      await page.locator('input[type=file][multiple]').setInputFiles({ name: 'file', mimeType: 'text/plain', buffer: Buffer.from('mine') })
      await shows('already exists', uploads)
      await put(Bucket, 'file', 'second')
      await press('Replace', uploads)
      await shows('since you were asked', uploads)
      assert.equal(await read(Bucket, 'file'), 'second')

      await press('Replace', uploads)
      await shows('Upload complete', uploads)
      assert.equal(await read(Bucket, 'file'), 'mine')
    }
  },

  async 'an upload that its client has completed is not reported as aborted'() {
    const at = { Bucket: 'parts', Key: 'key' }
    await callS3('CreateBucket', { Bucket: at.Bucket })
    const { UploadId } = await callS3('CreateMultipartUpload', at)
    const { ETag } = await callS3('UploadPart', { ...at, UploadId, PartNumber: 1, Body: 'part' })
    await visit('/uploads/parts')
    await openDialog(button('Abort the upload of key'))
    await callS3('CompleteMultipartUpload', { ...at, UploadId, MultipartUpload: { Parts: [{ ETag, PartNumber: 1 }] } })
    await press('Abort')
    await shows('already completed or aborted')
    assert.equal(await read(at.Bucket, at.Key), 'part')
  },

  async 'an upload that is completed just before its abort is not reported as aborted'() {
    const at = { Bucket: 'late-parts', Key: 'key' }
    await callS3('CreateBucket', { Bucket: at.Bucket })
    const { UploadId } = await callS3('CreateMultipartUpload', at)
    const { ETag } = await callS3('UploadPart', { ...at, UploadId, PartNumber: 1, Body: 'part' })
    await visit(`/uploads/${at.Bucket}`)
    await page.route(afar(store.s3) + '/**', async (route) => {
      if (route.request().method() === 'HEAD') return route.fulfill({ status: 400 }) // As for an SSE-C object.
      const MultipartUpload = { Parts: [{ ETag, PartNumber: 1 }] }
      if (route.request().method() === 'DELETE') await callS3('CompleteMultipartUpload', { ...at, UploadId, MultipartUpload })
      await route.fallback()
    })
    await openDialog(button('Abort the upload of key'))
    await press('Abort')
    await shows('may have completed it just before the abort')
    assert.equal(await read(at.Bucket, at.Key), 'part')
  },

  async 'an abort is not reported as certain if the object cannot be listed'() {
    const Bucket = 'unlisted-parts'
    await callS3('CreateBucket', { Bucket })
    await callS3('CreateMultipartUpload', { Bucket, Key: 'key' })
    await visit(`/uploads/${Bucket}`)
    const denial = { status: 403, headers: { 'Access-Control-Allow-Origin': '*' }, body: '<Error><Code>AccessDenied</Code></Error>' }
    await page.route(/list-type=2/, (route) => route.fulfill(denial))
    await openDialog(button('Abort the upload of key'))
    await press('Abort')
    await shows('may have completed it just before the abort')
    assert.equal((await callS3('ListMultipartUploads', { Bucket })).Uploads, undefined)
  },

  async 'a rename keeps its source if the copy is overwritten or deleted, and says why'() {
    const deleteCopy = (Bucket) => callS3('DeleteObject', { Bucket, Key: 'b' })
    const changes = { overwritten: (Bucket) => put(Bucket, 'b', 'theirs'), deleted: deleteCopy, versioned: deleteCopy }
    for (const [name, change] of Object.entries(changes)) {
      const Bucket = `${name}-copy`
      await callS3('CreateBucket', { Bucket })
      if (name === 'versioned') await setVersioning(Bucket, 'Enabled')
      await callS3('PutObject', { Bucket, Key: 'a', Body: 'mine', Tagging: 'team=one' })
      await visit(`/objects/${Bucket}`)
      await page.route(afar(store.s3) + '/**', async (route) => {
        const request = route.request()
        if (!isCopy(request)) return route.fallback()
        const { host, pathname, search } = new URL(request.url())
        const response = await route.fetch({ url: store.s3 + pathname + search, headers: { ...request.headers(), host } })
        await change(Bucket)
        await route.fulfill({ response })
      })
      await chooseFor('a', 'Rename')
      await dialog.getByLabel('New path').fill('b')
      await press('Rename')
      await shows(name === 'overwritten' ? 'The object or its copy changed' : 'The copy could not be checked')
      assert.equal(await read(Bucket, 'a'), 'mine')
    }
  },

  async 'an account that was created again is not reported as removed'() {
    const { id } = await adminSecret('accounts/create', { name: 'recreated' })
    const change = (action) => signed('POST', `/-/admin/v1/accounts/${action}`, {}, JSON.stringify({ account: id }))
    await change('close')
    await visit('/accounts')
    await chooseFor('recreated', 'Remove account')
    await change('remove')
    const successor = await adminSecret('accounts/create', { name: 'recreated' })
    await dialog.getByRole('textbox').fill('recreated')
    await press('Remove account')
    await shows('Another client has changed or replaced this item')
    assert.ok((await adminGet('accounts')).accounts.some((a) => a.id === successor.id))
  },

  async 'a restore keeps the writes after its dry run, and the earlier state is shown exactly'() {
    const Bucket = 'rewound'
    await createVersionedBucket(Bucket)
    for (const key of ['damaged', 'later']) await put(Bucket, key, 'good')
    const now = await signed('POST', '/-/admin/v1/rewinds/preview', {}, JSON.stringify({ bucket: Bucket, to: '2020-01-01T00:00:00Z' }))
    const asof = (await now.json()).started
    await put(Bucket, 'damaged', 'encrypted')

    await visit(`/objects/${Bucket}?asof=${encodeURIComponent(asof)}`)
    await page.getByRole('row', { name: /damaged.*4 B/ }).waitFor()
    await openDialog(button('Restore this bucket'))
    await isReady()
    await put(Bucket, 'later', 'newer')
    await press('Start restore')
    await page.getByText('Finished', { exact: true }).waitFor()
    assert.deepEqual([await read(Bucket, 'damaged'), await read(Bucket, 'later')], ['good', 'newer'])

    await page.getByRole('link', { name: 'View the state before this restore' }).click()
    await page.getByRole('row', { name: /damaged.*9 B/ }).waitFor()
  },

  async 'a user who was created again gets no key, and a newer password is kept'() {
    const UserName = 'ann'
    await callIAM('CreateUser', { UserName })
    await callIAM('CreateLoginProfile', { UserName, Password: 'The-first-password-1' })
    await visit(`/user/${UserName}`)
    await openDialog(button('Reset password'))
    const Password = 'The-second-password-2'
    await callIAM('UpdateLoginProfile', { UserName, Password })
    await press('Reset password')
    await shows('Another client has changed this')
    const body = new URLSearchParams({ Version: '2011-06-15', Action: 'GetSessionTokenByPassword', UserName, Password })
    assert.equal((await fetch(store.s3, { method: 'POST', body })).status, 200)
    await press('Cancel')

    await button('Create access key').waitFor()
    await callIAM('DeleteLoginProfile', { UserName })
    await callIAM('DeleteUser', { UserName })
    await callIAM('CreateUser', { UserName })
    await button('Create access key').click()
    await shows('created a new one with the same name', page)
    assert.deepEqual((await callIAM('ListAccessKeys', { UserName })).AccessKeyMetadata, [])
  },

  async 'an object that was written again with the same content is not deleted'() {
    const Bucket = 'rewritten'
    await callS3('CreateBucket', { Bucket })
    for (const key of ['row', 'dir/again', 'dir/unchanged']) await put(Bucket, key, 'same')
    await visit(`/objects/${Bucket}`)
    await button('Actions for row').waitFor()
    await page.getByLabel('Select all listed items').check()
    await openDialog(button('Delete 2 selected'))
    await isReady()

    await nextSecond(Bucket, 'dir/unchanged')
    for (const Key of ['row', 'dir/again']) await callS3('PutObject', { Bucket, Key, Body: 'same', Metadata: { by: 'ann' } })
    await press('Delete')
    await shows('Deleted 1 object. 2 skipped.')
    assert.deepEqual((await callS3('ListObjectsV2', { Bucket })).Contents.map((o) => o.Key), ['dir/again', 'row'])
  },

  async 'the report of a repeated deletion does not deny the effect of the first attempt'() {
    const Bucket = 'deleted-twice'
    await callS3('CreateBucket', { Bucket })
    await put(Bucket, 'key', 'old')
    await visit(`/objects/${Bucket}`)
    await chooseFor('key', 'Delete')
    await page.route(/\?delete/, (route) => route.abort()) // The SDK's repetitions fail too.
    await loseResponse(isRequest('POST', '?delete'))
    await press('Delete')
    await shows('may have taken effect')
    assert.deepEqual(await listKeys(Bucket), [])

    await page.unrouteAll()
    await put(Bucket, 'key', 'theirs')
    await press('Delete')
    await shows('this attempt did not delete it')
    await shows('The interrupted attempt may have processed more')
    assert.equal(await read(Bucket, 'key'), 'theirs')
  },

  async 'an object that was written again with the same content is not renamed or replaced'() {
    const Bucket = 'same-content'
    const uploads = page.getByRole('region', { name: 'Uploads' })
    await callS3('CreateBucket', { Bucket })
    await put(Bucket, 'file', 'same')
    await visit(`/objects/${Bucket}`)
    await button('Actions for file').waitFor()
    await page.locator('input[type=file][multiple]').setInputFiles({ name: 'file', mimeType: 'text/plain', buffer: Buffer.from('mine') })
    await shows('already exists', uploads)
    await nextSecond(Bucket, 'file')
    await callS3('PutObject', { Bucket, Key: 'file', Body: 'same', Metadata: { by: 'ann' } })

    await press('Replace', uploads)
    await shows('since you were asked', uploads)
    await chooseFor('file', 'Rename')
    await dialog.getByLabel('New path').fill('renamed')
    await press('Rename')
    await shows('Another client has replaced the object')
    assert.deepEqual((await callS3('HeadObject', { Bucket, Key: 'file' })).Metadata, { by: 'ann' })
  },

  async "another client's upload is neither taken over nor deleted with its bucket"() {
    const at = { Bucket: 'shared-uploads', Key: 'large' }
    const buffer = Buffer.alloc(16 * 2 ** 20 + 1)
    await callS3('CreateBucket', { Bucket: at.Bucket })
    const { UploadId } = await callS3('CreateMultipartUpload', { ...at, ChecksumAlgorithm: 'CRC32', ChecksumType: 'FULL_OBJECT' })
    await callS3('UploadPart', { ...at, UploadId, PartNumber: 1, Body: buffer.subarray(1), ChecksumAlgorithm: 'CRC32' })
    const partCount = async () => (await callS3('ListParts', { ...at, UploadId })).Parts.length

    await visit('/buckets')
    await chooseFor(at.Bucket, 'Delete bucket')
    await dialog.getByRole('textbox').fill(at.Bucket)
    await press('Delete bucket')
    await shows('has incomplete uploads')
    assert.equal(await partCount(), 1)

    await visit(`/objects/${at.Bucket}`)
    await button('Upload').waitFor()
    await page.locator('input[type=file][multiple]').setInputFiles({ name: at.Key, mimeType: 'application/octet-stream', buffer })
    await shows('Upload complete', page.getByRole('region', { name: 'Uploads' }))
    assert.equal(await partCount(), 1)
  },

  async 'an item that was removed after a lost response is not reported as saved'() {
    const Bucket = 'saved-twice'
    await callS3('CreateBucket', { Bucket })
    await visit(`/settings/${Bucket}`)
    const tags = page.getByRole('region', { name: 'Tags', exact: true })
    for (const [number, key] of [[1, 'kept'], [2, 'removed']]) {
      await press('Add tag', tags)
      await tags.getByLabel(`Key, tag ${number}`).fill(key)
    }
    await loseResponse(isRequest('PUT', 'tagging'))
    await press('Save', tags)
    await shows('may have taken effect', tags)
    await press('Remove removed', tags)
    await press('Save', tags)
    await shows('an earlier attempt has already saved it', tags)
    assert.deepEqual((await callS3('GetBucketTagging', { Bucket })).TagSet.map((tag) => tag.Key), ['kept', 'removed'])
    await press('Discard', tags)
  },

  async 'a multipart upload survives a lost response, and emptying is not repeated after one'() {
    const Bucket = 'lost'
    const buffer = Buffer.alloc(16 * 2 ** 20 + 1)
    await callS3('CreateBucket', { Bucket })
    await visit(`/objects/${Bucket}`)
    await button('Upload').waitFor()
    await loseResponse(isRequest('POST', 'uploadId='))
    await page.locator('input[type=file][multiple]').setInputFiles({ name: 'large', mimeType: 'application/octet-stream', buffer })
    await shows('Upload complete', page.getByRole('region', { name: 'Uploads' }))
    assert.equal((await callS3('HeadObject', { Bucket, Key: 'large' })).ContentLength, buffer.length)

    await loseResponse(isRequest('POST', '?delete'), async () => {
      await recreate(Bucket)
      await put(Bucket, 'large', 'theirs')
    })
    await button('More actions').click()
    await openDialog(page.getByRole('menuitem', { name: 'Empty bucket' }))
    await dialog.getByRole('textbox').fill(Bucket)
    await press('Empty bucket')
    await shows('may have taken effect')
    await press('Empty bucket')
    await shows('created a new one with the same name')
    assert.equal(await read(Bucket, 'large'), 'theirs')
  },

  async "a user's page acts only on the keys and groups that it has shown"() {
    const UserName = 'shown'
    const GroupName = 'shown'
    const createKey = async () => (await callIAM('CreateAccessKey', { UserName })).AccessKey.AccessKeyId
    await callIAM('CreateUser', { UserName })
    await callIAM('CreateGroup', { GroupName })
    const AccessKeyId = await createKey()
    await page.goto('about:blank')
    let reads = 0 // The page reads the password for its section, and then as the last of the user's contents.
    const isLoaded = (response) => response.request().postData()?.includes('Action=GetLoginProfile') && ++reads === 2
    await Promise.all([page.waitForResponse(isLoaded), visit(`/user/${UserName}`)])
    const groups = page.getByRole('combobox', { name: /group/i })
    await groups.waitFor()
    await button(`Actions for access key ${AccessKeyId}`).waitFor()

    await callIAM('DeleteAccessKey', { UserName, AccessKeyId })
    const newKey = await createKey()
    await openDialog(button('Delete user'))
    await dialog.getByRole('textbox').fill(UserName)
    await press('Delete user')
    await shows('Another client has changed or replaced this item')
    await button(`Actions for access key ${newKey}`).waitFor()
    await responses()
    await press('Cancel')
    assert.deepEqual((await callIAM('ListAccessKeys', { UserName })).AccessKeyMetadata.map((k) => k.AccessKeyId), [newKey])

    await callIAM('DeleteGroup', { GroupName })
    await callIAM('CreateGroup', { GroupName })
    await groups.click()
    await page.getByRole('option', { name: GroupName, exact: true }).click()
    await shows('created a new one with the same name', page)
    assert.deepEqual((await callIAM('ListGroupsForUser', { UserName })).Groups, [])
  },

  async 'a repeated submit runs its action once, and does not block another action'() {
    const UserName = 'twice'
    const groups = ['left-first', 'left-second']
    await callIAM('CreateUser', { UserName })
    for (const GroupName of groups) {
      await callIAM('CreateGroup', { GroupName })
      await callIAM('AddUserToGroup', { UserName, GroupName })
    }
    await visit(`/user/${UserName}`)

    // The requests wait until all keys have been pressed. They are recorded in the page, in the order in which it sends them.
    await page.evaluate(() => {
      const send = fetch
      window.held = Promise.withResolvers()
      window.sent = []
      window.fetch = async (request, init) => {
        const body = request instanceof Request ? request.clone().text() : ''
        sent.push(body)
        if ((await body).includes('Action=RemoveUserFromGroup')) await held.promise
        return send(request, init)
      }
    })
    const count = (text) => page.evaluate(async (text) => (await Promise.all(sent)).filter((body) => body.includes(text)).length, text)
    for (const group of [groups[0], groups[0], groups[1]]) await button(`Remove from group ${group}`).press('Enter')
    await page.evaluate(() => held.resolve())
    for (const group of groups) await button(`Remove from group ${group}`).waitFor({ state: 'detached' })
    assert.equal(await count('Action=RemoveUserFromGroup'), 2)
    assert.deepEqual((await callIAM('ListGroupsForUser', { UserName })).Groups, [])

    // Both submits arrive before the dialog can show that it is busy.
    await callIAM('CreateLoginProfile', { UserName, Password: 'The-first-password-1' })
    await visit(`/user/${UserName}`)
    let removals = 0
    await page.route(afar(store.s3) + '/**', (route) => {
      if (isAction('DeleteLoginProfile')(route.request())) removals++
      return route.fallback()
    })
    await openDialog(button('Remove password'))
    await dialog.locator('form').evaluate((form) => [1, 2].forEach(() => form.requestSubmit()))
    await dialog.waitFor({ state: 'detached' })
    assert.equal(removals, 1)
    await assert.rejects(callIAM('GetLoginProfile', { UserName }), { name: 'NoSuchEntityException' })
  },

  async 'an item that has changed since its page was loaded is not deleted'() {
    /** Confirms the deletion in the open dialog, which is refused. */
    const refused = async (label, name) => {
      if (name) await dialog.getByRole('textbox').fill(name)
      await press(label)
      await shows('Another client has changed or replaced this item')
    }
    const load = async (path, control) => {
      await visit(path)
      await button(control).waitFor()
      await responses()
    }
    const name = 'stale'
    const documentOf = (statement) => JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', ...statement }] })

    await callS3('CreateBucket', { Bucket: name })
    await load('/buckets', `Actions for ${name}`)
    await recreate(name)
    await chooseFor(name, 'Delete bucket')
    await refused('Delete bucket', name)
    await callS3('HeadBucket', { Bucket: name })

    await callIAM('CreateUser', { UserName: name })
    const { AccessKeyId } = (await callIAM('CreateAccessKey', { UserName: name })).AccessKey
    await callIAM('UpdateAccessKey', { UserName: name, AccessKeyId, Status: 'Inactive' })
    await load(`/user/${name}`, `Actions for access key ${AccessKeyId}`)
    await callIAM('UpdateAccessKey', { UserName: name, AccessKeyId, Status: 'Active' })
    await chooseFor(`access key ${AccessKeyId}`, 'Delete access key')
    await refused('Delete access key')
    assert.equal((await callIAM('ListAccessKeys', { UserName: name })).AccessKeyMetadata.length, 1)

    const trust = (Sid) => documentOf({ Sid, Action: 'sts:AssumeRole', Principal: { AWS: '123456789012' } })
    await callIAM('CreateRole', { RoleName: name, AssumeRolePolicyDocument: trust('first') })
    await load(`/role/${name}`, 'Delete role')
    await callIAM('UpdateAssumeRolePolicy', { RoleName: name, PolicyDocument: trust('second') })
    await openDialog(button('Delete role'))
    await refused('Delete role', name)
    await callIAM('GetRole', { RoleName: name })

    const PolicyDocument = documentOf({ Action: 's3:GetObject', Resource: '*' })
    const PolicyArn = (await callIAM('CreatePolicy', { PolicyName: name, PolicyDocument })).Policy.Arn
    const addVersion = () => callIAM('CreatePolicyVersion', { PolicyArn, PolicyDocument, SetAsDefault: true })
    await load(`/policy/${name}?arn=${PolicyArn}`, 'Delete policy')
    await addVersion()
    await openDialog(button('Delete policy'))
    await refused('Delete policy', name)

    await load(`/policy/${name}?arn=${PolicyArn}`, 'Set v1 as default')
    await addVersion()
    await button('Set v1 as default').click()
    await announcedPart('Another client has changed this')
    assert.equal((await callIAM('GetPolicy', { PolicyArn })).Policy.DefaultVersionId, 'v3')
  },

  async 'a renamed user, and its key, password, policy and rate limit, are not reported as deleted'() {
    const UserName = 'before'
    const NewUserName = 'after'
    const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action: 's3:GetObject', Resource: '*' }] })
    await callIAM('CreateUser', { UserName })
    await callIAM('CreateLoginProfile', { UserName, Password: 'The-first-password-1' })
    await callIAM('PutUserPolicy', { UserName, PolicyName: 'inline', PolicyDocument })
    const { AccessKeyId } = (await callIAM('CreateAccessKey', { UserName })).AccessKey
    const openers = {
      'Delete access key': () => chooseFor(`access key ${AccessKeyId}`, 'Delete access key'),
      'Remove password': () => openDialog(button('Remove password')),
      'Delete policy': () => openDialog(button('Delete inline')),
      'Delete user': async () => {
        await openDialog(button('Delete user'))
        await dialog.getByRole('textbox').fill(UserName)
      },
    }

    await visit(`/user/${UserName}`)
    for (const [label, open] of Object.entries(openers)) {
      await open()
      await responses()
      await callIAM('UpdateUser', { UserName, NewUserName })
      await press(label)
      await shows(`has renamed ${UserName} to ${NewUserName}`)
      await callIAM('UpdateUser', { UserName: NewUserName, NewUserName: UserName })
      await press('Cancel')
      await dialog.waitFor({ state: 'detached' })
    }
    assert.equal((await callIAM('ListAccessKeys', { UserName })).AccessKeyMetadata[0].Status, 'Active')

    await signed('POST', '/-/admin/v1/rate-limits/set', {}, JSON.stringify({ user: UserName, requests_per_second: 5, bytes_per_second: 0 }))
    await visit('/accounts')
    await openDialog(page.getByRole('button', { name: `Remove rate limit: User ${UserName}` }))
    await callIAM('UpdateUser', { UserName, NewUserName })
    await press('Remove rate limit')
    await shows('may have been renamed')
    assert.deepEqual((await adminGet('rate-limits')).limits.map((l) => l.user), [NewUserName])
  },

  async 'a policy is not reported as deleted because one of its users is missing'() {
    const UserName = 'holder'
    const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action: 's3:GetObject', Resource: '*' }] })
    const PolicyArn = (await callIAM('CreatePolicy', { PolicyName: 'held', PolicyDocument })).Policy.Arn
    await callIAM('CreateUser', { UserName })
    await callIAM('AttachUserPolicy', { UserName, PolicyArn })
    await visit(`/policy/held?arn=${PolicyArn}`)
    await openDialog(button('Delete policy'))
    await dialog.getByRole('textbox').fill('held')
    await page.route(afar(store.s3) + '/**', async (route) => {
      if (route.request().postData()?.includes(`UserName=${UserName}`)) {
        await callIAM('DetachUserPolicy', { UserName, PolicyArn })
        await callIAM('DeleteUser', { UserName })
      }
      await route.fallback()
    })
    await press('Delete policy')
    await shows('cannot be found')
    await callIAM('GetPolicy', { PolicyArn })

    await press('Delete policy')
    await announced('Deleted held')
    await assert.rejects(callIAM('GetPolicy', { PolicyArn }), { name: 'NoSuchEntityException' })
  },

  async 'a policy is not reported as deleted because its version is missing, or because of a proxy'() {
    const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action: 's3:GetObject', Resource: '*' }] })
    const PolicyArn = (await callIAM('CreatePolicy', { PolicyName: 'revised', PolicyDocument })).Policy.Arn
    await visit(`/policy/revised?arn=${PolicyArn}`)
    await openDialog(button('Delete policy'))
    await dialog.getByRole('textbox').fill('revised')
    await shows('No other resources are affected.')
    await responses()

    let revision
    const revise = async () => {
      await callIAM('CreatePolicyVersion', { PolicyArn, PolicyDocument, SetAsDefault: true })
      await callIAM('DeletePolicyVersion', { PolicyArn, VersionId: 'v1' })
    }
    await intercept(isAction('GetPolicyVersion'), (route) => (revision ??= revise()).then(() => route.fallback()))
    await press('Delete policy')
    await shows('Another client has changed this while you')

    const notRouted = { status: 404, headers: { 'access-control-allow-origin': '*' } }
    await intercept(() => true, (route) => route.fulfill(notRouted))
    await press('Delete policy')
    await shows('A proxy responded with HTTP status 404')
    await callIAM('GetPolicy', { PolicyArn })
  },

  async 'a failed attempt to make a folder public keeps the blocks of another client'() {
    const Bucket = 'blocked-meanwhile'
    const all = { BlockPublicAcls: true, IgnorePublicAcls: true, BlockPublicPolicy: true, RestrictPublicBuckets: true }
    const setBlock = (PublicAccessBlockConfiguration) => callS3('PutPublicAccessBlock', { Bucket, PublicAccessBlockConfiguration })
    await callS3('CreateBucket', { Bucket })
    await setBlock({ ...all, RestrictPublicBuckets: false })
    await makePublic(Bucket, 'folder', () => intercept(isRequest('PUT', '?policy'), (route) => setBlock(all).then(() => route.fallback())))
    await shows('BlockPublicPolicy')
    assert.deepEqual((await callS3('GetPublicAccessBlock', { Bucket })).PublicAccessBlockConfiguration, all)
  },

  async 'a task with several steps keeps the restrictions that another client adds between them'() {
    const Bucket = 'restricted-meanwhile'
    await callS3('CreateBucket', { Bucket })
    const afterResponse = (matches, change) =>
      intercept(matches, async (route) => {
        const response = await forward(route)
        await change()
        await route.fulfill({ response })
      })

    const deny = { Effect: 'Deny', Principal: '*', Action: 's3:GetObject', Resource: `arn:aws:s3:::${Bucket}/folder/secret` }
    const addDeny = () => callS3('PutBucketPolicy', { Bucket, Policy: JSON.stringify({ Version: '2012-10-17', Statement: [deny] }) })
    await makePublic(Bucket, 'folder', () => afterResponse(isRequest('PUT', '?publicAccessBlock'), addDeny))
    await announced(`Allowed public downloads from ${Bucket}/folder/`)
    assert.deepEqual(JSON.parse((await callS3('GetBucketPolicy', { Bucket })).Policy).Statement[0], deny)

    const ObjectLockConfiguration = { ObjectLockEnabled: 'Enabled', Rule: { DefaultRetention: { Mode: 'COMPLIANCE', Days: 1 } } }
    await visit(`/objects/${Bucket}`)
    await afterResponse(isRequest('PUT', '?versioning'), async () => {
      await callS3('PutObjectLockConfiguration', { Bucket, ObjectLockConfiguration })
      await signed('POST', '/-/admin/v1/undo-windows/set', {}, JSON.stringify({ bucket: Bucket, days: 90 }))
    })
    await button('More actions').click()
    await openDialog(page.getByRole('menuitem', { name: 'Protect against ransomware' }))
    await press('Protect bucket')
    await shows('strict undo window of 90 days')
    assert.deepEqual((await callS3('GetObjectLockConfiguration', { Bucket })).ObjectLockConfiguration, ObjectLockConfiguration)
    const { days, pending } = (await adminGet('undo-windows')).windows.find((w) => w.bucket === Bucket)
    assert.deepEqual([days, pending], [90, undefined])
  },

  async 'a deletion keeps what another client adds during its check'() {
    const UserName = 'extended'
    const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Deny', Action: 's3:GetObject', Resource: '*' }] })
    const PolicyArn = (await callIAM('CreatePolicy', { PolicyName: UserName, PolicyDocument })).Policy.Arn
    await callIAM('CreateUser', { UserName })
    const cases = [
      [`/policy/${UserName}?arn=${PolicyArn}`, 'Delete policy', 'GetPolicyVersion', () => callIAM('AttachUserPolicy', { UserName, PolicyArn })],
      [`/user/${UserName}`, 'Delete user', 'GetLoginProfile', () => callIAM('CreateAccessKey', { UserName })],
    ]
    for (const [path, label, lastRead, add] of cases) {
      await visit(path)
      await prepareDeletion(label, UserName)
      await changeBefore(isAction(`${lastRead}&`), add)
      await press(label)
      await shows('Another client has changed')
    }
    await callIAM('GetPolicy', { PolicyArn })
    assert.equal((await callIAM('ListAccessKeys', { UserName })).AccessKeyMetadata.length, 1)
  },

  async 'a deletion that a late addition has stopped is finished from a new dialog'() {
    for (const [UserName, hasKey, advice] of [['late-bare', false, 'This attempt deleted nothing'], ['late-keyed', true, 'To finish, close this dialog']]) {
      await callIAM('CreateUser', { UserName })
      if (hasKey) await callIAM('CreateAccessKey', { UserName })
      await visit(`/user/${UserName}`)
      await prepareDeletion('Delete user', UserName)
      await changeBefore(isAction('DeleteUser&'), () => callIAM('CreateLoginProfile', { UserName, Password: 'The-late-one-1' }))
      await press('Delete user')
      await shows(new RegExp(`Another client has changed.*${advice}`))
      await callIAM('GetLoginProfile', { UserName })
      assert.deepEqual((await callIAM('ListAccessKeys', { UserName })).AccessKeyMetadata, [])

      await deleteAgain('Delete user', UserName)
      await assert.rejects(callIAM('GetUser', { UserName }), { name: 'NoSuchEntityException' })
    }
  },

  async 'a role whose last deletion step fails is not reported as blocked'() {
    const RoleName = 'unblocked'
    const trust = policyOf({ Effect: 'Allow', Action: 'sts:AssumeRole', Principal: { AWS: '123456789012' } })
    const addPolicy = (PolicyName) => callIAM('PutRolePolicy', { RoleName, PolicyName, PolicyDocument: denyReads })
    await callIAM('CreateRole', { RoleName, AssumeRolePolicyDocument: trust })
    for (const name of ['a', 'b']) await addPolicy(name)
    await visit(`/role/${RoleName}`)
    await prepareDeletion('Delete role', RoleName)
    await changeBefore(isAction('DeleteRole&'), () => addPolicy('late'))
    await press('Delete role')
    await shows('it is not suspended')
    assert.doesNotMatch(await dialog.innerText(), /OstrakaDeletionInProgress/)
    assert.deepEqual((await callIAM('ListRolePolicies', { RoleName })).PolicyNames, ['late'])

    await deleteAgain('Delete role', RoleName)
    await assert.rejects(callIAM('GetRole', { RoleName }), { name: 'NoSuchEntityException' })
  },

  async 'a policy is not detached from a user who was created again'() {
    const UserName = 'successor'
    const PolicyArn = (await callIAM('CreatePolicy', { PolicyName: UserName, PolicyDocument: denyReads })).Policy.Arn
    const createHolder = async () => {
      await callIAM('CreateUser', { UserName })
      await callIAM('AttachUserPolicy', { UserName, PolicyArn })
    }
    const replaceHolder = async () => {
      await callIAM('DetachUserPolicy', { UserName, PolicyArn })
      await callIAM('DeleteUser', { UserName })
      await createHolder()
    }
    const cases = [
      [replaceHolder, 'This attempt deleted nothing'],
      [() => changeBefore(isAction('GetPolicyVersion&'), replaceHolder), 'with the same name. Reload the page'],
    ]
    await createHolder()
    for (const [interfere, message] of cases) {
      await visit(`/policy/${UserName}?arn=${PolicyArn}`)
      await prepareDeletion('Delete policy', UserName)
      await interfere()
      await press('Delete policy')
      await shows(message)
      assert.equal((await callIAM('ListAttachedUserPolicies', { UserName })).AttachedPolicies.length, 1)
    }

    await visit(`/policy/${UserName}?arn=${PolicyArn}`)
    await prepareDeletion('Delete policy', UserName)
    await press('Delete policy')
    await announced(`Deleted ${UserName}`)
    assert.deepEqual((await callIAM('ListAttachedUserPolicies', { UserName })).AttachedPolicies, [])
  },

  async 'a multipart upload that is older than the object that it replaces starts again'() {
    const Bucket = 'outdated'
    const buffer = Buffer.alloc(16 * 2 ** 20 + 1)
    await callS3('CreateBucket', { Bucket })
    await put(Bucket, 'large', 'first')
    await visit(`/objects/${Bucket}`)
    // The server rejects a HEAD request for an SSE-C object, so the parts are sent before the question.
    await intercept(isRequest('HEAD', '/large'), (route) => respond(route, 400))
    await button('Upload').waitFor()
    await page.locator('input[type=file][multiple]').setInputFiles({ name: 'large', mimeType: 'application/octet-stream', buffer })
    await shows('already exists', uploadList)
    await put(Bucket, 'large', 'second')
    await press('Replace', uploadList)
    await shows('since you were asked', uploadList)
    await press('Replace', uploadList)
    await shows('the uploaded parts cannot be used', uploadList)
    assert.equal(await read(Bucket, 'large'), 'second')
    assert.equal((await callS3('ListMultipartUploads', { Bucket })).Uploads, undefined)

    await press('Retry uploading large', uploadList)
    await shows('Upload complete', uploadList)
    assert.equal((await callS3('HeadObject', { Bucket, Key: 'large' })).ContentLength, buffer.length)
  },

  async 'a provider is deleted even if another one disappears at the same time'() {
    const host = new URL(other.s3).host
    const create = async (name) => {
      const { OpenIDConnectProviderArn } = await callIAM('CreateOpenIDConnectProvider', { Url: `https://${host}/${name}`, ClientIDList: ['app'] })
      return { OpenIDConnectProviderArn }
    }
    const selected = await create('selected')
    const unrelated = await create('unrelated')
    await visit('/people?show=providers')
    await chooseFor(`${host}/selected`, 'Delete provider')
    let deletion
    await page.route(afar(store.s3) + '/**', async (route) => {
      if (route.request().postData()?.includes('Action=GetOpenID')) await (deletion ??= callIAM('DeleteOpenIDConnectProvider', unrelated))
      await route.fallback()
    })
    await press('Delete provider')
    await announced(`Deleted ${host}/selected`)
    await assert.rejects(callIAM('GetOpenIDConnectProvider', selected), { name: 'NoSuchEntityException' })
  },

  async 'an account that was reopened and closed again is removed only from a new dialog'() {
    const { id } = await adminSecret('accounts/create', { name: 'reopened' })
    const change = (action) => signed('POST', `/-/admin/v1/accounts/${action}`, {}, JSON.stringify({ account: id }))
    const account = async () => (await adminGet('accounts')).accounts.find((a) => a.id === id)
    const confirm = async (meanwhile) => {
      await visit('/accounts')
      await chooseFor('reopened', 'Remove account')
      await meanwhile?.()
      await dialog.getByRole('textbox').fill('reopened')
      await press('Remove account')
    }
    await change('close')
    await page.waitForFunction((time) => Date.now() > time + 1000, Date.parse((await account()).closed))
    await confirm(async () => {
      await change('open')
      await change('close')
    })
    await shows('Another client has changed or replaced this item')
    assert.ok(await account())

    await confirm()
    await announced('Removed account reopened')
    assert.equal(await account(), undefined)
  },

  async 'a root access key that was issued during the dialog is revoked only after another confirmation'() {
    const { id } = await adminSecret('accounts/create', { name: 'tenant' })
    const rootKeys = async () => (await adminGet('accounts')).accounts.find((a) => a.id === id).root_keys
    await visit('/accounts')
    await chooseFor('tenant', 'Replace root access key')
    const { access_key } = await adminSecret('accounts/key', { account: id })
    await press('Replace root access key')
    await shows('has issued a new root access key')
    await shows(access_key)
    assert.deepEqual(await rootKeys(), [access_key])

    await press('Replace root access key')
    await button('Done').waitFor()
    assert.notDeepEqual(await rootKeys(), [access_key])
  },

  async "the edit of a target keeps another client's token"() {
    const target = { name: 'hook', url: `${other.s3}/hook` }
    await callS3('CreateBucket', { Bucket: 'events' })
    await adminSecret('notify/put', { ...target, token: 'first' })
    await visit('/settings/events')
    await openDialog(button('Edit target'))
    const { targets } = await adminSecret('notify/put', { ...target, token: 'second' })
    await dialog.getByLabel('Authentication token').fill('mine')
    await press('Update target')
    await shows('Another client has changed this')
    assert.equal((await adminGet('notify/targets')).targets[0].revision, targets[0].revision)
  },

  async 'the edit of a target removes its token only on request'() {
    const target = { name: 'guarded', url: `${other.s3}/guarded` }
    const hasToken = async () => (await adminGet('notify/targets')).targets.find((x) => x.name === target.name).has_token
    await callS3('CreateBucket', { Bucket: 'guarded' })
    await adminSecret('notify/put', { ...target, token: 'secret' })
    await visit('/settings/guarded')
    await openDialog(page.getByRole('region', { name: 'Target guarded' }).getByRole('button', { name: 'Edit target' }))
    await dialog.getByLabel('Webhook URL').fill(`${target.url}/moved`)
    assert.ok(await button('Update target').isDisabled())
    assert.equal(await hasToken(), true)

    await dialog.getByLabel('Permanently remove the stored secret').check()
    await press('Update target')
    await announced('Updated target guarded')
    assert.equal(await hasToken(), false)
  },

  async 'a lost response is reported even if its dialog disappears'() {
    await addRemote('removed')
    await visit('/remotes')
    await press('Remove remote', page.getByRole('region', { name: /removed/ }))
    await loseResponse(isRequest('POST', 'remotes/remove'))
    await press('Remove remote')
    await shows('may have taken effect', page.locator('.o-notices'))
    assert.ok(!(await adminGet('remotes')).remotes.some((r) => r.name === 'removed'))
  },

  async "a repeated user creation keeps another client's policy, and stores its own"() {
    const at = { UserName: 'repeated', PolicyName: 'first' }
    const theirs = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Deny', Action: '*', Resource: '*' }] })
    const stored = async () => decodeURIComponent((await callIAM('GetUserPolicy', at)).PolicyDocument)
    const attempt = async (bucket, lostAction) => {
      await dialog.getByRole('combobox', { name: 'Bucket' }).fill(bucket)
      await dialog.getByLabel('Name', { exact: true }).click()
      if (lostAction) await loseResponse(isAction(lostAction))
      await press('Create user')
    }
    const fails = async (bucket, lostAction) => {
      const lost = page.waitForEvent('requestfailed', isAction(lostAction))
      await attempt(bucket, lostAction)
      await lost
      await isReady()
    }
    await visit('/people')
    await openDialog(button('Create user'))
    await dialog.getByLabel('Name', { exact: true }).fill(at.UserName)
    await fails('first', 'CreateAccessKey')
    await fails('second', 'DeleteUserPolicy')
    await fails('first', 'CreateAccessKey')
    assert.match(await stored(), /s3:::first/)

    await callIAM('PutUserPolicy', { ...at, PolicyDocument: theirs })
    await attempt('second')
    await shows('Another client has changed this')
    await dialog.getByRole('checkbox').uncheck() // The user already has two keys.
    await attempt('first')
    await announced('Created repeated')
    assert.equal(await stored(), theirs)
  },

  async 'a boundary that is newer than its page is shown, and a client ID can be taken back after a lost response'() {
    const UserName = 'bounded'
    const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action: 's3:*', Resource: '*' }] })
    await callIAM('CreateUser', { UserName })
    await callIAM('CreatePolicy', { PolicyName: 'older', PolicyDocument })
    await visit(`/user/${UserName}`)
    const field = page.getByRole('combobox', { name: 'Permissions boundary' })
    await field.fill('older')
    await page.getByRole('option', { name: 'older' }).waitFor()
    const { Arn } = (await callIAM('CreatePolicy', { PolicyName: 'newer', PolicyDocument })).Policy
    await callIAM('PutUserPermissionsBoundary', { UserName, PermissionsBoundary: Arn })
    await page.getByRole('option', { name: 'older' }).click()
    await shows('Another client has changed this', page)
    await page.waitForFunction((input) => input.value === 'newer', await field.elementHandle())

    await page.route('**/*', (route) => (isAction('DeleteUserPermissionsBoundary')(route.request()) ? route.abort() : route.fallback()))
    await page.locator('section', { has: field }).last().locator('button').first().click()
    await shows('may have taken effect', page)
    await page.waitForFunction((input) => input.value === 'newer', await field.elementHandle())
    assert.equal((await callIAM('GetUser', { UserName })).User.PermissionsBoundary.PermissionsBoundaryArn, Arn)

    const name = `${new URL(other.s3).host}/edited`
    const { OpenIDConnectProviderArn } = await callIAM('CreateOpenIDConnectProvider', { Url: `https://${name}`, ClientIDList: ['app'] })
    await visit('/people?show=providers')
    await chooseFor(name, 'Edit client IDs')
    await dialog.getByLabel('Client IDs').fill('app, mistake')
    await loseResponse(isAction('AddClientID'), () => callIAM('AddClientIDToOpenIDConnectProvider', { OpenIDConnectProviderArn, ClientID: 'theirs' }))
    await dialog.locator('button[type=submit]').click()
    await shows('may have taken effect')
    await dialog.getByLabel('Client IDs').fill('app')
    await dialog.locator('button[type=submit]').click()
    await dialog.waitFor({ state: 'detached' })
    assert.deepEqual((await callIAM('GetOpenIDConnectProvider', { OpenIDConnectProviderArn })).ClientIDList.sort(), ['app', 'theirs'])
  },

  async 'a deletion that was confirmed as restorable stops when versioning is suspended'() {
    const Bucket = 'suspended-midway'
    await createVersionedBucket(Bucket)
    for (const key of ['first', 'later/second']) await put(Bucket, key, 'abc')
    await visit(`/objects/${Bucket}`)
    await page.route(/\?delete/, async (route) => {
      await callS3('PutBucketVersioning', { Bucket, VersioningConfiguration: { Status: 'Suspended' } })
      await route.fallback()
    })
    await page.getByLabel('Select all listed items').check()
    await openDialog(button('Delete 2 selected'))
    await press('Delete')
    await shows('so the deletion stopped')
    assert.equal(await read(Bucket, 'later/second'), 'abc')
  },

  async 'a move destroys no previous version if versioning is suspended while it runs'() {
    const Bucket = 'suspended-move'
    // A task works on four objects at a time, so the last two start after the suspension.
    const withHistory = ['from/a', 'from/source', 'to/target']
    await createWithNullVersions(Bucket, withHistory)
    await callS3('DeleteObject', { Bucket, Key: 'to/target' })
    for (const name of ['b', 'c', 'd', 'target']) await put(Bucket, `from/${name}`, 'versioned')

    await visit(`/objects/${Bucket}`)
    await suspendBefore(Bucket, isCopy)
    // The route that is added last runs first. It holds the copies until "from/a" has passed its checks.
    const checked = Promise.withResolvers()
    await page.route(afar(store.s3) + '/**', async (route) => {
      const request = route.request()
      if (isCopy(request) && new URL(request.url()).pathname.endsWith('/to/a')) checked.resolve()
      if (isCopy(request)) await checked.promise
      await route.fallback()
    })
    await chooseFor('from', 'Rename')
    await dialog.getByLabel('New path').fill('to')
    await press('Rename')
    await shows('Renamed 3 objects. 2 skipped. 1 failed.')
    await shows('deleting the original failed: Versioning is suspended')
    assert.deepEqual(await listKeys(Bucket), ['from/a', 'from/source', 'from/target', 'to/a', 'to/b', 'to/c', 'to/d'])
    for (const key of withHistory) assert.equal(await readNullVersion(Bucket, key), 'unversioned', key)
  },

  async 'a restore destroys no previous version if versioning is suspended while it runs'() {
    const Bucket = 'suspended-restore'
    // A task works on four objects at a time, so the last one starts after the suspension.
    const plain = ['a', 'b', 'c', 'd']
    await createWithNullVersions(Bucket, ['last', 'single'])
    await put(Bucket, 'single', 'current')
    for (const key of plain) await put(Bucket, key, 'versioned')
    for (const Key of [...plain, 'last']) await callS3('DeleteObject', { Bucket, Key })

    await visit(`/objects/${Bucket}?deleted=1`)
    await suspendBefore(Bucket, isCopy)
    await openDialog(button('Restore deleted objects'))
    await press('Restore')
    await shows('Restored 4 objects. 1 skipped.')
    assert.deepEqual(await listKeys(Bucket), [...plain, 'single'])
    assert.equal(await readNullVersion(Bucket, 'last'), 'unversioned')

    await setVersioning(Bucket, 'Enabled')
    await visit(`/objects/${Bucket}?key=single`)
    await page.getByRole('tab', { name: 'Versions' }).click()
    await suspendBefore(Bucket, isRequest('HEAD', 'versionId='))
    await page.getByRole('button', { name: /^Restore the version/ }).first().click()
    await announcedPart('or suspended versioning')
    assert.deepEqual([await read(Bucket, 'single'), await readNullVersion(Bucket, 'single')], ['current', 'unversioned'])
  },

  async 'a multipart copy destroys no previous version if versioning is suspended while it runs'() {
    const Bucket = 'suspended-parts'
    const data = Buffer.alloc(5 * 2 ** 20)
    await createWithNullVersions(Bucket, ['deleted'], data)
    await callS3('DeleteObject', { Bucket, Key: 'deleted' })
    await put(Bucket, 'source', data)

    const checkStops = async (path, source, start) => {
      await setVersioning(Bucket, 'Enabled')
      await visit(path)
      await pretendLarge(Bucket, source)
      await suspendBefore(Bucket, isCopy)
      await start()
      assert.deepEqual(await listKeys(Bucket), ['source'])
      assert.equal(await readNullVersion(Bucket, 'deleted'), 'unversioned')
      assert.equal((await callS3('ListMultipartUploads', { Bucket })).Uploads, undefined)
    }
    await checkStops(`/objects/${Bucket}`, 'source', async () => {
      await chooseFor('source', 'Rename')
      await dialog.getByLabel('New path').fill('deleted')
      await dialog.getByLabel('Replace existing objects').check()
      await press('Rename')
      await shows('would destroy a previous version there')
    })
    await checkStops(`/objects/${Bucket}?deleted=1`, 'deleted', async () => {
      await openDialog(button('Restore deleted objects'))
      await press('Restore')
      await shows('destroys one of its older versions')
    })
    await checkStops(`/objects/${Bucket}?deleted=1`, 'deleted', async () => {
      await button('Restore deleted').click()
      await announcedPart('or suspended versioning')
    })
  },

  async 'a multipart move keeps its source if another client uses the destination'() {
    const Bucket = 'contested'
    await createVersionedBucket(Bucket)
    await put(Bucket, 'source', Buffer.alloc(5 * 2 ** 20))
    await visit(`/objects/${Bucket}`)
    await pretendLarge(Bucket, 'source')
    await changeBefore(isCopy, async () => {
      await put(Bucket, 'destination', 'theirs')
      await callS3('DeleteObject', { Bucket, Key: 'destination' })
    })
    await chooseFor('source', 'Rename')
    await dialog.getByLabel('New path').fill('destination')
    await press('Rename')
    await shows('has written or deleted the destination')
    assert.deepEqual(await listKeys(Bucket), ['source'])
    assert.equal((await callS3('ListMultipartUploads', { Bucket })).Uploads, undefined)
  },

  async 'a multipart upload destroys no previous version if versioning is suspended during an outage'() {
    const Bucket = 'suspended-outage'
    await createWithNullVersions(Bucket, ['large'])
    await callS3('DeleteObject', { Bucket, Key: 'large' })
    await visit(`/objects/${Bucket}`)
    await button('Upload').waitFor()

    // The completion fails until the page checks whether the server is reachable again.
    const isCompletion = isRequest('POST', 'uploadId=')
    let outage = 'ahead'
    await page.route(afar(store.s3) + '/**', async (route) => {
      const request = route.request()
      if (outage !== 'over' && isCompletion(request)) {
        outage = 'started'
        await setVersioning(Bucket, 'Suspended')
        return route.abort()
      }
      if (outage === 'started' && request.method() === 'HEAD') outage = 'over'
      await route.fallback()
    })
    const buffer = Buffer.alloc(16 * 2 ** 20 + 1)
    await page.locator('input[type=file][multiple]').setInputFiles({ name: 'large', mimeType: 'application/octet-stream', buffer })
    await shows(/would destroy a previous version|Upload complete/, page.getByRole('region', { name: 'Uploads' }))
    assert.equal(await readNullVersion(Bucket, 'large'), 'unversioned')
    assert.deepEqual(await listKeys(Bucket), [])
  },

  async 'an import does not start from a remote that was replaced'() {
    const name = 'replaced'
    await addRemote(name)
    await visit('/remotes')
    const card = page.getByRole('region', { name: /replaced/ })
    await card.waitFor()
    await admin('remote', 'remove', name)
    await addRemote(name)
    await openDialog(card.getByRole('button', { name: 'Start import' }))
    await press('Start import')
    await shows('replaced or removed the remote')
    assert.ok(!(await adminGet('imports')).imports?.some((x) => x.remote === name))
    await admin('remote', 'remove', name)
  },

  async 'an import is not changed if it has an unseen bucket, or if another client is finishing it'() {
    const source = new S3.S3Client({ endpoint: other.s3, region: 'us-east-1', credentials: keys, forcePathStyle: true })
    for (const Bucket of ['seen', 'unseen']) await source.send(new S3.CreateBucketCommand({ Bucket }))
    await addRemote('old')
    await admin('import', 'start', 'old', 'seen', '--wait')
    await visit('/imports')
    await openDialog(button('Cancel import'))
    await admin('import', 'start', 'old', 'unseen', '--wait')
    await press('Cancel import')
    await shows('The import now also includes unseen')
    assert.notEqual((await adminGet('imports')).imports[0].state, 'canceled')

    for (const [action, reason] of [['Finish import', 'is now “Finishing”'], ['Cancel import', 'is now “Finishing”'], ['Start import', 'is finishing']]) {
      await visit('/imports')
      await openDialog(button(action))
      await isReady()
      await rewrite('imports', (list) => (list.imports[0].state = 'finishing')) // A real finish would end too soon.
      await press(action)
      await shows(reason)
    }
    const [current] = (await adminGet('imports')).imports
    assert.ok(['waiting', 'copying'].includes(current.state), `the import is ${current.state}`)
  },

  async 'the confirmation of an import’s deletions does not cover a later loss, and it does not resume from another URL'() {
    const Bucket = 'emptied'
    const source = new S3.S3Client({ endpoint: other.s3, region: 'us-east-1', credentials: keys, forcePathStyle: true })
    const importKeys = async (present) => {
      for (const Key of ['a', 'b', 'c']) {
        await source.send(present.includes(Key) ? new S3.PutObjectCommand({ Bucket, Key, Body: Key }) : new S3.DeleteObjectCommand({ Bucket, Key }))
      }
      const pass = admin('import', 'start', 'lossy', Bucket, '--wait')
      await (present.length === 3 ? pass : assert.rejects(pass, (e) => /no longer lists 2 of the 3/.test(e.stdout + e.stderr)))
    }
    const current = async () => (await adminGet('imports')).imports.find((x) => x.remote === 'lossy')
    const confirm = button(`Confirm the deletions in ${Bucket}`)
    await source.send(new S3.CreateBucketCommand({ Bucket }))
    await addRemote('lossy')
    await importKeys(['a', 'b', 'c'])
    await importKeys(['a'])
    await visit('/imports')
    await openDialog(confirm)

    // The page does not see the end of the first loss.
    const shown = await adminGet('imports')
    await intercept(isRequest('GET', 'v1/imports'), (route) => respond(route, 200, JSON.stringify(shown)))
    await importKeys(['a', 'b', 'c'])
    await importKeys(['c'])
    await press('Delete the copies')
    await shows('This attempt confirmed nothing')
    assert.equal((await current()).buckets[0].held_deletions, 2)
    assert.deepEqual(await listKeys(Bucket), ['a', 'b', 'c'])

    await visit('/imports')
    await openDialog(confirm)
    const olderNode = JSON.stringify({ error: { kind: 'invalid', message: 'invalid request body: unknown field "hold_id"' } })
    await intercept(isRequest('POST', 'confirm-deletions'), (route) => respond(route, 400, olderNode))
    await press('Delete the copies')
    await shows('Try again when all nodes are upgraded')
    await page.unrouteAll({ behavior: 'wait' })
    await press('Delete the copies')
    await dialog.waitFor({ state: 'detached' })
    await admin('import', 'start', 'lossy', Bucket, '--wait')
    assert.deepEqual(await listKeys(Bucket), ['c'])

    await admin('import', 'cancel', 'lossy')
    await visit('/imports')
    await button('Start import').waitFor()
    await openDialog(button('Resume import'))
    await addRemote('lossy', other.s3.replace('127.0.0.1', 'localhost'))
    await press('Resume import')
    await shows('replaced or removed the remote')
    assert.equal((await current()).state, 'canceled')
  },

  async 'a remote or a target that another client writes after the check is not replaced'() {
    const writeFirst = (path, write) => intercept(isRequest('POST', path), (route) => write().then(() => route.fallback()))
    const remote = async () => (await adminGet('remotes')).remotes.find((r) => r.name === 'raced')
    const target = async () => (await adminGet('notify/targets')).targets.find((x) => x.name === 'raced')
    const putTarget = (path) => adminSecret('notify/put', { name: 'raced', url: other.s3 + path })

    await visit('/remotes')
    await writeFirst('remotes/set', () => addRemote('raced'))
    await openDialog(button('Add remote'))
    await dialog.getByLabel('Name', { exact: true }).fill('raced')
    await dialog.locator('input[inputmode=url]').first().fill(other.s3)
    await dialog.getByLabel('Access key').fill(keys.accessKeyId)
    await dialog.getByLabel('Secret key').fill(keys.secretAccessKey)
    await dialog.locator('button[type=submit]').click()
    await shows('already exists')
    assert.equal((await remote()).addressing, 'path')

    let theirs
    await visit('/remotes')
    await writeFirst('remotes/set-keys', async () => (theirs = await addRemote('raced').then(remote)))
    await openDialog(button('Change keys').and(page.getByRole('region', { name: /raced/ }).getByRole('button')))
    await dialog.getByLabel('Secret key').fill(keys.secretAccessKey)
    await dialog.locator('button[type=submit]').click()
    await shows('has changed or removed the remote')
    assert.deepEqual(await remote(), theirs)

    await callS3('CreateBucket', { Bucket: 'raced' })
    await visit('/settings/raced')
    await writeFirst('notify/put', () => putTarget('/first'))
    await openDialog(button('Create target'))
    await dialog.getByLabel('Name').fill('raced')
    await dialog.getByLabel('Webhook URL').fill(`${other.s3}/mine`)
    await press('Create target')
    await shows('already exists: choose another name')
    assert.equal((await target()).url, `${other.s3}/first`)

    await visit('/settings/raced')
    await writeFirst('notify/put', () => putTarget('/second'))
    await openDialog(page.getByRole('region', { name: 'Target raced' }).getByRole('button', { name: 'Edit target' }))
    await press('Update target')
    await shows('has changed or removed the notification target')
    assert.equal((await target()).url, `${other.s3}/second`)
  },

  async 'a copy, a move or a restore with an unknown outcome is not reported as rejected'() {
    const Bucket = 'unknown-copies'
    const start = async (key, verb, path) => {
      await chooseFor(key, verb)
      await dialog.getByLabel(verb === 'Copy' ? 'Destination path' : 'New path').fill(path)
      await press(verb)
    }
    await createVersionedBucket(Bucket)
    await put(Bucket, 'original', 'data')

    // The copy itself can fill the quota for its repetition.
    await visit(`/objects/${Bucket}`)
    await failAfterEffect(isCopy, (route) => respond(route, 403, errorXML('QuotaExceeded')))
    await start('original', 'Copy', 'copy')
    await shows('may have taken effect')
    assert.equal(await read(Bucket, 'copy'), 'data')

    await visit(`/objects/${Bucket}`)
    await failAfterEffect(isCopy)
    await start('copy', 'Rename', 'moved')
    await shows('may have taken effect')
    assert.deepEqual(await listKeys(Bucket), ['copy', 'moved', 'original'])

    // The repetition finds the copy. It then loses the connection after the server has deleted the source.
    await page.unrouteAll({ behavior: 'wait' })
    await loseResponse(isRequest('DELETE', '/copy'), () => intercept(() => true, (route) => route.abort()))
    await press('Rename')
    await shows('The object was copied, and the original may have been deleted')
    await page.unrouteAll({ behavior: 'wait' })
    await press('Rename')
    await shows('The interrupted attempt may have taken effect')
    assert.deepEqual(await listKeys(Bucket), ['moved', 'original'])

    await callS3('DeleteObject', { Bucket, Key: 'moved' })
    await visit(`/objects/${Bucket}?deleted=1`)
    await failAfterEffect((request) => isCopy(request) && request.url().includes('/moved'))
    await openDialog(button('Restore deleted objects'))
    await press('Restore')
    await shows('may have taken effect')
    assert.deepEqual(await listKeys(Bucket), ['copy', 'moved', 'original'])
  },

  async 'an abort or a completion with an unknown outcome is not reported as rejected'() {
    const Bucket = 'unknown-parts'
    const listUploads = async () => (await callS3('ListMultipartUploads', { Bucket })).Uploads ?? []
    await callS3('CreateBucket', { Bucket })
    await callS3('CreateMultipartUpload', { Bucket, Key: 'key' })
    await visit(`/uploads/${Bucket}`)
    await failAfterEffect(isRequest('DELETE', 'uploadId='))
    await openDialog(button('Abort the upload of key'))
    await press('Abort')
    await shows('may have taken effect')
    assert.deepEqual(await listUploads(), [])

    await callS3('CreateMultipartUpload', { Bucket, Key: 'key' })
    await visit(`/uploads/${Bucket}`)
    await loseResponse(isRequest('DELETE', 'uploadId='))
    await openDialog(button('Abort the upload of key'))
    await press('Abort')
    await announced('Aborted 1 upload')
    assert.deepEqual(await listUploads(), [])

    const buffer = Buffer.alloc(16 * 2 ** 20 + 1)
    await visit(`/objects/${Bucket}`)
    await button('Upload').waitFor()
    await failAfterEffect(isRequest('POST', 'uploadId='), (route) => respond(route, 403, errorXML('QuotaExceeded')))
    await page.locator('input[type=file][multiple]').setInputFiles({ name: 'large', mimeType: 'application/octet-stream', buffer })
    await shows('may have stored the file', uploadList)
    await press('Cancel uploading large', uploadList)
    await announcedPart('The object may have been stored')
    assert.equal((await callS3('HeadObject', { Bucket, Key: 'large' })).ContentLength, buffer.length)
    assert.deepEqual(await listUploads(), [])
  },

  async 'a request that the browser repeats after a connection reset runs once'() {
    const sendTwice = (matches) => {
      let attempts = 0
      return intercept(matches, async (route) => {
        if (++attempts === 1) await forward(route)
        await route.fallback()
      })
    }
    const UserName = 'reset'
    await callIAM('CreateUser', { UserName })
    await visit(`/user/${UserName}`)
    await sendTwice(isAction('CreateAccessKey'))
    await button('Create access key').click()
    await announcedPart('its secret is lost')
    assert.equal((await callIAM('ListAccessKeys', { UserName })).AccessKeyMetadata.length, 1)

    const Bucket = 'reset'
    await callS3('CreateBucket', { Bucket })
    await put(Bucket, 'original', 'data')
    await visit(`/objects/${Bucket}`)
    await sendTwice(isCopy)
    await chooseFor('original', 'Copy')
    await dialog.getByLabel('Destination path').fill('copy')
    await press('Copy')
    await announced('Copied 1 object')
    assert.equal(await read(Bucket, 'copy'), 'data')

    await visit(`/objects/${Bucket}`)
    await sendTwice(isRequest('PUT', 'tagging'))
    await page.getByRole('checkbox', { name: 'Select original' }).check()
    await openDialog(button('Tag 1 selected'))
    await dialog.getByLabel('Tag key').fill('k')
    await press('Add tag')
    await shows('Tagged 0 objects. 1 unconfirmed.')
    assert.equal((await callS3('GetObjectTagging', { Bucket, Key: 'original' })).TagSet.length, 1)

    await visit('/accounts')
    await sendTwice(isRequest('POST', 'accounts/create'))
    await openDialog(button('Create account'))
    await dialog.getByRole('textbox').fill('reset')
    await press('Create account')
    await shows('the new secret is lost')
    assert.ok((await adminGet('accounts')).accounts.some((a) => a.name === 'reset'))
  },

  async 'an interrupted deletion gives a role no access, and can be finished'() {
    const RoleName = 'half-deleted'
    const trust = policyOf({ Effect: 'Allow', Action: 'sts:AssumeRole', Principal: { AWS: '123456789012' } })
    await callIAM('CreateRole', { RoleName, AssumeRolePolicyDocument: trust })
    for (const [PolicyName, Effect] of [['a', 'Deny'], ['b', 'Allow']]) {
      await callIAM('PutRolePolicy', { RoleName, PolicyName, PolicyDocument: policyOf({ Effect, Action: 's3:*', Resource: '*' }) })
    }

    // A role without space for the blocking policy keeps its policies.
    const filler = policyOf({ Sid: 'a'.repeat(9900), Effect: 'Allow', Action: 's3:GetObject', Resource: '*' })
    await callIAM('PutRolePolicy', { RoleName, PolicyName: 'filler', PolicyDocument: filler })
    await visit(`/role/${RoleName}`)
    await openDialog(button('Delete role'))
    await dialog.getByRole('textbox').fill(RoleName)
    await press('Delete role')
    await shows('The role cannot be suspended')
    assert.deepEqual((await callIAM('ListRolePolicies', { RoleName })).PolicyNames.toSorted(), ['a', 'b', 'filler'])
    await callIAM('DeleteRolePolicy', { RoleName, PolicyName: 'filler' })

    await visit(`/role/${RoleName}`)
    let attempts = 0
    await intercept(
      (request) => !!request.postData()?.includes('PolicyName=b') && isAction('DeleteRolePolicy')(request),
      (route) => (++attempts === 1 ? route.abort() : route.fallback()),
    )
    await openDialog(button('Delete role'))
    await dialog.getByRole('textbox').fill(RoleName)
    await press('Delete role')
    await shows('OstrakaDeletionInProgress may deny the role all access')
    assert.deepEqual((await callIAM('ListRolePolicies', { RoleName })).PolicyNames.toSorted(), ['OstrakaDeletionInProgress', 'b'])

    await press('Delete role')
    await dialog.waitFor({ state: 'detached' })
    await assert.rejects(callIAM('GetRole', { RoleName }), { name: 'NoSuchEntityException' })
  },

  async 'a change of tags applies to the version that was read'() {
    const at = { Bucket: 'retagged-version', Key: 'a' }
    await callS3('CreateBucket', { Bucket: at.Bucket })
    await callS3('PutBucketVersioning', { Bucket: at.Bucket, VersioningConfiguration: { Status: 'Enabled' } })
    await put(at.Bucket, at.Key, 'old')
    await visit(`/objects/${at.Bucket}`)
    await intercept(isRequest('PUT', 'tagging'), async (route) => {
      await callS3('PutObject', { ...at, Body: 'new', Tagging: 'class=secret' })
      await route.fallback()
    })
    await page.getByRole('checkbox', { name: 'Select a', exact: true }).check()
    await openDialog(button('Tag 1 selected'))
    await dialog.getByLabel('Tag key').fill('k')
    await press('Add tag')
    await announced('Tagged 1 object')
    assert.deepEqual((await callS3('GetObjectTagging', at)).TagSet, [{ Key: 'class', Value: 'secret' }])
  },

  async 'a policy with new tags, and the rate limit of a bucket that was created again, are not deleted'() {
    const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action: 's3:GetObject', Resource: '*' }] })
    const PolicyArn = (await callIAM('CreatePolicy', { PolicyName: 'retagged', PolicyDocument })).Policy.Arn
    await visit(`/policy/retagged?${new URLSearchParams({ arn: PolicyArn })}`)
    await openDialog(button('Delete policy'))
    await dialog.getByRole('textbox').fill('retagged')
    await shows('No other resources are affected.')
    await responses()
    await callIAM('TagPolicy', { PolicyArn, Tags: [{ Key: 'owner', Value: 'them' }] })
    await press('Delete policy')
    await shows('This attempt deleted nothing')
    await callIAM('GetPolicy', { PolicyArn })

    const bucket = 'limited-again'
    const limit = () => signed('POST', '/-/admin/v1/rate-limits/set', {}, JSON.stringify({ bucket, requests_per_second: 1000 }))
    await callS3('CreateBucket', { Bucket: bucket })
    await limit()
    await visit('/accounts')
    const remove = page.getByRole('button', { name: new RegExp(`^Remove.*${bucket}`) })
    await Promise.all([page.waitForResponse(/buckets\/mine/), openDialog(remove)])
    await recreate(bucket)
    await limit()
    await dialog.locator('button[type=submit]').click()
    await shows('created a new one with the same name')
    assert.ok((await adminGet('rate-limits')).limits.some((l) => l.bucket === bucket))
  },

  async 'the secret of a rotated key is shown even if the user goes back during the request'() {
    const UserName = 'rotated'
    await callIAM('CreateUser', { UserName })
    const { AccessKey } = await callIAM('CreateAccessKey', { UserName })
    await visit('/people')
    await page.getByRole('link', { name: UserName, exact: true }).click()
    await intercept(isAction('RotateAccessKey'), async (route) => {
      await page.goBack()
      await dialog.waitFor({ state: 'detached' })
      await route.fallback()
    })
    await chooseFor(`access key ${AccessKey.AccessKeyId}`, 'Rotate access key')
    await press('Rotate access key')
    assert.notEqual((await readNewKey()).accessKeyId, AccessKey.AccessKeyId)
    await press('Done')
  },

  async 'a user who may not list versions is asked before a previous version may be destroyed'() {
    const Bucket = 'unlistable'
    const hidden = ['first', 'second']
    await createWithNullVersions(Bucket, ['shown', ...hidden])
    for (const Key of hidden) await callS3('DeleteObject', { Bucket, Key })
    await setVersioning(Bucket, 'Suspended')
    await signInAs('writer', ['s3:ListAllMyBuckets', 's3:ListBucket', 's3:GetObject', 's3:PutObject', 's3:DeleteObject'])
    await visit(`/objects/${Bucket}`)
    await chooseFor('shown', 'Delete')
    await shows('permanently destroys')
    await responses()
    assert.ok(await dialog.getByRole('button', { name: 'Delete', exact: true }).isDisabled())
    await dialog.getByLabel('Delete even if that destroys previous versions').check()
    await press('Delete')
    await announced('Deleted 1 object')

    await upload(...hidden)
    await shows('2 uploads may destroy previous versions', uploadList)
    assert.deepEqual(await listKeys(Bucket), [])
    const rowOf = (name) => uploadList.getByRole('listitem').filter({ hasText: name })
    await press('Skip', rowOf('first'))
    await press('Upload anyway', rowOf('second'))
    await shows('Upload complete', uploadList)
    assert.equal(await readNullVersion(Bucket, 'first'), 'unversioned')
    assert.equal(await readNullVersion(Bucket, 'second'), 'uploaded')
  },

  async 'a user who may list but not read objects replaces only the confirmed one'() {
    const Bucket = 'drop-box'
    await callS3('CreateBucket', { Bucket })
    await put(Bucket, 'file', 'first')
    await signInAs('depositor', ['s3:ListAllMyBuckets', 's3:ListBucket', 's3:PutObject'])
    await visit(`/objects/${Bucket}`)
    await button('Upload').waitFor()
    await upload('file')
    await shows('already exists', uploadList)
    await put(Bucket, 'file', 'second')
    await press('Replace', uploadList)
    await shows('since you were asked', uploadList)
    assert.equal(await read(Bucket, 'file'), 'second')

    await press('Replace', uploadList)
    await shows('Upload complete', uploadList)
    assert.equal(await read(Bucket, 'file'), 'uploaded')
  },

  async 'a user who may not read locks and uploads is not told that there are none'() {
    const at = { Bucket: 'unreadable', Key: 'held' }
    await callS3('CreateBucket', { Bucket: at.Bucket, ObjectLockEnabledForBucket: true })
    await callS3('PutObject', { ...at, Body: 'abc', ObjectLockLegalHoldStatus: 'ON' })
    await signInAs('restricted', ['s3:ListAllMyBuckets', 's3:ListBucket', 's3:GetObject', 's3:GetBucketObjectLockConfiguration', 's3:DeleteBucket'])
    await visit('/buckets')
    await chooseFor(at.Bucket, 'Delete bucket')
    await responses()
    await shows('they are deleted too')
    await visit(`/objects/${at.Bucket}?key=${at.Key}`)
    await shows('you need the permission s3:GetObjectRetention')
    await shows('A hold may be in effect')
  },

  async 'the secret of a key that replaces the signed-in one outlasts the session'() {
    const UserName = 'self'
    await signInAs(UserName, ['iam:GetUser', 'iam:*AccessKey*'])
    const [{ AccessKeyId }] = (await callIAM('ListAccessKeys', { UserName })).AccessKeyMetadata
    await page.getByRole('link', { name: UserName }).click()
    await chooseFor(`access key ${AccessKeyId}`, 'Rotate access key')
    await press('Rotate access key')
    await button('Sign in').waitFor()
    const credentials = await readNewKey()
    await press('Done')
    await signIn(page, credentials)
    await button('Sign out').waitFor()
  },

  async 'a required change of the password succeeds if the browser repeats it'() {
    const UserName = 'renewing'
    await callIAM('CreateUser', { UserName })
    await callIAM('CreateLoginProfile', { UserName, Password: 'The-first-one-1', PasswordResetRequired: true })
    await visit('/buckets')
    await button('Sign out').click()
    await page.getByText('Password', { exact: true }).click()
    await page.getByLabel('User name', { exact: true }).fill(UserName)
    await page.getByLabel('Password', { exact: true }).last().fill('The-first-one-1')
    await button('Sign in').click()
    await page.getByLabel('New password').fill('The-second-one-2')
    await intercept(
      (request) => !!request.postData()?.includes('NewPassword='),
      (route) => forward(route).then(() => route.fallback()),
    )
    await button('Sign in').click()
    await button('Sign out').waitFor()
    assert.equal((await callIAM('GetLoginProfile', { UserName })).LoginProfile.PasswordResetRequired, false)
  },
}, () => other.stop())
