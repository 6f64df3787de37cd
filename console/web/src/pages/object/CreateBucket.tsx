import { CreateBucketCommand, HeadBucketCommand, PutBucketVersioningCommand, type S3Client } from '@aws-sdk/client-s3'
import { Switch, TextInput } from '@mantine/core'
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import t from '#text/buckets'
import { isBucketName } from '../../api/bucketNames'
import { Failure, failureOf } from '../../api/failure'
import { arn } from '../../api/permissions'
import { changeFailure } from '../../api/unconfirmed'
import { Form } from '../../components/Form'
import { done, failedWith } from '../../components/notices'
import { useAction } from '../../components/useAction'
import { useSession } from '../../shell/session'

/** Reports whether a bucket exists. Access is denied only to a bucket that exists. */
async function exists(s3: S3Client, Bucket: string): Promise<boolean> {
  try {
    await s3.send(new HeadBucketCommand({ Bucket }))
    return true
  } catch (e) {
    const { kind } = failureOf(e)
    if (kind !== 'missing' && kind !== 'denied') throw e
    return kind === 'denied'
  }
}

/** Creates a bucket. It never changes a bucket that exists. */
export function CreateBucket({ close }: { close: () => void }) {
  const { s3, admin } = useSession()
  const queries = useQueryClient()
  const [name, setName] = useState('')
  const [versioning, setVersioning] = useState(false)

  const check = async () => {
    // In us-east-1, CreateBucket succeeds for a bucket that the account owns, and resets its ACL.
    if (await exists(s3, name)) throw new Failure('refused', t.exists(name))
    if (!versioning) return

    // A reverse proxy may block the admin API. The request itself then decides.
    const action = 's3:PutBucketVersioning'
    const answer = await admin.get('may', { actions: action, resource: arn(name) }).catch(() => undefined)
    if (answer?.may?.[action] === false) throw new Failure('denied', t.versioningDenied)
  }

  const create = useAction({
    mutationFn: async () => {
      await check()
      await s3.send(new CreateBucketCommand({ Bucket: name })).catch((error: unknown) => {
        throw versioning ? changeFailure(error, t.mayLackVersioning) : error
      })

      try {
        const enable = new PutBucketVersioningCommand({ Bucket: name, VersioningConfiguration: { Status: 'Enabled' } })
        if (versioning) await s3.send(enable)
        done(t.created_(name))
      } catch (e) {
        failedWith(e, t.createdWithoutVersioning(name))
      }
    },
    onSuccess: close,
    onSettled: () => void queries.invalidateQueries({ queryKey: ['buckets'] }),
  })

  const valid = isBucketName(name)
  return (
    <Form title={t.create} close={close} confirmLabel={t.create} ready={valid} busy={create.isPending} error={create.error} save={create.mutate}>
      <TextInput
        label={t.name}
        description={t.nameRule}
        value={name}
        onChange={(e) => setName(e.currentTarget.value)}
        error={!valid && name.length > 2}
        data-autofocus
        autoComplete="off"
        spellCheck={false}
        autoCapitalize="none"
      />
      <Switch label={t.versioning} description={t.versioningWhy} checked={versioning} onChange={(e) => setVersioning(e.currentTarget.checked)} />
    </Form>
  )
}
