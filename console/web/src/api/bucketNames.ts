import { useQuery } from '@tanstack/react-query'
import { useSession } from '../shell/session'

/** Returns the names of the buckets that the user can open. The list is empty until they are known. */
export function useBucketNames(): string[] {
  const { admin } = useSession()
  const { data } = useQuery({ queryKey: ['buckets', 'mine'], queryFn: () => admin.get('buckets/mine') })
  return data?.buckets?.map((b) => b.bucket) ?? []
}

export const isBucketName = (name: string) => /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(name)
