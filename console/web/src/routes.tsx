import { type ComponentType, type LazyExoticComponent, lazy } from 'react'
import t from '#text/shell'
import { IconAccounts, IconActivity, IconBucket, IconLink, IconUsers, IconSend, IconCluster } from './components/icons'

/**
 * A page of the console. To add one, add a file in pages/ with the page as its default export, a
 * file in text/en/ with its text, and a row here. Its URL is /PATH/NAME?parameters; see
 * components/router.
 */
export type Route = {
  path: string
  page: LazyExoticComponent<ComponentType>
  /** The menu entry. If omitted, the page is reached from another page. */
  menu?: { title: string; icon: ComponentType<{ size?: number }> }
  /** The path of the menu entry that the page belongs to. */
  parent?: string
  /** The title of the page's tab, if it shares its menu entry with other pages. */
  tab?: string
  /** The page is available to users who may perform any of these actions. */
  needs?: string[]
}

/** The first route is the start page. */
export const routes: Route[] = [
  { path: 'buckets', page: lazy(() => import('./pages/buckets')), menu: { title: t.pages.buckets, icon: IconBucket } },
  { path: 'objects', page: lazy(() => import('./pages/objects')), parent: 'buckets' },
  { path: 'settings', page: lazy(() => import('./pages/settings')), parent: 'buckets' },
  { path: 'uploads', page: lazy(() => import('./pages/uploads')), parent: 'buckets' },
  { path: 'tables', page: lazy(() => import('./pages/tables')), parent: 'buckets' },
  { path: 'store', page: lazy(() => import('./pages/cluster')), menu: { title: t.pages.store, icon: IconCluster }, needs: ['admin:GetInfo'] },
  { path: 'connect', page: lazy(() => import('./pages/connect')), menu: { title: t.pages.connect, icon: IconLink } },
  { path: 'people', page: lazy(() => import('./pages/iam')), menu: { title: t.pages.users, icon: IconUsers }, needs: ['iam:ListUsers', 'iam:ListGroups', 'iam:ListRoles', 'iam:ListPolicies'] },
  { path: 'user', page: lazy(() => import('./pages/iam/identity')), parent: 'people' },
  { path: 'group', page: lazy(() => import('./pages/iam/identity')), parent: 'people' },
  { path: 'role', page: lazy(() => import('./pages/iam/identity')), parent: 'people' },
  { path: 'policy', page: lazy(() => import('./pages/iam/policy')), parent: 'people' },
  {
    path: 'delivery',
    page: lazy(() => import('./pages/delivery')),
    menu: { title: t.pages.transfers, icon: IconSend },
    tab: t.pages.delivery,
    needs: ['admin:GetReplication', 'admin:ListNotificationTargets'],
  },
  { path: 'imports', page: lazy(() => import('./pages/imports')), parent: 'delivery', tab: t.pages.imports, needs: ['admin:ListImports'] },
  { path: 'remotes', page: lazy(() => import('./pages/remotes')), parent: 'delivery', tab: t.pages.remotes, needs: ['admin:ListRemotes'] },
  { path: 'accounts', page: lazy(() => import('./pages/accounts')), menu: { title: t.pages.accounts, icon: IconAccounts }, needs: ['admin:ListAccounts'] },
  { path: 'activity', page: lazy(() => import('./pages/activity')), menu: { title: t.pages.activity, icon: IconActivity }, needs: ['admin:GetTop', 'admin:TraceRequests'] },
]

/** The actions that decide which pages are available. */
export const menuActions = [...new Set(routes.flatMap((r) => r.needs ?? []))]

export const isAllowed = (r: Route, may: Record<string, boolean>) => !r.needs || r.needs.some((a) => may[a])

/** Returns the available pages among a route and the tabs that share its menu entry. */
export function sectionOf(route: Route, may: Record<string, boolean>): Route[] {
  const entryOf = (r: Route) => r.parent ?? r.path
  return routes.filter((r) => (r === route || (r.tab && entryOf(r) === entryOf(route))) && isAllowed(r, may))
}
