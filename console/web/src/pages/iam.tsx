import { Badge, Button, Group, Paper, Tabs, Text, TextInput } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import type { IAMClient } from '@aws-sdk/client-iam'
import { type ReactNode, useEffect, useRef, useState } from 'react'
import t from '#text/iam'
import { descriptions, grants, listGroups, listPolicies, listRoles, listUsers, useIAM } from '../api/iam'
import type { Kind } from '../api/identity'
import { isDisabled } from '../api/iamExtensions'
import { usePermissions } from '../api/permissions'
import { ago, dateTime } from '../components/format'
import { IconUsers, IconPlus, IconSearch } from '../components/icons'
import { type Cell, VirtualList } from '../components/VirtualList'
import { Page } from '../components/Page'
import { navigate, Link, to, useLocation } from '../components/router'
import { Loaded, EmptyState } from '../components/State'
import { CreateIdentity, CreatePolicy } from './iam/Create'
import { Providers } from './iam/Providers'
import { State } from './iam/Section'

type Tab = keyof typeof t.tabs
type Listed = Exclude<Tab, 'providers'>
type Row = { name: string; arn: string; created?: Date; description?: string; attached?: number; provided?: boolean; disabled?: boolean }

const tabs: Record<Listed, { kind: Kind | 'policy'; list: string; create: string; rows: (iam: IAMClient) => Promise<Row[]> }> = {
  users: {
    kind: 'user',
    list: 'iam:ListUsers',
    create: 'iam:CreateUser',
    rows: async (iam) => (await listUsers(iam)).map((u) => ({ name: u.UserName!, arn: u.Arn!, created: u.CreateDate, disabled: isDisabled(u) })),
  },
  groups: {
    kind: 'group',
    list: 'iam:ListGroups',
    create: 'iam:CreateGroup',
    rows: async (iam) => (await listGroups(iam)).map((g) => ({ name: g.GroupName!, arn: g.Arn!, created: g.CreateDate, disabled: isDisabled(g) })),
  },
  roles: {
    kind: 'role',
    list: 'iam:ListRoles',
    create: 'iam:CreateRole',
    rows: async (iam) => (await listRoles(iam)).map((r) => ({ name: r.RoleName!, arn: r.Arn!, created: r.CreateDate })),
  },
  policies: {
    kind: 'policy',
    list: 'iam:ListPolicies',
    create: 'iam:CreatePolicy',
    rows: async (iam) =>
      (await listPolicies(iam))
        .map((p) => ({ name: p.PolicyName!, arn: p.Arn!, created: p.CreateDate, description: p.Description ?? t.aboutProvided[p.PolicyName!], attached: p.AttachmentCount ?? 0, provided: p.Arn!.startsWith('arn:aws:iam::aws:') }))
        .sort((a, b) => Number(a.provided) - Number(b.provided) || a.name.localeCompare(b.name)),
  },
}
const names = Object.keys(tabs) as Listed[]
const [listProviders, createProvider] = ['iam:ListOpenIDConnectProviders', 'iam:CreateOpenIDConnectProvider']

/**
 * Lists IAM identities and policies by kind. Each one has its own page with its permissions and
 * details.
 */
export default function IAMPage() {
  const { query } = useLocation()
  const may = usePermissions([...names.flatMap((n) => [tabs[n].list, tabs[n].create]), listProviders, createProvider])
  const open: Tab[] = [...names.filter((n) => may[tabs[n].list]), ...(may[listProviders] ? (['providers'] as const) : [])]
  const requestedTab = query.get('show') as Tab
  const tab = open.includes(requestedTab) ? requestedTab : open[0]
  const [creating, setCreating] = useState<Kind | 'policy' | 'provider'>()
  const list = useRef<HTMLDivElement>(null)
  useEffect(() => void list.current?.querySelector('[aria-selected=true]')?.scrollIntoView({ block: 'nearest', inline: 'center' }), [tab]) // Phones are too narrow for all tabs.
  if (!tab) return null // Permissions are still loading: the page is unavailable without any of them.
  const { kind, create } = tab === 'providers' ? { kind: 'provider' as const, create: createProvider } : tabs[tab]
  const button = may[create] && (
    <Button leftSection={<IconPlus />} onClick={() => setCreating(kind)}>
      {kind === 'provider' ? t.providers.create : t.create[kind]}
    </Button>
  )
  const close = () => setCreating(undefined)
  return (
    <Page title={t.title} actions={button}>
      <Tabs value={tab} onChange={(v) => navigate(to('people', '', { show: v ?? undefined }))} keepMounted={false}>
        <Tabs.List mb="md" ref={list}>
          {open.map((n) => (
            <Tabs.Tab key={n} value={n}>
              {t.tabs[n]}
            </Tabs.Tab>
          ))}
        </Tabs.List>
        {open.map((n) => (
          <Tabs.Panel key={n} value={n}>
            {n === 'providers' ? <Providers adding={creating === 'provider'} added={close} /> : <List tab={n} mayCreate={may[tabs[n].create]} />}
          </Tabs.Panel>
        ))}
      </Tabs>
      {creating === 'policy' ? <CreatePolicy close={close} /> : creating && creating !== 'provider' && <CreateIdentity key={creating} kind={creating} close={close} />}
    </Page>
  )
}

