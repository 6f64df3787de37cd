import { Alert, Button, Stack, Text } from '@mantine/core'
import { UpdateAssumeRolePolicyCommand } from '@aws-sdk/client-iam'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/iam'
import { requireUnchanged } from '../../api/edits'
import { operations, PageIAM, useIAM, useIAMFor, useRequireSameName } from '../../api/iam'
import { deleteActions } from '../../api/iamDeletion'
import type { Kind } from '../../api/identity'
import { usePermissions } from '../../api/permissions'
import { required } from '../../api/required'
import { Message } from '../../components/Code'
import { Facts } from '../../components/Facts'
import { Form } from '../../components/Form'
import { dateTime } from '../../components/format'
import { IconTrash, IconWarning } from '../../components/icons'
import { done } from '../../components/notices'
import { Page } from '../../components/Page'
import { Link, to, useLocation } from '../../components/router'
import { Loaded } from '../../components/State'
import { useAction } from '../../components/useAction'
import { Arn } from './Arn'
import { Boundary } from './Boundary'
import { DeleteIdentity } from './Delete'
import { DisableUser } from './Disable'
import { formatDocument } from './documents'
import { Editor } from './Editor'
import { Groups } from './Groups'
import { Keys } from './Keys'
import { PolicySimulator } from './PolicySimulator'
import { Password } from './Password'
import { Policies } from './Policies'
import { Section } from './Section'

/** A link back to the list. */
export function BackLink({ kind }: { kind: 'users' | 'groups' | 'roles' | 'policies' }) {
  const list = { users: 'iam:ListUsers', groups: 'iam:ListGroups', roles: 'iam:ListRoles', policies: 'iam:ListPolicies' }[kind]
  if (!usePermissions([list])[list]) return null
  return (
    <div className="o-path">
      <Link href={to('people', '', { show: kind })}>{t.tabs[kind]}</Link>
    </div>
  )
}

/** One user, group or role. */
export default function IdentityPage() {
  const route = useLocation()
  const kind = route.page as Kind
  return <IdentityView key={kind + '/' + route.name} kind={kind} name={route.name} />
}

function IdentityView({ kind, name }: { kind: Kind; name: string }) {
  const iam = useIAM()
  const h = { kind, name }
  const read = () => operations[kind].get(iam, name)
  const details = useQuery({ queryKey: ['of', kind, name, 'who'], queryFn: read, gcTime: 0 }) // A cached ID may be that of a deleted identity.
  const pageIAM = useIAMFor(name, details.data?.id, async () => (await read()).id)
  const requireSameName = useRequireSameName(h, details.data?.id)
  const arn = details.data?.arn
  const may = usePermissions(arn ? deleteActions[kind] : [], arn)
  const mayDelete = !!arn && deleteActions[kind].every((a) => may[a])
  const [deleting, setDeleting] = useState(false)
  return (
    <PageIAM value={pageIAM}>
      <Page
        title={name}
        above={<BackLink kind={`${kind}s`} />}
        actions={
          <>
            {kind === 'user' && arn && <DisableUser name={name} arn={arn} disabled={!!details.data?.disabled} />}
            {mayDelete && (
              <Button variant="default" leftSection={<IconTrash size={16} />} onClick={() => setDeleting(true)}>
                {t.delete[kind]}
              </Button>
            )}
          </>
        }
      >
        {details.data?.disabled && (
          <Alert color="yellow" variant="light" icon={<IconWarning />} role="status">
            <strong>{kind === 'user' ? t.userDisabled : t.groupDisabled}.</strong> <Message text={kind === 'user' ? t.userDisabledWhy : t.groupDisabledWhy} />
          </Alert>
        )}
        <Loaded of={details}>
          {(w) => (
            <div className="o-columns">
              <Stack gap="md">
                <Policies of={h} arn={w.arn} requireSameName={requireSameName} />
                {kind === 'user' && <Keys user={name} arn={w.arn} requireSameName={requireSameName} />}
                {kind === 'user' && <Password user={name} arn={w.arn} requireSameName={requireSameName} />}
                {kind === 'role' && <Trust role={name} arn={w.arn} text={required(w.trust)} />}
                {kind === 'group' && <Groups of={{ kind, name }} arn={w.arn} />}
              </Stack>
              <Stack gap="md">
                <PolicySimulator of={h} arn={w.arn} />
                {kind === 'user' && <Groups of={{ kind, name }} arn={w.arn} />}
                {kind !== 'group' && <Boundary kind={kind} name={name} arn={w.arn} boundary={w.boundary} />}
                <Section title={t.about}>
                  <Facts
                    of={[
                      [t.arn, <Arn arn={w.arn} />],
                      [t.created, dateTime(w.created)],
                    ]}
                  />
                </Section>
              </Stack>
            </div>
          )}
        </Loaded>
        {details.data && mayDelete && (
          <DeleteIdentity of={h} shown={details.data} requireSameName={requireSameName} open={deleting} close={() => setDeleting(false)} />
        )}
      </Page>
    </PageIAM>
  )
}

function Trust({ role, arn, text }: { role: string; arn: string; text: string }) {
  const iam = useIAM()
  const queryClient = useQueryClient()
  const may = usePermissions(['iam:UpdateAssumeRolePolicy'], arn)['iam:UpdateAssumeRolePolicy']
  const [typed, setTyped] = useState<string>()
  const [before, setBefore] = useState(text) // the policy on which the edit is based
  const save = useAction({
    mutationFn: async () => {
      requireUnchanged(before, (await operations.role.get(iam, role)).trust)
      await iam.send(new UpdateAssumeRolePolicyCommand({ RoleName: role, PolicyDocument: typed }))
    },
    onSuccess: () => {
      done(t.editor.saved(role))
      setTyped(undefined)
    },
    onSettled: () => queryClient.invalidateQueries({ queryKey: ['of', 'role', role] }),
  })
  const edit = () => {
    setBefore(text)
    setTyped(formatDocument(text))
  }
  const close = () => {
    setTyped(undefined)
    save.reset()
  }
  return (
    <Section
      title={t.trust}
      actions={
        may && (
          <Button size="xs" variant="default" onClick={edit}>
            {t.edit}
          </Button>
        )
      }
    >
      <Stack gap="xs">
        <Text size="sm" c="dimmed">
          {t.trustWhy}
        </Text>
        <pre className="o-text" tabIndex={0}>
          {formatDocument(text)}
        </pre>
      </Stack>
      {typed !== undefined && (
        <Form title={t.trustOf(role)} close={close} confirmLabel={t.editor.save} ready={!!typed.trim()} busy={save.isPending} error={save.error} save={() => save.mutate()} size="lg">
          <Editor text={typed} set={setTyped} trust />
        </Form>
      )}
    </Section>
  )
}
