import { Button, Menu, Stack, Text, Textarea } from '@mantine/core'
import { DeleteBucketPolicyCommand, GetBucketPolicyCommand, PutBucketPolicyCommand } from '@aws-sdk/client-s3'
import { useQuery } from '@tanstack/react-query'
import t from '#text/settings'
import { orNone } from '../../api/failure'
import { IconPlus } from '../../components/icons'
import { useSession } from '../../shell/session'
import type { Block } from './PublicAccess'
import { type SettingProps, Setting } from './Setting'

type OneOrMany = string | string[]
type Statement = {
  Effect?: string
  Principal?: '*' | Record<string, OneOrMany>
  NotPrincipal?: '*' | Record<string, OneOrMany>
  Action?: OneOrMany
  NotAction?: OneOrMany
  Resource?: OneOrMany
  NotResource?: OneOrMany
  Condition?: Record<string, Record<string, OneOrMany>>
}
type Document = { Version?: string; Statement?: Statement | Statement[] }

const pretty = (of: unknown) => JSON.stringify(of, null, 2)
const list = <T,>(of: T | T[] | undefined): T[] => (of === undefined ? [] : Array.isArray(of) ? of : [of])

/** Parses a policy. If the policy is invalid, it returns the reason as a string. */
function read(text: string): Document | string {
  try {
    const of: unknown = text.trim() ? JSON.parse(text) : {}
    return of && typeof of === 'object' && !Array.isArray(of) ? of : '{ … }'
  } catch (e) {
    return (e as Error).message
  }
}

/** Templates for common statements. */
function templates(bucket: string, account: string): Record<keyof typeof t.policy.templates, Statement> {
  const all = `arn:aws:s3:::${bucket}/*`
  const everything = [`arn:aws:s3:::${bucket}`, all]
  return {
    read: { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: all },
    folder: { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: `arn:aws:s3:::${bucket}/public/*` },
    https: { Effect: 'Deny', Principal: '*', Action: 's3:*', Resource: everything, Condition: { Bool: { 'aws:SecureTransport': 'false' } } },
    account: { Effect: 'Allow', Principal: { AWS: '123456789012' }, Action: ['s3:GetObject', 's3:ListBucket'], Resource: everything },
    logs: {
      Effect: 'Allow',
      Principal: { Service: ['logging.s3.amazonaws.com', 's3.amazonaws.com'] },
      Action: 's3:PutObject',
      Resource: all,
      Condition: { StringEquals: { 'aws:SourceAccount': account } },
    },
  }
}

export function Policy({ bucket, may }: SettingProps) {
  const { s3, account } = useSession()
  const x = t.policy
  const mayPut = may['s3:PutBucketPolicy']
  const block = useQuery<Block>({ queryKey: ['settings', bucket, 'block'], enabled: false }).data // That section asks for confirmation.
  return (
    <Setting<{ text: string }>
      id="policy"
      bucket={bucket}
      may={mayPut}
      get={async () => {
        const answer = await orNone(s3.send(new GetBucketPolicyCommand({ Bucket: bucket })), 'NoSuchBucketPolicy', undefined)
        return { text: answer?.Policy ? pretty(JSON.parse(answer.Policy)) : '' }
      }}
      put={({ text }) => (text.trim() ? s3.send(new PutBucketPolicyCommand({ Bucket: bucket, Policy: text })) : s3.send(new DeleteBucketPolicyCommand({ Bucket: bucket })))}
      badge={(v) => !!v.text && t.on}
    >
      {({ text }, change) => {
        const policy = read(text)
        const isInvalid = typeof policy === 'string'
        const statements = isInvalid ? [] : list(policy.Statement)
        const insert = (s: Statement) => !isInvalid && change({ text: pretty({ Version: '2012-10-17', ...policy, Statement: [...statements, s] }) })
        return (
          <Stack gap="sm">
            <Textarea
              label={x.text}
              classNames={{ input: 'o-code' }}
              autosize
              minRows={3}
              maxRows={28}
              spellCheck={false}
              autoCapitalize="none"
              value={text}
              error={isInvalid && x.noJSON(policy)}
              onChange={(e) => change({ text: e.currentTarget.value })}
            />
            {mayPut && (
              <Menu position="bottom-start">
                <Menu.Target>
                  <Button size="xs" variant="default" w="fit-content" leftSection={<IconPlus size={14} />} disabled={isInvalid} title={x.insertWhy}>
                    {x.insert}
                  </Button>
                </Menu.Target>
                <Menu.Dropdown>
                  {Object.entries(templates(bucket, account)).map(([name, s]) => (
                    <Menu.Item key={name} onClick={() => insert(s)}>
                      {x.templates[name as keyof typeof x.templates]}
                    </Menu.Item>
                  ))}
                </Menu.Dropdown>
              </Menu>
            )}
            {statements.length > 0 && (
              <div>
                <Text size="sm" fw={600} mb={4}>
                  {x.summary}
                </Text>
                <ul className="o-unstyled-list o-statements">
                  {statements.map((s, i) => (
                    <li key={i}>
                      <StatementSummary of={s} bucket={bucket} />
                    </li>
                  ))}
                </ul>
              </div>
            )}
            {(block?.BlockPublicPolicy || block?.RestrictPublicBuckets) && statements.some((s) => s?.Effect === 'Allow' && isPublic(s.Principal)) && (
              <Text size="sm" c="dimmed">
                {x.publicHint}{' '}
                <a className="o-link" href="#block">
                  {t.block.title}
                </a>
              </Text>
            )}
          </Stack>
        )
      }}
    </Setting>
  )
}

const isPublic = (principal: Statement['Principal']) => principal === '*' || (!!principal && typeof principal === 'object' && list(principal.AWS).includes('*'))

/** Describes a well-formed statement in words. The server validates the rest. */
function StatementSummary({ of: s, bucket }: { of: Statement; bucket: string }) {
  const x = t.policy
  if (!s || typeof s !== 'object') return null
  const names = (principal: Statement['Principal']) => (isPublic(principal) ? x.everyone : Object.values(principal ?? {}).flat().join(', '))
  const short = (of: OneOrMany | undefined) => list(of).map((r) => String(r).replace('arn:aws:s3:::', '')).map((r) => (r === bucket ? x.bucketItself : r)).join(', ')
  const conditions = Object.entries(s.Condition ?? {}).flatMap(([operator, keys]) => Object.entries(keys ?? {}).map(([key, value]) => `${key} ${x.operators[operator] ?? operator} ${list(value).join(', ')}`))
  return (
    <Text size="sm" className="o-title">
      <span className="o-effect" data-effect={s.Effect}>
        {s.Effect === 'Deny' ? x.deny : x.allow}
      </span>{' '}
      <strong>{s.NotPrincipal ? x.everyoneExcept(names(s.NotPrincipal)) : names(s.Principal)}</strong> {s.NotAction ? x.allBut(list(s.NotAction).join(', ')) : short(s.Action)} {x.on}{' '}
      {s.NotResource ? x.onAllBut(short(s.NotResource)) : short(s.Resource)}
      {conditions.length > 0 && ` ${x.if} ${conditions.join(` ${x.and} `)}`}
    </Text>
  )
}
