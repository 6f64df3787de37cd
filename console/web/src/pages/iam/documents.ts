// Policy templates.

type Statement = Record<string, unknown>

/** Formats a document with short lists on one line. */
const formatJSON = (value: unknown) =>
  JSON.stringify(value, null, 2).replace(/\[\n\s+("[^[\]{}]*")\n\s+\]/g, (list, items: string) => {
    const line = '[' + items.replace(/,\n\s+/g, ', ') + ']'
    return line.length > 110 ? list : line
  })

const policyOf = (...Statement: Statement[]) => formatJSON({ Version: '2012-10-17', Statement })

const listActions = ['s3:ListBucket', 's3:GetBucketLocation']
const readActions = ['s3:GetObject', 's3:GetObjectVersion']
const uploadActions = ['s3:PutObject', 's3:AbortMultipartUpload', 's3:ListMultipartUploadParts']

const bucketPolicy = (bucket: string, onBucket: string[], onObjects: string[]) =>
  policyOf({ Effect: 'Allow', Action: onBucket, Resource: `arn:aws:s3:::${bucket}` }, { Effect: 'Allow', Action: onObjects, Resource: `arn:aws:s3:::${bucket}/*` })

/** Templates that grant access to a bucket. */
export const templates = {
  read: (bucket: string) => bucketPolicy(bucket, listActions, readActions),
  write: (bucket: string) =>
    bucketPolicy(bucket, [...listActions, 's3:ListBucketVersions', 's3:ListBucketMultipartUploads'], [...readActions, ...uploadActions, 's3:DeleteObject']),
  add: (bucket: string) => bucketPolicy(bucket, listActions, uploadActions),
  all: (bucket: string) => policyOf({ Effect: 'Allow', Action: 's3:*', Resource: [`arn:aws:s3:::${bucket}`, `arn:aws:s3:::${bucket}/*`] }),
}

/** Templates that specify which principals may assume a role. */
export const trustTemplates = {
  account: (account: string) => policyOf({ Effect: 'Allow', Principal: { AWS: `arn:aws:iam::${account}:root` }, Action: 'sts:AssumeRole' }),
  oidc: (account: string) => policyOf({ Effect: 'Allow', Principal: { Federated: `arn:aws:iam::${account}:oidc-provider/login.example.net` }, Action: 'sts:AssumeRoleWithWebIdentity' }),
  ldap: (account: string) => policyOf({ Effect: 'Allow', Principal: { Federated: `arn:aws:iam::${account}:ldap-provider/default` }, Action: 'sts:AssumeRoleWithWebIdentity' }),
}

/** Formats a document that is stored on one line. */
export function formatDocument(text: string): string {
  if (text.includes('\n')) return text
  try {
    return formatJSON(JSON.parse(text))
  } catch {
    return text
  }
}
