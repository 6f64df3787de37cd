import type { ReactNode } from 'react'

/** A list of names and values. Entries without a value are omitted. */
export function Facts({ of }: { of: [name: string, value: ReactNode][] }) {
  return (
    <dl className="o-facts">
      {of.map(
        ([name, value]) =>
          value !== undefined &&
          value !== null &&
          value !== false &&
          value !== '' && (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  )
}
