import { Autocomplete, Button, Group, Paper, Stack, Text, TextInput } from '@mantine/core'
import { GetBucketPolicyCommand, type S3Client } from '@aws-sdk/client-s3'
import { type EvaluationResult, type IAMClient, SimulatePrincipalPolicyCommand } from '@aws-sdk/client-iam'
import { useState } from 'react'
import t from '#text/iam'
import { failureOf } from '../../api/failure'
import { groupsOf, useIAM } from '../../api/iam'
import type { Identity } from '../../api/identity'
import { usePermissions } from '../../api/permissions'
import { IconCheck, IconClose } from '../../components/icons'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { Section } from './Section'

const commonActions = ['s3:GetObject', 's3:PutObject', 's3:DeleteObject', 's3:ListBucket', 's3:CreateBucket', 's3:DeleteBucket', 's3:GetObjectVersion', 's3:DeleteObjectVersion', 's3:PutBucketPolicy', 's3:PutBucketVersioning',
  's3:PutLifecycleConfiguration', 's3:BypassGovernanceRetention', 'iam:CreateUser', 'iam:CreateAccessKey', 'iam:AttachUserPolicy', 'sts:AssumeRole', 'admin:GetInfo']

const prefix = 'arn:aws:s3:::'

/**
 * Converts a bucket or bucket/key to an ARN. Without a key, an object action applies to all objects
 * of the bucket.
 */
