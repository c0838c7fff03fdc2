// Classifies statements by their first keywords. The session itself runs transaction control and DDL, because the
// engine keeps no state. Any other statement goes to the engine, which asks the plan what it really does.

import { mapSliced, runSliced, runUnsliced } from '../../../../wire/async/time-slice.ts'
import { type Control, parseControl } from './control.ts'
import type { Engine } from './engine-process.ts'
import { chunkCounter, leadingWords, splitSteps, tokenize } from './lexer.ts'
import type { ExecutionResult, ParentCalls, ParsedStatement } from './messages.ts'

type Kind = 'control' | ParsedStatement['kind']

export type ClassifiedStatement = { readonly text: string } & (
  | { readonly kind: 'control'; readonly control: Control }
  | { readonly kind: ParsedStatement['kind'] }
)

export type Statement = { readonly text: string } & (
  | { readonly kind: 'control'; readonly control: Control }
  | ParsedStatement
)

const writeVerb = /^(insert|update|delete|merge|truncate)$/i
const controlStart = /^(begin|start|set transaction|commit|end|rollback|abort|savepoint|release) /

/** Only {@link parseAll} can be sure that a statement which starts with `WITH` is a `write`. */
export const classify = (text: string): { kind: Kind } => ({ kind: runUnsliced(kindSteps(text)) })

function* kindSteps(text: string): Generator<void, Kind> {
  const [first = '', second = ''] = leadingWords(text, 2).map(({ word }) => word)
  if (controlStart.test(`${first} ${second} `)) return 'control'
  if ((first === 'create' || first === 'drop') && second === 'table') return first
  if (first !== 'with') return writeVerb.test(first) ? 'write' : 'read'
  const endsChunk = chunkCounter()
  let previous = ''
  for (const token of tokenize(text)) {
    if (endsChunk(token)) yield
    if (previous === ')' && writeVerb.test(token.text)) return 'write'
    previous = token.text
  }
  return 'read'
}

/**
 * Classifies the statements of a text, or those already split, in time slices.
 * @throws SQL_ERROR for transaction control that is invalid or not supported
 */
export async function classifyAll(
  text: string | readonly string[],
): Promise<ClassifiedStatement[]> {
  const texts =
    typeof text === 'string' ? (await runSliced(splitSteps(text))).map(each => each.text) : text
  return mapSliced(texts, async (each): Promise<ClassifiedStatement> => {
    const kind = await runSliced(kindSteps(each))
    if (kind !== 'control') return { text: each, kind }
    return { text: each, kind, control: await parseControl(each) }
  })
}

/**
 * Parses the statements before any of them runs. The first one reports its own syntax errors early enough, so the
 * engine is asked about it only if its first keyword does not say enough.
 * @throws SQL_ERROR
 */
export async function parseAll(
  query: string,
  engine: Engine,
  signal: AbortSignal | undefined,
  isPostgres: boolean,
): Promise<Statement[]> {
  const statements = await classifyAll(query)
  const asked = statements.filter(
    ({ kind, text }, i) =>
      kind !== 'control' && (i > 0 || (kind !== 'read' && /^(with|create|drop)/i.test(text))),
  )
  const parsed = await parseInEngine(asked, engine, signal, isPostgres)
  const byStatement = new Map(asked.map((each, i) => [each, { ...each, ...parsed[i] }]))
  return statements.map(each => (byStatement.get(each) ?? each) as Statement)
}

export async function parseInEngine(
  statements: readonly ClassifiedStatement[],
  engine: Engine,
  signal: AbortSignal | undefined,
  isPostgres: boolean,
): Promise<readonly ParsedStatement[]> {
  if (statements.length === 0) return []
  const execution = { type: 'parse', text: '', values: [], relations: [], isBulk: false } as const
  // It makes no calls and has no rows.
  const { value } = await engine
    .run({ ...execution, statements, isPostgres }, {} as ParentCalls, signal)
    .next()
  return (value as ExecutionResult).statements ?? []
}

export function endsTransaction(statement: ClassifiedStatement | undefined): boolean {
  if (statement?.kind !== 'control') return false
  const { command, savepoint } = statement.control
  return command === 'COMMIT' || (command === 'ROLLBACK' && savepoint === undefined)
}
