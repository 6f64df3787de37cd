import { ActionIcon, Anchor, AppShell, Burger, Button, Center, Group, NavLink, Text, Tooltip, useComputedColorScheme, useMantineColorScheme } from '@mantine/core'
import { useDisclosure } from '@mantine/hooks'
import { Component, lazy, type ReactNode, Suspense, useState } from 'react'
import common from '#text/common'
import t from '#text/shell'
import { usePermissions } from '../api/permissions'
import { IconMoon, IconSignOut, IconSun, IconWarning, Logo } from '../components/icons'
import { navigate, Link, to, useLocation } from '../components/router'
import { Spinner } from '../components/Spinner'
import { EmptyState } from '../components/State'
import { isAllowed, menuActions, type Route, routes, sectionOf } from '../routes'
import { ClockBanner } from './ClockBanner'
import { HealthBanner, TabMark } from './HealthBanner'
import { SectionContext } from './SectionTabs'
import { useSession } from './session'
import { Uploads } from './Uploads'

// The IAM client is large, so it is loaded only when the dialog opens.
const ChangePassword = lazy(async () => ({ default: (await import('../pages/iam/ChangePassword')).ChangePassword }))

/** The frame around every page. */
export function Shell({ signOut }: { signOut: () => void }) {
  const [open, menu] = useDisclosure(false)
  const { page } = useLocation()
  const may = usePermissions(menuActions)
  const allowed = (r: Route) => isAllowed(r, may)
  const at = page ? routes.find((r) => r.path === page) : routes[0]
  const tabs = at?.tab ? sectionOf(at, may) : []
  return (
    <AppShell header={{ height: { base: 52, sm: 0 } }} navbar={{ width: 216, breakpoint: 'sm', collapsed: { mobile: !open } }} padding={{ base: 'md', sm: 'lg' }}>
      <a href="#page" className="o-skip">
        {t.skip}
      </a>
      <AppShell.Header component="section" aria-label={t.header} hiddenFrom="sm" px="md">
        <Group h="100%" justify="space-between">
          <Brand />
          <Burger opened={open} onClick={menu.toggle} size="sm" aria-label={t.menu} aria-expanded={open} />
        </Group>
      </AppShell.Header>
      <AppShell.Navbar p="sm" bg="var(--o-side)" aria-label={t.menu}>
        <Group visibleFrom="sm" px="xs" pt="xs" pb="lg">
          <Brand />
        </Group>
        <AppShell.Section grow>
          {routes.map((r) => {
            const [first] = sectionOf(r, may)
            if (!r.menu || !first) return null
            return (
              <NavLink
                key={r.path}
                component={Link}
                href={to(first.path)}
                label={r.menu.title}
                leftSection={<r.menu.icon />}
                active={at === r || at?.parent === r.path}
                aria-current={at === first ? 'page' : undefined}
                onClick={menu.close}
              />
            )
          })}
        </AppShell.Section>
        <UserMenu signOut={signOut} />
      </AppShell.Navbar>
      <AppShell.Main id="page" tabIndex={-1}>
        <ClockBanner />
        <TabMark operator={may['admin:GetInfo']} />
        {!(at?.path === 'store' && allowed(at)) && <HealthBanner operator={may['admin:GetInfo']} seesDelivery={may['admin:GetReplication'] || may['admin:ListNotificationTargets']} />}
        <ErrorBoundary key={at?.path}>
          <Suspense
            fallback={
              <Center py="xl">
                <Spinner label={common.loading} />
              </Center>
            }
          >
            {at && allowed(at) ? (
              <SectionContext value={tabs}>
                <at.page />
              </SectionContext>
            ) : (
              <EmptyState icon={<IconWarning />} title={t.notFound} text={t.notFoundWhy}>
                <Button variant="default" onClick={() => navigate('/')}>
                  {t.home}
                </Button>
              </EmptyState>
            )}
          </Suspense>
        </ErrorBoundary>
      </AppShell.Main>
      <Uploads />
    </AppShell>
  )
}

function Brand() {
  return (
    <Link href="/" className="o-brand-link">
      <Logo /> Ostraka
    </Link>
  )
}

/** Shows the signed-in identity and the sign-out button. */
function UserMenu({ signOut }: { signOut: () => void }) {
  const session = useSession()
  const user = session.arn.includes(':user/')
  const may = usePermissions(user ? ['iam:GetUser', 'iam:ChangePassword'] : [], session.arn)
  const own = may['iam:GetUser'] // the user's own page, with the access keys
  const [changingPassword, setChangingPassword] = useState(false)
  const { setColorScheme } = useMantineColorScheme()
  const dark = useComputedColorScheme('light') === 'dark'
  const scheme = dark ? t.light : t.dark
  return (
    <Group justify="space-between" wrap="nowrap" gap={4} px="xs">
      <div style={{ minWidth: 0 }}>
        <Text size="sm" fw={550} truncate title={session.arn}>
          {own ? <Link className="o-name" href={to('user', session.name)}>{session.name}</Link> : session.name}
        </Text>
        <Text size="xs" c="dimmed">
          {session.account}
        </Text>
        {may['iam:ChangePassword'] && (
          <Anchor component="button" type="button" size="xs" style={{ whiteSpace: 'nowrap' }} onClick={() => setChangingPassword(true)}>
            {t.changePassword}
          </Anchor>
        )}
        <Suspense>{changingPassword && <ChangePassword close={() => setChangingPassword(false)} />}</Suspense>
      </div>
      <Group gap={2} wrap="nowrap">
        <Tooltip label={scheme}>
          <ActionIcon variant="subtle" color="gray" aria-label={scheme} onClick={() => setColorScheme(dark ? 'light' : 'dark')}>
            {dark ? <IconSun /> : <IconMoon />}
          </ActionIcon>
        </Tooltip>
        <Tooltip label={t.signOut}>
          <ActionIcon variant="subtle" color="gray" aria-label={t.signOut} onClick={signOut}>
            <IconSignOut />
          </ActionIcon>
        </Tooltip>
      </Group>
    </Group>
  )
}

/**
 * Shows an error if a page fails to load, for example because an upgrade changed the URLs of its
 * files.
 */
class ErrorBoundary extends Component<{ children: ReactNode }, { error?: unknown }> {
  state: { error?: unknown } = {}
  static getDerivedStateFromError = (error: unknown) => ({ error })
  render() {
    if (!this.state.error) return this.props.children
    return (
      <EmptyState icon={<IconWarning />} title={t.updated} text={t.updatedWhy}>
        <Button onClick={() => location.reload()}>{t.reload}</Button>
      </EmptyState>
    )
  }
}
