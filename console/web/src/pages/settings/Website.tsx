import { Group, Radio, Select, Stack, TextInput } from '@mantine/core'
import { DeleteBucketWebsiteCommand, GetBucketWebsiteCommand, type Protocol, PutBucketWebsiteCommand, type RoutingRule } from '@aws-sdk/client-s3'
import t from '#text/settings'
import { orNone } from '../../api/failure'
import { useSession } from '../../shell/session'
import { PreservedFields } from './Lifecycle'
import { type SettingProps, Setting } from './Setting'

type Site = { mode: '' | 'pages' | 'redirect'; index: string; error: string; host: string; protocol: string; rules?: RoutingRule[] }

export function Website({ bucket, may }: SettingProps) {
  const { s3 } = useSession()
  const x = t.website
  return (
    <Setting<Site>
      id="website"
      bucket={bucket}
      may={may['s3:PutBucketWebsite']}
      get={async () => {
        const site = await orNone(s3.send(new GetBucketWebsiteCommand({ Bucket: bucket })), 'NoSuchWebsiteConfiguration', undefined)
        const all = site?.RedirectAllRequestsTo
        return {
          mode: all ? 'redirect' : site ? 'pages' : '',
          index: site?.IndexDocument?.Suffix ?? 'index.html',
          error: site?.ErrorDocument?.Key ?? '',
          host: all?.HostName ?? '',
          protocol: all?.Protocol ?? '',
          rules: site?.RoutingRules,
        }
      }}
      put={(v) => {
        if (!v.mode) return s3.send(new DeleteBucketWebsiteCommand({ Bucket: bucket }))
        const WebsiteConfiguration =
          v.mode === 'redirect'
            ? { RedirectAllRequestsTo: { HostName: v.host, Protocol: (v.protocol || undefined) as Protocol | undefined } }
            : { IndexDocument: { Suffix: v.index }, ErrorDocument: v.error ? { Key: v.error } : undefined, RoutingRules: v.rules?.length ? v.rules : undefined }
        return s3.send(new PutBucketWebsiteCommand({ Bucket: bucket, WebsiteConfiguration }))
      }}
      validate={(v) => (v.mode === 'pages' ? !v.index && x.indexRequired : v.mode === 'redirect' && !v.host && x.hostRequired)}
      badge={(v) => v.mode !== '' && t.on}
    >
      {(v, change) => (
        <Stack gap="sm">
          <Radio.Group label={x.mode} value={v.mode} onChange={(mode) => change({ mode: mode as Site['mode'] })}>
            <Group gap="lg" mt={6}>
              <Radio value="" label={x.off} />
              <Radio value="pages" label={x.pages} />
              <Radio value="redirect" label={x.redirect} />
            </Group>
          </Radio.Group>
          {v.mode === 'pages' && (
            <Group gap="sm" align="flex-start">
              <TextInput label={x.index} value={v.index} onChange={(e) => change({ index: e.currentTarget.value })} spellCheck={false} autoCapitalize="none" />
              <TextInput label={x.error} placeholder="error.html" value={v.error} onChange={(e) => change({ error: e.currentTarget.value })} spellCheck={false} autoCapitalize="none" />
            </Group>
          )}
          {v.mode === 'pages' && !!v.rules?.length && <PreservedFields of={v.rules} />}
          {v.mode === 'redirect' && (
            <Group gap="sm" align="flex-start">
              <TextInput label={x.host} placeholder="www.example.net" value={v.host} onChange={(e) => change({ host: e.currentTarget.value })} spellCheck={false} autoCapitalize="none" />
              <Select
                label={x.protocol}
                allowDeselect={false}
                value={v.protocol}
                data={[{ value: '', label: x.same }, { value: 'https', label: 'https' }, { value: 'http', label: 'http' }]}
                onChange={(protocol) => change({ protocol: protocol ?? '' })}
              />
            </Group>
          )}
        </Stack>
      )}
    </Setting>
  )
}
