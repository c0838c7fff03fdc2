// DuckDB has no tree for a statement with a `PIVOT` whose columns depend on the data. In a write, such a query is
// replaced by the name of a table while the rest is rewritten.

import { tokenize } from '../../session/lexer.ts'
import { errorTypeOf } from '../syntax/tree.ts'

/** @returns the statement without them, and a function that puts them back into the text of its tree */
export async function withoutPivots(
  statement: string,
): Promise<{ text: string; restore: (rendered: string) => string }> {
  const tokens = [...tokenize(statement)]
  const wordAt = (i: number): string => tokens[i]?.text.toLowerCase() ?? ''
  const pivots: string[] = []
  let [text, copied] = ['', 0]
  for (const [i, { start }] of tokens.entries()) {
    if (start < copied || !/^pivot(_wider)?$/.test(wordAt(i))) continue
    let end = i
    for (let depth = 0; end < tokens.length; end++) {
      const word = wordAt(end)
      depth += word === '(' ? 1 : word === ')' ? -1 : 0
      const isTail = word === 'returning' || (word === 'on' && wordAt(end + 1) === 'conflict')
      if (depth < 0 || (depth === 0 && isTail)) break
    }
    const pivot = statement.slice(start, tokens[end]?.start)
    if ((await errorTypeOf(pivot)) !== 'not implemented') continue
    text += `${statement.slice(copied, start)}from "logloom pivot ${pivots.push(pivot) - 1}" `
    copied = start + pivot.length
  }
  return {
    text: text + statement.slice(copied),
    restore: rendered =>
      rendered.replace(/"logloom pivot (\d+)"/g, (_, n) => `(${pivots[Number(n)]}\n)`),
  }
}
