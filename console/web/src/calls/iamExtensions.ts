// The server adds elements to IAM's responses for disabled identities and service accounts. The SDK drops them, so they are read from the XML.
import type { IAMClient } from '@aws-sdk/client-iam'

export type ServiceAccount = { name?: string; description?: string; restricted: boolean; expires?: Date }

const disabled = new WeakSet<object>()
const serviceAccounts = new WeakMap<object, ServiceAccount>()

/** Reports whether a user or group from a response is disabled. */
export const isDisabled = (identity: object) => disabled.has(identity)

/** Returns the details of an access key from a response, if the key is a service account. */
export const serviceAccountOf = (key: object) => serviceAccounts.get(key)

type Item = { Arn?: string; AccessKeyId?: string }
type Output = { User?: Item; Group?: Item; Users?: Item[]; Groups?: Item[]; AccessKeyMetadata?: Item[] }

const child = (of: Element | null, name: string) => of?.querySelector(`:scope > ${name}`)?.textContent ?? undefined

function record(xml: string, { User, Group, Users = [], Groups = [], AccessKeyMetadata = [] }: Output) {
  const root = new DOMParser().parseFromString(xml, 'application/xml')
  const arns = new Set([...root.querySelectorAll('Disabled')].filter((e) => e.textContent === 'true').map((e) => child(e.parentElement, 'Arn')))
  for (const identity of [User, Group, ...Users, ...Groups]) if (identity && arns.has(identity.Arn)) disabled.add(identity)
  for (const e of root.querySelectorAll('ServiceAccount')) {
    const key = AccessKeyMetadata.find((k) => k.AccessKeyId === child(e.parentElement, 'AccessKeyId'))
    const expires = child(e, 'Expiration')
    const details = { name: child(e, 'Name'), description: child(e, 'Description'), restricted: child(e, 'Restricted') === 'true' }
    if (key) serviceAccounts.set(key, { ...details, expires: expires ? new Date(expires) : undefined })
  }
}

/** Makes a client record the added elements for isDisabled and serviceAccountOf. */
export function withExtensions(iam: IAMClient): IAMClient {
  const bodies = new WeakMap<object, string>()
  iam.middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args)
      const response = result.response as { body: BodyInit }
      const xml = await new Response(response.body).text()
      response.body = new Blob([xml]).stream()
      bodies.set(response, xml)
      return result
    },
    { step: 'deserialize', priority: 'low' }, // sees the response before the SDK's parser does
  )
  iam.middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args)
      record(bodies.get(result.response as object) ?? '', result.output as Output)
      return result
    },
    { step: 'initialize' },
  )
  return iam
}
