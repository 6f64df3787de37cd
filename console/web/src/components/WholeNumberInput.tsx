import { Text, TextInput, type TextInputProps } from '@mantine/core'
import { useState } from 'react'
import t from '#text/common'

type Props = Omit<TextInputProps, 'value' | 'onChange' | 'min'> & {
  /** The number is undefined if the field is empty, and NaN if its text is invalid. */
  value: number | undefined
  onChange: (value: number | undefined) => void
  min?: number
  unit?: string
}

/**
 * A field for a whole number. It reports invalid text instead of correcting it, because dropping a
 * character would turn 1.5 into 15.
 */
export function WholeNumberInput({ value, onChange, min = 1, unit, error, ...rest }: Props) {
  const [typed, setTyped] = useState('')
  const parse = (text: string) => {
    if (!text.trim()) return undefined
    const number = /^\s*\d+\s*$/.test(text) ? Number(text) : NaN
    return Number.isSafeInteger(number) && number >= min ? number : NaN
  }
  const change = (text: string) => {
    setTyped(text)
    onChange(parse(text))
  }

  return (
    <TextInput
      {...rest}
      inputMode="numeric"
      autoComplete="off"
      value={Object.is(parse(typed), value) ? typed : String(value ?? '')}
      error={error || (Number.isNaN(value) && t.wholeNumber(min))}
      rightSection={unit && <Text size="sm" c="dimmed">{unit}</Text>}
      rightSectionWidth={unit && 56}
      rightSectionPointerEvents="none"
      onChange={(e) => change(e.currentTarget.value)}
    />
  )
}

/** Reports whether a form's value contains the invalid input of a WholeNumberInput. */
export function hasInvalidNumber(value: unknown): boolean {
  if (typeof value === 'object' && value !== null) return Object.values(value).some(hasInvalidNumber)
  return Number.isNaN(value)
}
