/** Converts a typed folder, such as /reports, to a key prefix, such as reports/. */
export function folderPrefix(typed: string): string {
  const path = typed.trim().replace(/^\/+|\/+$/g, '')
  return path && path + '/'
}

/**
 * Returns the policy pattern for exactly the keys with a prefix. Wildcards and variables in the
 * prefix match only themselves. The policy must have the version 2012-10-17.
 */
export const keysUnder = (prefix: string) => prefix.replace(/[*?$]/g, (character) => '${' + character + '}') + '*'
