// Access, bucket settings, remotes and imports: node settings.test.mjs path/to/ostraka [PATTERN]
// Each step checks its result through the S3, IAM or admin API.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import * as IAM from '@aws-sdk/client-iam'
import * as S3 from '@aws-sdk/client-s3'
import { openConsole } from './harness.mjs'
import { afar, keys, signIn, startStore } from './store.mjs'

const binary = process.argv[2]
const [store, other] = await Promise.all([1, 2].map(() => startStore(binary, { drives: 1, standalone: true })))
const { page, s3, iam, signed, run, usable, rewrite, button, announced, openDialog } = await openConsole(store)

const dialog = page.getByRole('dialog')
const region = (name) => page.getByRole('region', { name, exact: true })
const press = (within, name) => within.getByRole('button', { name, exact: true }).click()
const visit = (path) => page.goto(afar(store.console) + path)

const clientFor = (endpoint, credentials) => new S3.S3Client({ endpoint, region: 'us-east-1', credentials, forcePathStyle: true })
const callS3 = (operation, input, client = s3) => client.send(new S3[operation + 'Command'](input))
const callIAM = (operation, input, client = iam) => client.send(new IAM[operation + 'Command'](input))
const adminGet = async (path, query = {}) => (await signed('GET', '/-/admin/v1/' + path, query)).json()
const anonymousStatus = async (path) => (await fetch(`${store.s3}/${path}`)).status

const documentOf = (...Statement) => JSON.stringify({ Version: '2012-10-17', Statement })
const allow = (Action, Resource = '*') => documentOf({ Effect: 'Allow', Action, Resource })
const publicRead = (path) => ({ Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: `arn:aws:s3:::${path}` })
const allBlocks = { BlockPublicAcls: true, IgnorePublicAcls: true, BlockPublicPolicy: true, RestrictPublicBuckets: true }
const blockOf = async (Bucket) => (await callS3('GetPublicAccessBlock', { Bucket })).PublicAccessBlockConfiguration
const inlineOf = async (UserName, PolicyName) => decodeURIComponent((await callIAM('GetUserPolicy', { UserName, PolicyName })).PolicyDocument)

async function admin(...args) {
  const connection = ['--endpoint', store.s3, '--access-key', keys.accessKeyId, '--secret-key', keys.secretAccessKey]
  return (await promisify(execFile)(binary, ['admin', ...args, ...connection])).stdout
}

async function createBucket(Bucket, objects = [], client = s3) {
  await callS3('CreateBucket', { Bucket }, client)
  for (const Key of objects) await callS3('PutObject', { Bucket, Key, Body: Key }, client)
}

/** Creates a user with an inline policy named "own", and returns an access key. */
async function createUser(UserName, PolicyDocument, client = iam) {
  await callIAM('CreateUser', { UserName }, client)
  await callIAM('PutUserPolicy', { UserName, PolicyName: 'own', PolicyDocument }, client)
  return createKey(UserName, client)
}

async function createKey(UserName, client) {
  const { AccessKey } = await callIAM('CreateAccessKey', { UserName }, client)
  return { accessKeyId: AccessKey.AccessKeyId, secretAccessKey: AccessKey.SecretAccessKey }
}

/** Signs in, and waits until the session survives a reload. */
async function signInAs(credentials) {
  await signIn(page, credentials)
  await page.waitForFunction(() => sessionStorage.getItem('ostraka-session'))
}

async function switchTo(credentials) {
  await visit('/buckets')
  await button('Sign out').click()
  await signInAs(credentials)
}

async function chooseForBucket(bucket, item) {
  await visit('/buckets')
  await button(`Actions for ${bucket}`).click()
  await openDialog(page.getByRole('menuitem', { name: item, exact: true }))
}

async function save(section) {
  await press(section, 'Save')
  await section.getByText('Saved.', { exact: true }).waitFor()
}

async function confirmDeletion(label, name) {
  await openDialog(button(label))
  await dialog.getByRole('textbox').fill(name)
  await press(dialog, label)
}

/** Drops the response to the next request that matches, or with `sent: false` the request itself. It counts all matching requests. */
async function interrupt(matches, { sent = true } = {}) {
  const seen = { requests: 0 }
  await page.route(afar(store.s3) + '/**', async (route) => {
    const request = route.request()
    if (!matches(request) || ++seen.requests > 1) return route.fallback()

    const url = new URL(request.url())
    if (sent) await route.fetch({ url: store.s3 + url.pathname + url.search, headers: { ...request.headers(), host: url.host } })
    await route.abort()
  })
  return seen
}

