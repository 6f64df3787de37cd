import { Stack, Tabs, TextInput } from '@mantine/core'
import { useState } from 'react'
import t from '#text/connect'
import { endpoint, s3PortUnknown, start } from '../start'
import { CodeBlock, shellQuote } from './Code'
import { Copy } from './Copy'

/** The endpoint for other clients. The console's own port is never one. */
const clientEndpoint = s3PortUnknown ? (start.publicS3 ?? `${location.protocol}//${location.hostname}:S3_PORT`) : endpoint
const isIncomplete = s3PortUnknown && !start.publicS3

/** Returns the settings and a test command for each client. A key for one bucket cannot list or create buckets, so its commands do neither. */
function settingsFor(url: string, id: string, secret: string, bucket?: string, prefix?: string): Record<string, string> {
  const [sh, py] = [shellQuote, JSON.stringify]
  const pathWith = (scheme: string) => (prefix ? sh(`${scheme}${bucket}/${prefix}`) : scheme + bucket)
  const listing = `Bucket=${py(bucket)}${prefix ? `, Prefix=${py(prefix)}` : ''}`
  return {
    // Older versions of the AWS CLI ignore AWS_ENDPOINT_URL, and would send the request to AWS.
    'AWS CLI': `export AWS_ACCESS_KEY_ID=${sh(id)}
export AWS_SECRET_ACCESS_KEY=${sh(secret)}
export AWS_DEFAULT_REGION=${sh(start.region)}
aws --endpoint-url ${sh(url)} s3 ls${bucket ? ` ${pathWith('s3://')}` : ''}`,
    rclone: `rclone config create ostraka s3 provider=Other${bucket ? ' no_check_bucket=true' : ''} \\
  endpoint=${sh(url)} region=${sh(start.region)} \\
  access_key_id=${sh(id)} \\
  secret_access_key=${sh(secret)}
rclone ${bucket ? `lsf ${pathWith('ostraka:')}` : 'lsd ostraka:'}`,
    boto3: `import boto3

s3 = boto3.client(
    "s3",
    endpoint_url=${py(url)},
    region_name=${py(start.region)},
    aws_access_key_id=${py(id)},
    aws_secret_access_key=${py(secret)},
)
print(${bucket ? `s3.list_objects_v2(${listing}).get("Contents", [])` : 's3.list_buckets()["Buckets"]'})`,
  }
}

/** Shows the S3 endpoint and settings for common clients. Without a key, the settings contain placeholders. */
export function ClientSettings({ id = 'ACCESS_KEY', secret = 'SECRET_KEY', bucket, prefix }: { id?: string; secret?: string; bucket?: string; prefix?: string }) {
  const [url, setURL] = useState(clientEndpoint)
  const clients = Object.entries(settingsFor(url.trim(), id, secret, bucket, prefix))
  return (
    <Stack gap="sm">
      <div className="o-endpoint">
        <TextInput
          label={t.endpoint}
          description={isIncomplete && t.portUnknown}
          value={url}
          onChange={(e) => setURL(e.currentTarget.value)}
          rightSection={<Copy text={url} label={t.copyEndpoint} />}
          classNames={{ input: 'o-mono' }}
          readOnly={!isIncomplete}
          spellCheck={false}
        />
        <TextInput label={t.region} value={start.region} rightSection={<Copy text={start.region} label={t.copyRegion} />} classNames={{ input: 'o-mono' }} readOnly />
      </div>
      <Tabs defaultValue="0" keepMounted={false}>
        <Tabs.List aria-label={t.clients}>
          {clients.map(([client], i) => (
            <Tabs.Tab key={client} value={String(i)}>
              {client}
            </Tabs.Tab>
          ))}
        </Tabs.List>
        {clients.map(([client, text], i) => (
          <Tabs.Panel key={client} value={String(i)} pt={6}>
            <CodeBlock text={text} label={t.copy(client)} />
          </Tabs.Panel>
        ))}
      </Tabs>
    </Stack>
  )
}
