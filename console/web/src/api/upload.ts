import {
  CompleteMultipartUploadCommand,
  type CompletedPart,
  CreateMultipartUploadCommand,
  HeadBucketCommand,
  HeadObjectCommand,
  ListMultipartUploadsCommand,
  ListObjectsV2Command,
  type Part,
  PutObjectCommand,
  type S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import t from '#text/uploads'
import { type Condition, ifAbsent } from './copy'
import { clockFailure, Failure, failureOf, isTransient, unlessDenied, unlessMissing } from './failure'
import { abortUpload, listParts } from './multipart'
import { decodeKey, isReplaced, type Shown } from './objects'
import { forgetUpload, isOwnUpload, rememberUpload } from './ownUploads'
import { required } from './required'
import type { Session } from './session'
import { versionEffect } from './suspended'
import { changeFailure, newAttempt, wasRepeated } from './unconfirmed'
import { withoutControls } from './xml'

// Uploads continue while the user visits other pages. Each part has a checksum, so the server
// rejects data that was corrupted in transit. Selecting the same file again resumes an interrupted
// upload.

/** In the states `exists` and `unchecked`, an upload waits for the user's consent to replace an object, or to risk a previous version. */
export type State = 'waiting' | 'running' | 'done' | 'failed' | 'exists' | 'unchecked'

export type Upload = {
  id: number
  bucket: string
  key: string
  file: File
  state: State
  sent: number
  error?: unknown
  /** The server is unreachable. */
  offline?: boolean
  /** The user has agreed to replace the existing object. */
  replace: boolean
  /** The object that the user was asked about. It is undefined if the user may neither read nor list the object. */
  existing?: Shown
  /** The user has agreed that the upload may destroy a previous version, which the console cannot check. */
  acceptsVersionLoss?: boolean
  /** An attempt to store the object has had no definite response, so it may have succeeded. */
  unconfirmed?: boolean
  cancel: AbortController
}

/** Returns the condition under which an upload replaces only the object that the user has agreed to. */
const conditionOf = (u: Upload): Condition => (u.replace ? { IfMatch: u.existing?.etag } : ifAbsent)

const MiB = 1 << 20
const maxSinglePut = 16 * MiB // the largest file that is sent in one request
const maxTransfers = 4 // Browsers open six connections, and pages need some.
const maxAttempts = 6

/** The reason of an upload's abort signal if the user has canceled it. */
const canceled = new DOMException('The upload was canceled.', 'AbortError')

/** Stops an upload that needs the user's consent, because its effect on previous versions is unknown. */
class UncheckedVersions extends Error {}

/** Returns the part size for a file. S3 allows up to 10,000 parts. */
export const partSize = (size: number) => Math.max(maxSinglePut, Math.ceil(size / 9000 / MiB) * MiB)

export class Uploader {
  private readonly uploads = new Map<number, Upload>()
  private list: readonly Upload[] = [] // the state that subscribers last saw
  private notifyTimer?: ReturnType<typeof setTimeout>
  private readonly watchers = new Set<() => void>()
  private readonly checksums = new ChecksumWorker()
  private readonly slots = new Semaphore(maxTransfers)
  private readonly multipart = new Map<number, string>() // S3's upload ID for each listed upload that may have parts
  private readonly aborting = new Set<string>() // S3's IDs of uploads that must not be resumed, because they are being aborted
  private readonly s3: S3Client
  private last = 0

  constructor(
    private readonly session: Session,
    private readonly events: {
      /** Is called when an upload has been completed or aborted. */
      changed: (bucket: string) => void
      /** Is called if the parts of a canceled upload remain on the server. */
      abortFailed: (key: string, error: unknown) => void
      /** Is called if an upload is canceled after all its data has been sent. */
      canceledLate: (key: string) => void
    },
  ) {
    this.s3 = session.s3
  }

  readonly all = () => this.list
  readonly watch = (f: () => void) => {
    this.watchers.add(f)
    return () => void this.watchers.delete(f)
  }

  add(bucket: string, files: { key: string; file: File }[]) {
    const more = files.map(({ key, file }): Upload => ({ id: ++this.last, bucket, key, file, state: 'waiting', sent: 0, replace: false, cancel: new AbortController() }))
    for (const u of more) this.uploads.set(u.id, u)
    this.notify()
    for (const u of more) void this.run(u.id)
  }

  /** Starts an upload again if it is in the given state. That gives the consent for which the state waits. */
  retry(id: number, from: 'failed' | 'exists' | 'unchecked') {
    if (this.uploads.get(id)?.state !== from) return // The list on the page lags.

    const consent = { failed: {}, exists: { replace: true }, unchecked: { acceptsVersionLoss: true } }[from]
    this.change(id, { state: 'waiting', error: undefined, sent: 0, cancel: new AbortController(), ...consent })
    void this.run(id)
  }

  /** Stops an upload, removes it from the list, and deletes the parts that it has stored. */
  cancel(id: number) {
    const u = this.uploads.get(id)
    const uploadId = this.multipart.get(id)
    u?.cancel.abort(canceled)
    this.dismiss(id)
    if (u && uploadId) void this.abort(u, uploadId)
    const wasSent = u && ['running', 'done'].includes(u.state) && u.sent >= u.file.size
    if (u && (wasSent || u.unconfirmed)) this.events.canceledLate(u.key)
  }

  /** Removes an upload that is not running from the list. Its parts remain, so it resumes if the user selects the file again. */
  dismiss(id: number) {
    this.uploads.delete(id)
    this.multipart.delete(id)
    this.notify()
  }

  private async abort(u: Upload, uploadId: string) {
    // If the user has selected a file twice, both rows can share one multipart upload.
    if ([...this.multipart.values()].includes(uploadId)) return
    this.aborting.add(uploadId)
    try {
      await abortUpload(this.s3, u.bucket, { key: u.key, id: uploadId })
      forgetUpload(uploadId)
      this.events.changed(u.bucket)
    } catch (e) {
      this.aborting.delete(uploadId)
      this.events.abortFailed(u.key, e)
    }
  }

  clearFinished() {
    for (const u of [...this.uploads.values()]) if (u.state === 'done') this.uploads.delete(u.id)
    this.notify()
  }

  /** Cancels all uploads, for example at sign-out. */
  end() {
    for (const u of this.uploads.values()) u.cancel.abort()
    this.uploads.clear()
    this.checksums.end()
  }

  private change(id: number, by: Partial<Upload>) {
    const u = this.uploads.get(id)
    if (u) this.uploads.set(id, { ...u, ...by })
    this.notify()
  }

  /** Notifies subscribers, at most a few times per second. */
  private notify() {
    this.notifyTimer ??= setTimeout(() => {
      this.notifyTimer = undefined
      this.list = [...this.uploads.values()]
      for (const f of this.watchers) f()
    }, 100)
  }

  private async run(id: number) {
    const u = this.uploads.get(id)
    if (!u) return
    try {
      await (u.file.size <= maxSinglePut ? this.uploadSingle(u) : this.uploadMultipart(u))
      this.change(id, { state: 'done', sent: u.file.size })
      this.multipart.delete(id)
      this.events.changed(u.bucket)
    } catch (e) {
      if (u.cancel.signal.aborted) return
      if (e instanceof UncheckedVersions) return this.change(id, { state: 'unchecked' })

      // If-Match fails with NoSuchKey if the object has been deleted.
      const isConflict = ['PreconditionFailed', 'NoSuchKey'].includes(failureOf(e).code)
      const fail = (error: unknown) => this.change(id, { state: 'failed', error: failureOf(error) })
      if (isConflict) await this.reportConflict(u).catch(fail)
      else fail(e)
    }
  }

  /** Discards a multipart upload that is older than the last change of its key. S3 rejects its completion, so a retry must not resume it. */
  private async discardOutdated(u: Upload, uploadId: string) {
    this.multipart.delete(u.id)
    forgetUpload(uploadId)
    await this.abort(u, uploadId)
  }

  /** Asks the user about the object that the key has now. If that has been deleted, the upload can be retried as a new object. */
  private async reportConflict(u: Upload) {
    try {
      const head = await unlessDenied(this.readExisting(u))
      this.change(u.id, { state: 'exists', existing: head && { etag: head.ETag, modified: head.LastModified } })
    } catch (e) {
      if (failureOf(e).kind !== 'missing') throw e
      this.change(u.id, { state: 'failed', replace: false, error: new Failure('refused', t.deletedMeanwhile) })
    }
  }

  /** Returns the ETag and time of the key's object. If the user may not read it, or it needs an SSE-C key, only a listing has them. */
  private async readExisting({ bucket: Bucket, key }: Upload): Promise<{ ETag?: string; LastModified?: Date }> {
    try {
      return await this.s3.send(new HeadObjectCommand({ Bucket, Key: key }))
    } catch (e) {
      if (!['refused', 'denied'].includes(failureOf(e).kind)) throw e
    }
    const { Contents } = await this.s3.send(new ListObjectsV2Command({ Bucket, Prefix: key, MaxKeys: 1, EncodingType: 'url' }))
    const listed = Contents?.find((o) => decodeKey(o.Key) === key)
    if (!listed) throw new Failure('missing', t.deletedMeanwhile)
    return listed
  }

  /** Sends a file as one request. */
  private uploadSingle(u: Upload) {
    return this.slots.run(u.cancel.signal, async () => {
      this.change(u.id, { state: 'running' })
      const checksum = await this.checksums.of(u.file)
      const put = () =>
        new PutObjectCommand({ Bucket: u.bucket, Key: u.key, ContentType: u.file.type || undefined, ChecksumCRC32: checksum, ...conditionOf(u) })
      await this.send(u, put, u.file, (sent) => this.change(u.id, { sent }))
    })
  }

  private async uploadMultipart(u: Upload) {
    const at = { Bucket: u.bucket, Key: u.key }
    this.change(u.id, { state: 'running' })
    await this.withRetries(u, () => this.requireVersionsKept(u))
    if (!u.replace && (await this.withRetries(u, () => this.isStored(u)))) throw new Failure('refused', '', 'PreconditionFailed')
    const size = partSize(u.file.size)
    const resumed = await this.withRetries(u, () => this.findResumable(u, size))
    const create = new CreateMultipartUploadCommand({ ...at, ContentType: u.file.type || undefined, ChecksumAlgorithm: 'CRC32', ChecksumType: 'FULL_OBJECT' })
    const UploadId = resumed?.id ?? (await this.withRetries(u, () => this.s3.send(create))).UploadId ?? ''
    if (u.cancel.signal.reason === canceled) await this.abort(u, UploadId) // Cancel came before the ID was known.
    u.cancel.signal.throwIfAborted()
    this.multipart.set(u.id, UploadId)
    rememberUpload(UploadId)
    const sent = new Map<number, number>()
    const notify = (n: number, bytes: number) => {
      sent.set(n, bytes)
      this.change(u.id, { sent: [...sent.values()].reduce((a, b) => a + b, 0) })
    }
    const one = (PartNumber: number): Promise<CompletedPart> =>
      this.slots.run(u.cancel.signal, async () => {
        const body = u.file.slice((PartNumber - 1) * size, PartNumber * size)
        const stored = resumed?.parts.get(PartNumber)
        if (stored) {
          notify(PartNumber, body.size)
          return { PartNumber, ETag: stored.ETag, ChecksumCRC32: stored.ChecksumCRC32 }
        }
        const checksum = await this.checksums.of(body)
        const part = () => new UploadPartCommand({ ...at, UploadId, PartNumber, ChecksumCRC32: checksum })
        const ETag = await this.send(u, part, body, (n) => notify(PartNumber, n))
        return { PartNumber, ETag, ChecksumCRC32: checksum }
      })
    const stop = new AbortController()
    const numbers = Array.from({ length: Math.ceil(u.file.size / size) }, (_, i) => i + 1)
    const Parts: CompletedPart[] = []
    // Limit the concurrent parts, so that waiting parts hold no data in memory.
    const worker = async () => {
      for (let n = numbers.shift(); n && !stop.signal.aborted; n = numbers.shift()) Parts.push(await one(n))
    }
    try {
      await Promise.all(Array.from({ length: maxTransfers }, worker))
    } catch (e) {
      stop.abort()
      throw e
    }
    Parts.sort((a, b) => required(a.PartNumber) - required(b.PartNumber))
    // The parts can take hours, so the checks are repeated.
    await this.withRetries(u, () => this.requireSameExisting(u))
    const complete = new CompleteMultipartUploadCommand({ ...at, UploadId, MultipartUpload: { Parts }, ChecksumType: 'FULL_OBJECT', ...conditionOf(u) })
    try {
      await this.withRetries(u, async () => {
        await this.requireVersionsKept(u) // An attempt can follow a long outage.
        await this.commit(u, this.s3.send(complete)) // The request is idempotent.
      })
    } catch (e) {
      if (failureOf(e).code !== 'ConditionalRequestConflict') throw e
      await this.discardOutdated(u, UploadId)
      throw new Failure('refused', t.outdatedParts)
    }
    forgetUpload(UploadId)
  }

  /** Throws if the upload would destroy a previous version. If-None-Match protects only the current one. */
  private async requireVersionsKept(u: Upload) {
    const effect = await versionEffect(this.session, u)
    if (effect === 'destroyed') throw new Failure('refused', t.wouldDestroy)
    if (effect === 'unknown' && !u.acceptsVersionLoss) throw new UncheckedVersions()
  }

  /** Awaits the request that stores the object, and records if it may have succeeded despite an error. */
  private async commit<T>(u: Upload, request: Promise<T>): Promise<T> {
    try {
      return await request
    } catch (e) {
      if (isTransient(e) || wasRepeated(e)) this.change(u.id, { unconfirmed: true })
      throw e
    }
  }

  /** Throws if the key has another object than the one that the user was asked about. If-Match cannot detect one with the same content. */
  private async requireSameExisting(u: Upload) {
    if (!u.replace || !u.existing) return
    const head = await unlessMissing(this.readExisting(u))
    if (head && isReplaced(u.existing, head)) throw new Failure('refused', '', 'PreconditionFailed')
  }

  /** Reports whether the object exists and, if a checksum is given, whether it matches. */
  private async isStored(u: Upload, checksum?: string): Promise<boolean> {
    try {
      const head = await this.s3.send(new HeadObjectCommand({ Bucket: u.bucket, Key: u.key, ChecksumMode: 'ENABLED' }))
      return !checksum || (head.ChecksumCRC32 === checksum && head.ContentLength === u.file.size)
    } catch (e) {
      if (isTransient(e)) throw e
      return false // The final request checks again.
    }
  }

  /**
   * Finds an interrupted upload of the same file that this browser has started. Any other upload is
   * neither continued nor aborted.
   */
  private async findResumable(u: Upload, size: number): Promise<{ id: string; parts: Map<number, Part> } | undefined> {
    try {
      const { Uploads = [] } = await this.s3.send(new ListMultipartUploadsCommand({ Bucket: u.bucket, Prefix: u.key, EncodingType: 'url' }))
      const candidates = Uploads.filter((x) => decodeKey(x.Key) === u.key && !this.aborting.has(required(x.UploadId)))
        .filter((x) => isOwnUpload(required(x.UploadId)))
        .sort((a, b) => +required(b.Initiated) - +required(a.Initiated))
      for (const candidate of candidates) {
        const id = required(candidate.UploadId)
        const parts = await listParts(this.s3, u.bucket, { key: u.key, id })
        const isSameFile = parts.length > 0 ? await this.arePartsOf(u, parts, size) : id === this.multipart.get(u.id)
        if (isSameFile) return { id, parts: new Map(parts.map((p) => [required(p.PartNumber), p])) }
      }
    } catch (e) {
      if (isTransient(e)) throw e
      // Without permission to list uploads, start a new one.
    }
  }

  /** Reports whether all stored parts have the size and the checksum of the file's parts. */
  private async arePartsOf(u: Upload, parts: Part[], size: number): Promise<boolean> {
    for (const { PartNumber = 0, Size, ChecksumCRC32 } of parts) {
      const body = u.file.slice((PartNumber - 1) * size, PartNumber * size)
      if (Size !== body.size || ChecksumCRC32 !== (await this.checksums.of(body))) return false
    }
    return true
  }

  /** Sends a body and returns its ETag, which is empty if an earlier attempt stored the object. */
  private send(u: Upload, command: () => PutObjectCommand | UploadPartCommand, body: Blob, notify: (sent: number) => void): Promise<string> {
    const isObject = command() instanceof PutObjectCommand
    return this.withRetries(u, async () => {
      notify(0)
      if (isObject) await this.requireVersionsKept(u) // An attempt can follow a long outage.
      const url = await getSignedUrl(this.s3, command() as PutObjectCommand, { expiresIn: 3600, unhoistableHeaders: new Set(['x-amz-checksum-crc32']) })
      try {
        if (isObject) await this.requireSameExisting(u)
        const request = put(url, command().input, isObject ? newAttempt() : {}, body, u.cancel.signal, notify) // A part may be repeated.
        return await (isObject ? this.commit(u, request) : request)
      } catch (e) {
        // An earlier attempt may have succeeded although its response was lost.
        const mayBeOwn = isObject && this.uploads.get(u.id)?.unconfirmed && failureOf(e).code === 'PreconditionFailed'
        if (mayBeOwn && (await this.isStored(u, command().input.ChecksumCRC32))) return ''
        // Without a condition, a repetition could overwrite the object of another client.
        throw u.replace && !u.existing && isObject ? changeFailure(e) : e
      }
    })
  }

  /** Makes a request for an upload, and retries it after transient failures. */
  private async withRetries<T>(u: Upload, call: () => Promise<T>): Promise<T> {
    for (let n = 1; ; n++) {
      u.cancel.signal.throwIfAborted()
      try {
        return await call()
      } catch (e) {
        if (u.cancel.signal.aborted || n === maxAttempts || !isTransient(e) || failureOf(e).consequence) throw e
        await pause(500 * 2 ** n, u.cancel.signal)
        await this.back(u)
      }
    }
  }

  /**
   * Waits, without a time limit, until the server responds. A proxy's response in its place either
   * reports an outage or is unreadable here.
   */
  private async back(u: Upload) {
    const { signal } = u.cancel
    for (;;) {
      signal.throwIfAborted()
      try {
        await this.s3.send(new HeadBucketCommand({ Bucket: u.bucket }))
      } catch (e) {
        if (isTransient(e)) {
          this.change(u.id, { offline: true })
          await pause(1000, signal)
          continue
        }
      }
      return this.change(u.id, { offline: false })
    }
  }
}

/** Waits for the given time, or until the signal aborts. */
const pause = (ms: number, signal: AbortSignal) =>
  new Promise<void>((over) => {
    const end = () => {
      clearTimeout(timer)
      signal.removeEventListener('abort', end)
      over()
    }
    const timer = setTimeout(end, ms)
    signal.addEventListener('abort', end)
  })

/** Unlike fetch, XMLHttpRequest reports upload progress. It also streams the data from disk. */
function put(url: string, head: { ChecksumCRC32?: string; ContentType?: string; IfMatch?: string; IfNoneMatch?: string }, label: Record<string, string>, body: Blob, signal: AbortSignal, notify: (sent: number) => void): Promise<string> {
  return new Promise((done, fail) => {
    const r = new XMLHttpRequest()
    r.open('PUT', url)
    for (const [name, value] of Object.entries(label)) r.setRequestHeader(name, value)
    r.setRequestHeader('x-amz-checksum-crc32', head.ChecksumCRC32 ?? '')
    if (head.ContentType) r.setRequestHeader('Content-Type', head.ContentType)
    if (head.IfMatch) r.setRequestHeader('If-Match', head.IfMatch)
    if (head.IfNoneMatch) r.setRequestHeader('If-None-Match', head.IfNoneMatch)
    r.upload.onprogress = (e) => notify(e.loaded)
    r.onload = () => {
      if (r.status === 200) return done(r.getResponseHeader('ETag') ?? '')
      const skewed = clockFailure(r.status, r.getResponseHeader('Date'))
      if (skewed) return fail(skewed)
      const xml = new DOMParser().parseFromString(withoutControls(r.responseText), 'application/xml')
      const elementText = (tag: string) => xml.getElementsByTagName(tag)[0]?.textContent ?? ''
      fail(failureOf({ message: elementText('Message') || r.statusText, Code: elementText('Code'), $metadata: { httpStatusCode: r.status, requestId: elementText('RequestId') } }))
    }
    r.onerror = () => fail(new Failure('unreachable', ''))
    r.onabort = () => fail(new Failure('refused', 'The upload was canceled.'))
    signal.addEventListener('abort', () => r.abort(), { once: true })
    if (signal.aborted) fail(new Failure('refused', 'The upload was canceled.')) // An unsent request fires no end event.
    else r.send(body)
  })
}

/** Limits the number of concurrent calls, and admits waiting calls in order. */
class Semaphore {
  private waiting: (() => void)[] = []
  constructor(private free: number) {}

  async run<T>(signal: AbortSignal, f: () => Promise<T>): Promise<T> {
    if (this.free > 0) this.free--
    else await new Promise<void>((resolve) => this.waiting.push(resolve))
    try {
      signal.throwIfAborted()
      return await f()
    } finally {
      const next = this.waiting.shift()
      if (next) next()
      else this.free++
    }
  }
}

/** Computes checksums in a worker, which starts on first use. */
class ChecksumWorker {
  private worker?: Worker
  private last = 0
  private readonly pending = new Map<number, { done: (checksum: string) => void; fail: (e: unknown) => void }>()

  of(part: Blob): Promise<string> {
    if (!this.worker) {
      this.worker = new Worker(new URL('./crc.worker.ts', import.meta.url), { type: 'module' })
      this.worker.onmessage = ({ data: [id, checksum, error] }: MessageEvent<[number, string?, string?]>) => {
        const a = this.pending.get(id)
        this.pending.delete(id)
        if (checksum) a?.done(checksum)
        else a?.fail(new Failure('refused', `Failed to read the file: ${error}`))
      }
    }
    const id = ++this.last
    return new Promise((done, fail) => {
      this.pending.set(id, { done, fail })
      this.worker?.postMessage([id, part])
    })
  }

  end() {
    this.worker?.terminate()
    this.worker = undefined
  }
}
