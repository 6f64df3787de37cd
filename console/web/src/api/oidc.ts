import { Sha256 } from '@aws-crypto/sha256-js'
import { AssumeRoleWithWebIdentityCommand, STSClient } from '@aws-sdk/client-sts'
import { endpoint, start } from '../start'
import t from '#text/signin'
import { Failure } from './failure'
import type { Keys } from './keys'

// OpenID Connect sign-in. The provider's page opens in a popup and redirects to /signed-in with a
// code. This page exchanges the code for a token, and STS exchanges the token for credentials.
// https://datatracker.ietf.org/doc/html/rfc7636

/** The path to which the provider redirects. */
export const returnPath = '/signed-in'

const channel = 'ostraka-signed-in'

/**
 * Forwards the provider's response to the waiting page. It runs in the popup, which some browsers
 * do not allow to close itself.
 */
export function forwardAuthResponse() {
  new BroadcastChannel(channel).postMessage(location.search)
  document.getElementById('root')!.textContent = t.close
  window.close()
}

const base64url = (b: Uint8Array) => btoa(String.fromCharCode(...b)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)))

type Provider = { authorization_endpoint: string; token_endpoint: string }
type Tokens = { id_token?: string; refresh_token?: string; error_description?: string; error?: string }

async function fetchJSON<T>(url: string, body?: URLSearchParams): Promise<T> {
  try {
    const answer = await fetch(url, { method: body ? 'POST' : 'GET', body, credentials: 'omit' })
    return (await answer.json()) as T
  } catch (e) {
    throw new Failure('provider', (e as Error).message)
  }
}

/**
 * Signs in, and returns the credentials and a function that renews them while the provider's
 * session lasts. Only `stop` cancels the wait, because a popup that the provider isolates with
 * Cross-Origin-Opener-Policy appears to be closed.
 */
export async function signInWithProvider(role: string, stop: AbortSignal): Promise<{ keys: Keys; renew: () => Promise<Keys> }> {
  const { issuer, client } = start.oidc!
  const popup = window.open('', 'ostraka-sign-in', 'popup,width=520,height=680') // Open it immediately, or the popup blocker intervenes.
  if (!popup) throw new Failure('refused', 'The browser blocked the sign-in window. Allow pop-ups for this site and try again.')
  const redirect_uri = location.origin + returnPath
  const [state, code_verifier] = [random(), random()]
  const hash = new Sha256()
  hash.update(code_verifier)
  const provider = await fetchJSON<Provider>(issuer + '/.well-known/openid-configuration').catch((e) => {
    popup.close()
    throw e
  })
  const url = new URL(provider.authorization_endpoint)
  const parameters = { response_type: 'code', client_id: client, redirect_uri, state, scope: 'openid profile email', code_challenge: base64url(await hash.digest()), code_challenge_method: 'S256' }
  for (const [k, v] of Object.entries(parameters)) url.searchParams.set(k, v)
  popup.location = url.href
  const authResponse = await waitForAuthResponse(state, stop)
  const code = authResponse.get('code')
  if (!code) throw new Failure('refused', authResponse.get('error_description') ?? authResponse.get('error') ?? '')

  let refresh: string | undefined
  const exchange = async (by: Record<string, string>) => {
    const t = await fetchJSON<Tokens>(provider.token_endpoint, new URLSearchParams({ client_id: client, ...by }))
    if (!t.id_token) throw new Failure('expired', t.error_description ?? t.error ?? '')
    refresh = t.refresh_token ?? refresh
    return credentialsForToken(t.id_token, role)
  }
  const keys = await exchange({ grant_type: 'authorization_code', code, redirect_uri, code_verifier })
  return { keys, renew: () => exchange({ grant_type: 'refresh_token', refresh_token: refresh ?? '' }) }
}

/** Waits until the popup forwards the response to this sign-in attempt. */
function waitForAuthResponse(state: string, stop: AbortSignal): Promise<URLSearchParams> {
  return new Promise((done, fail) => {
    const receiver = new BroadcastChannel(channel)
    receiver.onmessage = ({ data }: MessageEvent<string>) => {
      const authResponse = new URLSearchParams(data)
      if (authResponse.get('state') !== state) return
      receiver.close()
      done(authResponse)
    }
    stop.addEventListener('abort', () => {
      receiver.close()
      fail(stop.reason)
    })
  })
}

async function credentialsForToken(token: string, role: string): Promise<Keys> {
  const claims = JSON.parse(new TextDecoder().decode(Uint8Array.from(atob(token.split('.')[1].replaceAll('-', '+').replaceAll('_', '/')), (c) => c.charCodeAt(0))))
  const name = String(claims.preferred_username ?? claims.email ?? claims.sub ?? '').replace(/[^\w+=,.@-]/g, '-').slice(0, 64)
  const sts = new STSClient({ endpoint, region: start.region, sha256: Sha256, credentials: { accessKeyId: '-', secretAccessKey: '-' } }) // The request is unsigned.
  const { Credentials: c } = await sts.send(new AssumeRoleWithWebIdentityCommand({ WebIdentityToken: token, RoleArn: role, RoleSessionName: name.length > 1 ? name : 'console' }))
  return { accessKeyId: c!.AccessKeyId!, secretAccessKey: c!.SecretAccessKey!, sessionToken: c!.SessionToken, expiration: c!.Expiration }
}
