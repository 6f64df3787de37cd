import { Button, Group, Stack, Text } from '@mantine/core'
import { CreatePolicyVersionCommand, DeletePolicyVersionCommand, GetPolicyCommand, GetPolicyVersionCommand, type IAMClient, type PolicyVersion, SetDefaultPolicyVersionCommand } from '@aws-sdk/client-iam'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/iam'
import { ConcurrentChange, requireUnchanged, runInOrder } from '../../api/edits'
import { failureOf, unlessMissing } from '../../api/failure'
import { decodeDocument, identitiesWithPolicy, PageIAM, useIAM, useIAMFor, versionsOf } from '../../api/iam'
import { deletePolicy, deletePolicyActions, readPolicyContents } from '../../api/iamDeletion'
import { usePermissions } from '../../api/permissions'
import { required } from '../../api/required'
import { DeleteDialog, useShown } from '../../components/DeleteDialog'
import { Facts } from '../../components/Facts'
import { dateTime } from '../../components/format'
import { IconTrash } from '../../components/icons'
import { done, failed } from '../../components/notices'
import { Page } from '../../components/Page'
import { navigate, Link, to, useLocation } from '../../components/router'
import { Failed, Loaded } from '../../components/State'
import { useUnsaved } from '../../components/unsaved'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { DeletionEffects, shortList } from './Delete'
import { formatDocument } from './documents'
import { Editor } from './Editor'
import { Arn } from './Arn'
import { BackLink } from './identity'
import { Section, State } from './Section'

/** Shows a managed policy: its document, its identities and its versions. */
export default function PolicyPage() {
  const { name, query } = useLocation()
  const arn = query.get('arn') ?? ''
  return <PolicyView key={arn} name={name} arn={arn} />
}

/** Returns a managed policy with the text of its default version. */
async function readPolicy(iam: IAMClient, PolicyArn: string) {
  const policy = required((await iam.send(new GetPolicyCommand({ PolicyArn }))).Policy)
  const response = await unlessMissing(iam.send(new GetPolicyVersionCommand({ PolicyArn, VersionId: policy.DefaultVersionId })))
  if (!response) throw new ConcurrentChange() // A missing version does not mean that the policy is missing.
  return { ...policy, text: formatDocument(decodeDocument(required(response.PolicyVersion).Document)) }
}

function PolicyView({ name, arn }: { name: string; arn: string }) {
  const iam = useIAM()
  const session = useSession()
  const queryClient = useQueryClient()
  const provided = arn.startsWith('arn:aws:iam::aws:')
  const may = usePermissions(['iam:CreatePolicyVersion', 'iam:SetDefaultPolicyVersion', ...deletePolicyActions], arn)
  const key = ['policy', arn]
  const policy = useQuery({ queryKey: [...key, 'text'], queryFn: () => readPolicy(iam, arn), gcTime: 0 }) // A cached ID may be that of a deleted policy.
  const pageIAM = useIAMFor(name, policy.data?.PolicyId, async () => (await iam.send(new GetPolicyCommand({ PolicyArn: arn }))).Policy?.PolicyId)
  const holders = useQuery({ queryKey: [...key, 'holders'], queryFn: () => identitiesWithPolicy(iam, arn), enabled: may['iam:ListEntitiesForPolicy'] })
  const versions = useQuery({ queryKey: [...key, 'versions'], queryFn: () => versionsOf(iam, arn), enabled: may['iam:ListPolicyVersions'] && !provided })
  const refresh = () => Promise.all([queryClient.invalidateQueries({ queryKey: key }), queryClient.invalidateQueries({ queryKey: ['iam', 'policies'] })])
  const use = useAction({
    mutationFn: async (v: PolicyVersion) => {
      requireUnchanged(policy.data?.DefaultVersionId, (await readPolicy(iam, arn)).DefaultVersionId)
      await pageIAM.send(new SetDefaultPolicyVersionCommand({ PolicyArn: arn, VersionId: v.VersionId }))
    },
    onSuccess: (_, v) => done(t.policy.used(required(v.VersionId))),
    onError: failed,
    onSettled: refresh,
  })
  const [deleting, setDeleting] = useState(false)
  const mayDelete = !provided && deletePolicyActions.every((a) => may[a])
  const read = async () => {
    const parts = await readPolicyContents(iam, arn)
    const { PolicyId, DefaultVersionId, Tags = [] } = await readPolicy(iam, arn)
    return { parts, contents: [[PolicyId, DefaultVersionId], ...parts.holders, ...parts.versions.map((v) => v.VersionId), ...Tags] }
  }
  const shownContents = useShown({ queryKey: [...key, 'contents'], queryFn: read, gcTime: 0 }, mayDelete)
  return (
    <Page
      title={name}
      above={<BackLink kind="policies" />}
      actions={
        policy.data &&
        mayDelete && (
          <Button variant="default" leftSection={<IconTrash size={16} />} onClick={() => setDeleting(true)}>
            {t.delete.policy}
          </Button>
        )
      }
    >
      <Loaded of={policy}>
        {(p) => (
          <div className="o-columns">
            <Section title={t.policy.text}>
              <PageIAM value={pageIAM}>
                <EditPolicy arn={arn} text={p.text} fixed={provided || !may['iam:CreatePolicyVersion']} provided={provided} holders={holders.data?.length} versions={versions.data} saved={refresh} />
              </PageIAM>
            </Section>
            <Stack gap="md">
              {may['iam:ListEntitiesForPolicy'] && (
                <Section title={t.policy.attachedIdentities}>
                  <Loaded of={holders}>
                    {(all) =>
                      all.length === 0 ? (
                        <Text size="sm" c="dimmed">
                          {t.policy.notAttached}
                        </Text>
                      ) : (
                        <ul className="o-unstyled-list o-divided o-entries">
                          {all.map((h) => (
                            <li key={h.kind + h.name}>
                              <Link className="o-name" href={to(h.kind, h.name)}>
                                {h.name}
                              </Link>
                              <Text size="xs" c="dimmed">
                                {t.kinds[h.kind]}
                              </Text>
                            </li>
                          ))}
                        </ul>
                      )
                    }
                  </Loaded>
                </Section>
              )}
              {!provided && may['iam:ListPolicyVersions'] && (
                <Section title={t.policy.versions}>
                  <Loaded of={versions}>
                    {(all) => (
                      <ul className="o-unstyled-list o-divided o-entries">
                        {all.map((v) => (
                          <li key={v.VersionId}>
                            <Text size="sm">{t.policy.version(required(v.VersionId), dateTime(v.CreateDate))}</Text>
                            {v.IsDefaultVersion ? (
                              <State good>{t.policy.defaultVersion}</State>
                            ) : (
                              may['iam:SetDefaultPolicyVersion'] && (
                                <Button size="compact-xs" variant="default" onClick={() => use.mutate(v)}>
                                  {t.policy.use(required(v.VersionId))}
                                </Button>
                              )
                            )}
                          </li>
                        ))}
                      </ul>
                    )}
                  </Loaded>
                </Section>
              )}
              <Section title={t.about}>
                <Facts
                  of={[
                    [t.editor.description, p.Description],
                    [t.arn, <Arn arn={arn} />],
                    [t.created, !provided && dateTime(p.CreateDate)],
                  ]}
                />
              </Section>
            </Stack>
          </div>
        )}
      </Loaded>
      <DeleteDialog
        open={deleting}
        close={() => setDeleting(false)}
        title={t.deleteTitle(name)}
        confirmLabel={t.delete.policy}
        permanent
        type={name}
        subject={policy.data && [policy.data.PolicyId, policy.data.DefaultVersionId]}
        shown={shownContents}
        read={read}
        remove={({ parts }) => deletePolicy(session, pageIAM, arn, parts)}
        deleted={async () => {
          done(t.isDeleted(name))
          navigate(to('people', '', { show: 'policies' }), true)
          queryClient.removeQueries({ queryKey: key })
          await Promise.all(['iam', 'policies', 'of'].map((k) => queryClient.invalidateQueries({ queryKey: [k] })))
        }}
      >
        <DeletionEffects
          with={arn}
          load={async () => {
            const [all, allVersions] = await Promise.all([identitiesWithPolicy(iam, arn), versionsOf(iam, arn)])
            return [all.length > 0 && t.removesPermissions(shortList(all.map(t.named))), allVersions.length > 1 && t.removesVersions(allVersions.length - 1)]
          }}
        />
      </DeleteDialog>
    </Page>
  )
}

