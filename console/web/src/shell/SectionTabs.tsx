import t from '#text/shell'
import { usePermissions } from '../api/permissions'
import { Link, to, useLocation } from '../components/router'
import { menuActions, routes, sectionOf } from '../routes'

/** Links to the other pages that share the current page's menu entry. */
export function SectionTabs() {
  const { page } = useLocation()
  const may = usePermissions(menuActions)
  const at = routes.find((r) => r.path === page)
  const tabs = at?.tab ? sectionOf(at, may) : []
  if (tabs.length < 2) return null
  return (
    <nav className="o-section-tabs" aria-label={t.section}>
      {tabs.map((r) => (
        <Link key={r.path} href={to(r.path)} aria-current={r === at ? 'page' : undefined}>
          {r.tab}
        </Link>
      ))}
    </nav>
  )
}
