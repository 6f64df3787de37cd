/** Splits CSV text (RFC 4180) into at most maxRows rows. If `truncated` is true, the text ends within a row, which is dropped. */
function split(text: string, delimiter: string, maxRows: number, truncated: boolean): string[][] {
  const rows: string[][] = []
  let row: string[] = []
  let field = ''
  let quoted = false
  for (let i = 0, start = 0; i < text.length && rows.length < maxRows; i++) {
    const c = text[i]
    if (quoted) {
      if (c !== '"') field += c
      else if (text[i + 1] === '"') field += text[++i]
      else quoted = false
    } else if (c === '"' && i === start) quoted = true
    else if (c === delimiter || c === '\n' || c === '\r') {
      const blankLine = c !== delimiter && row.length === 0 && i === start // This includes the LF of a CRLF.
      if (!blankLine) row.push(field)
      if (!blankLine && c !== delimiter) {
        rows.push(row)
        row = []
      }
      field = ''
      start = i + 1
    } else field += c
  }
  if (!truncated && (field || row.length > 0)) rows.push([...row, field])
  return rows
}

/** Parses the start of a table. The delimiter is the one that gives the first rows the most columns; spreadsheets in many countries use semicolons. */
export function parseCSV(text: string, maxRows: number, truncated: boolean): string[][] {
  const unquoted = text.replace(/"[^"]*"/g, 'x')
  const columns = (delimiter: string) => Math.min(...split(unquoted, delimiter, 10, truncated).map((row) => row.length))
  const [delimiter] = ['\t', ';', ','].sort((a, b) => columns(b) - columns(a) || 0)
  return split(text, columns(delimiter) > 1 ? delimiter : ',', maxRows, truncated)
}
