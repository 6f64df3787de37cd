import { Badge, Paper, Text, Title } from '@mantine/core'
import text from '#text/cluster'
import type { DoctorBranch as Branch, DoctorFinding as Finding } from '../../api/schema'
import { CodeBlock, Message, shellQuote } from '../../components/Code'

const t = text.findings

const colors: Record<string, string> = { error: 'red', warning: 'yellow', info: 'gray' }

/** Lists the doctor's findings in the order in which to resolve them. The first one that needs attention is expanded. */
export function Findings({ findings }: { findings: Finding[] }) {
  if (findings.length === 0) return null
  const first = findings.find((f) => f.severity !== 'info')
  return (
    <Paper withBorder component="section" aria-label={t.title} className="o-findings">
      <Title order={2} fz="xs" c="dimmed" fw={550} px="sm" pt="sm">
        {t.heading(findings.length)}
      </Title>
      <ol className="o-unstyled-list o-divided">
        {findings.map((f, i) => (
          <li key={`${f.code} ${findings.slice(0, i).filter((other) => other.code === f.code).length}`}>
            <details className="o-finding" open={f === first}>
              <summary>
                <Badge component="span" size="sm" variant="light" color={colors[f.severity]} tt="none" mr={6}>
                  {t.severities[f.severity] ?? f.severity}
                </Badge>
                <Message text={f.summary} /> <span className="o-mono o-dimmed">{f.code}</span>
              </summary>
              {!!f.details?.length && (
                <ul className="o-reasons">
                  {f.details.map((detail, j) => (
                    <li key={j}>
                      <Message text={detail} />
                    </li>
                  ))}
                </ul>
              )}
              {f.branches?.map((branch, j) => <Advice key={j} branch={branch} alternative={j > 0} />)}
            </details>
          </li>
        ))}
      </ol>
    </Paper>
  )
}

function Advice({ branch, alternative }: { branch: Branch; alternative: boolean }) {
  return (
    <div className="o-advice">
      <Text size="sm" fw={600}>
        {t.branch(branch.condition, alternative)} {branch.irreversible && <span className="o-irreversible">{t.irreversible}</span>}
      </Text>
      <ol>
        {branch.steps?.map((step, i) => (
          <li key={i}>
            {step.text ? <Message text={step.text} /> : t.run}
            {step.command && <CodeBlock text={step.command.map(shellQuote).join(' ')} label={t.copy} />}
          </li>
        ))}
      </ol>
    </div>
  )
}
