import { ActionIcon, Button, Group, Menu, Text } from '@mantine/core'
import { type AccessKey, CreateAccessKeyCommand, DeleteAccessKeyCommand, GetAccessKeyLastUsedCommand, UpdateAccessKeyCommand } from '@aws-sdk/client-iam'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/iam'
import { requireUnchanged } from '../../api/edits'
import { listKeys, useIAM } from '../../api/iam'
import type { ServiceAccount } from '../../api/iamExtensions'
import { usePermissions } from '../../api/permissions'
import { required } from '../../api/required'
import { DeleteDialog } from '../../components/DeleteDialog'
import { ago, dateTime } from '../../components/format'
import { IconMore, IconPlus, IconTrash } from '../../components/icons'
import { done, failed } from '../../components/notices'
import { Loaded } from '../../components/State'
import { useBackgroundTask } from '../../components/unsaved'
import { useAction } from '../../components/useAction'
import { ExpiringKeyDialog, RotateKeyDialog } from './KeyDialogs'
import { showNewKey } from './NewKey'
import { Section, State, CurrentUserBadge } from './Section'

type Key = Awaited<ReturnType<typeof listKeys>>[number]

/** Reports whether a key is active by its own status. A suspended key works again when its user is enabled. */
const isOn = (k: Key) => k.Status === 'Active' || k.suspended

const isExpired = (k: Key) => k.Status !== 'Active' && !!k.service?.expires && +k.service.expires <= Date.now()

/** Returns the properties that another client changes when it activates, deactivates or rotates a key. */
const stateOf = (k: Key) => [isOn(k), k.service]

const statesIn = (all: Key[], id?: string) => all.filter((k) => k.AccessKeyId === id).map(stateOf)

function statusOf(k: Key) {
  if (!k.suspended) return isOn(k) ? t.active : t.inactive
  return isExpired(k) ? t.keyExpired : t.suspended
}

