import { Menu } from '@mantine/core'
import { lazy, type ReactElement, Suspense } from 'react'
import backup from '#text/backup'
import t from '#text/buckets'
import protect from '#text/protect'
import publicFolder from '#text/publicFolder'
import { arn, usePermissions } from '../../api/permissions'
import { IconGlobe, IconKey, IconLock, IconSend } from '../../components/icons'
import { useSession } from '../../shell/session'
import { BackUp, useMayBackUp } from '../remotes/BackUp'
import { useBucketState } from './BucketBadges'

// The IAM client is large, so it is loaded only when the dialog opens.
const CreateIdentity = lazy(async () => ({ default: (await import('../iam/Create')).CreateIdentity }))
const Protect = lazy(async () => ({ default: (await import('./Protect')).Protect }))
const PublicFolder = lazy(async () => ({ default: (await import('../settings/PublicFolder')).PublicFolder }))

/** A dialog that sets up the use of a bucket. */
export type Setup = 'appKey' | 'publicFolder' | 'backUp' | 'protect'

/** Returns the setup dialogs that the user may use. */
export function useBucketSetup(bucket: string): Record<Setup, boolean> {
  const { account } = useSession()
  const iam = usePermissions(['iam:CreateUser', 'iam:PutUserPolicy', 'iam:CreateAccessKey'], `arn:aws:iam::${account}:user/*`)
  const shared = useBucketState(bucket)?.shared // A user's own policy cannot open another account's bucket.
  const maySetWindow = usePermissions(['admin:SetUndoWindow'])['admin:SetUndoWindow']
  const mayPutPolicy = usePermissions(['s3:PutBucketPolicy'], arn(bucket))['s3:PutBucketPolicy']
  return {
    appKey: !shared && Object.values(iam).every(Boolean),
    publicFolder: !shared && mayPutPolicy,
    backUp: useMayBackUp(),
    protect: maySetWindow,
  }
}

/** The menu items that open the setup dialogs. */
export function BucketSetupItems({ bucket, open }: { bucket: string; open: (dialog: Setup) => void }) {
  const may = useBucketSetup(bucket)
  return (
    <>
      {may.appKey && (
        <Menu.Item leftSection={<IconKey size={16} />} onClick={() => open('appKey')}>
          {t.createKey}
        </Menu.Item>
      )}
      {may.publicFolder && (
        <Menu.Item leftSection={<IconGlobe size={16} />} onClick={() => open('publicFolder')}>
          {publicFolder.action}
        </Menu.Item>
      )}
      {may.backUp && (
        <Menu.Item leftSection={<IconSend size={16} />} onClick={() => open('backUp')}>
          {backup.action}
        </Menu.Item>
      )}
      {may.protect && (
        <Menu.Item leftSection={<IconLock size={16} />} onClick={() => open('protect')}>
          {protect.action}
        </Menu.Item>
      )}
    </>
  )
}

export function SetupDialog({ kind, bucket, close }: { kind: Setup; bucket: string; close: () => void }) {
  const dialogs: Record<Setup, ReactElement> = {
    appKey: <CreateIdentity kind="user" forBucket={bucket} close={close} />,
    publicFolder: <PublicFolder bucket={bucket} close={close} />,
    backUp: <BackUp bucket={bucket} close={close} />,
    protect: <Protect bucket={bucket} close={close} />,
  }
  return <Suspense>{dialogs[kind]}</Suspense>
}
