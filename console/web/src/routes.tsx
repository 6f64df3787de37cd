import { type ComponentType, type LazyExoticComponent, lazy } from 'react'
import t from '#text/shell'
import { IconAccounts, IconActivity, IconBucket, IconDownload, IconGlobe, IconLink, IconUsers, IconSend, IconCluster } from './components/icons'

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
  { path: 'connect', page: lazy(() => import('./pages/connect')), menu: { title: t.pages.connect, icon: IconLink } },
  { path: 'people', page: lazy(() => import('./pages/iam')), menu: { title: t.pages.users, icon: IconUsers }, needs: ['iam:ListUsers', 'iam:ListGroups', 'iam:ListRoles', 'iam:ListPolicies'] },
  { path: 'user', page: lazy(() => import('./pages/iam/identity')), parent: 'people' },
  { path: 'group', page: lazy(() => import('./pages/iam/identity')), parent: 'people' },
  { path: 'role', page: lazy(() => import('./pages/iam/identity')), parent: 'people' },
  { path: 'policy', page: lazy(() => import('./pages/iam/policy')), parent: 'people' },
  { path: 'accounts', page: lazy(() => import('./pages/accounts')), menu: { title: t.pages.accounts, icon: IconAccounts }, needs: ['admin:ListAccounts'] },
  { path: 'activity', page: lazy(() => import('./pages/activity')), menu: { title: t.pages.activity, icon: IconActivity }, needs: ['admin:GetTop', 'admin:TraceRequests'] },
  { path: 'remotes', page: lazy(() => import('./pages/remotes')), menu: { title: t.pages.remotes, icon: IconGlobe }, needs: ['admin:ListRemotes'] },
  { path: 'imports', page: lazy(() => import('./pages/imports')), menu: { title: t.pages.imports, icon: IconDownload }, needs: ['admin:ListImports'] },
  { path: 'delivery', page: lazy(() => import('./pages/delivery')), menu: { title: t.pages.delivery, icon: IconSend }, needs: ['admin:GetReplication', 'admin:ListNotificationTargets'] },
  { path: 'store', page: lazy(() => import('./pages/cluster')), menu: { title: t.pages.store, icon: IconCluster }, needs: ['admin:GetInfo'] },
]
