import { Sha256 } from '@aws-crypto/sha256-js'
import { endpoint } from '../start'
import { requestTo, signer } from './admin'
import { Failure, failureOf } from './failure'
import type { Keys } from './keys'

// STS operations that AWS's SDK does not have. See docs/guides/users-and-policies.md.

const passwordSession = 4 * 3600 // seconds, as for a console session of an access key

/** Signs in with the LDAP directory of --ldap-file. */
export const credentialsForLDAP = (name: string, password: string) => requestCredentials({ Action: 'AssumeRoleWithLDAPIdentity', LDAPUsername: name, LDAPPassword: password })

/**
 * Signs in with an IAM user's password. It fails with the code changeRequired if the user must
 * choose a new password first.
 */
export const credentialsForPassword = (account: string, name: string, password: string, next?: string) =>
  requestCredentials({ Action: 'GetSessionTokenByPassword', UserName: name, Password: password, DurationSeconds: String(passwordSession), ...(account && { Account: account }), ...(next && { NewPassword: next }) })

/** Signs in, and replaces the password. If an interrupted attempt has already stored the new one, it signs in with that. */
export async function credentialsForNewPassword(account: string, name: string, password: string, next: string): Promise<Keys> {
  try {
    return await credentialsForPassword(account, name, password, next)
  } catch (e) {
    if (failureOf(e).kind === 'refused') throw e
    return credentialsForPassword(account, name, next).catch(() => Promise.reject(e))
  }
}

export const changeRequired = 'PasswordChangeRequired'

/** Exchanges an access key for a console session. The server does not send the session's secret key; both sides derive it from the access key's. */
export async function credentialsForAccessKey(keys: Keys): Promise<Keys> {
  const session = await requestCredentials({ Action: 'GetConsoleSessionToken' }, keys)
  const hmac = new Sha256(keys.secretAccessKey)
  hmac.update('ostraka console session ' + session.accessKeyId)
  return { ...session, secretAccessKey: btoa(String.fromCharCode(...(await hmac.digest()).slice(0, 30))) }
}

async function requestCredentials(form: Record<string, string>, signWith?: Keys): Promise<Keys> {
  const body = new URLSearchParams({ Version: '2011-06-15', ...form }).toString()
  const request = requestTo('POST', '/', {}, body, 'application/x-www-form-urlencoded')
  const signed = signWith ? await signer('sts', signWith).sign(request) : request
  const headers = { ...signed.headers }
  delete headers.host // The browser sets this header.
  let answer: Response
  try {
    answer = await fetch(endpoint + '/', { method: 'POST', headers, body, credentials: 'omit' })
  } catch (e) {
    throw new Failure('unreachable', (e as Error).message)
  }
  const xml = new DOMParser().parseFromString(await answer.text(), 'text/xml')
  const text = (tag: string) => xml.getElementsByTagName(tag)[0]?.textContent ?? ''
  if (!answer.ok) throw new Failure(answer.status === 403 ? 'password' : answer.status >= 500 ? 'unavailable' : 'refused', text('Message') || answer.statusText, text('Code'))
  return { accessKeyId: text('AccessKeyId'), secretAccessKey: text('SecretAccessKey'), sessionToken: text('SessionToken'), expiration: new Date(text('Expiration')) }
}