/**
 * Shows the document, and lets an authorized user save a new version, which takes effect
 * immediately.
 */
function EditPolicy({ arn, text: now, fixed, provided, holders, versions, saved }: {
  arn: string
  text: string
  fixed: boolean
  provided: boolean
  holders?: number
  versions?: PolicyVersion[]
  saved: () => Promise<unknown>
}) {
  const iam = useIAM()
  const [edit, setEdit] = useState<{ before: string; text: string }>()
  const text = edit?.text ?? now
  const setText = (next: string) => setEdit({ before: edit && text !== now ? edit.before : now, text: next })
  useUnsaved(text !== now)
  const oldest = versions && versions.length >= 5 ? versions.findLast((v) => !v.IsDefaultVersion) : undefined // The newest is listed first.
  const save = useAction({
    mutationFn: async () => {
      requireUnchanged(edit?.before, (await readPolicy(iam, arn)).text)

      const create = () => iam.send(new CreatePolicyVersionCommand({ PolicyArn: arn, PolicyDocument: text, SetAsDefault: true }))
      try {
        await create()
      } catch (e) {
        // The server counts the versions last, so the oldest one is deleted only for a policy that it accepts.
        const { code, message } = failureOf(e)
        const isFull = code.startsWith('LimitExceeded') && message.includes('versions')
        if (!isFull || !oldest) throw e
        const deleteOldest = () => iam.send(new DeletePolicyVersionCommand({ PolicyArn: arn, VersionId: oldest.VersionId }))
        await runInOrder([deleteOldest, create], t.policy.oldestDeleted(required(oldest.VersionId)))
      }
    },
    onSuccess: async () => {
      await saved()
      setEdit(undefined)
      done(t.editor.saved(required(arn.split('/').pop())))
    },
    onError: saved,
  })
  const discard = () => {
    setEdit(undefined)
    save.reset()
  }
  return (
    <form
      onSubmit={(e) => {
        e.preventDefault()
        save.mutate()
      }}
    >
      <Stack gap="xs">
        {provided && (
          <Text size="sm" c="dimmed">
            {t.policy.provided}
          </Text>
        )}
        <Editor text={text} set={setText} fixed={fixed || save.isPending} />
        {save.isError && <Failed error={save.error} />}
        {!fixed && text !== now && (
          <>
            <Text size="sm" c="dimmed">
              {holders !== undefined && t.policy.changes(holders)} {oldest && t.policy.full(required(oldest.VersionId))}
            </Text>
            <Group justify="flex-end" gap="xs">
              <Button variant="default" disabled={save.isPending} onClick={discard}>
                {t.editor.discard}
              </Button>
              <Button type="submit" loading={save.isPending} disabled={!text.trim()}>
                {t.editor.save}
              </Button>
            </Group>
          </>
        )}
      </Stack>
    </form>
  )
}
