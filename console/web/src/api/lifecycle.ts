import {
  DeleteBucketLifecycleCommand,
  GetBucketLifecycleConfigurationCommand,
  type LifecycleRule,
  PutBucketLifecycleConfigurationCommand,
  type S3Client,
  type TransitionDefaultMinimumObjectSize,
} from '@aws-sdk/client-s3'
import { orNone } from './failure'

export type Lifecycle = { rules: LifecycleRule[]; smallest?: TransitionDefaultMinimumObjectSize }

/** Returns a bucket's lifecycle rules as they are stored. */
export async function readStoredLifecycle(s3: S3Client, Bucket: string): Promise<Lifecycle> {
  const request = s3.send(new GetBucketLifecycleConfigurationCommand({ Bucket }))
  const stored = await orNone(request, 'NoSuchLifecycleConfiguration', undefined)
  return { rules: stored?.Rules ?? [], smallest: stored?.TransitionDefaultMinimumObjectSize }
}

/** Replaces a rule's older top-level Prefix with the equivalent Filter. A configuration cannot mix the two forms. */
export const withFilter = ({ Prefix = '', ...rule }: LifecycleRule): LifecycleRule => ({ ...rule, Filter: rule.Filter ?? { Prefix } })

/** Returns a bucket's lifecycle rules, each with a Filter. */
export async function readLifecycle(s3: S3Client, Bucket: string): Promise<Lifecycle> {
  const { rules, smallest } = await readStoredLifecycle(s3, Bucket)
  return { rules: rules.map(withFilter), smallest }
}

/** Replaces a bucket's lifecycle rules. */
export function writeLifecycle(s3: S3Client, Bucket: string, { rules, smallest }: Lifecycle): Promise<unknown> {
  if (rules.length === 0) return s3.send(new DeleteBucketLifecycleCommand({ Bucket }))
  return s3.send(
    new PutBucketLifecycleConfigurationCommand({
      Bucket,
      LifecycleConfiguration: { Rules: rules },
      TransitionDefaultMinimumObjectSize: smallest,
    }),
  )
}
