import { Alert, Group, Paper, Title } from '@mantine/core'
import type { ReactNode } from 'react'
import t from '#text/iam'
import { IconWarning } from '../../components/icons'
import { useSession } from '../../shell/session'

/** A section of an identity's page, with its actions. */
export function Section({ title, actions, children }: { title: string; actions?: ReactNode; children: ReactNode }) {
  return (
    <Paper withBorder p="md" component="section" aria-label={title}>
      <Group justify="space-between" gap="xs" mb={6}>
        <Title order={2} size="h4">
          {title}
        </Title>
        {actions && <Group gap="xs">{actions}</Group>}
      </Group>
      {children}
    </Paper>
  )
}

/** A status badge. */
export function State({ good, children }: { good: boolean; children: ReactNode }) {
  return (
    <span className="o-state" data-good={good || undefined}>
      {children}
    </span>
  )
}

/** Warns users who are about to lock themselves out. */
export function CurrentUserBadge({ arn }: { arn: string }) {
  if (useSession().arn !== arn) return null
  return (
    <Alert color="yellow" variant="light" icon={<IconWarning />}>
      {t.yourself}
    </Alert>
  )
}
