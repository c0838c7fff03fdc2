// SET, RESET, SHOW, DISCARD and DEALLOCATE.

import type { SqlCell } from '../../../../../wire/sql.ts'
import { sqlError } from '../../session/errors.ts'
import type { ClientState, Interception } from './client-state.ts'
import { parameterNamed, parameterNames } from './settings.ts'
import { type Block, literalOf, type Node, splitAt } from './token-tree.ts'

/** The parameters that have a syntax of their own. */
const aliases = new Map([
  ['time zone', 'TimeZone'],
  ['names', 'client_encoding'],
  ['schema', 'search_path'],
  ['transaction isolation level', 'transaction_isolation'],
])

export function commandOf(nodes: Block, state: ClientState): Interception | undefined {
  const [verb, ...rest] = nodes
  const { settings, statements } = state
  const target = rest.map(unquoted).join(' ')
  const name = aliases.get(target) ?? target
  const resetAll = (): void => {
    for (const each of parameterNames) settings.set(each, undefined)
  }
  switch (verb?.key ?? '') {
    case 'set':
      // SET TRANSACTION is the session's.
      return rest[0]?.key === 'transaction' ? undefined : effect('SET', () => set(rest, state))
    case 'reset':
      return effect('RESET', name === 'all' ? resetAll : () => settings.set(name, undefined))
    case 'show': {
      if (name === 'all')
        return result('SHOW', ['name', 'setting'], () =>
          parameterNames.map(each => [each, settings.get(each)]),
        )
      if (name === 'transaction_read_only') {
        const isReadOnly = state.session.isReadOnly ?? settings.executeOptions.isReadOnly
        return result('SHOW', [name], () => [[isReadOnly ? 'on' : 'off']])
      }
      const known = parameterNamed(name)
      // SHOW TABLES and SHOW NAME are DuckDB's.
      return known === undefined
        ? undefined
        : result('SHOW', [known], () => [[settings.get(known)]])
    }
    case 'discard':
      if (/^(plans|sequences|temp|temporary)$/.test(target))
        return effect(`DISCARD ${target.toUpperCase()}`, () => {})
      if (target !== 'all') return undefined
      return effect('DISCARD ALL', () => {
        if (state.session.status !== 'idle')
          throw sqlError('activeTransaction', 'DISCARD ALL cannot run inside a transaction')
        resetAll()
        statements.clear()
      })
    case 'deallocate': {
      const last = rest.at(-1)
      if (last === undefined) return undefined
      if (last.key === 'all') return effect('DEALLOCATE ALL', () => statements.clear())
      return effect('DEALLOCATE', () => {
        if (!statements.delete(unquoted(last)))
          throw sqlError('invalidStatementName', `prepared statement ${last.text} does not exist`)
      })
    }
    default:
      return undefined
  }
}

export function result(
  command: string,
  names: readonly string[],
  run: () => SqlCell[][],
): Interception {
  return { type: 'handled', command, columns: names.map(name => ({ name, type: 'VARCHAR' })), run }
}

function effect(command: string, perform: () => void): Interception {
  const run = (): SqlCell[][] => {
    perform()
    return []
  }
  return { type: 'handled', command, columns: undefined, run }
}

function set(nodes: Block, { settings }: ClientState): void {
  const scope = /^(session|local)$/.test(nodes[0]?.key ?? '') ? nodes[0]?.key : undefined
  const rest = nodes.slice(scope === undefined ? 0 : 1)
  const phrase = rest.map(unquoted).join(' ')
  if (phrase.startsWith('characteristics as transaction ')) {
    const access = phrase.match(/ read (only|write)/g)?.at(-1)
    if (access) settings.set('default_transaction_read_only', String(access.endsWith('only')))
    return
  }
  const [, alias = ''] = /^(time zone|names|schema) /.exec(phrase) ?? []
  const name =
    aliases.get(alias) ?? (/^\S+ (to|=) /.test(phrase) ? phrase.split(' ')[0] : undefined)
  if (name === undefined) throw sqlError('syntaxError', 'expected SET name TO value')
  const list = rest.slice(/^(names|schema)$/.test(alias) ? 1 : 2)
  const isReset = list.length === 1 && /^(default|local)$/.test(list[0]?.key ?? '')
  const value = splitAt(list, ',').map(item => item.map(literalOf).join(''))
  settings.set(name, isReset ? undefined : value.join(', '), scope === 'local')
}

const unquoted = (node: Node): string => (node.kind === 'word' ? node.key : literalOf(node))
