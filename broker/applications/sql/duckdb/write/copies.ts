// Warns of what a copy from a topic loses, because `*` does not show it: its headers.

import { quoteName } from '../../session/lexer.ts'
import type { Relation } from '../../session/messages.ts'
import { topicsWithHeaders } from '../record-cursor.ts'
import type { TypedRelation } from '../relations.ts'
import { type Node, nodesOf } from '../syntax/nodes.ts'
import { warnOnce } from './warnings.ts'

/**
 * @param source the query of an `INSERT`, or the source of a `MERGE`, and its CTEs
 * @param topics those that the statement has read
 */
export function warnOfLostHeaders(
  source: unknown,
  topics: readonly Relation[],
  target: TypedRelation,
): void {
  const has = (column: string): boolean => target.columns.some(({ name }) => name === column)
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