function List({ tab, mayCreate }: { tab: Listed; mayCreate: boolean }) {
  const iam = useIAM()
  const { kind, rows } = tabs[tab]
  const list = useQuery({ queryKey: ['iam', tab], queryFn: () => rows(iam) })
  const mayDetail = usePermissions(['iam:GetAccountAuthorizationDetails'])['iam:GetAccountAuthorizationDetails']
  const has = useQuery({ queryKey: ['iam', tab, 'grants'], queryFn: () => grants(iam, kind as Kind), enabled: kind !== 'policy' && mayDetail })
  const described = useQuery({ queryKey: ['iam', tab, 'about'], queryFn: () => descriptions(iam), enabled: kind === 'policy' && mayDetail })
  const [nameFilter, setNameFilter] = useState('')
  const time = (d?: Date): ReactNode => (
    <Text span size="sm" c="dimmed" title={dateTime(d)}>
      {d && ago(d)}
    </Text>
  )
  const description: Cell<Row> = { id: 'about', title: t.about, width: 'minmax(0, 3fr)', wide: true, cell: (r) => <div className="o-truncate">{r.description ?? described.data?.get(r.arn)}</div> }
  const created: Cell<Row> = { id: 'created', title: t.created, width: '130px', cell: (r) => time(r.created) }
  const names = (of: 'groups' | 'policies', title: string): Cell<Row> => ({ id: of, title, width: 'minmax(0, 2fr)', wide: true, cell: (r) => <div className="o-truncate">{has.data?.get(r.arn)?.[of].join(', ')}</div> })
  const columns: Cell<Row>[] = [
    {
      id: 'name',
      title: t.name,
      width: 'minmax(0, 2fr)',
      cell: (r) => (
        <div className="o-truncate">
          <Link className="o-name" href={to(kind, r.name, kind === 'policy' ? { arn: r.arn } : {})}>
            {r.name}
          </Link>{' '}
          {r.disabled && <State good={false}>{t.disabled}</State>}
        </div>
      ),
    },
    ...(kind === 'policy' ? [description] : []),
    ...(kind === 'policy'
      ? [
          { id: 'attached', title: t.attachedTo, width: '100px', cell: (r: Row) => <Text span size="sm" c={r.attached ? undefined : 'dimmed'}>{t.attachedCount(r.attached!)}</Text> },
          {
            id: 'from',
            title: t.from,
            width: '130px',
            wide: true,
            cell: (r: Row) => (
              <Badge variant="light" color={r.provided ? 'gray' : undefined} tt="none">
                {r.provided ? t.provided : t.own}
              </Badge>
            ),
          },
        ]
      : [...(has.data && kind === 'user' ? [names('groups', t.groupsOf)] : []), ...(has.data ? [names('policies', t.policiesOf)] : []), created]),
  ]
  return (
    <Loaded of={list}>
      {(all) => {
        if (all.length === 0) return <EmptyState icon={<IconUsers />} title={t.empty[tab]} text={t.empty[`${tab}Why`] + (mayCreate ? '' : ' ' + t.empty.forYou)} />
        const found = all.filter((r) => r.name.toLowerCase().includes(nameFilter.trim().toLowerCase()))
        return (
          <>
            <Group justify="space-between" mb="sm">
              <TextInput size="sm" w={{ base: '100%', xs: 260 }} leftSection={<IconSearch size={16} />} placeholder={t.find} aria-label={t.find} value={nameFilter} onChange={(e) => setNameFilter(e.currentTarget.value)} />
              <Text size="sm" c="dimmed" role="status">
                {t.shown(found.length, all.length)}
              </Text>
            </Group>
            <Paper withBorder>
              {found.length ? (
                <VirtualList label={t.tabs[tab]} columns={columns} rows={found} rowKey={(r) => r.arn} total={found.length} />
              ) : (
                <Text size="sm" c="dimmed" p="md">
                  {t.noMatch}
                </Text>
              )}
            </Paper>
          </>
        )
      }}
    </Loaded>
  )
}
