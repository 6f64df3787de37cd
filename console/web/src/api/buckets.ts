import { type Bucket, ListBucketsCommand, type S3Client } from '@aws-sdk/client-s3'
import { useQuery, useQueryClient } from '@tanstack/react-query'
import t from '#text/common'
import { useSession } from '../shell/session'
import { Failure, failureOf, isTransient, unlessDenied } from './failure'
import { wholeSeconds } from './objects'
import type { UsableBucket } from './schema'
import type { Session } from './session'

/** Lists the account's buckets. */
export async function listBuckets(s3: S3Client): Promise<Bucket[]> {
  const all: Bucket[] = []
  for (let after: string | undefined; ; ) {
    const page = await s3.send(new ListBucketsCommand({ MaxBuckets: 1000, ContinuationToken: after }))
    all.push(...(page.Buckets ?? []))
    if (!(after = page.ContinuationToken)) return all
  }
}

/** Returns the buckets that the user can list or use. `listed` is false if the user may not list the account's buckets. */
export async function visibleBuckets({ s3, admin }: Session): Promise<{ all: Bucket[]; listed: boolean; states: Map<string, UsableBucket> }> {
  const [own, usable] = await Promise.allSettled([listBuckets(s3), admin.get('buckets/mine')])
  if (own.status === 'rejected' && failureOf(own.reason).kind !== 'denied') throw own.reason
  // A reverse proxy may block the admin API. The user can then still open a bucket by name.
  const states = usable.status === 'fulfilled' ? (usable.value.buckets ?? []) : []
  const more = states.map((b) => ({ Name: b.bucket, CreationDate: new Date(b.created) }))
  const byName = new Map([...more, ...(own.status === 'fulfilled' ? own.value : [])].map((b) => [b.Name, b]))
  return { all: [...byName.values()], listed: own.status === 'fulfilled', states: new Map(states.map((b) => [b.bucket, b])) }
}

/**
 * Returns the creation time of a bucket in nanoseconds, and a digest of its settings. ListBuckets has
 * only whole seconds, so it is used only for a bucket that the admin API does not list.
 */
export async function describeBucket({ s3, admin }: Session, bucket: string): Promise<{ created?: string; settings?: string }> {
  const usable = await admin.get('buckets/mine').catch((error: unknown) => {
    if (admin.hasResponded && isTransient(error)) throw error // Otherwise, a reverse proxy blocks the route.
  })
  const exact = usable?.buckets?.find((b) => b.bucket === bucket)
  if (exact) return { created: exact.created, settings: exact.settings_digest }

  const listed = await unlessDenied(listBuckets(s3))
  return { created: listed?.find((b) => b.Name === bucket)?.CreationDate?.toISOString() }
}

/** Returns a value that distinguishes a bucket from others that have had its name, or null if the user cannot see the bucket. */
export const bucketIdentity = async (session: Session, bucket: string) => (await describeBucket(session, bucket)).created ?? null

/** Compares two identities. One of them is from ListBuckets, and has only whole seconds, if a request to the admin API has failed. */
function isSameBucket(a: string, b: string): boolean {
  const isRounded = [a, b].some((time) => time.endsWith('.000Z'))
  return isRounded ? wholeSeconds(new Date(a)) === wholeSeconds(new Date(b)) : a === b
}

/** Throws if a bucket has been deleted since its identity was read, even if its name exists again. */
export async function requireSameBucket(session: Session, bucket: string, identity?: string | null) {
  if (!identity) return
  const current = await bucketIdentity(session, bucket)
  if (current && isSameBucket(current, identity)) return
  throw new Failure('refused', current ? t.bucketReplaced : t.bucketMissing).withConsequence(t.checkBucket)
}

/**
 * Returns a function that throws if a bucket has been replaced since it was shown. All mounted callers
 * share the identity of the first one, so a page calls this hook for its dialogs. `shown` is the
 * identity, if the page has already loaded it.
 */
export function useRequireSameBucket(bucket: string, shown?: string) {
  const session = useSession()
  const queries = useQueryClient()
  const query = { queryKey: ['shownBucket', bucket], queryFn: () => bucketIdentity(session, bucket), staleTime: Infinity, gcTime: 0 }
  useQuery({ ...query, initialData: shown, enabled: !!bucket })
  return async () => requireSameBucket(session, bucket, await queries.ensureQueryData(query))
}
