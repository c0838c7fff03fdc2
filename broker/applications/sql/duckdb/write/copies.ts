// Warns of what a copy from a topic loses, because `*` does not show it: tombstones and headers.

import { pluralize } from '../../../../../wire/text/plural.ts'
import { quoteName } from '../../session/lexer.ts'
import type { Relation } from '../../session/messages.ts'
import { topicsWithHeaders } from '../record-cursor.ts'
import type { TypedRelation } from '../relations.ts'
import { type Node, nodesOf } from '../syntax/nodes.ts'
import { warnOnce } from './warnings.ts'

/**
 * @param source the query of an `INSERT`, or the source of a `MERGE`, and its CTEs
 * @param topics those that the statement has read
 * @param emptyRows the number of new rows whose fields are all null
 */
export function warnOfLostParts(
  source: unknown,
  topics: readonly Relation[],
  target: TypedRelation,
  emptyRows: number,
): void {
  const has = (column: string): boolean => target.columns.some(({ name }) => name === column)
  if (emptyRows > 0 && topics.length > 0)
    warnOnce(
      'tombstones',
      `${pluralize(emptyRows, 'row')} without fields became JSON objects in ${quoteName(target.name)}, also where ` +
        `${topics.map(({ name }) => quoteName(name)).join(' or ')} has a tombstone; copy only _key and _value to ` +
        'keep tombstones, or leave them out with WHERE _value IS NOT NULL',
    )
  if (target.isTable || has('_headers')) return
  const starred = [...nodesOf(source)]
    .filter(({ select_list }) => (select_list as Node[] | undefined)?.some(e => e.class === 'STAR'))
    .map(({ from_table }) => String((from_table as Node)['table_name']).toLowerCase())
  for (const { name } of topics)
    if (topicsWithHeaders.has(name) && starred.includes(name.toLowerCase()))
      warnOnce(
        `headers ${name}`,
        `the headers of ${quoteName(name)} were not copied; select _headers too, and insert BY NAME`,
      )
}
