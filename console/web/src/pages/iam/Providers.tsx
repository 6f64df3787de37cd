import { ActionIcon, Menu, Paper, Text, TextInput } from '@mantine/core'
import {
  AddClientIDToOpenIDConnectProviderCommand,
  CreateOpenIDConnectProviderCommand,
  DeleteOpenIDConnectProviderCommand,
  GetOpenIDConnectProviderCommand,
  type IAMClient,
  ListOpenIDConnectProvidersCommand,
  RemoveClientIDFromOpenIDConnectProviderCommand,
  type Tag,
} from '@aws-sdk/client-iam'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import t from '#text/iam'
import { requireUnchanged, runInOrder } from '../../api/edits'
import { unlessMissing } from '../../api/failure'
import { useIAM } from '../../api/iam'
import { usePermissions } from '../../api/permissions'
import { DeleteDialog } from '../../components/DeleteDialog'
import { Form } from '../../components/Form'
import { IconGlobe, IconMore, IconTrash } from '../../components/icons'
import { done } from '../../components/notices'
import { Loaded, EmptyState } from '../../components/State'
import { useAction } from '../../components/useAction'
import { Arn } from './Arn'

const x = t.providers
const queryKey = ['iam', 'providers']

type Provider = { arn: string; name: string; clients: string[]; created?: Date; thumbprints?: string[]; tags?: Tag[] }

async function listProviders(iam: IAMClient): Promise<Provider[]> {
  const { OpenIDConnectProviderList = [] } = await iam.send(new ListOpenIDConnectProvidersCommand({}))
  const providers = await Promise.all(OpenIDConnectProviderList.map(({ Arn }) => unlessMissing(readProvider(iam, Arn!))))
  return providers.filter((p) => p !== undefined)
}

async function readProvider(iam: IAMClient, arn: string): Promise<Provider> {
  const p = await iam.send(new GetOpenIDConnectProviderCommand({ OpenIDConnectProviderArn: arn }))
  return { arn, name: p.Url!, clients: p.ClientIDList ?? [], created: p.CreateDate, thumbprints: p.ThumbprintList, tags: p.Tags }
}

/** Lists the identity providers. Roles define the permissions of their users. */
export function Providers({ adding, added }: { adding: boolean; added: () => void }) {
  const iam = useIAM()
  const may = usePermissions(['iam:DeleteOpenIDConnectProvider', 'iam:AddClientIDToOpenIDConnectProvider', 'iam:RemoveClientIDFromOpenIDConnectProvider'])
  const list = useQuery({ queryKey, queryFn: () => listProviders(iam) })
  const queryClient = useQueryClient()
  const [editing, setEditing] = useState<Provider>()
  const [deleting, setDeleting] = useState<Provider>()
  const mayEdit = may['iam:AddClientIDToOpenIDConnectProvider'] && may['iam:RemoveClientIDFromOpenIDConnectProvider']
  return (
    <>
      <Loaded of={list}>
        {(all) =>
          all.length === 0 ? (
            <EmptyState icon={<IconGlobe />} title={x.none} text={x.noneWhy} />
          ) : (
            <Paper withBorder px="md" component="ul" className="o-unstyled-list o-divided o-entries">
              {all.map((p) => (
                <li key={p.arn}>
                  <div>
                    <Text fw={550} className="o-title">
                      {p.name}
                    </Text>
                    <Text size="xs" c="dimmed">
                      {p.clients.length ? x.clientIDs(p.clients) : x.noClients}
                    </Text>
                    <Arn arn={p.arn} />
                  </div>
                  {(mayEdit || may['iam:DeleteOpenIDConnectProvider']) && (
                    <Menu position="bottom-end" withinPortal>
                      <Menu.Target>
                        <ActionIcon variant="subtle" color="gray" aria-label={x.more(p.name)}>
                          <IconMore />
                        </ActionIcon>
                      </Menu.Target>
                      <Menu.Dropdown>
                        {mayEdit && <Menu.Item onClick={() => setEditing(p)}>{x.edit}</Menu.Item>}
                        {may['iam:DeleteOpenIDConnectProvider'] && (
                          <Menu.Item color="red" leftSection={<IconTrash size={16} />} onClick={() => setDeleting(p)}>
                            {x.delete}
                          </Menu.Item>
                        )}
                      </Menu.Dropdown>
                    </Menu>
                  )}
                </li>
              ))}
            </Paper>
          )
        }
      </Loaded>
      {editing && <Edit of={editing} close={() => setEditing(undefined)} />}
      {adding && <Edit of={{ arn: '', name: 'https://', clients: [] }} close={added} />}
      <DeleteDialog
        open={!!deleting}
        close={() => setDeleting(undefined)}
        title={t.deleteTitle(deleting?.name ?? '')}
        text={x.deleteText}
        permanent
        confirmLabel={x.delete}
        shown={[deleting]}
        read={async () => [await readProvider(iam, deleting!.arn)]}
        remove={() => iam.send(new DeleteOpenIDConnectProviderCommand({ OpenIDConnectProviderArn: deleting!.arn }))}
        deleted={async () => {
          done(t.isDeleted(deleting!.name))
          await queryClient.invalidateQueries({ queryKey })
        }}
      />
    </>
  )
}

function Edit({ of: p, close }: { of: Provider; close: () => void }) {
  const iam = useIAM()
  const queryClient = useQueryClient()
  const [url, setUrl] = useState(p.name)
  const [typed, setTyped] = useState(p.clients.join(', '))
  const clients = [...new Set(typed.split(/[\s,]+/).filter(Boolean))]
  const [edited] = useState(new Set<string>()) // the IDs that this attempt or an earlier one adds or removes
  const save = useAction({
    mutationFn: async () => {
      const at = { OpenIDConnectProviderArn: p.arn }
      if (!p.arn) await iam.send(new CreateOpenIDConnectProviderCommand({ Url: url.trim().replace(/\/$/, ''), ClientIDList: clients }))
      else {
        const current = await readProvider(iam, p.arn)
        requireUnchanged(p.created, current.created)
        for (const id of [...clients, ...p.clients]) if (clients.includes(id) !== p.clients.includes(id)) edited.add(id)
        const added = clients.filter((id) => edited.has(id) && !current.clients.includes(id))
        const removed = current.clients.filter((id) => edited.has(id) && !clients.includes(id))
        const steps = [
          ...added.map((ClientID) => () => iam.send(new AddClientIDToOpenIDConnectProviderCommand({ ...at, ClientID }))),
          ...removed.map((ClientID) => () => iam.send(new RemoveClientIDFromOpenIDConnectProviderCommand({ ...at, ClientID }))),
        ]
        await runInOrder(steps, common.partlySaved)
      }
    },
    onSuccess: () => {
      done(x.saved)
      close()
    },
    onSettled: () => queryClient.invalidateQueries({ queryKey }),
  })
  return (
    <Form title={p.arn ? x.edit : x.create} close={close} confirmLabel={p.arn ? t.editor.save : x.create} ready={url.length > 'https://'.length && clients.length > 0} busy={save.isPending} error={save.error} save={() => save.mutate()}>
      <TextInput label={x.url} description={x.urlWhy} value={url} onChange={(e) => setUrl(e.currentTarget.value)} readOnly={!!p.arn} spellCheck={false} autoCapitalize="none" data-autofocus />
      <TextInput label={x.clients} description={x.clientsWhy} value={typed} onChange={(e) => setTyped(e.currentTarget.value)} spellCheck={false} autoCapitalize="none" />
    </Form>
  )
}
