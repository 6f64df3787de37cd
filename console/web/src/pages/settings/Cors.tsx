import { ActionIcon, Alert, Button, Checkbox, Group, Paper, SimpleGrid, Stack, Text, TextInput } from '@mantine/core'
import { DeleteBucketCorsCommand, GetBucketCorsCommand, PutBucketCorsCommand } from '@aws-sdk/client-s3'
import t from '#text/settings'
import { orNone } from '../../api/failure'
import { IconClose, IconPlus, IconWarning } from '../../components/icons'
import { WholeNumberInput } from '../../components/WholeNumberInput'
import { useSession } from '../../shell/session'
import { type SettingProps, Setting } from './Setting'

// Lists are typed as text, separated by spaces or commas.
type Rule = { id?: string; origins: string; methods: string[]; headers: string; expose: string; age?: number }

const methods = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE']
const split = (text: string) => text.split(/[\s,]+/).filter(Boolean)
const optionalList = (text: string) => (split(text).length ? split(text) : undefined)

/** Warns about origins that have a path, a trailing slash or no scheme. The API accepts them, but no browser sends such an origin. */
function OriginWarning({ origins }: { origins: string }) {
  const warnings = [...new Set(split(origins))].flatMap((origin) => {
    const [, withoutPath] = origin.match(/^([^/]*:\/\/[^/]+|[^/:]+(?::\d+)?)\//) ?? []
    const hasScheme = origin.includes('://') || origin.startsWith('*') || origin === 'null'
    if (!hasScheme) return [t.cors.needsScheme(origin, `https://${withoutPath ?? origin}`)]
    return withoutPath ? [t.cors.neverMatches(origin, withoutPath)] : []
  })
  if (warnings.length === 0) return null
  return (
    <Alert color="yellow" variant="light" icon={<IconWarning />} p="xs" role="status">
      {warnings.map((warning) => (
        <Text key={warning} size="sm">
          {warning}
        </Text>
      ))}
    </Alert>
  )
}

export function Cors({ bucket, may }: SettingProps) {
  const { s3 } = useSession()
  const x = t.cors
  const mayPut = may['s3:PutBucketCORS']
  return (
    <Setting<{ rules: Rule[] }>
      id="cors"
      bucket={bucket}
      may={mayPut}
      get={async () => {
        const answer = await orNone(s3.send(new GetBucketCorsCommand({ Bucket: bucket })), 'NoSuchCORSConfiguration', undefined)
        return {
          rules: (answer?.CORSRules ?? []).map((r) => ({
            id: r.ID,
            origins: r.AllowedOrigins?.join(' ') ?? '',
            methods: r.AllowedMethods ?? [],
            headers: r.AllowedHeaders?.join(' ') ?? '',
            expose: r.ExposeHeaders?.join(' ') ?? '',
            age: r.MaxAgeSeconds,
          })),
        }
      }}
      put={({ rules }) =>
        rules.length
          ? s3.send(
              new PutBucketCorsCommand({
                Bucket: bucket,
                CORSConfiguration: {
                  CORSRules: rules.map((r) => ({
                    ID: r.id,
                    AllowedOrigins: split(r.origins),
                    AllowedMethods: r.methods,
                    AllowedHeaders: optionalList(r.headers),
                    ExposeHeaders: optionalList(r.expose),
                    MaxAgeSeconds: r.age,
                  })),
                },
              }),
            )
          : s3.send(new DeleteBucketCorsCommand({ Bucket: bucket }))
      }
      validate={(v) => v.rules.some((r) => !split(r.origins).length || !r.methods.length) && x.incomplete}
      badge={(v) => v.rules.length > 0 && x.count(v.rules.length)}
    >
      {({ rules }, change) => (
        <Stack gap="sm">
          {rules.map((r, i) => {
            const set = (part: Partial<Rule>) => change({ rules: rules.with(i, { ...r, ...part }) })
            const text = (label: string, of: 'origins' | 'headers' | 'expose', description?: string) => (
              <TextInput label={label} description={description} value={r[of]} onChange={(e) => set({ [of]: e.currentTarget.value })} spellCheck={false} autoCapitalize="none" />
            )
            return (
              <Paper key={i} withBorder p="sm" component="section" aria-label={x.rule(i + 1)} className="o-rule">
                <Group justify="space-between" mb="xs">
                  <Text size="sm" fw={600}>
                    {r.id || x.rule(i + 1)}
                  </Text>
                  {mayPut && (
                    <ActionIcon variant="subtle" color="gray" aria-label={t.remove(x.rule(i + 1))} onClick={() => change({ rules: rules.toSpliced(i, 1) })}>
                      <IconClose size={16} />
                    </ActionIcon>
                  )}
                </Group>
                <Stack gap="sm">
                  {text(x.origins, 'origins', x.originsWhy)}
                  <OriginWarning origins={r.origins} />
                  <Checkbox.Group label={x.methods} value={r.methods} onChange={(m) => set({ methods: m })}>
                    <Group gap="md" mt={4}>
                      {methods.map((m) => (
                        <Checkbox key={m} size="xs" value={m} label={m} />
                      ))}
                    </Group>
                  </Checkbox.Group>
                  <SimpleGrid cols={{ base: 1, xs: 3 }} spacing="sm">
                    {text(x.headers, 'headers')}
                    {text(x.expose, 'expose')}
                    <WholeNumberInput label={x.age} min={0} value={r.age} onChange={(age) => set({ age })} />
                  </SimpleGrid>
                </Stack>
              </Paper>
            )
          })}
          {mayPut && (
            <Button
              size="xs"
              variant="default"
              w="fit-content"
              leftSection={<IconPlus size={14} />}
              onClick={() => change({ rules: [...rules, { origins: '', methods: ['GET'], headers: '*', expose: 'ETag', age: 3600 }] })}
            >
              {x.add}
            </Button>
          )}
        </Stack>
      )}
    </Setting>
  )
}
