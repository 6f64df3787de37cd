import { Autocomplete, Group, NativeSelect, SimpleGrid, Text, Textarea } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { type IAMClient, SimulateCustomPolicyCommand } from '@aws-sdk/client-iam'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/iam'
import { useBucketNames } from '../../api/bucketNames'
import { failureOf } from '../../api/failure'
import { useIAM } from '../../api/iam'
import { usePermissions } from '../../api/permissions'
import { IconCheck, IconWarning } from '../../components/icons'
import { useSession } from '../../shell/session'
import { templates, trustTemplates } from './documents'

const denyAll = '{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}'

/**
 * Validates a policy by running a simulation on the server, and returns the error. If an account is
 * given, the policy is the trust policy of a role in it.
 */
export async function problemOf(iam: IAMClient, text: string, account?: string): Promise<string> {
  const question = account
    ? { PolicyInputList: [denyAll], ResourcePolicy: text, ActionNames: ['sts:AssumeRole'], CallerArn: `arn:aws:iam::${account}:user/somebody` }
    : { PolicyInputList: [text], ActionNames: ['s3:GetObject'] }
  try {
    await iam.send(new SimulateCustomPolicyCommand(question))
    return ''
  } catch (e) {
    const f = failureOf(e)
    if (f.kind !== 'refused') throw e
    return f.message.replace(/^(PolicyInputList item 1|ResourcePolicy): /, '')
  }
}

/**
 * Returns the validation error of a policy while it is typed, or undefined if the result is
 * unknown.
 */
function useCheck(text: string, trust: boolean) {
  const iam = useIAM()
  const { account } = useSession()
  const may = usePermissions(['iam:SimulateCustomPolicy'])['iam:SimulateCustomPolicy']
  const [debouncedText] = useDebouncedValue(text, 300)
  const check = useQuery({
    queryKey: ['check', trust, debouncedText],
    enabled: may && !!debouncedText.trim(),
    retry: false,
    staleTime: Infinity,
    queryFn: () => problemOf(iam, debouncedText, trust ? account : undefined),
  })
  // If the check fails, show nothing: the server validates the policy again when it is saved.
  return debouncedText === text ? check.data : undefined
}

/** A policy editor that shows the server's validation result. */
export function Editor({ text, set, trust = false, label = t.editor.text, fixed = false }: { text: string; set: (text: string) => void; trust?: boolean; label?: string; fixed?: boolean }) {
  const policyError = useCheck(fixed ? '' : text, trust)
  return (
    <div>
      <Textarea
        label={label}
        value={text}
        placeholder={trust ? undefined : t.editor.empty}
        readOnly={fixed}
        onChange={(e) => set(e.currentTarget.value)}
        autosize
        minRows={8}
        maxRows={18}
        spellCheck={false}
        autoCapitalize="none"
        autoCorrect="off"
        classNames={{ input: 'o-policy' }}
        error={!!policyError}
      />
      {!fixed && (
        <Group gap={6} mt={6} mih={22} wrap="nowrap" align="flex-start" role="status">
          {policyError === '' && (
            <>
              <span className="o-good">
                <IconCheck size={16} />
              </span>
              <Text size="sm">{t.editor.good}</Text>
            </>
          )}
          {policyError && (
            <>
              <span className="o-bad">
                <IconWarning size={16} />
              </span>
              <Text size="sm">
                {t.editor.wrong}: {policyError}
              </Text>
            </>
          )}
        </Group>
      )}
    </div>
  )
}

/** A policy template, and the bucket to which it applies. */
export type BucketAccess = { template: keyof typeof templates; bucket: string }

/** Returns the policy for a bucket, or '' if no bucket is given. */
export const policyFor = ({ template, bucket }: BucketAccess) => (bucket.trim() ? templates[template](bucket.trim()) : '')

/** The fields that select a bucket and a policy template. */
export function BucketAccessFields({ value, set, placeholder, error, fixed }: {
  value: BucketAccess
  set: (value: BucketAccess) => void
  placeholder: string
  error?: string | false
  /** If true, the bucket cannot be changed. */
  fixed?: boolean
}) {
  const names = useBucketNames()
  return (
    <SimpleGrid cols={{ base: 1, xs: 2 }} spacing="sm">
      <Autocomplete
        label={t.editor.bucket}
        placeholder={placeholder}
        value={value.bucket}
        onChange={(bucket) => set({ ...value, bucket })}
        data={names}
        limit={50}
        error={error}
        readOnly={fixed}
        spellCheck={false}
        autoCapitalize="none"
      />
      <NativeSelect
        label={t.editor.template}
        value={value.template}
        onChange={(e) => set({ ...value, template: e.currentTarget.value as BucketAccess['template'] })}
        data={Object.entries(t.editor.templates).map(([template, label]) => ({ value: template, label }))}
      />
    </SimpleGrid>
  )
}

/** Fills the editor with a policy template for a bucket. */
export function TemplatePicker({ set }: { set: (text: string) => void }) {
  const [access, setAccess] = useState<BucketAccess>({ template: 'read', bucket: '' })
  const write = (next: BucketAccess) => {
    setAccess(next)
    set(policyFor(next))
  }
  return <BucketAccessFields value={access} set={write} placeholder={t.editor.bucketOrAll} />
}

/** Fills the editor with a trust policy template. */
export function TrustTemplatePicker({ set }: { set: (text: string) => void }) {
  const { account } = useSession()
  return (
    <NativeSelect
      label={t.trust}
      onChange={(e) => set(trustTemplates[e.currentTarget.value as keyof typeof trustTemplates](account))}
      data={(Object.keys(trustTemplates) as (keyof typeof trustTemplates)[]).map((value) => ({ value, label: t.editor.trusts[value] }))}
    />
  )
}
