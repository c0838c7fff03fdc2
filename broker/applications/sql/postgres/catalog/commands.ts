// The commands that only PostgreSQL has: SET, RESET, SHOW, DISCARD, DEALLOCATE, CLOSE and UNLISTEN. Also CREATE INDEX,
// which pandas sends for each data frame.

import type { SqlCell } from '../../../../../wire/sql.ts'
import { isReadOnlyIn } from '../../session/control.ts'
import { sqlError } from '../../session/errors.ts'
import { leadingWords, quoteName } from '../../session/lexer.ts'
import { type PostgresNode, parsePostgres } from '../../session/postgres-parser.ts'
import { fixedZone } from '../../session/time-zone.ts'
import type { ClientState, Command } from './client-state.ts'
import { parameterNamed, parameterNames, type Settings } from './settings.ts'

type Fields<Name extends string> = Extract<PostgresNode, Record<Name, unknown>>[Name]

const commandStart = /^((set|reset|show|discard|deallocate|close|unlisten) |create index$)/

/**
 * Has no effect by itself.
 * @param text one statement, as from `splitStatements`
 * @returns undefined if it is the session's, like `SET TRANSACTION` and DuckDB's `SHOW TABLES`
 */
export async function commandOf(
  text: string,
  state: ClientState,
  signal: AbortSignal,
): Promise<Command | undefined> {
  const [verb, second] = leadingWords(text, 2).map(({ word }) => word)
  if (!commandStart.test(`${verb} ${second}`)) return undefined
  const node = await parsePostgres(text)
  if (node instanceof Error) {
    if (verb === 'show') return undefined
    throw node
  }
  if ('VariableSetStmt' in node) {
    const { VariableSetStmt: fields } = node
    if (fields.name === 'TRANSACTION') return undefined
    return effect(verb === 'set' ? 'SET' : 'RESET', () => set(fields, state.settings))
  }
  if ('VariableShowStmt' in node) return show(node.VariableShowStmt.name ?? '', state)
  if ('DiscardStmt' in node) {
    const target = node.DiscardStmt.target?.replace('DISCARD_', '')
    return effect(`DISCARD ${target}`, () => target === 'ALL' && discardAll(state))
  }
  if ('DeallocateStmt' in node) {
    const { name } = node.DeallocateStmt
    if (name === undefined) return effect('DEALLOCATE ALL', () => state.statements.clear())
    return effect('DEALLOCATE', () => {
      if (!state.statements.delete(name))
        throw sqlError('invalidStatementName', `prepared statement "${name}" does not exist`)
    })
  }
  if ('ClosePortalStmt' in node) {
    if (node.ClosePortalStmt.portalname === undefined)
      return effect('CLOSE CURSOR ALL', () => state.closeCursors())
    throw sqlError('featureNotSupported', 'CLOSE of one cursor is not supported', 'use CLOSE ALL')
  }
  if ('IndexStmt' in node) return createIndex(node.IndexStmt, state, signal)
  // There is no LISTEN to undo.
  return 'UnlistenStmt' in node ? effect('UNLISTEN', () => {}) : undefined
}

function result(names: readonly string[], rows: () => SqlCell[][]): Command {
  const columns = names.map(name => ({ name, type: 'VARCHAR' }))
  return { tag: 'SHOW', columns, run: async () => rows() }
}

function effect(tag: string, perform: () => unknown): Command {
  const run = async (): Promise<SqlCell[][]> => {
    await perform()
    return []
  }
  return { tag, columns: undefined, run }
}

function set(fields: Fields<'VariableSetStmt'>, settings: Settings): void {
  const { kind, name = '', args = [], is_local } = fields
  if (kind === 'VAR_RESET_ALL') settings.resetAll()
  else if (name === 'SESSION CHARACTERISTICS') {
    const isReadOnly = isReadOnlyIn(args)
    if (isReadOnly !== undefined) settings.set('default_transaction_read_only', String(isReadOnly))
  } else if (kind !== 'VAR_SET_CURRENT') {
    const value = args.length === 0 ? undefined : args.map(valueOf).join(', ')
    settings.set(name, value, is_local === true)
  }
}

function valueOf(node: PostgresNode | undefined): string {
  // As in `SET TIME ZONE INTERVAL '+00:00'`.
  if (node !== undefined && 'TypeCast' in node) {
    const text = valueOf(node.TypeCast.arg)
    const [, sign, hours, minutes] = /^([+-]?)(\d\d?):(\d\d)$/.exec(text) ?? []
    return sign === undefined
      ? text
      : fixedZone(Number(`${sign}1`) * (60 * Number(hours) + Number(minutes)))
  }
  if (node === undefined || !('A_Const' in node))
    throw sqlError('syntaxError', 'SET takes only constants')
  const { sval, fval, ival } = node.A_Const
  return ival === undefined ? (sval?.sval ?? fval?.fval ?? '') : String(ival.ival ?? 0)
}

function show(name: string, { session, settings }: ClientState): Command | undefined {
  if (name === 'all')
    return result(['name', 'setting'], () => parameterNames.map(each => [each, settings.get(each)]))
  if (name === 'transaction_read_only')
    return result([name], () => [
      [(session.isReadOnly ?? settings.executeOptions.isReadOnly) ? 'on' : 'off'],
    ])
  const known = parameterNamed(name)
  return known === undefined ? undefined : result([known], () => [[settings.get(known)]])
}

function discardAll({ session, settings, statements }: ClientState): void {
  if (session.status !== 'idle')
    throw sqlError('activeTransaction', 'DISCARD ALL cannot run inside a transaction')
  settings.resetAll()
  statements.clear()
}

/** An index that is not unique changes no result, so it is enough to check its names. */
function createIndex(
  { relation, indexParams = [] }: Fields<'IndexStmt'>,
  { session }: ClientState,
  signal: AbortSignal,
): Command {
  const columns = indexParams.flatMap(each => ('IndexElem' in each && each.IndexElem.name) || [])
  const list = ['1', ...columns.map(quoteName)].join()
  const query = `select ${list} from ${quoteName(relation?.relname ?? '')}`
  return {
    ...effect('CREATE INDEX', () => session.describe(query, { signal })),
    warning: 'no index was created: there are no secondary indexes, so queries scan the rows',
  }
}
