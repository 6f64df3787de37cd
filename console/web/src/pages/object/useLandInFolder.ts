import { useEffect } from 'react'
import { navigate, to } from '../../components/router'
import { useBucketState } from './BucketBadges'

/** Opens the user's folder instead of one of its parents, which the user may not list. */
export function useLandInFolder(bucket: string, at: string, enabled: boolean) {
  const folder = useBucketState(bucket)?.folders?.find((f) => f.startsWith(at))
  useEffect(() => {
    if (enabled && folder && folder !== at) navigate(to('objects', bucket, { at: folder }), true)
  }, [bucket, at, enabled, folder])
}
