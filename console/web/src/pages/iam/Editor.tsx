import { Alert, Autocomplete, Button, Group, NativeSelect, SimpleGrid, Text, Textarea, TextInput } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { type IAMClient, SimulateCustomPolicyCommand } from '@aws-sdk/client-iam'
import { useQuery } from '@tanstack/react-query'
import { type ReactNode, useState } from 'react'
import t from '#text/iam'
import { useBucketNames } from '../../api/bucketNames'
import { failureOf } from '../../api/failure'
import { folderPrefix } from '../../api/folders'
import { useIAM } from '../../api/iam'
import { usePermissions } from '../../api/permissions'
import { IconCheck, IconWarning } from '../../components/icons'
import { useSession } from '../../shell/session'
import { accessPolicy, type Template, trustTemplates } from './documents'

const denyAll = '{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}'

/**
 * Validates a policy by running a simulation on the server, and returns the error. If an account is
 * given, the policy is the trust policy of a role in it.
 */
async function problemOf(iam: IAMClient, text: string, account?: string): Promise<string> {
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

/** A policy template, and the bucket and optional folder to which it applies, as the user has typed them. */
export type BucketAccess = { template: Template; bucket: string; folder: string }

/** Returns the bucket and key prefix of an access. The bucket field may contain a path, such as docs/reports. */
export function scopeOf(access: BucketAccess): { bucket: string; prefix: string } {
  const [bucket, ...path] = access.bucket.trim().replace(/^s3:\/\//, '').split('/')
  return { bucket, prefix: folderPrefix(path.join('/')) + folderPrefix(access.folder) }
}

/** Returns the policy for an access, or '' if no bucket is given. */
export function policyFor(access: BucketAccess): string {
  const { bucket, prefix } = scopeOf(access)
  return bucket && accessPolicy(access.template, bucket, prefix)
}

/** The fields that select a bucket, a folder and a policy template. */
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
    <SimpleGrid cols={{ base: 1, xs: 3 }} spacing="sm">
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
      <TextInput
        label={t.editor.folder}
        placeholder={t.editor.wholeBucket}
        value={value.folder}
        onChange={(e) => set({ ...value, folder: e.currentTarget.value })}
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

type PickerProps = { text: string; set: (text: string) => void }

/**
 * Returns a function that puts a template into the editor, and the question that it shows instead
 * if that would erase text that the user has written.
 */
function useTemplate({ text, set }: PickerProps): [(template: string) => void, ReactNode] {
  const [written, setWritten] = useState(text)
  const [offered, setOffered] = useState('')
  const write = (template: string) => {
    set(template)
    setWritten(template)
    setOffered('')
  }
  const offer = (template: string) => (text === written || !text.trim() ? write(template) : setOffered(template))

  const question = offered && (
    <Alert color="yellow" variant="light" icon={<IconWarning />} p="xs">
      <Text size="sm">{t.editor.replaceQuestion}</Text>
      <Group gap="xs" mt="xs">
        <Button size="xs" variant="default" onClick={() => setOffered('')}>
          {t.editor.keep}
        </Button>
        <Button size="xs" variant="default" onClick={() => write(offered)}>
          {t.editor.replace}
        </Button>
      </Group>
    </Alert>
  )
  return [offer, question]
}

/** Fills the editor with a policy template for a bucket or a folder. */
export function TemplatePicker(props: PickerProps) {
  const [access, setAccess] = useState<BucketAccess>({ template: 'read', bucket: '', folder: '' })
  const [offer, question] = useTemplate(props)
  const change = (next: BucketAccess) => {
    setAccess(next)
    offer(policyFor(next))
  }
  return (
    <>
      <BucketAccessFields value={access} set={change} placeholder={t.editor.bucketOrAll} />
      {question}
    </>
  )
}

/** Fills the editor with a trust policy template. */
export function TrustTemplatePicker(props: PickerProps) {
  const { account } = useSession()
  const [offer, question] = useTemplate(props)
  return (
    <>
      <NativeSelect
        label={t.trust}
        onChange={(e) => offer(trustTemplates[e.currentTarget.value as keyof typeof trustTemplates](account))}
        data={(Object.keys(trustTemplates) as (keyof typeof trustTemplates)[]).map((value) => ({ value, label: t.editor.trusts[value] }))}
      />
      {question}
    </>
  )
}
