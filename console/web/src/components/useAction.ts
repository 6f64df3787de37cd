import { useMutation, type UseMutationOptions, type UseMutationResult } from '@tanstack/react-query'
import { useLayoutEffect, useRef } from 'react'
import { same } from '../api/edits'

/**
 * Is useMutation, except that `mutate` ignores a repetition of the running call. Disabling a busy
 * control is not enough, because a second Enter key can arrive before the page is rendered again.
 * Variables are compared as JSON, so all functions are equal.
 */
export function useAction<Data, Variables = void>(options: UseMutationOptions<Data, Error, Variables>): UseMutationResult<Data, Error, Variables> {
  const mutation = useMutation(options)
  const running = useRef<{ variables: unknown }>(undefined)

  // The call counts as running until the page shows its result.
  useLayoutEffect(() => {
    if (!mutation.isPending) running.current = undefined
  })

  const mutate: typeof mutation.mutate = (...args) => {
    const [variables] = args
    if (running.current && same(running.current.variables, variables)) return

    running.current = { variables }
    mutation.mutate(...args)
  }
  return { ...mutation, mutate }
}
