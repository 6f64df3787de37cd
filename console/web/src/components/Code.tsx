import { Fragment } from 'react'
import { Copy } from './Copy'

/** Escapes the characters that change the direction of text, so that a quoted name cannot reverse the rest of a message. */
const escapeDirections = (text: string) => text.replaceAll(/[\u202a-\u202e\u2066-\u2069]/g, (c) => '\\u' + c.charCodeAt(0).toString(16))

/** Shows a message in which backticks enclose commands, as the server writes them. Backticks inside a word, such as an object key, stay. */
export function Message({ text }: { text: string }) {
  const parts = escapeDirections(text).split(/(?<=^|[\s(])`([^`\n]+)`(?=$|[\s.,;:)])/)
  return parts.map((part, i) => (i % 2 ? <code key={i} className="o-inline">{part}</code> : <Fragment key={i}>{part}</Fragment>))
}

/** Shows a command or a configuration, with a button that copies it. */
export function CodeBlock({ text, label }: { text: string; label?: string }) {
  return (
    <div className="o-block">
      <pre>{text}</pre>
      <Copy text={text} label={label} />
    </div>
  )
}

/** Quotes an argument for a POSIX shell. */
export const shellQuote = (word: string) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`)
