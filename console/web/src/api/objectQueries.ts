import type { QueryClient } from '@tanstack/react-query'

const kinds = ['folder', 'object', 'versions', 'tags', 'annotations', 'uploads', 'usage']

/** Reloads everything that the console shows about objects, after an action has changed some. */
export async function refreshObjects(queries: QueryClient) {
  void queries.resetQueries({ queryKey: ['search'] })
  await Promise.all(kinds.map((kind) => queries.invalidateQueries({ queryKey: [kind] })))
}
