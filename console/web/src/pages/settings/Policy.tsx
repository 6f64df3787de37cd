import { Button, Menu, Stack, Text, Textarea } from '@mantine/core'
import { DeleteBucketPolicyCommand, PutBucketPolicyCommand } from '@aws-sdk/client-s3'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import publicFolder from '#text/publicFolder'
import t from '#text/settings'
import { list, type PolicyDocument, readPolicy, type Statement } from '../../api/bucketPolicy'
import { IconPlus } from '../../components/icons'
import { useSession } from '../../shell/session'
import type { Block } from './PublicAccess'
import { PublicFolder } from './PublicFolder'
import { type SettingProps, Setting } from './Setting'
import { isPublic, StatementList } from './StatementList'

const pretty = (of: unknown) => JSON.stringify(of, null, 2)

/** Parses a policy. If the policy is invalid, it returns the reason as a string. */
function read(text: string): PolicyDocument | string {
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
  const block = useQuery<{ value: Block }>({ queryKey: ['settings', bucket, 'block'], enabled: false }).data?.value // That section loads it.
  const [sharingFolder, setSharingFolder] = useState(false)
  return (
    <Setting<{ text: string }>
      id="policy"
      bucket={bucket}
      may={mayPut}
      get={async () => {
        const policy = await readPolicy(s3, bucket)
        return { text: policy ? pretty(policy) : '' }
      }}
      put={({ text }) => (text.trim() ? s3.send(new PutBucketPolicyCommand({ Bucket: bucket, Policy: text })) : s3.send(new DeleteBucketPolicyCommand({ Bucket: bucket })))}
      badge={(v) => !!v.text && t.on}
    >
      {({ text }, change, saved) => {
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
                  <Menu.Item disabled={text !== saved.text} onClick={() => setSharingFolder(true)}>
                    {publicFolder.action}
                  </Menu.Item>
                </Menu.Dropdown>
              </Menu>
            )}
            {sharingFolder && <PublicFolder bucket={bucket} close={() => setSharingFolder(false)} />}
            {statements.length > 0 && (
              <div>
                <Text size="sm" fw={600} mb={4}>
                  {x.summary}
                </Text>
                <StatementList statements={statements} bucket={bucket} />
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
