import { ActionIcon, Button, Menu, Text } from '@mantine/core'
import { type AccessKey, type AccessKeyMetadata, CreateAccessKeyCommand, DeleteAccessKeyCommand, GetAccessKeyLastUsedCommand, UpdateAccessKeyCommand } from '@aws-sdk/client-iam'
import { useMutation, useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/people'
import { listKeys, useIAM } from '../../calls/iam'
import type { ServiceAccount } from '../../calls/iamExtensions'
import { useMay } from '../../calls/may'
import { Ask } from '../../parts/Ask'
import { ago, when } from '../../parts/format'
import { IconMore, IconPlus, IconTrash } from '../../parts/icons'
import { done, failed } from '../../parts/notices'
import { Loaded } from '../../parts/State'
import { NewKey } from './NewKey'
import { Section, State, Yourself } from './Section'

/** The access keys of a user. */
export function Keys({ user, arn }: { user: string; arn: string }) {
  const iam = useIAM()
  const answers = useQueryClient()
  const may = useMay(['iam:ListAccessKeys', 'iam:CreateAccessKey', 'iam:UpdateAccessKey', 'iam:DeleteAccessKey', 'iam:GetAccessKeyLastUsed'], arn)
  const queryKey = ['of', 'user', user, 'keys']
  const keys = useQuery({ queryKey, queryFn: () => listKeys(iam, user), enabled: may['iam:ListAccessKeys'] })
  const [made, setMade] = useState<AccessKey>()
  const [deleting, setDeleting] = useState('')
  const again = () => answers.invalidateQueries({ queryKey })
  const make = useMutation({
    mutationFn: async () => (await iam.send(new CreateAccessKeyCommand({ UserName: user }))).AccessKey,
    onSuccess: setMade,
    onError: failed,
    onSettled: again,
  })
  const turn = useMutation({
    mutationFn: (k: AccessKeyMetadata) => iam.send(new UpdateAccessKeyCommand({ UserName: user, AccessKeyId: k.AccessKeyId, Status: k.Status === 'Active' ? 'Inactive' : 'Active' })),
    onError: failed,
    onSettled: again,
  })
  if (!may['iam:ListAccessKeys']) return null
  const full = (keys.data?.filter((k) => !k.service).length ?? 0) >= 2 // Service accounts have a limit of their own.
  return (
    <Section
      title={t.keys}
      actions={
        may['iam:CreateAccessKey'] &&
        keys.data &&
        !full && (
          <Button size="xs" variant="default" leftSection={<IconPlus size={14} />} loading={make.isPending} onClick={() => make.mutate()}>
            {t.makeKey}
          </Button>
        )
      }
    >
      <Loaded of={keys}>
        {(all) => (
          <>
            {all.length === 0 && (
              <Text size="sm" c="dimmed">
                {may['iam:CreateAccessKey'] ? t.keysNone : t.keysNoneForYou}
              </Text>
            )}
            <ul className="o-plain o-lines o-entries">
              {all.map((k) => (
                <li key={k.AccessKeyId}>
                  <div>
                    <span className="o-mono">{k.AccessKeyId}</span>{' '}
                    <State good={k.Status === 'Active'}>{k.Status === 'Active' ? t.active : t.inactive}</State>
                    {k.service && <ServiceAccountDetails of={k.service} />}
                    <Text size="xs" c="dimmed">
                      {k.CreateDate && t.made(ago(k.CreateDate))}
                      {may['iam:GetAccessKeyLastUsed'] && <LastUsed id={k.AccessKeyId!} />}
                    </Text>
                  </div>
                  {(may['iam:UpdateAccessKey'] || may['iam:DeleteAccessKey']) && (
                    <Menu position="bottom-end" withinPortal>
                      <Menu.Target>
                        <ActionIcon variant="subtle" color="gray" aria-label={t.keyMore(k.AccessKeyId!)}>
                          <IconMore />
                        </ActionIcon>
                      </Menu.Target>
                      <Menu.Dropdown>
                        {may['iam:UpdateAccessKey'] && <Menu.Item onClick={() => turn.mutate(k)}>{k.Status === 'Active' ? t.turnOff : t.turnOn}</Menu.Item>}
                        {may['iam:DeleteAccessKey'] && (
                          <Menu.Item color="red" leftSection={<IconTrash size={16} />} onClick={() => setDeleting(k.AccessKeyId!)}>
                            {t.deleteKey}
                          </Menu.Item>
                        )}
                      </Menu.Dropdown>
                    </Menu>
                  )}
                </li>
              ))}
            </ul>
            {full && may['iam:CreateAccessKey'] && (
              <Text size="xs" c="dimmed" mt={4}>
                {t.keysFull}
              </Text>
            )}
          </>
        )}
      </Loaded>
      {made && <NewKey of={made} close={() => setMade(undefined)} />}
      <Ask
        open={!!deleting}
        close={() => setDeleting('')}
        title={t.deleteKeyTitle(deleting)}
        text={t.deleteKeyText}
        yes={t.deleteKey}
        act={async () => {
          await iam.send(new DeleteAccessKeyCommand({ UserName: user, AccessKeyId: deleting }))
          done(t.keyDeleted)
          await again()
        }}
      >
        <Yourself arn={arn} />
      </Ask>
    </Section>
  )
}

function ServiceAccountDetails({ of: { name, description, restricted, expires } }: { of: ServiceAccount }) {
  const expiry = expires && (+expires <= Date.now() ? t.expired : t.expires)(when(expires))
  return <Text size="xs">{[t.serviceAccount(name), description, restricted ? t.restricted : t.unrestricted, expiry].filter(Boolean).join(' · ')}</Text>
}

function LastUsed({ id }: { id: string }) {
  const iam = useIAM()
  const used = useQuery({ queryKey: ['used', id], queryFn: async () => (await iam.send(new GetAccessKeyLastUsedCommand({ AccessKeyId: id }))).AccessKeyLastUsed?.LastUsedDate ?? null })
  if (used.data === undefined) return null // nothing is claimed
  return ', ' + (used.data ? t.used(ago(used.data)) : t.unused)
}
