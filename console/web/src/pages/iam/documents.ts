// Policy templates.

import { keysUnder } from '../../api/folders'

type Statement = Record<string, unknown>

/** Formats a document with short lists on one line. */
const formatJSON = (value: unknown) =>
  JSON.stringify(value, null, 2).replace(/\[\n\s+("[^[\]{}]*")\n\s+\]/g, (list, items: string) => {
    const line = '[' + items.replace(/,\n\s+/g, ', ') + ']'
    return line.length > 110 ? list : line
  })

const policyOf = (...Statement: Statement[]) => formatJSON({ Version: '2012-10-17', Statement })

const readActions = ['s3:GetObject', 's3:GetObjectVersion']
const uploadActions = ['s3:PutObject', 's3:AbortMultipartUpload', 's3:ListMultipartUploadParts']

/** The actions of each template: the listings, which a prefix can limit, and the actions on objects. */
const templates = {
  read: { listings: ['s3:ListBucket'], objects: readActions },
  write: { listings: ['s3:ListBucket', 's3:ListBucketVersions'], objects: [...readActions, ...uploadActions, 's3:DeleteObject'] },
  add: { listings: ['s3:ListBucket'], objects: uploadActions },
  all: { listings: ['s3:ListBucket', 's3:ListBucketVersions'], objects: ['s3:*'] },
}

export type Template = keyof typeof templates

/** Returns a policy that grants access to a bucket, or only to its keys with a prefix. */
export function accessPolicy(template: Template, bucket: string, prefix: string): string {
  const { listings, objects } = templates[template]
  const bucketARN = `arn:aws:s3:::${bucket}`
  const onObjects = { Effect: 'Allow', Action: objects, Resource: `${bucketARN}/${keysUnder(prefix)}` }
  const onBucket = (...Action: string[]) => ({ Effect: 'Allow', Action, Resource: bucketARN })

  if (prefix) {
    const listFolder = { ...onBucket(...listings), Condition: { StringLike: { 's3:prefix': keysUnder(prefix) } } }
    return policyOf(onBucket('s3:GetBucketLocation'), listFolder, onObjects)
  }
  if (template === 'all') return policyOf({ Effect: 'Allow', Action: 's3:*', Resource: [bucketARN, onObjects.Resource] })
  const uploads = template === 'write' ? ['s3:ListBucketMultipartUploads'] : []
  return policyOf(onBucket(...listings, 's3:GetBucketLocation', ...uploads), onObjects)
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
