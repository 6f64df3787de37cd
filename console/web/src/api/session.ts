import { Sha256 } from '@aws-crypto/sha256-js'
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3'
import { GetCallerIdentityCommand, STSClient } from '@aws-sdk/client-sts'
import { endpoint, start } from '../start'
import { AdminClient } from './admin'
import { failureOf, isTransient } from './failure'
import type { Keys } from './keys'
import { credentialsForAccessKey, credentialsForPassword } from './signin'
import { clearSession, loadSession, storeSession } from './sessionStorage'
import { sendS3ChangesOnce } from './unconfirmed'
import { tolerateControls } from './xml'

/**
 * The options of all SDK clients, as in new IAMClient(session.client). Hashing is done in
 * JavaScript if crypto.subtle is unavailable, as over plain HTTP.
 */
const common = { endpoint, region: start.region, sha256: Sha256, maxAttempts: 3 }

function newS3Client(options: S3ClientConfig) {
  const s3 = new S3Client({
    ...options,
    forcePathStyle: true,
    // A check for concurrent changes must not read the browser's cache. On a write, the option would add a
    // Cache-Control header, which S3 stores.
    requestHandler: { requestInit: ({ method }: { method: string }) => (['GET', 'HEAD'].includes(method) ? { cache: 'no-store' } : {}) },
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  })
  return sendS3ChangesOnce(tolerateControls(s3))
}

/** The kinds of failure with which the server rejects credentials. */
const rejections = ['expired', 'unsigned', 'password']

/** The signed-in identity and its clients. */
export class Session {
  // An SDK client caches credentials until they expire, but a change of the password replaces them earlier.
  readonly client = { ...common, credentials: async (): Promise<Keys> => ({ ...(await this.fresh()), expiration: new Date(0) }) }
  readonly s3 = newS3Client(this.client)
  readonly sts = new STSClient(this.client)
  readonly admin = new AdminClient(() => this.fresh())

  private constructor(
    private keys: Keys,
    /**
     * Renews temporary credentials shortly before they expire. It is undefined if they do not
     * expire.
     */
    private renew: (() => Promise<Keys>) | undefined,
    readonly arn: string,
    /** the account ID */
    readonly account: string,
  ) {}

  /** Signs in, using GetCallerIdentity to find the owner of the credentials. */
  static async open(keys: Keys, renew?: () => Promise<Keys>): Promise<Session> {
    const identity = await new STSClient({ ...common, credentials: keys }).send(new GetCallerIdentityCommand({}))
    const session = new Session(keys, renew, identity.Arn ?? '', identity.Account ?? '')
    if (keys.sessionToken && !keys.expiration) {
      // The user pasted temporary credentials, and only the server knows when they expire.
      const may = await session.admin.get('may', { actions: 's3:GetObject' }).catch(() => undefined)
      if (may?.expires) session.keys = { ...keys, expiration: new Date(may.expires) }
    }
    await session.save()
    return session
  }

  /** Resumes the session that was stored before the page was reloaded. It cannot be renewed. */
  static resume(): Session | undefined {
    const stored = loadSession()
    return stored && new Session(stored.keys, undefined, stored.arn, stored.account)
  }

  private ended = false
  private nextSave = 0 // when the stored session of an access key is due to be replaced

  /** Stores temporary credentials for use after a reload. If that fails, the session still works until then. */
  private async save() {
    if (Date.now() < this.nextSave) return
    try {
      const keys = this.temporary ? await this.fresh() : await credentialsForAccessKey(this.keys)
      if (!this.temporary) this.nextSave = Date.now() + 30 * 60_000
      if (!this.ended) storeSession({ keys, arn: this.arn, account: this.account })
    } catch (e) {
      if (!isTransient(e)) this.nextSave = Infinity
    }
  }

  private onRejected?: () => void
  private verifying?: Promise<void>
  private changingPassword = false

  /** Keeps the stored session current, and calls expired if the credentials have expired or were revoked. It returns a function that stops this. */
  watch(expired: () => void): () => void {
    this.onRejected = expired
    const check = async () => {
      await this.save()
      await this.verify()
    }
    void check()
    const timer = setInterval(check, 60_000)
    return () => clearInterval(timer)
  }

  /** Checks whether a request has failed because the credentials were revoked, and if so, ends the session. */
  reportFailure(error: unknown) {
    // The admin API and responses without a body do not distinguish that from a missing permission.
    if (['denied', ...rejections].includes(failureOf(error).kind)) void this.verify()
  }

  private verify(): Promise<void> {
    const check = async () => {
      // The first request after a wrong clock was corrected is signed with the SDK's old offset, so only a second rejection counts.
      const keys = this.keys
      const rejected = (await this.isRejected()) && (await this.isRejected())
      if (rejected && keys === this.keys && !this.ended && !this.changingPassword) this.onRejected?.()
    }
    this.verifying ??= check().finally(() => (this.verifying = undefined))
    return this.verifying
  }

  private isRejected(): Promise<boolean> {
    return this.sts.send(new GetCallerIdentityCommand({})).then(
      () => false,
      (e) => rejections.includes(failureOf(e).kind),
    )
  }

  /**
   * Runs `change`, which sets the user's password. That revokes a session that was started with the
   * old password, so such a session continues with the new one.
   */
  async changePassword(password: string, change: () => Promise<unknown>) {
    this.changingPassword = true
    try {
      await change()
      // If the session cannot continue, the user can sign in with the new password.
      if ((await this.isRejected()) && !(await this.continueWith(password))) this.onRejected?.()
    } catch (e) {
      // After a lost response, a sign-in with the new password proves the change.
      const hasChanged = isTransient(e) && (await this.isRejected()) && (await this.continueWith(password))
      if (!hasChanged) throw e
    } finally {
      this.changingPassword = false
    }
  }

  /** Signs in again with a password, and reports whether that has succeeded. */
  private async continueWith(password: string): Promise<boolean> {
    const renew = () => credentialsForPassword(this.account, this.name, password)
    try {
      this.keys = await renew()
    } catch {
      return false
    }
    this.renew = renew
    await this.save()
    return true
  }

  /** Signs out, and removes the stored session. */
  end() {
    this.ended = true
    clearSession()
  }

  /** The short name of the identity: ann for arn:aws:iam::123456789012:user/ann. */
  get name(): string {
    return this.arn.endsWith(':root') ? 'root' : (this.arn.split('/').pop() ?? this.arn)
  }

  /** Whether the credentials expire. */
  get temporary(): boolean {
    return !!this.keys.sessionToken
  }

  /** Returns the time at which the current credentials expire, if they do. */
  async expiration(): Promise<Date | undefined> {
    return (await this.fresh()).expiration
  }

  private renewing?: Promise<Keys>

  private async fresh(): Promise<Keys> {
    const left = (this.keys.expiration?.getTime() ?? Infinity) - Date.now()
    if (left < 5 * 60_000 && this.renew) {
      this.renewing ??= this.renew().finally(() => (this.renewing = undefined))
      try {
        this.keys = await this.renewing
      } catch (e) {
        // A rejected password is not sent again, because repeated failures would block the user.
        if (!isTransient(e) && failureOf(e).kind !== 'provider') this.renew = undefined
        if (left <= 0) throw e
      }
    }
    return this.keys
  }
}
