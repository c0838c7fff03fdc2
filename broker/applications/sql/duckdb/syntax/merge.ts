// DuckDB serializes no MERGE, not even in a `WITH` clause. So each of its clauses is parsed as part of a statement that
// it does serialize, and the results are assembled into the node that it can turn back into text.

import { type Token, tokenize } from '../../session/lexer.ts'
import { type Node } from './nodes.ts'

/** A statement that is `prefix`, the text `[from, to)` of the MERGE, and `suffix`. */
export interface Clause {
  readonly prefix: string
  readonly from: number
  readonly to: number
  readonly suffix: string
  /** Receives the tree of that statement. */
  readonly store: (parsed: Node) => void
}

/**
 * Splits a statement that DuckDB has accepted.
 * @returns undefined unless it is a MERGE. Its node is complete once all clauses are stored.
 */
export function splitMerge(text: string): { merge: Node; clauses: Clause[] } | undefined {
  const tokens = outerTokens(text)
  const words = tokens.map((token, i) =>
    tokens[i - 1]?.text === '.' || /^as$/i.test(tokens[i - 1]?.text ?? '')
      ? ''
      : token.text.toLowerCase(),
  )
  const find = (word: string, from: number): number =>
    words.includes(word, from) ? words.indexOf(word, from) : words.length
  const verbAt = words.findIndex((word, i) => word === 'merge' && words[i + 1] === 'into')
  if (verbAt !== 0 && (verbAt < 0 || words[0] !== 'with')) return undefined

  const clauses: Clause[] = []
  const offset = (i: number): number => tokens[i]?.start ?? text.length
  const add = (form: string, from: number, to: number, store: Clause['store']): void => {
    const [prefix = '', suffix = ''] = form.split('…')
    clauses.push({ prefix, from: offset(from), to: offset(to), suffix, store })
  }
  const actions: { key: string; value: Node[] }[] = []
  const merge: Node = { type: 'MERGE_QUERY_NODE', actions, returning_list: [] }
  const usingAt = find('using', verbAt)
  const whenAt = find('when', usingAt)
  const joinAt = words.findLastIndex((word, i) => i < whenAt && /^(on|using)$/.test(word))
  const returningAt = find('returning', whenAt)
  add('… select 1', 0, verbAt, ({ cte_map }) => Object.assign(merge, { cte_map }))
  add('delete from …', verbAt + 2, usingAt, ({ table }) => Object.assign(merge, { target: table }))
  add('from …', usingAt + 1, joinAt, node => Object.assign(merge, { source: node['from_table'] }))
  add('from a join b …', joinAt, whenAt, node => {
    const { condition, using_columns } = node['from_table'] as Node
    Object.assign(merge, { join_condition: condition, using_columns })
  })

  for (let at = whenAt; at < returningAt; at = find('when', at + 1)) {
    const thenAt = find('then', at)
    const andAt = Math.min(find('and', at), thenAt)
    const end = Math.min(find('when', thenAt), returningAt)
    const verb = words[thenAt + 1] as string
    const rest = words.slice(thenAt + 2, end).join(' ')
    const action: Node = {
      action_type: verb === 'do' ? 'MERGE_DO_NOTHING' : `MERGE_${verb.toUpperCase()}`,
      insert_columns: [],
      expressions: [],
      column_order: rest.startsWith('by name') ? 'INSERT_BY_NAME' : 'INSERT_BY_POSITION',
      default_values: rest === 'default values',
    }
    const unmatched = words.slice(at, andAt).includes('source') ? 'SOURCE' : 'TARGET'
    const key = words[at + 1] === 'not' ? `WHEN_NOT_MATCHED_BY_${unmatched}` : 'WHEN_MATCHED'
    const group = actions.find(each => each.key === key)
    if (group === undefined) actions.push({ key, value: [action] })
    else group.value.push(action)
    if (andAt < thenAt)
      add('from a where …', andAt + 1, thenAt, node => (action['condition'] = node['where_clause']))
    if (verb === 'error' && end > thenAt + 2)
      add('select …', thenAt + 2, end, node => (action['expressions'] = node['select_list']))
    else if (verb === 'update' && rest.startsWith('set') && rest !== 'set *')
      add('update a …', thenAt + 2, end, node => (action['update_info'] = node['set_info']))
    else if (verb === 'insert' && /^(\(|values)/.test(rest))
      add('insert into a …', thenAt + 2, end, ({ columns, select_statement }) => {
        const { values } = ((select_statement as Node)['node'] as Node)['from_table'] as Node
        Object.assign(action, { insert_columns: columns, expressions: (values as Node[][])[0] })
      })
  }
  add('delete from a …', returningAt, words.length, ({ returning_list }) =>
    Object.assign(merge, { returning_list }),
  )
  return { merge, clauses }
}

/** The tokens outside brackets and `CASE`, with those that open them. */
function outerTokens(text: string): Token[] {
  const outer: Token[] = []
  const closers: string[] = []
  let previous = ''
  for (const token of tokenize(text)) {
    const word = token.text.toLowerCase()
    const isName = token.kind === 'word' && (previous === '.' || previous === 'as')
    previous = word
    if (closers.length === 0) outer.push(token)
    if (isName) continue
    if (word === closers.at(-1)) closers.pop()
    else if (word === 'case' && (closers.at(-1) ?? 'end') === 'end') closers.push('end')
    else if (/^[([{]$/.test(word)) closers.push(')]}'.charAt('([{'.indexOf(word)))
  }
  return outer
}
