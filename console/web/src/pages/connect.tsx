import { Stack, Text } from '@mantine/core'
import t from '#text/connect'
import { ClientSettings } from '../components/ClientSettings'
import { Page } from '../components/Page'

/** Shows how to connect an S3 client. */
export default function Connect() {
  return (
    <Page title={t.title}>
      <Stack maw={720}>
        <Text size="sm">{t.why}</Text>
        <ClientSettings />
        <Text size="sm" c="dimmed">
          {t.keys}
        </Text>
      </Stack>
    </Page>
  )
}
