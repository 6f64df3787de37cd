import { Badge, Button, Group, Stack, Text } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/tables'
import { type Child, type Field, type FieldType, load, type Metadata, type Snapshot } from '../../api/iceberg'
import { type Column, DataTable } from '../../components/DataTable'
import { Facts } from '../../components/Facts'
import { bytes, count, exactTime } from '../../components/format'
import { Link, to } from '../../components/router'
import { Loaded } from '../../components/State'
import { useSession } from '../../shell/session'
import { Section } from '../iam/Section'

const snapshotsPerPage = 50

/** Formats a time from the metadata, which clients write and which can be out of range. */
const time = (ms?: number) => (ms === undefined || Number.isNaN(+new Date(ms)) ? '' : exactTime(new Date(ms)))

/** Formats a figure of a snapshot's summary, in which all figures are optional. */
function figure(snapshot: Snapshot | undefined, name: string, format = count) {
  const value = snapshot?.summary?.[name]
  return value && /^\d+$/.test(value) ? format(Number(value)) : ''
}

function nestedFields(type: FieldType): Field[] {
  if (typeof type === 'string') return []
  if (type.type === 'struct') return type.fields
  if (type.type === 'list') return [{ id: type['element-id'], name: 'element', type: type.element, required: type['element-required'] }]
  return [
    { id: type['key-id'], name: 'key', type: type.key, required: true },
    { id: type['value-id'], name: 'value', type: type.value, required: type['value-required'] },
  ]
}

/** Lists fields and their nested fields, with dotted names. */
const flatten = (fields: Field[], parent = ''): Field[] =>
  fields.flatMap((f) => [{ ...f, name: parent + f.name }, ...flatten(nestedFields(f.type), `${parent}${f.name}.`)])

const fieldColumns: Column<Field>[] = [
  { id: 'name', title: t.column, cell: (f) => <span className="o-mono">{f.name}</span> },
  { id: 'type', title: t.type, cell: (f) => <span className="o-mono">{typeof f.type === 'string' ? f.type : f.type.type}</span> },
  { id: 'required', title: t.required, cell: (f) => (f.required ? t.yes : t.no) },
  { id: 'doc', title: t.description, wide: true, cell: (f) => <Text size="sm">{f.doc}</Text> },
  { id: 'id', title: t.fieldID, number: true, wide: true, cell: (f) => f.id },
]

/** Shows a table's or a view's overview, schema, and snapshots or SQL. */
export function TableDetails({ bucket, namespace, of }: { bucket: string; namespace: string; of: Child }) {
  const session = useSession()
  const loaded = useQuery({ queryKey: ['iceberg', bucket, of.kind, namespace, of.name], queryFn: () => load(session, bucket, namespace, of) })
  return (
    <Loaded of={loaded}>
      {({ metadata: m, 'metadata-location': file }) => {
        const version = m.versions?.find((v) => v['version-id'] === m['current-version-id'])
        const schema = m.schemas?.find((s) => s['schema-id'] === (version?.['schema-id'] ?? m['current-schema-id'])) ?? m.schema
        const fields = flatten(schema?.fields ?? [])
        const spec = m['partition-specs']?.find((s) => s['spec-id'] === m['default-spec-id'])?.fields ?? m['partition-spec'] ?? []
        const partitions = spec.map((p) => {
          const source = fields.find((f) => f.id === p['source-id'])?.name ?? p.name
          return p.transform === 'identity' ? source : `${p.transform}(${source})`
        })
        const current = m.snapshots?.find((s) => s['snapshot-id'] === m['current-snapshot-id'])
        const folder = m.location.replace(/^\w+:\/\/[^/]+\/?/, '').replace(/\/?$/, '/')
        const properties = Object.entries(m.properties ?? {})
        return (
          <Stack gap="md">
            <Section title={t.overview}>
              <Facts
                of={[
                  [t.location, <Link className="o-name" href={to('objects', bucket, { at: folder })}>{m.location}</Link>],
                  [t.metadataFile, file],
                  [t.format, m['format-version']],
                  [t.updated, time(m['last-updated-ms'] ?? version?.['timestamp-ms'])],
                  [t.partitioning, of.kind === 'table' && (partitions.join(', ') || t.unpartitioned)],
                  [t.records, figure(current, 'total-records')],
                  [t.files, figure(current, 'total-data-files')],
                  [t.size, figure(current, 'total-files-size', bytes)],
                ]}
              />
            </Section>
            <Section title={t.schema}>
              <DataTable label={t.schema} columns={fieldColumns} rows={fields} rowKey={(f) => String(f.id)} />
            </Section>
            {of.kind === 'table' && <Snapshots of={m} />}
            {version?.representations.map(({ sql, dialect }, i) => (
              <Section key={i} title={t.sql(dialect ?? '')}>
                <pre className="o-text" tabIndex={0}>
                  {sql}
                </pre>
              </Section>
            ))}
            {properties.length > 0 && (
              <Section title={t.properties}>
                <div className="o-properties">
                  <Facts of={properties} />
                </div>
              </Section>
            )}
          </Stack>
        )
      }}
    </Loaded>
  )
}

function Snapshots({ of: m }: { of: Metadata }) {
  const [limit, setLimit] = useState(snapshotsPerPage)
  const all = [...(m.snapshots ?? [])].reverse().sort((a, b) => b['timestamp-ms'] - a['timestamp-ms'])
  const refs = Object.entries(m.refs ?? {})
  const labels = (s: Snapshot) => [
    ...(s['snapshot-id'] === m['current-snapshot-id'] ? [t.current] : []),
    ...refs.filter(([name, ref]) => name !== 'main' && ref['snapshot-id'] === s['snapshot-id']).map(([name]) => name),
  ]
  const columns: Column<Snapshot>[] = [
    {
      id: 'id',
      title: t.snapshotID,
      cell: (s) => (
        <Group gap={6}>
          <span className="o-mono">{s['snapshot-id']}</span>
          {labels(s).map((label, i) => (
            <Badge key={i} variant="light" tt="none">
              {label}
            </Badge>
          ))}
        </Group>
      ),
    },
    { id: 'time', title: t.committed, cell: (s) => time(s['timestamp-ms']) },
    { id: 'operation', title: t.operation, cell: (s) => s.summary?.operation },
    { id: 'added', title: t.added, number: true, wide: true, cell: (s) => figure(s, 'added-records') },
    { id: 'deleted', title: t.deleted, number: true, wide: true, cell: (s) => figure(s, 'deleted-records') },
    { id: 'total', title: t.total, number: true, wide: true, cell: (s) => figure(s, 'total-records') },
  ]
  return (
    <Section title={t.snapshots}>
      {all.length > 0 ? (
        <DataTable label={t.snapshots} columns={columns} rows={all.slice(0, limit)} rowKey={(s) => String(s['snapshot-id'])} />
      ) : (
        <Text size="sm" c="dimmed">
          {t.noSnapshots}
        </Text>
      )}
      {all.length > limit && (
        <Button mt="sm" size="xs" variant="default" onClick={() => setLimit(4 * limit)}>
          {t.older(count(all.length - limit))}
        </Button>
      )}
    </Section>
  )
}
