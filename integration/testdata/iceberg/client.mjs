// Uses the catalog through iceberg-js, which reads and writes no data files.
import assert from 'node:assert/strict'
import { IcebergRestCatalog } from 'iceberg-js'

const { CATALOG_URI: baseUrl, CATALOG_KEY: client_id, CATALOG_SECRET: client_secret } = process.env
const body = new URLSearchParams({ grant_type: 'client_credentials', client_id, client_secret })
const { access_token: token } = await (await fetch(`${baseUrl}/v1/oauth/tokens`, { method: 'POST', body })).json()
const catalog = new IcebergRestCatalog({ baseUrl, catalogName: 'lake', auth: { type: 'bearer', token }, accessDelegation: ['vended-credentials'] })

const nested = { namespace: ['db', 'nested'] }
const id = { ...nested, name: 'page views' }
await catalog.createNamespace({ namespace: ['db'] })
await catalog.createNamespace(nested, { properties: { owner: 'me' } })
await catalog.createNamespaceIfNotExists(nested)
assert.deepEqual(await catalog.listNamespaces({ namespace: ['db'] }), [nested])
assert.equal((await catalog.loadNamespaceMetadata(nested)).properties.owner, 'me')

const definition = {
  name: id.name,
  schema: { type: 'struct', fields: [{ id: 1, name: 'at', type: 'timestamp', required: true }] },
  'partition-spec': { 'spec-id': 0, fields: [{ 'source-id': 1, 'field-id': 1000, name: 'day', transform: 'day' }] },
  'write-order': { 'order-id': 0, fields: [] },
}
const created = await catalog.createTable(nested, definition)
assert.equal((await catalog.createTableIfNotExists(nested, definition))['table-uuid'], created['table-uuid'])
assert.deepEqual(await catalog.listTables(nested), [id])
await catalog.updateTable(id, { requirements: [], updates: [{ action: 'set-properties', updates: { a: 'b' } }] })
assert.equal((await catalog.loadTable(id)).properties.a, 'b')
await assert.rejects(catalog.dropNamespace(nested), { status: 409, icebergType: 'NamespaceNotEmptyException' })
await catalog.dropTable(id, { purge: true })
assert.equal(await catalog.tableExists(id), false)
await catalog.dropNamespace(nested)
assert.equal(await catalog.namespaceExists(nested), false)
