import { Text } from '@mantine/core'
import t from '#text/settings'
import { list, type OneOrMany, type Statement } from '../../api/bucketPolicy'
import './settings.css'

/** Describes the statements of a bucket policy in words. */
export function StatementList({ statements, bucket }: { statements: Statement[]; bucket: string }) {
  return (
    <ul className="o-unstyled-list o-statements">
      {statements.map((s, i) => (
        <li key={i}>
          <StatementSummary of={s} bucket={bucket} />
        </li>
      ))}
    </ul>
  )
}

export const isPublic = (principal: Statement['Principal']) => principal === '*' || (!!principal && typeof principal === 'object' && list(principal.AWS).includes('*'))

/** Describes a well-formed statement in words. The server validates the rest. */
function StatementSummary({ of: s, bucket }: { of: Statement; bucket: string }) {
  const x = t.policy
  if (!s || typeof s !== 'object') return null
  const names = (principal: Statement['Principal']) => (isPublic(principal) ? x.everyone : Object.values(principal ?? {}).flat().join(', '))
  const short = (of: OneOrMany | undefined) => list(of).map((r) => String(r).replace('arn:aws:s3:::', '')).map((r) => (r === bucket ? x.bucketItself : r)).join(', ')
  const conditions = Object.entries(s.Condition ?? {}).flatMap(([operator, keys]) => Object.entries(keys ?? {}).map(([key, value]) => `${key} ${x.operators[operator] ?? operator} ${list(value).join(', ')}`))
  return (
    <Text size="sm" className="o-title">
      <span className="o-effect" data-effect={s.Effect}>
        {s.Effect === 'Deny' ? x.deny : x.allow}
      </span>{' '}
      <strong>{s.NotPrincipal ? x.everyoneExcept(names(s.NotPrincipal)) : names(s.Principal)}</strong> {s.NotAction ? x.allBut(list(s.NotAction).join(', ')) : short(s.Action)} {x.on}{' '}
      {s.NotResource ? x.onAllBut(short(s.NotResource)) : short(s.Resource)}
      {conditions.length > 0 && ` ${x.if} ${conditions.join(` ${x.and} `)}`}
    </Text>
  )
}