function target(action: string, typed: string): string {
  const resourceName = typed.trim().replace(/^s3:\/\//, '')
  if (!resourceName || resourceName.startsWith('arn:')) return resourceName || '*'
  if (!/^s3:/i.test(action)) return resourceName
  const [bucket] = resourceName.split('/', 1)
  if (/bucket|configuration/i.test(action)) return prefix + bucket
  return prefix + (resourceName.length > bucket.length + 1 ? resourceName : bucket + '/*')
}

type Simulation = { principal: string; action: string; resourceName: string; result: EvaluationResult; bucket: string; considered: 'yes' | 'unread' | 'never'; noBucket: boolean; groups: string[] }

async function simulate(iam: IAMClient, s3: S3Client, h: Identity, arn: string, action: string, typed: string): Promise<Simulation> {
  const resource = target(action, typed)
  const bucket = resource.startsWith(prefix) ? resource.slice(prefix.length).split('/', 1)[0] : ''
  let considered: Simulation['considered'] = 'yes'
  let policy: string | undefined
  let noBucket = false
  if (bucket && !bucket.includes('*')) {
    if (h.kind !== 'user') considered = 'never' // IAM simulates bucket policies only for users.
    else {
      try {
        policy = (await s3.send(new GetBucketPolicyCommand({ Bucket: bucket }))).Policy
      } catch (e) {
        const f = failureOf(e)
        noBucket = f.code === 'NoSuchBucket'
        if (f.kind !== 'missing') considered = 'unread'
      }
    }
  }
  const groups = h.kind === 'user' ? await groupsOf(iam, h.name).then((all) => all.map((g) => g.GroupName ?? ''), () => []) : []
  const simulation = await iam.send(new SimulatePrincipalPolicyCommand({ PolicySourceArn: arn, ActionNames: [action], ResourceArns: [resource], ...(policy && { ResourcePolicy: policy, CallerArn: arn }) }))
  const [result] = simulation.EvaluationResults ?? []
  const resourceName = resource === '*' ? t.simulator.everything : resource === `${prefix}${bucket}/*` ? t.simulator.objects(bucket) : resource.replace(prefix, '')
  return { principal: h.name, action, resourceName, result: result, bucket, considered, noBucket, groups }
}

/** Describes the source of a policy from its simulation ID, such as user_ann_reads. */
function sourceOf(id: string, h: Identity, a: Simulation): string {
  if (id === 'ResourcePolicy') return t.simulator.bucketPolicy(a.bucket)
  const holders: Identity[] = [h, ...a.groups.map((name): Identity => ({ kind: 'group', name }))]
  const from = holders.find((x) => id.startsWith(`${x.kind}_${x.name}_`))
  return from ? t.simulator.ofHolder(id.slice(`${from.kind}_${from.name}_`.length), from) : id
}

/** Shows whether an identity may perform an action, and which policy decides. */
export function PolicySimulator({ of: h, arn }: { of: Identity; arn: string }) {
  const iam = useIAM()
  const { s3 } = useSession()
  const may = usePermissions(['iam:SimulatePrincipalPolicy'], arn)['iam:SimulatePrincipalPolicy']
  const [action, setAction] = useState('s3:GetObject')
  const [resourceName, setWhat] = useState('')
  const question = useAction({ mutationFn: () => simulate(iam, s3, h, arn, action.trim(), resourceName) })
  if (!may) return null
  const change = (set: (v: string) => void) => (v: string) => {
    set(v)
    question.reset() // Never show a result next to different inputs.
  }
  return (
    <Section title={t.simulator.title(h.name)}>
      <form
        onSubmit={(e) => {
          e.preventDefault()
          question.mutate()
        }}
      >
        <Stack gap="sm">
          <Text size="sm" c="dimmed">
            {t.simulator.why}
          </Text>
          <Autocomplete label={t.simulator.action} data={commonActions} value={action} onChange={change(setAction)} spellCheck={false} autoCapitalize="none" required withAsterisk={false} />
          <TextInput label={t.simulator.resource} placeholder="photos/2026/june.jpg" value={resourceName} onChange={(e) => change(setWhat)(e.currentTarget.value)} spellCheck={false} autoCapitalize="none" autoComplete="off" />
          <Button type="submit" variant="default" loading={question.isPending}>
            {t.simulator.simulate}
          </Button>
          {question.isError && <Failed error={question.error} />}
          {question.data && <SimulationResult simulation={question.data} of={h} />}
        </Stack>
      </form>
    </Section>
  )
}

function SimulationResult({ simulation: a, of: h }: { simulation: Simulation; of: Identity }) {
  const { EvalDecision: decision, MatchedStatements: by = [], MissingContextValues: missing = [], PermissionsBoundaryDecisionDetail: boundary } = a.result
  const yes = decision === 'allowed'
  const locations = by.map((statement) => {
    const source = sourceOf(statement.SourcePolicyId ?? '', h, a)
    const line = statement.StartPosition?.Line ?? 1
    return line > 1 ? `${source}, ${t.simulator.line(line)}` : source
  })
  const sources = [...new Set(locations)]
  return (
    <Paper className="o-health o-simulation" data-level={yes ? 'good' : 'bad'} role="status">
      <Group gap={6}>
        <span className="o-health-icon">{yes ? <IconCheck /> : <IconClose />}</span>
        <Text fw={650}>{yes ? t.simulator.yes : t.simulator.no}</Text>
      </Group>
      <Text size="sm">{(yes ? t.simulator.allowed : t.simulator.refused)(a.principal, a.action, a.resourceName)}</Text>
      {sources.length > 0 ? (
        <>
          <Text size="sm" mt={6}>
            {yes ? t.simulator.by : t.simulator.deniedBy}
          </Text>
          <ul className="o-reasons">
            {sources.map((s) => (
              <li key={s}>{s}</li>
            ))}
          </ul>
        </>
      ) : (
        !yes && (
          <Text size="sm" mt={6}>
            {boundary && !boundary.AllowedByPermissionsBoundary ? t.simulator.boundary : t.simulator.nothing}
          </Text>
        )
      )}
      {missing.length > 0 && (
        <Text size="xs" mt={6}>
          {t.simulator.missing(missing.join(', '))}
        </Text>
      )}
      {a.resourceName === t.simulator.objects(a.bucket) && (
        <Text size="xs" mt={6}>
          {t.simulator.oneKey}
        </Text>
      )}
      {a.resourceName === t.simulator.everything && /^s3:/i.test(a.action) && (
        <Text size="xs" mt={6}>
          {t.simulator.oneBucket}
        </Text>
      )}
      {a.noBucket && (
        <Text size="xs" mt={6}>
          {t.simulator.noBucket(a.bucket)}
        </Text>
      )}
      {a.considered !== 'yes' && (
        <Text size="xs" mt={6}>
          {a.considered === 'unread' ? t.simulator.unread : t.simulator.without}
        </Text>
      )}
    </Paper>
  )
}
