// Finds the parts of an INSERT, UPDATE, DELETE or MERGE in DuckDB's tree, so that it can run against a copy of its
// target. The parts are nodes of that tree, so replacing one changes the statement.

import { classify } from '../../session/statement.ts'
import { constant, isWrite, type Node, nodesOf } from '../syntax/nodes.ts'
import { parse, render } from '../syntax/tree.ts'
import { withoutPivots } from './pivots.ts'

export interface Write {
  readonly tree: Node
  /** Whether it has a `RETURNING` clause. */
  readonly hasRows: boolean
  /** As in a command tag. */
  readonly command: string
  /** As it is spelled. */
  readonly target: string
  /** The name by which its expressions refer to the target, in lower case. */
  readonly alias: string
  /** Whether an `INSERT` handles existing keys. */
  readonly isUpsert: boolean
  /** Whether it does so by updating their rows. */
  readonly updatesOnConflict: boolean
  /** Whether it sets all columns that it inserts, as `OR REPLACE` does. */
  readonly isReplace: boolean
  /** The rows of an `INSERT` whose source is only a `VALUES` list. */
  readonly rows: readonly (readonly Node[])[] | undefined
  /** The source of any other `INSERT`, without the statement's CTEs. */
  readonly query: Node | undefined
  /** The text of `tree`, or of a query made of its parts. */
  render(node: Node): Promise<string>
}

/** The expressions that are assigned together, by lower-case column name. */
export type SetList = ReadonlyMap<string, Node>

/** Undefined unless the statement is a write. It must be valid. */
export async function parseWrite(text: string): Promise<Write | undefined> {
  if (classify(text).kind !== 'write') return undefined
  const whole = await parse(text)
  const parts = whole === undefined ? await withoutPivots(text) : undefined
  const tree = parts === undefined ? whole : await parse(parts.text)
  if (tree === undefined || !isWrite(tree)) return undefined
  const hasRows = (tree['returning_list'] as Node[]).length > 0
  // DuckDB reports no row count for a statement with such a PIVOT.
  if (parts !== undefined && !hasRows) tree['returning_list'] = [constant(1)]
  const command = (tree.type as string).split('_')[0] as string
  const table = (command === 'INSERT' ? tree['table_ref'] : targetOf(tree)) as Node | undefined
  const target = (table?.['table_name'] ?? tree['table']) as string
  const action = (tree['on_conflict_info'] as Node | undefined)?.['action_type']
  const source = (tree['select_statement'] as Node | undefined)?.['node'] as Node | undefined
  const rows = source && rowsOf(source)
  return {
    tree,
    hasRows,
    command,
    target,
    alias: (table?.alias || target).toLowerCase(),
    isUpsert: action !== undefined,
    updatesOnConflict: action === 'REPLACE' || action === 'UPDATE',
    isReplace: action === 'REPLACE',
    rows,
    query: rows === undefined ? source : undefined,
    render: async node => (parts?.restore ?? String)(await render(node)),
  }
}

const targetOf = (tree: Node): Node => (tree['target'] ?? tree['table']) as Node

/** DuckDB casts each value of such a list to its column, instead of giving the values of a column one type first. */
export function rowsOf(select: Node): Node[][] | undefined {
  const { select_list, from_table, modifiers, cte_map, ...clauses } = select
  const [star, second] = (select_list ?? []) as Node[]
  const isEmpty = (node: Node): boolean =>
    Object.values(node).every(value => typeof value !== 'object' || isEmpty(value as Node))
  const isPlain =
    star?.class === 'STAR' &&
    second === undefined &&
    isEmpty(star) &&
    [...nodesOf([modifiers, clauses])].every(node => node === clauses) &&
    [...nodesOf(cte_map)].length <= 1
  return isPlain ? ((from_table as Node)['values'] as Node[][] | undefined) : undefined
}

/** Makes the statement write the table of the same name in another schema. */
export function setSchema({ tree, command, target }: Write, schema: string): void {
  const qualified_name = { path: [schema, target] }
  if (command === 'INSERT') Object.assign(tree, { catalog: '', schema, qualified_name })
  const table = command === 'INSERT' ? tree['table_ref'] : targetOf(tree)
  Object.assign(table ?? {}, { catalog_name: '', schema_name: schema, qualified_name })
}

export function actionsOf({ tree }: Write): Node[] {
  return ((tree['actions'] ?? []) as { value: Node[] }[]).flatMap(({ value }) => value)
}

export function setListOf(columns: unknown, expressions: unknown): SetList {
  return new Map(
    (columns as string[]).map((name, i) => [
      name.toLowerCase(),
      (expressions as Node[])[i] as Node,
    ]),
  )
}

/** The `SET` lists of an `UPDATE`, an upsert or a `MERGE`. */
export function updatesOf(write: Write): SetList[] {
  const { set_info, on_conflict_info } = write.tree
  const lists = [set_info, (on_conflict_info as Node | undefined)?.['set_info']]
  return [...lists, ...actionsOf(write).map(action => action['update_info'])].flatMap(list =>
    list === undefined ? [] : setListOf((list as Node)['columns'], (list as Node)['expressions']),
  )
}

/** Whether the effect on a row depends on that row alone, so that the rows can be processed in parts. */
export function isRowWise({ tree, command }: Write): boolean {
  const { cte_map, from_table, using_clauses } = tree
  return (
    (command === 'UPDATE' || command === 'DELETE') &&
    [...nodesOf([cte_map, from_table, using_clauses])].every(({ type }) => type === undefined) &&
    [...nodesOf(tree)].every(node => node.class !== 'SUBQUERY')
  )
}

/** The parts of a column reference in lower case, or none for another node. */
export function namesOf(node: Node | undefined): string[] {
  const names = node?.class === 'COLUMN_REF' ? (node['column_names'] as string[]) : []
  return names.map(name => name.toLowerCase())
}
