import { Alert, Button, Checkbox, Group, Modal, NativeSelect, Radio, Stack, TagsInput, Text, TextInput } from '@mantine/core'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import common from '#text/common'
import imports from '#text/imports'
import t from '#text/remotes'
import { same } from '../../api/edits'
import { Failure } from '../../api/failure'
import { usePermissions } from '../../api/permissions'
import type { ImportList } from '../../api/schema'
import { Message } from '../../components/Code'
import { Form } from '../../components/Form'
import { count } from '../../components/format'
import { IconWarning } from '../../components/icons'
import { done } from '../../components/notices'
import { navigate, to } from '../../components/router'
import { Failed } from '../../components/State'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'
import { asksToShareBuckets, bandwidthOf, plainText, useRemotes, useRequireSameRemote } from './remotes'

const maxSuggestions = 100

/** Returns the properties of the import from a remote that a start would override. */
function settingsOf(list: ImportList, remote: string) {
  const of = list.imports?.find((other) => other.remote === remote)
  return of && [of.state === 'canceled', of.state === 'finished', of.bandwidth, of.all_buckets || of.buckets?.map((b) => b.name)]
}

/** Returns a function that throws if the import from a remote has changed since the page showed it, or else since the dialog opened. */
function useRequireSameImport(mayList: boolean) {
  const { admin } = useSession()
  const queries = useQueryClient()
  const initialData = () => queries.getQueriesData<ImportList>({ queryKey: ['imports'], type: 'active' })[0]?.[1]
  const query = { queryKey: ['shownImports'], queryFn: () => admin.get('imports'), staleTime: Infinity, gcTime: 0 }
  useQuery({ ...query, initialData, enabled: mayList })
  return async (remote: string) => {
    if (!mayList) return
    const shown = settingsOf(await queries.ensureQueryData(query), remote)
    const list = await admin.get('imports')
    // A start would replace the final pass by an ordinary one.
    if (list.imports?.some((of) => of.remote === remote && of.state === 'finishing')) throw new Failure('refused', imports.isFinishing)
    if (!same(shown, settingsOf(list, remote))) throw new Failure('refused', imports.startedMeanwhile).withConsequence(imports.checkState)
  }
}

/** Starts an import from one of the given remotes, and then opens the Imports page. */
export function ImportForm({ remotes, close }: { remotes: string[]; close: () => void }) {
  const { admin } = useSession()
  const queries = useQueryClient()
  const may = usePermissions(['admin:CheckImport', 'admin:ListImports'])
  const requireSameRemote = useRequireSameRemote(useRemotes(false))
  const requireSameImport = useRequireSameImport(may['admin:ListImports'])
  const [remote, setRemote] = useState(remotes[0])
  const [scope, setScope] = useState('all')
  const [buckets, setBuckets] = useState<string[]>([])
  const [skipIdentities, setSkipIdentities] = useState(false)
  const [shareBuckets, setShareBuckets] = useState(false)
  const [bandwidth, setBandwidth] = useState('')
  const found = useQuery({
    queryKey: ['importable', remote],
    queryFn: () => admin.post('imports/check', { remote, list_buckets: true, skip_identities: true }),
    enabled: may['admin:CheckImport'],
    retry: false,
    gcTime: 0,
    refetchOnWindowFocus: false,
  })
  const showProgress = () => {
    close()
    if (may['admin:ListImports']) navigate(to('imports'))
  }
  const start = useAction({
    mutationFn: async () => {
      await requireSameRemote(remote)
      await requireSameImport(remote)
      return admin.post('imports/start', {
        remote,
        buckets: scope === 'all' ? undefined : buckets,
        // A running import keeps the options that a request omits.
        skip_identities: skipIdentities || undefined,
        share_buckets: shareBuckets || undefined,
        bandwidth: bandwidthOf(bandwidth) || undefined,
      })
    },
    onSuccess: ({ notes }) => {
      void queries.invalidateQueries({ queryKey: ['imports'] })
      void queries.invalidateQueries({ queryKey: ['buckets'] })
      if (notes?.length) return
      done(t.importStarted)
      showProgress()
    },
  })
  const selectRemote = (name: string) => {
    setRemote(name)
    setBuckets([])
    setShareBuckets(false)
  }
  if (start.data?.notes?.length) {
    return <Warnings notes={start.data.notes} label={may['admin:ListImports'] ? t.viewImport : common.close} close={showProgress} />
  }
  const ready = scope === 'all' || buckets.length > 0 // The server reads an empty list as all buckets.
  const names = found.data?.buckets ?? []
  const summary = found.data && t.found(names.length, count(names.length))
  return (
    <Form
      title={t.startImport}
      size="lg"
      close={close}
      confirmLabel={t.startImport}
      ready={ready}
      busy={start.isPending}
      error={start.error}
      save={start.mutate}
    >
      <Text size="sm">{t.importWhy}</Text>
      <NativeSelect label={t.importRemote} data={remotes} value={remote} onChange={(e) => selectRemote(e.currentTarget.value)} />
      {found.isError && <Failed error={found.error} heading={t.unlisted} retry={() => void found.refetch()} />}
      {found.data?.warnings?.map((warning) => <Warning key={warning} text={warning} />)}
      <Radio.Group
        label={t.scope}
        description={summary}
        inputWrapperOrder={['label', 'input', 'description']}
        value={scope}
        onChange={setScope}
      >
        <Group my={6}>
          <Radio value="all" label={t.allBuckets} />
          <Radio value="some" label={t.someBuckets} />
        </Group>
      </Radio.Group>
      {scope === 'some' && (
        <TagsInput
          label={t.buckets}
          description={t.bucketsWhy}
          data={[...new Set(names)]}
          limit={maxSuggestions}
          splitChars={[',', ' ']}
          value={buckets}
          onChange={setBuckets}
          {...plainText}
        />
      )}
      <TextInput
        label={t.bandwidth}
        description={t.bandwidthWhy}
        value={bandwidth}
        onChange={(e) => setBandwidth(e.currentTarget.value)}
        {...plainText}
      />
      <Checkbox
        label={t.skipIdentities}
        description={imports.resetsIdentities}
        checked={skipIdentities}
        onChange={(e) => setSkipIdentities(e.currentTarget.checked)}
      />
      {(shareBuckets || asksToShareBuckets(start.error)) && (
        <Checkbox label={imports.shareBuckets} checked={shareBuckets} onChange={(e) => setShareBuckets(e.currentTarget.checked)} />
      )}
      <Text size="xs" c="dimmed">
        {t.lockWarning}
      </Text>
    </Form>
  )
}

function Warning({ text }: { text: string }) {
  return (
    <Alert color="yellow" variant="light" icon={<IconWarning />}>
      <Text size="sm" className="o-sentence">
        <Message text={text} />
      </Text>
    </Alert>
  )
}

/** Shows the server's warnings about an import that has started. */
function Warnings({ notes, label, close }: { notes: string[]; label: string; close: () => void }) {
  return (
    <Modal opened onClose={close} title={t.importStarted} centered size="lg" closeButtonProps={{ 'aria-label': common.close }}>
      <Stack>
        {notes.map((note, i) => <Warning key={i} text={note} />)}
        <Group justify="flex-end">
          <Button onClick={close}>{label}</Button>
        </Group>
      </Stack>
    </Modal>
  )
}
