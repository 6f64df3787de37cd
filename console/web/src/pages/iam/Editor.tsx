import { Autocomplete, Group, NativeSelect, Text, Textarea } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { type IAMClient, SimulateCustomPolicyCommand } from '@aws-sdk/client-iam'
import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/iam'
import { failureOf } from '../../api/failure'
import { useIAM } from '../../api/iam'
import { usePermissions } from '../../api/permissions'
import { IconCheck, IconWarning } from '../../components/icons'
import { useSession } from '../../shell/session'
import { listBuckets } from '../buckets'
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

/** Fills the editor with a policy template for a bucket. */
export function TemplatePicker({ set }: { set: (text: string) => void }) {
  const { s3 } = useSession()
  const buckets = useQuery({ queryKey: ['buckets'], queryFn: () => listBuckets(s3) })
  const [template, setTemplate] = useState<keyof typeof templates>('read')
  const [bucket, setBucket] = useState('')
  const write = (w: typeof template, b: string) => {
    setTemplate(w)
    setBucket(b)
    set(templates[w](b.trim() || '*'))
  }
  return (
    <Group grow align="flex-start">
      <NativeSelect
        label={t.editor.template}
        value={template}
        onChange={(e) => write(e.currentTarget.value as typeof template, bucket)}
        data={(Object.keys(templates) as (typeof template)[]).map((value) => ({ value, label: t.editor.templates[value] }))}
      />
      <Autocomplete label={t.editor.bucket} placeholder="*" value={bucket} onChange={(b) => write(template, b)} data={buckets.data?.map((b) => b.Name!)} limit={50} spellCheck={false} autoCapitalize="none" />
    </Group>
  )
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
