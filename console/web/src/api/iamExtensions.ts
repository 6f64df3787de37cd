// The server adds elements to IAM's responses for disabled identities, suspended keys, service accounts and passwords.
// The SDK drops them, so they are read from the XML.
import { CreateAccessKeyCommand, type IAMClient, UpdateUserCommand } from '@aws-sdk/client-iam'

export type ServiceAccount = { name?: string; description?: string; restricted: boolean; expires?: Date }

const disabled = new WeakSet<object>()
const suspended = new WeakSet<object>()
const passwords = new WeakMap<object, { id?: string; changed: Date }>()
const serviceAccounts = new WeakMap<object, ServiceAccount>()

/** Reports whether a user or group from a response is disabled. */
export const isDisabled = (identity: object) => disabled.has(identity)

/** Reports whether a key from a response is listed as inactive only because its user is disabled, or because it has expired. */
export const isSuspended = (key: object) => suspended.has(key)

/** Returns the ID of the password of a login profile from a response, and the time at which it was set. */
export const passwordOf = (profile: object) => passwords.get(profile)

/** Returns the details of an access key from a response, if the key is a service account. */
export const serviceAccountOf = (key: object) => serviceAccounts.get(key)

/** Disables or enables a user, with a parameter that the server adds to UpdateUser. */
export async function setUserDisabled(iam: IAMClient, UserName: string, disable: boolean) {
  const command = new UpdateUserCommand({ UserName })
  command.middlewareStack.add(
    (next) => (args) => {
      const request = args.request as { body: string }
      request.body += `&Disabled=${disable}`
      return next(args)
    },
    { step: 'build', priority: 'high' }, // before the SDK computes the body's length
  )
  await iam.send(command)
}

/** Runs an operation that the server adds to IAM, and whose response is like that of CreateAccessKey. */
async function issueKey(iam: IAMClient, UserName: string, action: string, parameters: Record<string, string>) {
  const command = new CreateAccessKeyCommand({ UserName })
  command.middlewareStack.add(
    (next) => (args) => {
      const request = args.request as { body: string }
      request.body = request.body.replace('Action=CreateAccessKey', `Action=${action}`) + `&${new URLSearchParams(parameters)}`
      return next(args)
    },
    { step: 'build', priority: 'high' }, // before the SDK computes the body's length
  )
  command.middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args)
      const response = result.response as { body: BodyInit }
      const xml = await new Response(response.body).text()
      response.body = new Blob([xml.replaceAll(`${action}Result>`, 'CreateAccessKeyResult>')]).stream()
      return result
    },
    { step: 'deserialize', priority: 'low' }, // sees the response before the SDK's parser does
  )
  return (await iam.send(command)).AccessKey
}

/** Creates an access key that expires at the given time. */
export const createExpiringKey = (iam: IAMClient, user: string, expires: Date) => issueKey(iam, user, 'CreateExpiringAccessKey', { Expiration: expires.toISOString() })

/** Replaces an access key with one that has the same limits. The old key keeps working for `keepSeconds`. */
export const rotateKey = (iam: IAMClient, user: string, AccessKeyId: string, keepSeconds: number) =>
  issueKey(iam, user, 'RotateAccessKey', { AccessKeyId, KeepSeconds: String(keepSeconds) })

type Item = { Arn?: string; AccessKeyId?: string }
type Output = { User?: Item; Group?: Item; Users?: Item[]; Groups?: Item[]; AccessKeyMetadata?: Item[]; LoginProfile?: object }

const child = (of: Element | null, name: string) => of?.querySelector(`:scope > ${name}`)?.textContent ?? undefined

function record(xml: string, { User, Group, Users = [], Groups = [], AccessKeyMetadata = [], LoginProfile }: Output) {
  const root = new DOMParser().parseFromString(xml, 'application/xml')
  const arns = new Set([...root.querySelectorAll('Disabled')].filter((e) => e.textContent === 'true').map((e) => child(e.parentElement, 'Arn')))
  for (const identity of [User, Group, ...Users, ...Groups]) if (identity && arns.has(identity.Arn)) disabled.add(identity)

  const passwordDate = root.querySelector('PasswordChangeDate')?.textContent
  const id = root.querySelector('PasswordId')?.textContent
  if (LoginProfile && passwordDate) passwords.set(LoginProfile, { id, changed: new Date(passwordDate) })

  const keyOf = (e: Element) => AccessKeyMetadata.find((k) => k.AccessKeyId === child(e.parentElement, 'AccessKeyId'))
  for (const e of root.querySelectorAll('Suspended')) {
    const key = keyOf(e)
    if (key) suspended.add(key)
  }
  for (const e of root.querySelectorAll('ServiceAccount')) {
    const key = keyOf(e)
    const expires = child(e, 'Expiration')
    const details = { name: child(e, 'Name'), description: child(e, 'Description'), restricted: child(e, 'Restricted') === 'true' }
    if (key) serviceAccounts.set(key, { ...details, expires: expires ? new Date(expires) : undefined })
  }
}

/** Makes a client record the added elements for the functions above. */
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
