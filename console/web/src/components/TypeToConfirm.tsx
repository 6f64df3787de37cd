import { TextInput } from '@mantine/core'
import t from '#text/common'

/** The field in which the user confirms an irreversible action by typing a name. */
export function TypeToConfirm({ name, typed, set }: { name: string; typed: string; set: (typed: string) => void }) {
  return (
    <TextInput
      label={t.typeToConfirm(name)}
      value={typed}
      onChange={(e) => set(e.currentTarget.value)}
      data-autofocus
      autoComplete="off"
      autoCapitalize="none"
      spellCheck={false}
    />
  )
}
