import { Alert, Anchor, Button, Center, Group, Stack, Text, Title } from '@mantine/core'
import type { UseQueryResult } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import t from '#text/common'
import { type Failure, failureOf } from '../api/failure'
import { endpoint } from '../start'
import { Message } from './Code'
import { IconWarning } from './icons'
import { Spinner } from './Spinner'

/** Returns the text for a failure: an explanation and the server's message. */
export function failureText(f: Failure): { title: string; text: string } {
  const { title, text } = causeText(f)
  return { title, text: f.consequence ? `${text} ${f.consequence}` : text }
}

function causeText(f: Failure): { title: string; text: string } {
  const detail = [f.message, f.code && ![f.message, 'Unknown'].includes(f.code) && /^[A-Z]/.test(f.code) ? `(${f.code})` : ''].filter(Boolean).join(' ') // The title already shows the admin API's error kind.
  if (f.kind === 'unreachable') return { title: t.failed.unreachable, text: t.failed.unreachableWhy(endpoint) }
  if (f.kind === 'clock') return { title: t.failed.clock, text: t.failed.clockWhy }
  return { title: t.failed[f.kind], text: detail }
}

/** Shows a failure and its reason in place of a result. */
export function Failed({ error, heading, retry }: { error: unknown; heading?: string; retry?: () => void }) {
  const f = failureOf(error)
  const { title, text } = failureText(f)
  return (
    <Alert color="red" variant="light" icon={<IconWarning />} title={heading ?? title} role="alert">
      <Text size="sm">
        <Message text={text} />
      </Text>
      {f.kind === 'unreachable' && endpoint.startsWith('https:') && (
        <Anchor href={endpoint} target="_blank" rel="noopener" size="sm">
          {t.failed.certificate}
        </Anchor>
      )}
      {f.requestId && <Text size="xs" mt={4}>{t.failed.request(f.requestId)}</Text>}
      {retry && (
        <Button mt="sm" size="xs" variant="default" onClick={retry}>
          {t.again}
        </Button>
      )}
    </Alert>
  )
}

/**
 * Shows the result of a query, or its failure, which never looks like an empty result. `quiet`
 * hides the loading indicator.
 */
export function Loaded<T>({ of, quiet, children }: { of: UseQueryResult<T>; quiet?: boolean; children: (data: T) => ReactNode }) {
  if (of.data !== undefined) {
    return (
      <>
        {of.isError && <Stale error={of.error} retry={() => void of.refetch()} />}
        {children(of.data)}
      </>
    )
  }
  if (of.isError) return <Failed error={of.error} retry={() => void of.refetch()} />
  if (quiet) return null
  return (
    <Center py="xl">
      <Spinner label={t.loading} />
    </Center>
  )
}

/** Warns that the data is out of date, because refreshing it failed. */
export function Stale({ error, retry }: { error: unknown; retry: () => void }) {
  const { title, text } = failureText(failureOf(error))
  return (
    <Alert color="yellow" variant="light" icon={<IconWarning />} mb="sm" role="status">
      <Group justify="space-between" gap="xs">
        <Text size="sm">
          {t.failed.stale} {title}. <Message text={text} />
        </Text>
        <Button size="compact-xs" variant="default" onClick={retry}>
          {t.again}
        </Button>
      </Group>
    </Alert>
  )
}

/** Shows that a list is empty, and what to do next. */
export function EmptyState({ icon, title, text, children }: { icon?: ReactNode; title: string; text?: string; children?: ReactNode }) {
  return (
    <Stack align="center" gap="xs" py={48} px="md" ta="center">
      <span className="o-empty-icon">{icon}</span>
      <Title order={2} size="h4">
        {title}
      </Title>
      {text && (
        <Text c="dimmed" size="sm" maw={440}>
          {text}
        </Text>
      )}
      {children}
    </Stack>
  )
}
