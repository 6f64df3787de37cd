import { Badge, Paper, Text, Title } from '@mantine/core'
import type { ReactNode } from 'react'
import text from '#text/cluster'
import type { DoctorBranch as Branch, DoctorFinding as Finding, DoctorStep } from '../../api/schema'
import { CodeBlock, Message, shellQuote } from '../../components/Code'
import { type StepContext, useStepButtons } from './stepButtons'

const t = text.findings

export const severityColors: Record<string, string> = { error: 'red', warning: 'yellow', info: 'gray' }

/** Lists the doctor's findings in the order in which to resolve them. The first one that needs attention is expanded. */
export function Findings({ findings, context }: { findings: Finding[]; context: StepContext }) {
  const buttonFor = useStepButtons(context)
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
                <Badge component="span" size="sm" variant="light" color={severityColors[f.severity]} tt="none" mr={6}>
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
              <div className="o-branches">
                {f.branches?.map((branch, j) => <Advice key={j} branch={branch} alternative={j > 0} buttonFor={buttonFor} />)}
              </div>
            </details>
          </li>
        ))}
      </ol>
    </Paper>
  )
}

function Advice({ branch, alternative, buttonFor }: { branch: Branch; alternative: boolean; buttonFor: (step: DoctorStep) => ReactNode }) {
  return (
    <div className="o-advice">
      <Text size="sm" fw={600}>
        {t.branch(branch.condition, alternative)}
      </Text>
      <ol>
        {branch.steps?.map((step, i) => <Step key={i} step={step} button={buttonFor(step)} />)}
      </ol>
      {branch.irreversible && (
        <Text size="sm" mt={4} className="o-irreversible">
          {t.irreversible}
        </Text>
      )}
    </div>
  )
}

/** Shows a step. If it has a button, its command is collapsed. */
function Step({ step, button }: { step: DoctorStep; button: ReactNode }) {
  const command = step.command && <CodeBlock text={step.command.map(shellQuote).join(' ')} label={t.copy} />
  return (
    <li>
      {step.text ? <Message text={step.text} /> : !button && t.run}
      {button ? (
        <div className="o-step-button">
          {button}
          <details>
            <summary>{t.showCommand}</summary>
            {command}
          </details>
        </div>
      ) : (
        command
      )}
    </li>
  )
}
