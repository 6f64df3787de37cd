import { Failure, failureOf, type Kind } from './failure'

/** An object, version or upload that a task did not process. */
export type Problem = { key: string; version?: string; failure: Failure }

/** The progress of a task. An unconfirmed item may or may not have been processed. `problems` has the first of the items that are not done. */
export type Tally = { done: number; skipped: number; failed: number; unconfirmed: number; problems: Problem[] }

const maxProblems = 1000
const concurrency = 4 // Browsers open six connections to a host, and the page needs some.

/** The kinds of failures that would repeat for all remaining items. */
const fatalKinds: Kind[] = ['unreachable', 'expired', 'clock', 'quota']

/** Tracks an operation on many objects. A failed item is recorded, and the others continue. */
export class Task {
  private readonly tally: Tally = { done: 0, skipped: 0, failed: 0, unconfirmed: 0, problems: [] }

  /** After `stop` is aborted, the task starts no more items. It awaits the changes in flight, so that its counts are accurate. */
  constructor(readonly stop: AbortSignal) {}

  snapshot(): Tally {
    return { ...this.tally, problems: [...this.tally.problems] }
  }

  succeed(items = 1) {
    this.tally.done += items
  }

  skip(key: string, reason: string) {
    this.tally.skipped++
    this.record({ key, failure: new Failure('refused', reason) })
  }

  /** Records that an item has failed. It throws the failure if the task cannot continue. */
  fail(key: string, error: unknown, version?: string) {
    const failure = failureOf(error)
    this.tally[failure.isUnconfirmed ? 'unconfirmed' : 'failed']++
    this.record({ key, version, failure })
    if (fatalKinds.includes(failure.kind) || failure.code === 'NoSuchBucket') throw failure
  }

  /** Calls act for several items at a time, and records its failures. */
  async each<T extends { key: string; version?: string }>(items: T[], act: (item: T) => Promise<void>) {
    let next = 0
    const work = async () => {
      while (next < items.length && !this.stop.aborted) {
        const item = items[next++]
        await act(item).catch((error: unknown) => this.fail(item.key, error, item.version))
      }
    }
    const stopOthers = (error: unknown) => {
      next = items.length
      throw error
    }
    const results = await Promise.allSettled(Array.from({ length: concurrency }, () => work().catch(stopOthers)))
    for (const result of results) {
      if (result.status === 'rejected') throw result.reason
    }
  }

  private record(problem: Problem) {
    if (this.tally.problems.length < maxProblems) this.tally.problems.push(problem)
  }
}
