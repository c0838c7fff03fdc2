// DuckDB 2.0 optimizes `contains(x, '')` to true, also if x is a list or a map, as in `'' IN tags`.

import type { SqlParameter } from '../../../../wire/sql.ts'
import {
  argumentsOf,
  cast,
  constant,
  functionCall,
  type Node,
  nodesOf,
  replace,
  valueOf,
} from './syntax/nodes.ts'

/** Makes each such empty string depend on x, so that it is no constant. */
export function hideEmptyNeedles(statement: Node, values: readonly SqlParameter[]): void {
  for (const call of [...nodesOf(statement)].filter(node => node['function_name'] === 'contains')) {
    const [haystack, needle] = argumentsOf(call)
    if (haystack === undefined || needle === undefined) continue
    if (valueOf(needle, values) === '')
      replace(needle, () =>
        functionCall('left', cast(structuredClone(haystack), 'VARCHAR'), constant(0)),
      )
  }
}
