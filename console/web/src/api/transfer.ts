import { DeleteObjectCommand, type HeadObjectCommandOutput, type S3Client } from '@aws-sdk/client-s3'
import t from '#text/objects'
import { annotationsOrTagsDiffer, isCopy } from './compare'
import { type Copy, copyObject, headSource, ifAbsent, isMissing, type Location } from './copy'
import { Failure, failureOf, isTransient } from './failure'
import { type Entry, hasDotSegment, isReplaced } from './objects'
import type { Session } from './session'
import { wouldDestroyVersion } from './suspended'
import type { Task } from './task'
import { changeFailure, unmetCondition, wasRepeated } from './unconfirmed'
import { objectsIn } from './walk'

// Copying and moving objects and folders.

export type Transfer = {
  /** The objects and folders to transfer. */
  entries: Entry[]
  /** The source bucket, and a prefix that all entries have. */
  from: Location
  /** The destination bucket, and the prefix that replaces the source's. */
  to: Location
  /** If true, each source object is deleted after it has been copied. */
  move: boolean
  /** If false, objects that exist at the destination are skipped. */
  replace: boolean
}

const destinationOf = ({ from, to }: Transfer, key: string) => to.key + key.slice(from.key.length)

/** Reports whether any of `inner` is one of `outer`, or is inside one of its folders. */
function contains(outer: Entry[], inner: Entry[]): boolean {
  const keys = new Set(outer.map((e) => e.key))
  const foldersOf = (key: string) => ['', ...[...key.matchAll(/\//g)].map((slash) => key.slice(0, slash.index + 1))]
  return inner.some(({ key }) => keys.has(key) || foldersOf(key).some((folder) => keys.has(folder)))
}

/** Reports whether the sources and destinations overlap, so that a transfer could overwrite a source or find its own copies. */
export function overlaps(job: Transfer): boolean {
  if (job.from.bucket !== job.to.bucket) return false
  const destinations = job.entries.map((e) => ({ key: destinationOf(job, e.key) }))
  return contains(job.entries, destinations) || contains(destinations, job.entries)
}

/** Copies or moves objects and folders. */
export async function transfer(session: Session, job: Transfer, task: Task) {
  const { s3 } = session
  const shown = new Map(job.entries.map((e) => [e.key, e]))
  for await (const objects of objectsIn(s3, job.from.bucket, job.entries, task.stop)) {
    await task.each(objects, async ({ key }) => {
      const from = { bucket: job.from.bucket, key }
      const to = { bucket: job.to.bucket, key: destinationOf(job, key) }
      if (!to.key) return task.skip(key, t.transfer.markerAtRoot)
      if (hasDotSegment(key)) return task.skip(key, t.dotSegment)
      if (job.move && (await wouldDestroyVersion(session, from))) return task.skip(key, t.transfer.wouldDestroy.source)
      if (await wouldDestroyVersion(session, to)) return task.skip(key, t.transfer.wouldDestroy.destination)

      const recheck = () => requireVersionsKept(session, to, t.transfer.wouldDestroy.destination)
      const copy = { from, to, move: job.move, condition: job.replace ? {} : ifAbsent, recheck }
      const head = await headSource(s3, from)
      if (isReplaced(shown.get(key), head)) return task.skip(key, t.replacedRow)

      const outcome = await copyObject(s3, copy, head, task.stop)
      if (outcome === 'canceled') return

      if (outcome === 'conflict') {
        if (!job.move) return task.skip(key, t.transfer.exists)

        // An interrupted move leaves a copy, and only the deletion remains to be done.
        const reason = await reasonToKeepBoth(s3, copy, head, task.stop)
        if (task.stop.aborted) return
        if (reason) return task.skip(key, reason)
      }

      if (job.move) await deleteIfUnchanged(session, copy, head)
      task.succeed()
    })
  }
}

/** Throws the given reason if a write or a deletion of a key would destroy a previous version. */
async function requireVersionsKept(session: Session, location: Location, reason: string) {
  if (await wouldDestroyVersion(session, location)) throw new Failure('refused', reason)
}

/** Returns why a move must keep its source, or undefined if the destination is proven to be a copy. */
async function reasonToKeepBoth(s3: S3Client, { from, to }: Copy, head: HeadObjectCommandOutput, stop: AbortSignal) {
  try {
    return (await isCopy(s3, from, head.ETag, to, stop)) ? undefined : t.transfer.differs
  } catch (e) {
    return t.transfer.notCompared(failureOf(e).message)
  }
}

/** Deletes the source of a move, unless it has changed since `head`. The time detects a new object with the same content. */
async function deleteIfUnchanged(session: Session, { from, to }: Copy, head: HeadObjectCommandOutput) {
  const { s3 } = session
  let isCompared = false
  try {
    if (await annotationsOrTagsDiffer(s3, from, to)) throw new Failure('refused', '', 'PreconditionFailed')
    isCompared = true
    await requireVersionsKept(session, from, t.transfer.wouldDestroy.source) // The copy or the comparison can take long.

    const condition = { IfMatch: head.ETag, IfMatchLastModifiedTime: head.LastModified }
    await s3.send(new DeleteObjectCommand({ Bucket: from.bucket, Key: from.key, ...condition }))
  } catch (e) {
    if (await isMissing(s3, from)) return // The source no longer exists, as intended.

    const f = failureOf(e)
    if (f.code === 'PreconditionFailed') throw new Failure('refused', unmetCondition(e, t.transfer.changedAfterCopy))
    if (!isCompared) throw new Failure(f.kind, t.transfer.copyNotChecked(f.message), f.code, f.requestId)
    if (isTransient(e) || wasRepeated(e)) throw changeFailure(e, t.transfer.deletionUnconfirmed)
    throw new Failure(f.kind, t.transfer.notDeleted(f.message), f.code, f.requestId)
  }
}
