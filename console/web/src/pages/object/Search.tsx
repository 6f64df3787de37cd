import { Button, Group, Loader, SimpleGrid, Text, TextInput } from '@mantine/core'
import { useInfiniteQuery } from '@tanstack/react-query'
import { useEffect, useMemo, useState } from 'react'
import text from '#text/objects'
import { type Conditions, searchFolder } from '../../api/search'
import { Form } from '../../components/Form'
import { count, parseSize } from '../../components/format'
import { Failed } from '../../components/State'
import { useSession } from '../../shell/session'

const t = text.search

const batch = 5000 // matches, after which a search pauses

/** Searches a folder and its subfolders, page by page, while `conditions` is set. Each new value of `conditions` starts a new search. */
export function useSearch(bucket: string, at: string, conditions: Conditions | undefined) {
  const session = useSession()
  const [pause, setPause] = useState({ conditions, after: batch })
  const limit = pause.conditions === conditions ? pause.after : batch
  const { data, error, hasNextPage, isFetching, fetchNextPage } = useInfiniteQuery({
    queryKey: ['search', bucket, at, conditions],
    enabled: !!conditions,
    initialPageParam: undefined as string | undefined,
    queryFn: ({ pageParam, signal }) => searchFolder(session, bucket, at, conditions ?? {}, pageParam, signal),
    getNextPageParam: (page) => page.next,
    staleTime: Infinity, // A refetch would read all pages again before it shows any.
    gcTime: 0,
    structuralSharing: false,
  })
  const entries = useMemo(() => data?.pages.flatMap((p) => p.entries) ?? [], [data])
  const complete = !!data && !hasNextPage
  const running = !complete && !error && entries.length < limit
  useEffect(() => {
    if (running && hasNextPage && !isFetching) void fetchNextPage()
  }, [data, running, hasNextPage, isFetching, fetchNextPage])
  return {
    entries,
    scanned: data?.pages.reduce((sum, p) => sum + p.scanned, 0) ?? 0,
    complete,
    running,
    error: isFetching ? null : error,
    stop: () => setPause({ conditions, after: 0 }),
    resume: () => {
      setPause({ conditions, after: entries.length + batch })
      if (error) void fetchNextPage()
    },
  }
}

/** Shows the conditions and the progress of a search. */
export function SearchStatus({ search, conditions, close }: { search: ReturnType<typeof useSearch>; conditions: Conditions; close: () => void }) {
  const { entries, scanned, complete, running, error } = search
  const filters = Object.keys(conditions).filter((name) => name !== 'name').length
  return (
    <>
      <Group className="o-notice" justify="space-between" gap="xs">
        {running && <Loader size="xs" aria-hidden />}
        <Text size="sm" role="status" flex="1 1 200px">
          <strong>{(complete ? t.complete : running ? t.running : t.paused)(t.subject(conditions.name, filters))}</strong> {t.progress(entries.length, count(entries.length), scanned, count(scanned))}
        </Text>
        <Group gap="xs">
          {!complete && !error && (
            <Button size="xs" variant="default" onClick={running ? search.stop : search.resume}>
              {running ? t.stop : t.resume}
            </Button>
          )}
          <Button size="xs" variant="default" onClick={close}>
            {t.close}
          </Button>
        </Group>
      </Group>
      {error && <Failed error={error} retry={search.resume} />}
    </>
  )
}

/** The fields of a search as the user has typed them. */
export type Fields = Record<keyof Conditions, string>

export const noFields: Fields = { name: '', 'min-size': '', 'max-size': '', 'modified-since': '', 'modified-before': '', tag: '', meta: '' }

/** Converts a field to its query parameter, or returns undefined if it is invalid. */
function parameter(name: string, typed: string): string | undefined {
  if (name.endsWith('-size')) return parseSize(typed)?.toString()
  if (!name.startsWith('modified-')) return typed
  return new Date(typed + 'T00:00').toJSON() ?? undefined // local midnight
}

/** Returns the conditions of the fields that are filled in. */
export const conditionsOf = (fields: Fields): Conditions =>
  Object.fromEntries(Object.entries(fields).flatMap(([name, typed]) => (typed.trim() ? [[name, parameter(name, typed.trim())]] : [])))

/** Asks for all conditions of a search. */
export function SearchDialog({ initial, search, close }: { initial: Fields; search: (fields: Fields) => void; close: () => void }) {
  const [fields, setFields] = useState(initial)
  const conditions = conditionsOf(fields)
  const values = Object.values(conditions)
  const input = (name: keyof Fields) => ({
    ...t.fields[name],
    value: fields[name],
    onChange: (e: { currentTarget: HTMLInputElement }) => setFields({ ...fields, [name]: e.currentTarget.value }),
    error: name in conditions && !conditions[name] && (name.endsWith('-size') ? t.invalidSize : true),
    spellCheck: false,
    autoCapitalize: 'none',
  })
  return (
    <Form title={t.title} close={close} confirmLabel={t.start} ready={values.length > 0 && values.every(Boolean)} busy={false} error={undefined} save={() => search(fields)}>
      <TextInput {...input('name')} data-autofocus />
      <SimpleGrid cols={2} spacing="sm">
        <TextInput {...input('min-size')} />
        <TextInput {...input('max-size')} />
        <TextInput {...input('modified-since')} type="date" />
        <TextInput {...input('modified-before')} type="date" />
        <TextInput {...input('tag')} />
        <TextInput {...input('meta')} />
      </SimpleGrid>
    </Form>
  )
}
