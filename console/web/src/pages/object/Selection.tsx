import t from '#text/objects'
import type { Entry } from '../../api/objects'
import { IconCopy, IconDownload, IconMove, IconTag, IconTrash } from '../../components/icons'
import { type SelectionAction, SelectionBar } from '../../components/SelectionBar'
import type { RowSelection } from '../../components/useSelection'
import type { Action } from './ActionDialog'

/** The actions for the selected rows of a folder. A dialog acts on the rows that were selected when it opened. */
export function Selection({ status, selection, folder, incomplete, allowed, open, download, downloading }: {
  status: string
  selection: RowSelection<Entry>
  /** The folder whose entries the rows are. It is undefined if a filter or a search limits them. */
  folder?: string
  incomplete: boolean
  allowed: Record<'download' | 'copy' | 'move' | 'tag' | 'delete', boolean>
  open: (action: Action) => void
  download: () => void
  downloading: boolean
}) {
  const { selected, whole } = selection
  const entries = whole && folder !== undefined ? [{ key: folder, folder: true }] : selected
  const opener = (kind: Action['kind']) => () => open({ kind, entries })
  const actions: (SelectionAction | false)[] = [
    allowed.download && { label: t.download, Icon: IconDownload, run: download, busy: downloading },
    allowed.copy && { label: t.transfer.copy, Icon: IconCopy, run: opener('copyInto') },
    allowed.move && { label: t.transfer.move, Icon: IconMove, run: opener('moveInto') },
    allowed.tag && { label: t.tag, Icon: IconTag, run: opener('tag') },
    allowed.delete && { label: t.delete, Icon: IconTrash, run: opener('delete'), danger: true },
  ]
  return (
    <SelectionBar
      status={status}
      selected={selected.length}
      incomplete={incomplete}
      whole={whole}
      selectWhole={folder === undefined ? undefined : selection.selectWhole}
      actions={actions}
    />
  )
}