const isAction = (action) => (request) => new URLSearchParams(request.postData() ?? '').get('Action') === action
const keysOf = async (UserName) => (await callIAM('ListAccessKeys', { UserName })).AccessKeyMetadata

const otherS3 = clientFor(other.s3, keys)
const otherIAM = new IAM.IAMClient({ endpoint: other.s3, region: 'us-east-1', credentials: keys })

async function addRemote(name, credentials) {
  await visit('/remotes')
  await openDialog(button('Add remote'))
  await dialog.getByLabel('Name', { exact: true }).fill(name)
  await dialog.getByLabel('Endpoint URL').fill(other.s3)
  await dialog.getByLabel('Access key').fill(credentials.accessKeyId)
  await dialog.getByLabel('Secret key').fill(credentials.secretAccessKey)
  await dialog.getByText('Advanced settings').click()
  await dialog.getByLabel('Addressing style').selectOption('path')
  await press(dialog, 'Test and add')
  await announced(`Added remote ${name}`)
}

await run({
  async 'root signs in'() {
    await visit('/buckets')
    await signInAs(keys)
  },

  async 'creating an inline policy replaces none, and a template erases no text'() {
    await createUser('ann', allow('s3:GetObject'))
    await visit('/user/ann')
    await openDialog(button('Create inline policy'))
    await callIAM('PutUserPolicy', { UserName: 'ann', PolicyName: 'Late', PolicyDocument: allow('s3:ListBucket') })
    const text = dialog.getByRole('textbox', { name: 'Policy', exact: true })
    await dialog.getByLabel('Name', { exact: true }).fill('late')
    await text.fill(allow('s3:PutObject'))
    await dialog.getByRole('combobox', { name: 'Bucket', exact: true }).fill('none')
    await dialog.getByText('Replace the policy that you have entered').waitFor()
    await usable('a template that would erase a policy', '[role=dialog]')
    await press(dialog, 'Keep my policy')
    assert.equal(await text.inputValue(), allow('s3:PutObject'))

    await press(dialog, 'Save')
    await dialog.getByText('late already exists').waitFor()
    assert.equal(await inlineOf('ann', 'Late'), allow('s3:ListBucket'))
    await press(dialog, 'Cancel')

    await openDialog(button('own'))
    await text.fill(allow('s3:PutObject'))
    await callIAM('PutUserPolicy', { UserName: 'ann', PolicyName: 'own', PolicyDocument: allow('s3:DeleteObject') })
    await press(dialog, 'Save')
    await dialog.getByText('Another client has changed this').waitFor()
    assert.equal(await inlineOf('ann', 'own'), allow('s3:DeleteObject'))
  },

  async 'a rejected edit or deletion of a managed policy changes nothing'() {
    const PolicyArn = (await callIAM('CreatePolicy', { PolicyName: 'shared', PolicyDocument: allow('s3:GetObject') })).Policy.Arn
    for (let i = 0; i < 4; i++) await callIAM('CreatePolicyVersion', { PolicyArn, PolicyDocument: allow('s3:ListBucket'), SetAsDefault: true })
    for (const UserName of ['bounded', 'holder']) await callIAM('CreateUser', { UserName })
    await callIAM('PutUserPermissionsBoundary', { UserName: 'bounded', PermissionsBoundary: PolicyArn })
    await callIAM('AttachUserPolicy', { UserName: 'holder', PolicyArn })
    const versions = async () => (await callIAM('ListPolicyVersions', { PolicyArn })).Versions.map((v) => v.VersionId)
    const attachments = async () => (await callIAM('ListAttachedUserPolicies', { UserName: 'holder' })).AttachedPolicies.length
    await visit(`/policy/shared?arn=${PolicyArn}`)

    const text = page.getByRole('textbox', { name: 'Policy', exact: true })
    await page.getByText('Set v1 as default').waitFor()
    await text.fill(allow('s3:GetObject', 'arn:aws:s3:::b/' + 'x'.repeat(7000)))
    await button('Save').click()
    await page.getByRole('alert').getByText('6144').waitFor()
    await confirmDeletion('Delete policy', 'shared')
    await dialog.getByText('permissions boundary of user bounded').waitFor()
    assert.deepEqual([await versions(), await attachments()], [['v5', 'v4', 'v3', 'v2', 'v1'], 1])
    await press(dialog, 'Cancel')

    await text.fill(allow('s3:PutObject'))
    await page.getByRole('navigation', { name: 'Menu' }).getByRole('link', { name: 'Buckets' }).click()
    await press(dialog, 'Stay on page')
    await button('Save').click()
    await announced('Saved shared')
    assert.deepEqual(await versions(), ['v6', 'v5', 'v4', 'v3', 'v2'])
    await callIAM('DeleteUserPermissionsBoundary', { UserName: 'bounded' })
    await confirmDeletion('Delete policy', 'shared')
    await announced('Deleted shared')
    await assert.rejects(versions(), { name: 'NoSuchEntityException' })
  },

  async 'the deletion of a user does not start if it would stop halfway'() {
    const limits = { Effect: 'Deny', Action: 'iam:RemoveUserFromGroup', Resource: '*' }
    await switchTo(await createUser('deputy', documentOf({ Effect: 'Allow', Action: 'iam:*', Resource: '*' }, limits)))
    await createUser('member', allow('s3:GetObject'))
    await callIAM('CreateGroup', { GroupName: 'staff' })
    await callIAM('AddUserToGroup', { UserName: 'member', GroupName: 'staff' })

    for (const [UserName, reason] of [['member', 'iam:RemoveUserFromGroup'], ['deputy', 'Your own permissions']]) {
      await visit(`/user/${UserName}`)
      await confirmDeletion('Delete user', UserName)
      await dialog.getByText(reason).waitFor()
      assert.equal((await callIAM('ListAccessKeys', { UserName })).AccessKeyMetadata.length, 1)
    }
    await switchTo(keys)
  },

  async 'a confirmation does not delete what another client has replaced or changed'() {
    const refused = async (label) => {
      await press(dialog, label)
      await dialog.getByText('Another client has changed or replaced this item. This attempt deleted nothing.').waitFor()
      await press(dialog, 'Cancel')
    }

    await createUser('twice', allow('s3:GetObject'))
    await page.goto('about:blank')
    let reads = 0 // The page reads the policy for its own deletion, and for that of the user.
    await Promise.all([page.waitForResponse((response) => isAction('GetUserPolicy')(response.request()) && ++reads === 2), visit('/user/twice')])
    await openDialog(button('Delete own'))
    await callIAM('PutUserPolicy', { UserName: 'twice', PolicyName: 'own', PolicyDocument: allow('s3:PutObject') })
    await refused('Delete policy')
    assert.equal(await inlineOf('twice', 'own'), allow('s3:PutObject'))

    await callIAM('CreateGroup', { GroupName: 'twice' })
    await visit('/group/twice')
    await openDialog(button('Delete group'))
    await callIAM('DeleteGroup', { GroupName: 'twice' })
    await callIAM('CreateGroup', { GroupName: 'twice' })
    await dialog.getByRole('textbox').fill('twice')
    await refused('Delete group')
    await callIAM('GetGroup', { GroupName: 'twice' })

    const limit = (requests_per_second) => signed('POST', '/-/admin/v1/rate-limits/set', {}, JSON.stringify({ user: 'twice', requests_per_second }))
    await limit(100)
    await visit('/accounts')
    await openDialog(button('Add rate limit'))
    await dialog.getByRole('radio', { name: 'User' }).check()
    await dialog.getByLabel('User name').fill('twice')
    await dialog.getByLabel('Requests per second').fill('5')
    await press(dialog, 'Save')
    await dialog.getByText('This rate limit already exists').waitFor()
    await press(dialog, 'Cancel')
    await openDialog(page.getByRole('button', { name: /^Remove.*twice/ }))
    await limit(200)
    await refused('Remove rate limit')
    assert.deepEqual((await adminGet('rate-limits')).limits.map((l) => l.requests_per_second), [200])
  },

  async 'a change without a response is sent once, reported as uncertain, and can be finished'() {
    const { accessKeyId } = await createUser('cut', allow('s3:GetObject'))
    await visit('/user/cut')
    const rotations = await interrupt(isAction('RotateAccessKey'))
    await button(`Actions for access key ${accessKeyId}`).click()
    await openDialog(page.getByRole('menuitem', { name: 'Rotate access key' }))
    await press(dialog, 'Rotate access key')
    await dialog.getByText('If the list shows a new key, its secret is lost').waitFor()
    await press(dialog, 'Cancel')
    const successor = (await keysOf('cut')).find((k) => k.AccessKeyId !== accessKeyId)
    await page.getByText(successor.AccessKeyId).waitFor()
    assert.equal(rotations.requests, 1)

    await interrupt(isAction('DeleteUser'), { sent: false })
    await confirmDeletion('Delete user', 'cut')
    await dialog.getByText('The deletion was interrupted').waitFor()
    await dialog.getByText('No other resources are affected.').waitFor()
    assert.deepEqual(await keysOf('cut'), [])
    await press(dialog, 'Delete user')
    await announced('Deleted cut')
    await assert.rejects(callIAM('GetUser', { UserName: 'cut' }), { name: 'NoSuchEntityException' })

    await createBucket('cut')
    await interrupt((request) => request.method() === 'DELETE')
    await chooseForBucket('cut', 'Delete bucket')
    await dialog.getByRole('textbox').fill('cut')
    await press(dialog, 'Delete bucket')
    await dialog.getByText('The request may have taken effect').waitFor()
    await assert.rejects(callS3('HeadBucket', { Bucket: 'cut' }), { name: 'NotFound' })
    await press(dialog, 'Delete bucket')
    await announced('Deleted bucket cut')
    await page.unrouteAll()
  },

  async 'edits of tags and rules apply to the current state'() {
    const Bucket = 'edited'
    const setTags = (tags) => callS3('PutBucketTagging', { Bucket, Tagging: { TagSet: Object.entries(tags).map(([Key, Value]) => ({ Key, Value })) } })
    const tagsNow = async () => Object.fromEntries((await callS3('GetBucketTagging', { Bucket })).TagSet.map((tag) => [tag.Key, tag.Value]))
    const setOrigins = (...origins) =>
      callS3('PutBucketCors', { Bucket, CORSConfiguration: { CORSRules: origins.map((o) => ({ AllowedOrigins: [o], AllowedMethods: ['GET'] })) } })
    await createBucket(Bucket)
    await setTags({ a: '1', b: '2' })
    await setOrigins('https://a.test')
    await visit(`/settings/${Bucket}`)

    const tags = region('Tags')
    await press(tags, 'Remove a')
    await setTags({ a: '1', b: '2', c: '3' })
    await save(tags)
    assert.deepEqual(await tagsNow(), { b: '2', c: '3' })

    await tags.getByLabel('Value, tag 1').fill('mine')
    await setTags({ b: 'theirs', c: '3' })
    await press(tags, 'Save')
    await tags.getByText('changed while you were editing').waitFor()
    assert.deepEqual(await tagsNow(), { b: 'theirs', c: '3' })
    await press(tags, 'Discard')

    const cors = region('CORS')
    await cors.getByLabel('Allowed origins').fill('new.test')
    await cors.getByText('Use https://new.test instead').waitFor()
    await cors.getByLabel('Allowed origins').fill('https://new.test')
    await setOrigins('https://a.test', 'https://b.test')
    await save(cors)
    assert.deepEqual((await callS3('GetBucketCors', { Bucket })).CORSRules.flatMap((r) => r.AllowedOrigins), ['https://new.test', 'https://b.test'])

    // The first matching rule applies, so an edited rule keeps its position.
    await setOrigins('https://a.test', 'https://b.test', 'https://c.test')
    await page.reload()
    await cors.getByLabel('Allowed origins').nth(2).fill('*')
    await cors.getByRole('button', { name: /^Remove/ }).first().click()
    await setOrigins('https://a.test', 'https://b.test', 'https://c.test', 'https://d.test')
    await save(cors)
    assert.deepEqual((await callS3('GetBucketCors', { Bucket })).CORSRules.flatMap((r) => r.AllowedOrigins), ['https://b.test', '*', 'https://d.test'])

    await region('Quota').getByLabel('Maximum size').fill('2 TB')
    await save(region('Quota'))
    assert.equal(await region('Quota').getByLabel('Maximum size').inputValue(), '2 TB')
    assert.equal((await adminGet('usage/mine')).buckets.find((b) => b.bucket === Bucket).quota_bytes, 2e12)
  },

  async 'a lifecycle rule is added beside rules with a top-level prefix, with a whole number of days'() {
    const Bucket = 'legacy'
    const legacyRule = (ID, Days) => ({ ID, Status: 'Enabled', Prefix: ID + '/', Expiration: { Days } })
    const setRules = (...Rules) => callS3('PutBucketLifecycleConfiguration', { Bucket, LifecycleConfiguration: { Rules } })
    await createBucket(Bucket)
    await setRules(legacyRule('logs', 7))
    await visit(`/settings/${Bucket}`)

    const lifecycle = region('Lifecycle')
    await press(lifecycle, 'Add rule')
    await region('Rule rule-2').getByLabel('Prefix').fill('new/')
    const days = region('Rule rule-2').getByLabel('Expire current versions after')
    await days.pressSequentially('1.5')
    await lifecycle.getByText('Enter a whole number').waitFor()
    assert.ok(await lifecycle.getByRole('button', { name: 'Save' }).isDisabled())
    await usable('an invalid number of days', '#lifecycle')

    await days.fill('2')
    await setRules(legacyRule('logs', 7), legacyRule('tmp', 1))
    await press(lifecycle, 'Save')
    await dialog.getByText('the rule rule-2 will delete').waitFor()
    await press(dialog, 'Save rules')
    await lifecycle.getByText('Saved.').waitFor()
    const { Rules } = await callS3('GetBucketLifecycleConfiguration', { Bucket })
    assert.deepEqual(Rules.map((r) => [r.Filter.Prefix, r.Expiration.Days]), [['logs/', 7], ['tmp/', 1], ['new/', 2]])

    await chooseForBucket(Bucket, 'Protect against ransomware')
    for (const typed of ['', '1.5']) {
      await dialog.getByLabel('Days of history').fill(typed)
      await dialog.getByText('Enter 1 to 3,650 days').waitFor()
      assert.ok(await button('Protect bucket').isDisabled())
    }
  },

  async 'creating a notification target replaces none, and webhooks on one host can be distinguished'() {
    await createBucket('events')
    await admin('notify', 'set', 'first', `${other.s3}/hooks/first`)
    await visit('/settings/events')
    await press(region('Target first'), 'Show path')
    await region('Target first').getByText('/hooks/first').waitFor()

    await openDialog(button('Create target'))
    await dialog.getByLabel('Name', { exact: true }).fill('late')
    await dialog.getByLabel('Webhook URL').fill(`${other.s3}/hooks/mine`)
    await admin('notify', 'set', 'late', `${other.s3}/hooks/theirs`)
    await press(dialog, 'Create target')
    await dialog.getByText('late already exists').waitFor()
    assert.equal((await adminGet('notify/targets')).targets.find((x) => x.name === 'late').url, `${other.s3}/hooks/theirs`)
  },

  async 'Public and Private match the access of an anonymous client'() {
    await callS3('CreateBucket', { Bucket: 'listed', ObjectOwnership: 'ObjectWriter' })
    await createBucket('blocked', ['key'])
    for (const Bucket of ['listed', 'blocked']) await callS3('DeletePublicAccessBlock', { Bucket })
    await callS3('PutBucketAcl', { Bucket: 'listed', ACL: 'public-read' })
    await callS3('PutBucketPolicy', { Bucket: 'blocked', Policy: documentOf(publicRead('blocked/*')) })
    await callS3('PutPublicAccessBlock', { Bucket: 'blocked', PublicAccessBlockConfiguration: allBlocks })
    assert.deepEqual([await anonymousStatus('listed'), await anonymousStatus('blocked/key')], [200, 403])

    await visit('/buckets')
    await page.getByRole('row', { name: /^listed .* Public/ }).waitFor()
    await page.getByRole('row', { name: /^blocked .* Private/ }).waitFor()
  },

  async 'exactly one folder becomes public, after the other statements were shown'() {
    const Bucket = 'site'
    await createBucket(Bucket, ['a*/in', 'ab/out', 'old/key'])
    await callS3('DeletePublicAccessBlock', { Bucket })
    await callS3('PutBucketPolicy', { Bucket, Policy: documentOf(publicRead('site/old/*')) })
    await callS3('PutPublicAccessBlock', { Bucket, PublicAccessBlockConfiguration: allBlocks })

    await chooseForBucket(Bucket, 'Make a folder public')
    await dialog.getByLabel('Folder', { exact: true }).fill('/a*')
    await dialog.getByRole('note').getByText('site/old/*').waitFor()
    assert.ok(await button('Make public').isDisabled())
    await usable('a public folder', '[role=dialog]')

    // If the policy cannot be saved, the blocks return.
    await page.route(/\?policy=?$/, (route) => (route.request().method() === 'PUT' ? route.abort() : route.continue()))
    await dialog.getByLabel('Allow this access too').check()
    await button('Make public').click()
    await dialog.getByRole('alert').getByText('The public statement may still have been saved').waitFor()
    assert.deepEqual(await blockOf(Bucket), allBlocks)
    await page.unrouteAll()

    await dialog.getByLabel('Allow this access too').check()
    await button('Make public').click()
    await announced('Allowed public downloads from site/a*/')
    assert.deepEqual(await Promise.all(['site/a*/in', 'site/ab/out', 'site'].map(anonymousStatus)), [200, 403, 403])
    assert.deepEqual(await blockOf(Bucket), { ...allBlocks, BlockPublicPolicy: false, RestrictPublicBuckets: false })
  },

  async 'a user gets exactly one folder, and lands in it'() {
    const Bucket = 'docs'
    await createBucket(Bucket, ['q?/reports/in', 'q1/reports/out', 'q?/reports-old/out'])
    await visit('/people')
    await openDialog(button('Create user'))
    await dialog.getByLabel('Name', { exact: true }).fill('reporter')
    await dialog.getByLabel('Folder', { exact: true }).fill('reports')
    await dialog.getByText('Enter the name of one bucket').waitFor()
    await dialog.getByRole('combobox', { name: 'Bucket', exact: true }).fill('docs/q?')
    await usable('a user for one folder', '[role=dialog]')
    await press(dialog, 'Create user')
    await dialog.getByText("s3 ls 's3://docs/q?/reports/'").waitFor()
    const [accessKeyId, secretAccessKey] = await dialog.locator('.o-secret code').allInnerTexts()

    const reporter = clientFor(store.s3, { accessKeyId, secretAccessKey })
    await callS3('PutObject', { Bucket, Key: 'q?/reports/new', Body: 'new' }, reporter)
    for (const Key of ['q1/reports/out', 'q?/reports-old/out']) await assert.rejects(callS3('GetObject', { Bucket, Key }, reporter), { name: 'AccessDenied' })
    for (const Prefix of ['', 'q1/reports/']) await assert.rejects(callS3('ListObjectsV2', { Bucket, Prefix }, reporter), { name: 'AccessDenied' })

    await switchTo({ accessKeyId, secretAccessKey })
    await page.getByRole('link', { name: 'q?/reports/' }).waitFor()
    await usable('the bucket of a user with one folder', 'main')
    assert.equal(await page.getByText('Private').count(), 0, 'the status needs s3:GetBucketPolicyStatus')
    await visit('/objects/docs')
    await page.getByRole('link', { name: 'new', exact: true }).waitFor()
    await switchTo(keys)
  },

  async 'a second attempt to create a user grants only what is still selected'() {
    await callIAM('CreateGroup', { GroupName: 'admins' })
    await callIAM('CreateGroup', { GroupName: 'vanishing' })
    await visit('/people')
    await openDialog(button('Create user'))
    await dialog.getByLabel('Name', { exact: true }).fill('retried')
    const groups = dialog.getByRole('combobox', { name: /groups/i })
    for (const name of ['admins', 'vanishing']) {
      await groups.fill(name)
      await page.getByRole('option', { name }).click()
    }
    await groups.blur()
    await callIAM('DeleteGroup', { GroupName: 'vanishing' })
    await press(dialog, 'Create user')
    await dialog.getByText('Not found', { exact: true }).waitFor()

    await groups.press('Backspace')
    await groups.press('Backspace')
    await groups.blur()
    await press(dialog, 'Create user')
    await press(dialog, 'Done')
    assert.deepEqual((await callIAM('ListGroupsForUser', { UserName: 'retried' })).Groups, [])
  },

  async 'the key of a disabled user is deactivated, and stays so'() {
    const UserName = 'leaky'
    await callIAM('CreateUser', { UserName })
    await callIAM('PutUserPolicy', { UserName, PolicyName: 'own', PolicyDocument: allow('s3:ListAllMyBuckets') })
    await visit(`/user/${UserName}`)
    await button('Create access key').dblclick()
    const [accessKeyId, secretAccessKey] = await button('Done').waitFor().then(() => dialog.locator('.o-secret code').allInnerTexts())
    await button('Done').click()
    assert.equal((await callIAM('ListAccessKeys', { UserName })).AccessKeyMetadata.length, 1)

    const leaked = await createKey(UserName)
    await page.reload()
    await openDialog(button('Disable user'))
    await press(dialog, 'Disable user')

    const entry = page.getByRole('listitem').filter({ hasText: leaked.accessKeyId })
    await entry.getByText('Active when the user is enabled').waitFor()
    await button(`Actions for access key ${leaked.accessKeyId}`).click()
    await page.getByRole('menuitem', { name: 'Deactivate' }).click()
    await entry.getByText('Inactive').waitFor()
    await usable('the keys of a disabled user', 'main')
    await button('Enable user').click()
    await announced(`Enabled ${UserName}`)
    await assert.rejects(callS3('ListBuckets', {}, clientFor(store.s3, leaked)), { name: 'InvalidAccessKeyId' })
    await callS3('ListBuckets', {}, clientFor(store.s3, { accessKeyId, secretAccessKey }))
  },

  async 'a revoked sign-in returns to the sign-in page'() {
    const credentials = await createUser('revoked', allow('s3:*'))
    await switchTo(credentials)
    await button('Create bucket').waitFor()
    await callIAM('DeleteAccessKey', { UserName: 'revoked', AccessKeyId: credentials.accessKeyId })
    // The page may already have noticed. The wait is shorter than the interval of the periodic check.
    await page.evaluate(() => document.querySelector('[aria-label=Refresh]')?.click())
    await page.getByText('Your session has expired or was revoked').waitFor({ timeout: 45_000 })
    await signInAs(keys)
  },

  async 'a user with only IAMUserChangePassword changes the password, and stays signed in'() {
    const UserName = 'pat'
    const [old, next] = ['The-old-password-1', 'The-new-password-2']
    await callIAM('CreateUser', { UserName })
    await callIAM('AttachUserPolicy', { UserName, PolicyArn: 'arn:aws:iam::aws:policy/IAMUserChangePassword' })
    await callIAM('CreateLoginProfile', { UserName, Password: old })
    await button('Sign out').click()
    await page.getByText('Password', { exact: true }).click()
    await page.getByLabel('User name', { exact: true }).fill(UserName)
    await page.getByLabel('Password', { exact: true }).last().fill(old)
    await button('Sign in').click()

    await openDialog(button('Change password'))
    await dialog.getByLabel('Current password').fill(old)
    await dialog.getByLabel('New password', { exact: true }).fill(next)
    await dialog.getByLabel('Repeat the new password').fill(next)
    await usable('a change of password', '[role=dialog]')
    await press(dialog, 'Change password')
    await announced('Password saved')
    const statusWith = async (Password) => {
      const body = new URLSearchParams({ Version: '2011-06-15', Action: 'GetSessionTokenByPassword', UserName, Password })
      return (await fetch(store.s3, { method: 'POST', body })).status
    }
    assert.deepEqual([await statusWith(next), await statusWith(old)], [200, 403])
    // The clients must not keep the credentials that the change has revoked.
    await callIAM('AttachUserPolicy', { UserName, PolicyArn: 'arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess' })
    await createBucket('after-change', ['readable'])
    await page.evaluate(() => {
      history.pushState(null, '', '/objects/after-change') // A reload would create new clients.
      dispatchEvent(new PopStateEvent('popstate'))
    })
    await page.getByRole('link', { name: 'readable' }).waitFor()
    await page.reload()
    await button('Change password').waitFor()

    // The age is that of the change, however old the login profile is.
    await switchTo(keys)
    await page.route(afar(store.s3) + '/', async (route) => {
      if (!route.request().postData()?.includes('GetLoginProfile')) return route.continue()
      const response = await route.fetch({ url: store.s3, headers: { ...route.request().headers(), host: new URL(route.request().url()).host } })
      const body = (await response.text()).replace(/<CreateDate>\d{4}/, '<CreateDate>2001')
      await route.fulfill({ response, body })
    })
    await visit(`/user/${UserName}`)
    await page.getByText(/which was set (now|.* (seconds?|minutes?) ago)/).waitFor()
    await page.unrouteAll({ behavior: 'wait' })
  },

  async 'the keys of a remote are corrected, and its backup continues'() {
    const old = await createUser('backup', allow('s3:*'), otherIAM)
    await createBucket('saved')
    await addRemote('nas', old)
    await admin('replication', 'add', 'saved', 'nas/saved', '--create-destination')
    const renewed = await createKey('backup', otherIAM)
    await callIAM('DeleteAccessKey', { UserName: 'backup', AccessKeyId: old.accessKeyId }, otherIAM)
    const stored = async () => (await adminGet('remotes')).remotes.find((r) => r.name === 'nas')

    await openDialog(button('Change keys'))
    await dialog.getByLabel('Access key').fill(renewed.accessKeyId)
    await dialog.getByLabel('Secret key').fill('a-wrong-secret')
    await press(dialog, 'Test and save')
    await dialog.getByRole('alert').waitFor()
    await usable('wrong keys of a remote', '[role=dialog]')
    assert.equal((await stored()).access_key, old.accessKeyId)
    await dialog.getByLabel('Secret key').fill(renewed.secretAccessKey)
    await press(dialog, 'Test and save')
    await announced('Changed the keys of nas')
    assert.equal((await stored()).addressing, 'path')

    const upload = { Bucket: 'saved', Key: 'parts' }
    const { UploadId } = await callS3('CreateMultipartUpload', upload)
    const { ETag } = await callS3('UploadPart', { ...upload, UploadId, PartNumber: 1, Body: 'multipart' })
    await callS3('CompleteMultipartUpload', { ...upload, UploadId, MultipartUpload: { Parts: [{ ETag, PartNumber: 1 }] } })
    await admin('replication', 'wait', 'saved')
    assert.equal(await (await callS3('GetObject', upload, otherS3)).Body.transformToString(), 'multipart')

    await visit('/settings/saved')
    await openDialog(page.getByRole('button', { name: /^Remove rule / }))
    await admin('replication', 'add', 'saved', 'nas/saved', '--bandwidth', '5MiB')
    await press(dialog, 'Remove rule')
    await dialog.getByText('Another client has changed or replaced this item').waitFor()
    assert.equal((await adminGet('replication', { bucket: 'saved' })).buckets[0].rules.length, 1)

    // The server reports this combination if the destination bucket has been deleted.
    await rewrite('replication', (list) => Object.assign(list.buckets[0].destinations[0], { state: 'unknown', error: 'the bucket is missing' }))
    for (const [path, state] of [['/buckets', 'Backup failing'], ['/delivery', 'Failing'], ['/store', 'Failing']]) {
      await visit(path)
      await page.getByText(state, { exact: true }).waitFor()
    }
    await page.unrouteAll({ behavior: 'ignoreErrors' })
  },

  async 'an import is canceled, resumed and finished, or released'() {
    for (const bucket of ['moved', 'abandoned']) await createBucket(bucket, ['key'], otherS3)
    await addRemote('old', keys)
    const card = region('Import from old')
    const write = (Bucket) => callS3('PutObject', { Bucket, Key: 'new', Body: 'new' })
    const cancel = async () => {
      await press(card, 'Cancel import')
      await press(dialog, 'Cancel import')
      await card.getByRole('button', { name: 'Resume import' }).waitFor()
      assert.equal((await adminGet('imports')).imports[0].state, 'canceled')
    }

    await admin('import', 'start', 'old', 'moved', '--wait')
    await visit('/imports')
    await cancel()
    await assert.rejects(write('moved'))
    await callS3('PutObject', { Bucket: 'moved', Key: 'last', Body: 'last' }, otherS3)
    await press(card, 'Resume import')
    await dialog.getByText('they replace those with the same names').waitFor()
    assert.equal((await adminGet('imports')).imports[0].state, 'canceled')
    await press(dialog, 'Resume import')
    await dialog.waitFor({ state: 'detached' })
    await press(card, 'Finish import')
    await dialog.locator('button[type=submit]:enabled').waitFor()
    await usable('finishing an import', '[role=dialog]')
    await press(dialog, 'Finish import')
    await card.getByRole('row', { name: /moved.*Finished.*Writable/ }).waitFor()
    await callS3('HeadObject', { Bucket: 'moved', Key: 'last' })
    await write('moved')

    await createBucket('overtaken', ['key'], otherS3)
    await admin('import', 'start', 'old', 'overtaken', '--wait')
    await visit('/imports')
    await press(card, 'Cancel import')
    await admin('import', 'finish', 'old')
    await press(dialog, 'Cancel import')
    await dialog.getByText('Its status is now “Finished”').waitFor()
    assert.equal((await adminGet('imports')).imports[0].state, 'finished')

    await admin('import', 'start', 'old', 'abandoned', '--wait')
    await callS3('DeleteObject', { Bucket: 'abandoned', Key: 'key' }, otherS3)
    await callS3('DeleteBucket', { Bucket: 'abandoned' }, otherS3)
    await assert.rejects(admin('import', 'finish', 'old'))
    await visit('/imports')
    await card.getByText('Problems in abandoned').waitFor()
    await usable('a failed import', 'main')
    await cancel()
    await press(card, 'Make buckets writable')
    await usable('releasing an import', '[role=dialog]')
    await press(dialog, 'Make buckets writable')
    await card.getByRole('row', { name: /abandoned.*Writable/ }).waitFor()
    await write('abandoned')
    await callS3('HeadObject', { Bucket: 'abandoned', Key: 'key' })
  },
}, () => other.stop())
