// Classifies statements by their tokens. The session itself runs transaction control and DDL, because the engine keeps
// no state. Any other statement goes to the engine, which asks the plan what it really does.

import { mapSliced, runSliced, runUnsliced } from '../../../../wire/async/time-slice.ts'
import { sqlError } from './errors.ts'
import { chunkCounter, nameOf, splitSteps, type Token, tokenize } from './lexer.ts'

export interface Control {
  readonly command: 'BEGIN' | 'SET' | 'COMMIT' | 'ROLLBACK' | 'SAVEPOINT' | 'RELEASE'
  readonly isReadOnly?: boolean | undefined
  readonly savepoint?: string | undefined
}

export type ClassifiedStatement = { readonly text: string } & (
  | { readonly kind: 'control'; readonly control: Control }
  | { readonly kind: 'create' | 'drop' | 'write' | 'read' }
)

/** A token with its number of enclosing brackets. `keyword` is a word in lower case, or a symbol. */
export interface NestedToken extends Token {
  readonly depth: number
  readonly keyword: string
}

const writeVerbs = /^(insert|update|delete|merge|truncate)$/
const level = 'isolation level (?:serializable|repeatable read|read (?:un)?committed)'
const modes = `(?: (?:${level}|read (?:only|write)|(?:not )?deferrable|,))*`
const noise = '(?: work| transaction)?'
const controls: readonly (readonly [Control['command'], RegExp])[] = [
  ['BEGIN', new RegExp(`^(?:begin${noise}|start transaction)${modes}$`)],
  ['SET', new RegExp(`^set transaction${modes}$`)],
  ['COMMIT', new RegExp(`^(?:commit|end)${noise}(?: and no chain)?$`)],
  [
    'ROLLBACK',
    new RegExp(`^(?:rollback|abort)${noise}(?: and no chain| to (?:savepoint )?(.+))?$`),
  ],
  ['SAVEPOINT', /^savepoint (.+)$/],
  ['RELEASE', /^release (?:savepoint )?(.+)$/],
]
const controlStart = /^(begin|start|set transaction|commit|end|rollback|abort|savepoint|release) /
const controlTokensMax = 32

/** @throws SQL_ERROR for transaction control that is not supported */
export const classify = (text: string): ClassifiedStatement => runUnsliced(classifySteps(text))

/** Classifies the statements of a text, or those already split, in time slices. @throws like {@link classify} */
export async function classifyAll(
  text: string | readonly string[],
): Promise<ClassifiedStatement[]> {
  const texts =
    typeof text === 'string' ? (await runSliced(splitSteps(text))).map(each => each.text) : text
  return mapSliced(texts, each => runSliced(classifySteps(each)))
}

function* classifySteps(text: string): Generator<void, ClassifiedStatement> {
  const words: string[] = []
  for (const token of nestedTokens(text))
    if (words.push(token.keyword || nameOf(token)) === controlTokensMax) break
  const start = `${words[0]} ${words[1]} `
  if (controlStart.test(start))
    return { text, kind: 'control', control: controlOf(words.join(' ')) }
  if (start === 'create table ') return { text, kind: 'create' }
  if (start === 'drop table ') return { text, kind: 'drop' }
  return { text, kind: (yield* findWriteVerb(nestedTokens(text))) === undefined ? 'read' : 'write' }
}

/** Every isolation level is accepted, since the SQL standard allows a stricter one than was asked for. */
function controlOf(words: string): Control {
  for (const [command, pattern] of controls) {
    const match = pattern.exec(words)
    if (match === null) continue
    const access = words.match(/ read (only|write)/g)?.at(-1)
    return { command, savepoint: match[1], isReadOnly: access?.endsWith('only') }
  }
  throw sqlError('featureNotSupported', `${words.slice(0, 100).toUpperCase()} is not supported`)
}

export function endsTransaction(statement: ClassifiedStatement): boolean {
  if (statement.kind !== 'control') return false
  const { command, savepoint } = statement.control
  return command === 'COMMIT' || (command === 'ROLLBACK' && savepoint === undefined)
}

/** The `INSERT`, `UPDATE` or other verb of a statement that writes: its first token, or the first after its CTEs. */
export function* findWriteVerb(
  tokens: Iterable<NestedToken>,
): Generator<void, NestedToken | undefined> {
  let previous: string | undefined
  const endsChunk = chunkCounter()
  for (const token of tokens) {
    if (endsChunk(token)) yield
    const { keyword, depth } = token
    if (depth > 0) continue
    if ((previous ?? ')') === ')' && writeVerbs.test(keyword)) return token
    if (keyword === 'select' || keyword === 'from') break
    if (previous === undefined && keyword !== 'with') break
    previous = keyword
  }
  return undefined
}

/** A bracket has the depth of what surrounds it. */
export function* nestedTokens(text: string): Generator<NestedToken> {
  let depth = 0
  for (const token of tokenize(text)) {
    const keyword = token.kind === 'word' || token.kind === 'symbol' ? token.text.toLowerCase() : ''
    if (keyword === ')' || keyword === ']' || keyword === '}') depth--
    // Spreading the token would be several times slower.
    yield { kind: token.kind, text: token.text, start: token.start, depth, keyword }
    if (keyword === '(' || keyword === '[' || keyword === '{') depth++
  }
}
