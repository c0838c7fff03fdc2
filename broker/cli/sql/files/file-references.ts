// Finds the files that a statement names as tables, as in `FROM 'orders.csv'`.

import { nameOf, type Token, tokenize } from '../../../applications/sql/session/lexer.ts'

export interface FileReference {
  readonly path: string
  /** Its range in the statement. */
  readonly from: number
  readonly to: number
  /** Whether an alias may follow, and none does. */
  readonly needsAlias: boolean
}

const keywords = (list: string): RegExp => new RegExp(`^(${list.replaceAll(' ', '|')})$`, 'i')
const clauses =
  'select where group having window qualify order limit offset fetch union intersect except returning set'
const endsFromClause = keywords(clauses)
const joins = 'join inner left right full cross natural asof positional semi anti on using'
const followsTable = keywords(`${clauses} ${joins} tablesample pivot unpivot with`)
const takesTableWithoutAlias = keywords('describe desc summarize pivot unpivot')
/** Their FROM does not begin a FROM clause. */
const functionsWithFrom = keywords('extract trim substring overlay')

/** DuckDB also takes a quoted or dotted name for a file, if there is no such table. */
export function fileReferencesIn(text: string): FileReference[] {
  const tokens = [...tokenize(text)]
  const textAt = (i: number): string => tokens[i]?.text.toLowerCase() ?? ''
  const references: FileReference[] = []
  const outer: string[] = []
  let context = 'other'
  let isTable = false
  for (const [i, token] of tokens.entries()) {
    const word = textAt(i)
    const isBare: boolean = takesTableWithoutAlias.test(textAt(i - 1))
    if ((isTable || isBare) && token.kind !== 'symbol') {
      let last = i
      while (textAt(last + 1) === '.' && tokens[last + 2]?.kind === 'word') last += 2
      const [end, next] = [tokens[last] as Token, tokens[last + 1]]
      const hasAlias = next !== undefined && next.kind !== 'symbol' && !followsTable.test(next.text)
      references.push({
        path: tokens
          .slice(i, last + 1)
          .map(valueOf)
          .join(''),
        from: token.start,
        to: end.start + end.text.length,
        needsAlias: !isBare && !hasAlias,
      })
    }
    if (/^[([{]$/.test(word)) {
      outer.push(context)
      context = functionsWithFrom.test(textAt(i - 1)) ? 'function' : isTable ? 'from' : 'other'
    } else if (/^[)\]}]$/.test(word)) context = outer.pop() ?? 'other'
    else if (endsFromClause.test(word) || word === 'values') context = 'other'
    const isFrom =
      word === 'from' &&
      context !== 'function' &&
      !/^(is|not) distinct$/.test(`${textAt(i - 2)} ${textAt(i - 1)}`)
    isTable = isFrom || /^(join|using)$/.test(word) || (context === 'from' && /^[,(]$/.test(word))
    if (isFrom) context = 'from'
  }
  return references.filter(({ path }) => path.includes('.'))
}

const valueOf = (token: Token): string =>
  token.text.startsWith("'") ? token.text.slice(1, -1).replaceAll("''", "'") : nameOf(token)