/** The access keys of a user. */
export function Keys({ user, arn, requireSameName }: { user: string; arn: string; requireSameName: () => Promise<void> }) {
  const iam = useIAM()
  const queryClient = useQueryClient()
  const may = usePermissions(['iam:ListAccessKeys', 'iam:CreateAccessKey', 'iam:UpdateAccessKey', 'iam:DeleteAccessKey', 'iam:GetAccessKeyLastUsed'], arn)
  const queryKey = ['of', 'user', user, 'keys']
  const keys = useQuery({ queryKey, queryFn: () => listKeys(iam, user), enabled: may['iam:ListAccessKeys'] })
  const [deleting, setDeleting] = useState('')
  const refresh = () => queryClient.invalidateQueries({ queryKey: ['of', 'user', user] })
  const [rotating, setRotating] = useState<Key>()
  const [addingExpiring, setAddingExpiring] = useState(false)
  const issued = (key?: AccessKey) => {
    showNewKey(required(key))
    void refresh()
  }
  const make = useAction({
    mutationFn: async () => showNewKey(required((await iam.send(new CreateAccessKeyCommand({ UserName: user }))).AccessKey)),
    onError: failed,
    onSettled: refresh,
  })
  useBackgroundTask(make.isPending)
  const toggle = useAction({
    mutationFn: (k: Key) => iam.send(new UpdateAccessKeyCommand({ UserName: user, AccessKeyId: k.AccessKeyId, Status: isOn(k) ? 'Inactive' : 'Active' })),
    onError: failed,
    onSettled: refresh,
  })
  const requireSameKey = async (shown: Key) => {
    const { data = [] } = await keys.refetch({ throwOnError: true })
    requireUnchanged([stateOf(shown)], statesIn(data, shown.AccessKeyId))
  }
  if (!may['iam:ListAccessKeys']) return null
  const full = (keys.data?.filter((k) => !k.service).length ?? 0) >= 2 // Service accounts have a limit of their own.
  return (
    <Section
      title={t.keys}
      actions={
        may['iam:CreateAccessKey'] &&
        keys.data && (
          <Group gap="xs" justify="flex-end">
            {!full && (
              <Button size="xs" variant="default" leftSection={<IconPlus size={14} />} loading={make.isPending} onClick={() => make.mutate()}>
                {t.createKey}
              </Button>
            )}
            <Button size="xs" variant="default" onClick={() => setAddingExpiring(true)}>
              {t.expiring.action}
            </Button>
          </Group>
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
            <ul className="o-unstyled-list o-divided o-entries">
              {all.map((k) => (
                <li key={k.AccessKeyId}>
                  <div>
                    <span className="o-mono">{k.AccessKeyId}</span>{' '}
                    <State good={k.Status === 'Active'}>{statusOf(k)}</State>
                    {k.service && <ServiceAccountDetails of={k.service} />}
                    <Text size="xs" c="dimmed">
                      {k.CreateDate && t.createdAt(ago(k.CreateDate))}
                      {may['iam:GetAccessKeyLastUsed'] && <LastUsed id={required(k.AccessKeyId)} />}
                    </Text>
                  </div>
                  {(may['iam:UpdateAccessKey'] || may['iam:DeleteAccessKey']) && (
                    <Menu position="bottom-end" withinPortal>
                      <Menu.Target>
                        <ActionIcon variant="subtle" color="gray" aria-label={t.keyMore(required(k.AccessKeyId))}>
                          <IconMore />
                        </ActionIcon>
                      </Menu.Target>
                      <Menu.Dropdown>
                        {may['iam:UpdateAccessKey'] && (
                          <Menu.Item disabled={!isOn(k) && isExpired(k)} onClick={() => toggle.mutate(k)}>
                            {isOn(k) ? t.turnOff : t.turnOn}
                          </Menu.Item>
                        )}
                        {may['iam:UpdateAccessKey'] && may['iam:CreateAccessKey'] && !isExpired(k) && (
                          <Menu.Item onClick={() => setRotating(k)}>{t.rotate.action}</Menu.Item>
                        )}
                        {may['iam:DeleteAccessKey'] && (
                          <Menu.Item color="red" leftSection={<IconTrash size={16} />} onClick={() => setDeleting(required(k.AccessKeyId))}>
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
      {rotating && (
        <RotateKeyDialog
          user={user}
          arn={arn}
          id={required(rotating.AccessKeyId)}
          requireSameKey={() => requireSameKey(rotating)}
          issued={issued}
          close={() => setRotating(undefined)}
        />
      )}
      {addingExpiring && <ExpiringKeyDialog user={user} issued={issued} close={() => setAddingExpiring(false)} />}
      <DeleteDialog
        open={!!deleting}
        close={() => setDeleting('')}
        title={t.deleteKeyTitle(deleting)}
        text={t.deleteKeyText}
        confirmLabel={t.deleteKey}
        shown={statesIn(keys.data ?? [], deleting)}
        read={async () => statesIn(await listKeys(iam, user), deleting)}
        remove={() => iam.send(new DeleteAccessKeyCommand({ UserName: user, AccessKeyId: deleting }))}
        requireDeleted={requireSameName}
        deleted={async () => {
          done(t.keyDeleted)
          await refresh()
        }}
      >
        <CurrentUserBadge arn={arn} />
      </DeleteDialog>
    </Section>
  )
}

function ServiceAccountDetails({ of: { name, description, restricted, expires } }: { of: ServiceAccount }) {
  const expiry = expires && (+expires <= Date.now() ? t.expired : t.expires)(dateTime(expires))
  return <Text size="xs">{[t.serviceAccount(name), description, restricted ? t.restricted : t.unrestricted, expiry].filter(Boolean).join(' · ')}</Text>
}

function LastUsed({ id }: { id: string }) {
  const iam = useIAM()
  const used = useQuery({ queryKey: ['used', id], queryFn: async () => (await iam.send(new GetAccessKeyLastUsedCommand({ AccessKeyId: id }))).AccessKeyLastUsed?.LastUsedDate ?? null })
  if (used.data === undefined) return null // The last use is unknown.
  return ', ' + (used.data ? t.used(ago(used.data)) : t.unused)
}
