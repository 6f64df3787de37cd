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

/**
 * Returns a bucket's lifecycle rules. A configuration cannot mix rules that have a Filter with
 * rules that have the older top-level Prefix, so each Prefix becomes the equivalent Filter.
 */
export async function readLifecycle(s3: S3Client, Bucket: string): Promise<Lifecycle> {
  const request = s3.send(new GetBucketLifecycleConfigurationCommand({ Bucket }))
  const stored = await orNone(request, 'NoSuchLifecycleConfiguration', undefined)
  const rules = (stored?.Rules ?? []).map(({ Prefix = '', ...rule }) => ({ ...rule, Filter: rule.Filter ?? { Prefix } }))
  return { rules, smallest: stored?.TransitionDefaultMinimumObjectSize }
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
