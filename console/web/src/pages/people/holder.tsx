import { Alert, Button, Stack, Text } from '@mantine/core'
import { UpdateAssumeRolePolicyCommand } from '@aws-sdk/client-iam'
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/people'
import { type Kind, of, useIAM } from '../../calls/iam'
import { useMay } from '../../calls/may'
import { Message } from '../../parts/Code'
import { Facts } from '../../parts/Facts'
import { Form } from '../../parts/Form'
import { when } from '../../parts/format'
import { IconTrash, IconWarning } from '../../parts/icons'
import { done } from '../../parts/notices'
import { Page } from '../../parts/Page'
import { Link, to, usePlace } from '../../parts/router'
import { Loaded } from '../../parts/State'
import { Arn } from './Arn'
import { Boundary } from './Boundary'
import { DeleteHolder } from './Delete'
import { DisableUser } from './Disable'
import { laidOut } from './documents'
import { Editor } from './Editor'
import { Groups } from './Groups'
import { Keys } from './Keys'
import { May } from './May'
import { Password } from './Password'
import { Policies } from './Policies'
import { Section } from './Section'

/** The way back to the list. */
export function Above({ kind }: { kind: 'users' | 'groups' | 'roles' | 'policies' }) {
  const list = { users: 'iam:ListUsers', groups: 'iam:ListGroups', roles: 'iam:ListRoles', policies: 'iam:ListPolicies' }[kind]
  if (!useMay([list])[list]) return null
  return (
    <div className="o-path">
      <Link href={to('people', '', { show: kind })}>{t.tabs[kind]}</Link>
    </div>
  )
}

/** One user, group or role. */
export default function HolderPage() {
  const place = usePlace()
  const kind = place.page as Kind
  return <One key={kind + '/' + place.name} kind={kind} name={place.name} />
}

/** What deleting one of them takes, as everything that belongs to it is deleted first. */
const deletes: Record<Kind, string[]> = {
  user: ['iam:DeleteUser', 'iam:DeleteAccessKey', 'iam:DeleteLoginProfile', 'iam:DetachUserPolicy', 'iam:DeleteUserPolicy', 'iam:ListAccessKeys', 'iam:ListGroupsForUser', 'iam:ListUserPolicies', 'iam:ListAttachedUserPolicies'],
  group: ['iam:DeleteGroup', 'iam:RemoveUserFromGroup', 'iam:DetachGroupPolicy', 'iam:DeleteGroupPolicy', 'iam:GetGroup', 'iam:ListGroupPolicies', 'iam:ListAttachedGroupPolicies'],
  role: ['iam:DeleteRole', 'iam:DetachRolePolicy', 'iam:DeleteRolePolicy', 'iam:ListRolePolicies', 'iam:ListAttachedRolePolicies'],
}

function One({ kind, name }: { kind: Kind; name: string }) {
  const iam = useIAM()
  const h = { kind, name }
  const who = useQuery({ queryKey: ['of', kind, name, 'who'], queryFn: () => of[kind].get(iam, name) })
  const arn = who.data?.arn
  const may = useMay(arn ? deletes[kind] : [], arn)
  const mayDelete = !!arn && deletes[kind].every((a) => may[a])
  const [deleting, setDeleting] = useState(false)
  return (
    <Page
      title={name}
      above={<Above kind={`${kind}s`} />}
      actions={
        <>
          {kind === 'user' && arn && <DisableUser name={name} arn={arn} disabled={!!who.data?.disabled} />}
          {mayDelete && (
            <Button variant="default" leftSection={<IconTrash size={16} />} onClick={() => setDeleting(true)}>
              {t.delete[kind]}
            </Button>
          )}
        </>
      }
    >
      {who.data?.disabled && (
        <Alert color="yellow" variant="light" icon={<IconWarning />} role="status">
          <strong>{kind === 'user' ? t.userDisabled : t.groupDisabled}.</strong> <Message text={kind === 'user' ? t.userDisabledWhy : t.groupDisabledWhy} />
        </Alert>
      )}
      <Loaded of={who}>
        {(w) => (
          <div className="o-columns">
            <Stack gap="md">
              <Policies of={h} arn={w.arn} />
              {kind === 'user' && <Keys user={name} arn={w.arn} />}
              {kind === 'user' && <Password user={name} arn={w.arn} />}
              {kind === 'role' && <Trust role={name} arn={w.arn} text={w.trust!} />}
              {kind === 'group' && <Groups of={{ kind, name }} arn={w.arn} />}
            </Stack>
            <Stack gap="md">
              <May of={h} arn={w.arn} />
              {kind === 'user' && <Groups of={{ kind, name }} arn={w.arn} />}
              {kind !== 'group' && <Boundary kind={kind} name={name} arn={w.arn} boundary={w.boundary} />}
              <Section title={t.about}>
                <Facts
                  of={[
                    [t.arn, <Arn arn={w.arn} />],
                    [t.created, when(w.created)],
                  ]}
                />
              </Section>
            </Stack>
          </div>
        )}
      </Loaded>
      {arn && <DeleteHolder of={h} arn={arn} open={deleting} close={() => setDeleting(false)} />}
    </Page>
  )
}

function Trust({ role, arn, text }: { role: string; arn: string; text: string }) {
  const iam = useIAM()
  const answers = useQueryClient()
  const may = useMay(['iam:UpdateAssumeRolePolicy'], arn)['iam:UpdateAssumeRolePolicy']
  const [typed, setTyped] = useState<string>()
  const save = useMutation({
    mutationFn: () => iam.send(new UpdateAssumeRolePolicyCommand({ RoleName: role, PolicyDocument: typed })),
    onSuccess: () => {
      done(t.editor.saved(role))
      setTyped(undefined)
      return answers.invalidateQueries({ queryKey: ['of', 'role', role] })
    },
  })
  const close = () => {
    setTyped(undefined)
    save.reset()
  }
  return (
    <Section
      title={t.trust}
      actions={
        may && (
          <Button size="xs" variant="default" onClick={() => setTyped(laidOut(text))}>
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
          {laidOut(text)}
        </pre>
      </Stack>
      {typed !== undefined && (
        <Form title={t.trustOf(role)} close={close} yes={t.editor.save} ready={!!typed.trim()} busy={save.isPending} error={save.error} save={() => save.mutate()} size="lg">
          <Editor text={typed} set={setTyped} trust />
        </Form>
      )}
    </Section>
  )
}
