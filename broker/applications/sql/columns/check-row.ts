// Rejects a put that does not fit its table's declared columns, since each later scan of the table would fail.

import { LogloomError } from '../../../../wire/errors.ts'
import { sqlColumnsKey } from '../../../../wire/sql.ts'
import { entriesOf } from '../../../../wire/text/json-text.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import { keyCheckOf, memberOf } from '../session/conversions.ts'
import { type DeclaredColumn, declaredColumnsOf } from './declared-columns.ts'

type Table = Pick<TopicState, 'name' | 'config'>

/** Lasts as long as the topic, and saves parsing its list for each row. */
const parsed = new WeakMap<Table, { definition: string; columns: readonly DeclaredColumn[] }>()
const text = new TextDecoder()

/** A value that is no JSON object passes, because a scan reads it as nulls. @throws INVALID_RECORD */
export function checkRow(table: Table, key: Uint8Array, value: Uint8Array): void {
  const definition = table.config[sqlColumnsKey]
  if (definition === undefined) return
  if (parsed.get(table)?.definition !== definition)
    parsed.set(table, { definition, columns: declaredColumnsOf(definition) })
  const keyText = text.decode(key)
  const members = membersOf(text.decode(value))
  for (const { name, type, convert, isKey } of parsed.get(table)?.columns ?? []) {
    const json = isKey ? JSON.stringify(keyText) : memberOf(members, name).trim()
    const fits = isKey
      ? keyCheckOf(type, convert)?.(keyText) !== false
      : json === 'null' || convert(json) !== undefined
    if (fits) continue
    throw new LogloomError(
      'INVALID_RECORD',
      `column ${name} of ${table.name} is ${type}, ` +
        `but row ${JSON.stringify(keyText)} has the value ${json.slice(0, 100)}`,
      { topic: table.name, column: name },
      { hint: `correct the value, or change the table's columns in its setting ${sqlColumnsKey}` },
    )
  }
}

function membersOf(json: string): ReadonlyMap<string, string> {
  try {
    JSON.parse(json)
  } catch {
    return new Map()
  }
  return new Map(json.trimStart().startsWith('{') ? entriesOf(json.trim()) : [])
}
