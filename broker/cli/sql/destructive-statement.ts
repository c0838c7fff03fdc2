// Finds the statements that the prompt asks about: DROP TABLE, TRUNCATE, and UPDATE or DELETE without WHERE.

import { pluralize } from '../../../wire/text/plural.ts'
import { type Preview, type PreviewSource, query } from '../../../wire/text/previews/preview.ts'
import { previewDeletions } from '../../../wire/text/previews/topic-previews.ts'
import { nameOf, type Token, tokenize } from '../../applications/sql/session/lexer.ts'

export interface DestructiveStatement {
  readonly verb: 'drop' | 'delete' | 'update'
  readonly names: readonly string[]
}

const mainVerb = /^(select|from|insert|merge|update|delete|truncate)$/
/** The words between the verb and the first name. */
const prefixes: Readonly<Record<string, RegExp>> = {
  drop: /^table (if exists )?/,
  truncate: /^(table )?(only )?/,
  delete: /^from (only )?/,
  update: /^(only )?/,
}

export function findDestructive(text: string): DestructiveStatement | undefined {
  const tokens = outsideParentheses(text)
  const words = tokens.map(({ kind, text }) => (kind === 'word' ? text.toLowerCase() : '?'))
  const at = words[0] === 'with' ? words.findIndex(word => mainVerb.test(word)) : 0
  const verb = words[at] ?? ''
  if (!Object.hasOwn(prefixes, verb) || words.includes('where')) return undefined
  const prefix = prefixes[verb]?.exec(`${words.slice(at + 1, at + 5).join(' ')} `)?.[0]
  if (prefix === undefined) return undefined
  const names = leadingNames(tokens.slice(at + prefix.split(' ').length))
  return { verb: verb === 'drop' || verb === 'update' ? verb : 'delete', names }
}

/** Empty if the statement names nothing that it could change: it then reports its own error. @throws TOPIC_PROTECTED */
export async function previewStatement(
  source: PreviewSource,
  { verb, names }: DestructiveStatement,
): Promise<readonly Preview[]> {
  const all = (await query(source, 'listTopics')).topics.map(({ topic }) => topic)
  const existing = names.flatMap(name =>
    all.includes(name) ? name : all.filter(topic => topic.toLowerCase() === name.toLowerCase()),
  )
  if (verb === 'drop') return previewDeletions(source, existing)
  const { tables } = await query(source, 'listTables')
  return tables
    .filter(({ table, rows }) => rows > 0 && existing.includes(table))
    .map(({ table, rows }) => ({
      fields: { table, rows },
      effects: [`This ${verb}s every row of table ${table}: ${pluralize(rows, 'row')}.`],
      recovery: 'event',
    }))
}

function outsideParentheses(text: string): readonly Token[] {
  let depth = 0
  return [...tokenize(text)].filter(token => {
    if (token.text === '(') depth++
    const isOutside = depth === 0
    if (token.text === ')') depth--
    return isOutside
  })
}

/** Reads `a, schema.b`, and drops the qualifiers. */
function leadingNames(tokens: readonly Token[]): readonly string[] {
  const names: string[] = []
  for (let i = 0; i < tokens.length; i += 2) {
    const next = tokens[i + 1]?.text
    if (next !== '.') names.push(nameOf(tokens[i] as Token))
    if (next !== '.' && next !== ',') break
  }
  return names
}
