import { Button } from '@mantine/core'
import { useState } from 'react'
import t from '#text/remotes'
import { usePermissions } from '../../api/permissions'
import { AddRemote } from './AddRemote'
import { ImportForm } from './ImportForm'
import { useRemotes } from './remotes'

/** Shows the button for the next step toward an import: adding the first remote, or starting the import. */
export function StartImport() {
  const may = usePermissions(['admin:ListRemotes', 'admin:StartImport'])
  const allowed = may['admin:ListRemotes'] && may['admin:StartImport']
  const { data } = useRemotes(allowed)
  const [open, setOpen] = useState(false)
  if (!allowed || !data) return null
  if (!data.remotes?.length) return <AddRemote />
  return (
    <>
      <Button onClick={() => setOpen(true)}>{t.startImport}</Button>
      {open && <ImportForm remotes={data.remotes.map((r) => r.name)} close={() => setOpen(false)} />}
    </>
  )
}
