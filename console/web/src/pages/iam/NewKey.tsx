import { Alert, Button, Group, Modal, Stack, Text } from '@mantine/core'
import type { AccessKey } from '@aws-sdk/client-iam'
import t from '#text/iam'
import { required } from '../../api/required'
import { ClientSettings } from '../../components/ClientSettings'
import { Copy } from '../../components/Copy'
import { IconKey } from '../../components/icons'
import { showSecretDialog } from '../../components/secretDialogs'

/** The bucket and the folder to which a key is limited. */
type Scope = { bucket?: string; prefix?: string }

/** Shows the secret of a new key. It cannot be retrieved later, so only the button closes the dialog. */
export function showNewKey(key: AccessKey, scope?: Scope, closed?: () => void) {
  showSecretDialog((close) => (
    <NewKey
      of={key}
      {...scope}
      close={() => {
        close()
        closed?.()
      }}
    />
  ))
}

function NewKey({ of: k, bucket, prefix = '', close }: Scope & { of: AccessKey; close: () => void }) {
  return (
    <Modal opened onClose={close} title={t.newKey(required(k.UserName))} centered size="lg" withCloseButton={false} closeOnClickOutside={false} closeOnEscape={false}>
      <Stack>
        <Alert color="yellow" variant="light" icon={<IconKey />}>
          {t.newKeyWhy} {bucket && t.bucketAccess.scope(bucket, prefix)}
        </Alert>
        <Secret name={t.accessKey} value={required(k.AccessKeyId)} copy={t.copyAccess} />
        <Secret name={t.secretKey} value={required(k.SecretAccessKey)} copy={t.copySecret} />
        <ClientSettings id={k.AccessKeyId} secret={k.SecretAccessKey} bucket={bucket} prefix={prefix} />
        <Group justify="flex-end">
          <Button onClick={close}>{t.done}</Button>
        </Group>
      </Stack>
    </Modal>
  )
}

function Secret({ name, value, copy }: { name: string; value: string; copy: string }) {
  return (
    <div>
      <Text size="sm" fw={550}>
        {name}
      </Text>
      <Group className="o-secret" wrap="nowrap" justify="space-between" gap="xs">
        <code className="o-mono">{value}</code>
        <Copy text={value} label={copy} />
      </Group>
    </div>
  )
}
