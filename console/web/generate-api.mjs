// Generates src/api/schema.ts, the types of the admin API, from admin/openapi.json.
// With --check, it changes nothing and fails if that file is out of date.
import { readFileSync, writeFileSync } from 'node:fs'

const spec = JSON.parse(readFileSync(new URL('../../admin/openapi.json', import.meta.url), 'utf8'))
const output = new URL('src/api/schema.ts', import.meta.url)
const basePath = '/-/admin/v1/'

/** Converts a schema name, such as cluster.Limits, to a type name, such as ClusterLimits. */
const typeName = (name) => name.replace(/(?:^|\W+)(\w?)/g, (_, letter) => letter.toUpperCase())
const quoted = (key) => (/^[A-Za-z_]\w*$/.test(key) ? key : `'${key}'`)
const block = (lines, indent = '') => `{\n${lines.map((line) => `${indent}  ${line}\n`).join('')}${indent}}`

/** Returns the TypeScript type for the subset of JSON Schema that package admin/openapi produces. */
function typeOf(schema, indent = '') {
  if (schema.$ref) return typeName(schema.$ref.split('/').pop())
  if (schema.anyOf) return schema.anyOf.map((option) => typeOf(option, indent)).join(' | ')
  if (Array.isArray(schema.type)) return schema.type.map((type) => typeOf({ ...schema, type }, indent)).join(' | ')
  switch (schema.type) {
    case undefined:
      return 'unknown'
    case 'integer':
      return 'number'
    case 'boolean':
    case 'null':
    case 'number':
    case 'string':
      return schema.type
    case 'array': {
      const item = typeOf(schema.items, indent)
      return item.includes(' | ') ? `(${item})[]` : `${item}[]`
    }
    case 'object': {
      if (schema.additionalProperties) return `Record<string, ${typeOf(schema.additionalProperties, indent)}>`
      const fields = Object.entries(schema.properties).map(
        ([name, field]) => `${quoted(name)}${schema.required?.includes(name) ? '' : '?'}: ${typeOf(field, indent + '  ')}`,
      )
      return fields.length ? block(fields, indent) : 'Record<string, never>'
    }
  }
  throw new Error(`unsupported schema: ${JSON.stringify(schema)}`)
}

/** Returns a type that maps each path of an HTTP method to the type of the body that pick selects. */
function routes(method, pick) {
  const lines = Object.entries(spec.paths)
    .filter(([, operations]) => operations[method])
    .map(([path, operations]) => {
      const schema = pick(operations[method])?.content['application/json']?.schema ?? { type: 'object', properties: {} }
      return `${quoted(path.slice(basePath.length))}: ${typeOf(schema, '  ')}`
    })
  return block(lines)
}

const types = [
  ['GetResponses', routes('get', (operation) => operation.responses[200])],
  ['PostRequests', routes('post', (operation) => operation.requestBody)],
  ['PostResponses', routes('post', (operation) => operation.responses[200])],
  ...Object.entries(spec.components.schemas).map(([name, schema]) => [typeName(name), typeOf(schema)]),
]
const text =
  '// Code generated from admin/openapi.json by `make console`. DO NOT EDIT.\n' +
  types.map(([name, type]) => `\nexport type ${name} = ${type}\n`).join('')

if (!process.argv.includes('--check')) {
  writeFileSync(output, text)
} else if (readFileSync(output, 'utf8') !== text) {
  console.error('console/web/src/api/schema.ts is out of date: run make console and commit the result')
  process.exit(1)
}
