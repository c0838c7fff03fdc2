// What the tracker (tracker.ts) asks of an analysis. The tracker decides which columns each clause sees; the analysis
// visits the expressions, and decides what it knows about each column `C`. It may rewrite the nodes that it is given.

import type { TypedRelation } from '../relations.ts'
import type { Node } from '../syntax/nodes.ts'
import type { Named } from './columns.ts'
import type { JoinKey } from './joins.ts'
import type { Scope, Sources } from './scope.ts'

/** A write itself, its `ON CONFLICT` clause, or an action of a `MERGE`. */
export interface WriteClause<C> {
  readonly node: Node
  /** Its `SET` clause. */
  readonly update: Node | undefined
  readonly scope: Scope<C>
}

export interface Write<C> {
  readonly node: Node
  /** That of the statement, with its CTEs. */
  readonly outer: Scope<C>
  /** Empty for an `INSERT` without `ON CONFLICT`. */
  readonly target: Sources<C>
  /** The columns of an `INSERT`'s query, or of a `MERGE`'s source. */
  readonly inputs: readonly C[]
  readonly clauses: readonly WriteClause<C>[]
}

/** Each method that returns columns returns those of the construct that it is named after. */
export interface Analysis<C extends Named> {
  relation(relation: TypedRelation): readonly C[]
  /** For columns that cannot be told apart. `names` are those of the first ones, as in `t(a, b)`. */
  unknown(inputs: readonly C[], names: readonly string[]): readonly C[]
  valuesList(
    rows: readonly (readonly Node[])[],
    names: readonly string[],
    scope: Scope<C>,
  ): readonly C[]
  /** @param names those of its columns, if they are known */
  tableFunction(call: Node, names: readonly string[] | undefined, scope: Scope<C>): readonly C[]
  /** For `DESCRIBE` and `SUMMARIZE` of a query. */
  describe(table: Node, visitQuery: () => readonly C[]): void
  /** For `PIVOT` and `UNPIVOT`. The scope is that of its source (pivots.ts). */
  pivot(pivot: Node, scope: Scope<C>): readonly C[]
  /** For a column of any of these, once it belongs to a table of a `FROM` clause. */
  tableColumn?(column: C): C
  /** Called before the sides are visited. */
  enterJoin?(join: Node): void
  /**
   * For any join or `MERGE`, before its condition is visited.
   * @returns for each key, the column that replaces its two; undefined if an unknown column stands for it
   */
  joinKeys(
    join: Node,
    keys: readonly JoinKey<C>[],
    left: Sources<C>,
    right: Sources<C>,
  ): readonly (C | undefined)[]
  /** For an item of a select list. */
  item(item: Node, scope: Scope<C>): readonly C[]
  /** For `ON`, `WHERE`, `HAVING` and `QUALIFY`. */
  condition(condition: Node, scope: Scope<C>): void
  /** For each `SELECT`, even without keys. @param columns those of its result */
  groupBy(query: Node, keys: readonly Node[], columns: readonly C[], scope: Scope<C>): void
  /** For the `DISTINCT`, `ORDER BY` and `LIMIT` of a `SELECT`. */
  modifiers(query: Node, columns: readonly C[], scope: Scope<C>): void
  setOperation(
    query: Node,
    operands: readonly { readonly node: Node; readonly columns: readonly C[] }[],
    scope: Scope<C>,
  ): readonly C[]
  /** @param visitStep visits the second operand, or a copy of it, in which the CTE has the given columns */
  recursiveCte(
    query: Node,
    anchor: readonly C[],
    visitStep: (step: Node, columns: readonly C[]) => readonly C[],
  ): readonly C[]
  write(write: Write<C>): void
}
