import { type QueryKey, useQuery, useQueryClient } from '@tanstack/react-query'
import { type ComponentProps, useEffect, useEffectEvent, useRef } from 'react'
import t from '#text/common'
import { same } from '../api/edits'
import { Failure, failureOf, unlessMissing } from '../api/failure'
import { ConfirmDialog } from './ConfirmDialog'

/**
 * The values that identify an item and everything that its deletion removes. If the item does not
 * exist, the list is empty.
 */
type Contents = unknown[]

/** An item as it was read: its contents, or an object that also has the data that its deletion needs. */
type Item = Contents | { contents: Contents }

/** Returns the contents of an item. A missing item is undefined. */
const contentsOf = (item: Item = []) => (Array.isArray(item) ? item : item.contents)

type Props<T extends Item> = Omit<ComponentProps<typeof ConfirmDialog>, 'act'> & {
  /** Reads the current item from the server. */
  read: () => Promise<T>
  /** The contents as the page has loaded them, or a function that returns them. Both are evaluated when the dialog opens. */
  shown: Contents | (() => Promise<Item>)
  /** The first value of the contents, if the page has loaded it before the others. */
  subject?: unknown
  /** Deletes the item. `checked` is the result of `read` that has matched the confirmed contents. */
  remove: (checked: T) => Promise<unknown>
  /** Runs if the item is missing although this attempt has not deleted it. It throws if the item may exist under another name. */
  requireDeleted?: () => Promise<void>
  /** Runs once the item does not exist anymore. */
  deleted: () => unknown
}

/**
 * Loads data with a page, and returns a function that provides the data. The key must start with the one
 * that the page invalidates after its own changes. The function waits for such a reload, but starts no other.
 */
export function useShown<T>(query: { queryKey: QueryKey; queryFn: () => Promise<T>; gcTime?: number }, enabled = true): () => Promise<T> {
  const queries = useQueryClient()
  useQuery({ ...query, enabled })
  return () => queries.fetchQuery({ ...query, staleTime: Infinity })
}

/**
 * Asks for confirmation, and deletes an item unless another client has replaced or changed it since
 * it was shown. An item that is already missing counts as deleted, and one that has only lost parts
 * counts as unchanged, so the user can repeat an interrupted deletion. An item that the user may not
 * read is not deleted.
 */
export function DeleteDialog<T extends Item>({ read, shown, subject, remove, requireDeleted, deleted, ...dialog }: Props<T>) {
  const orEmpty = async (item: Promise<Item>) => contentsOf(await unlessMissing(item))
  const withSubject = (contents: Contents) => (subject === undefined ? contents : [subject, ...contents.slice(1)])

  const confirmed = useRef<Promise<Contents>>(undefined)
  const remember = () => {
    confirmed.current = Array.isArray(shown) ? Promise.resolve(shown) : orEmpty(shown()).then(withSubject)
    confirmed.current.catch(() => {}) // The confirmation reports the failure.
  }
  const opened = useEffectEvent(remember)
  useEffect(() => {
    if (dialog.open) opened()
  }, [dialog.open])

  /** Deletes the item, and returns false if it was already missing. */
  const removeIfPresent = async (checked: T) => {
    try {
      await remove(checked)
      return true
    } catch (error) {
      // The error can also concern a related item, such as a user to which a policy was attached.
      const isMissing = failureOf(error).kind === 'missing' && (await orEmpty(read())).length === 0
      if (!isMissing) throw error
      return false
    }
  }

  const act = async () => {
    const before = await confirmed.current?.catch((error: unknown) => {
      remember()
      throw error
    })
    const item = await unlessMissing(read())
    const current = contentsOf(item)
    const isConfirmed = (value: unknown) => before?.some((other) => same(other, value))
    if (!current.every(isConfirmed)) throw new Failure('refused', t.changedSinceShown).withConsequence(t.nothingDeleted)

    const wasRemoved = item && current.length > 0 && (await removeIfPresent(item))
    if (!wasRemoved) await requireDeleted?.()
    await deleted()
  }
  return <ConfirmDialog {...dialog} act={act} />
}
