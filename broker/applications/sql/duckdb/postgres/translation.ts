// What the steps of a translation share.

import type { Execution, PostgresClient } from '../../session/messages.ts'
import { type Node, nodesOf, parameterIndexOf, replace, stringOf } from '../syntax/nodes.ts'
import { template } from '../syntax/tree.ts'
import { columnNameOf } from './column-names.ts'

const templates = new Map<string, (...operands: Node[]) => Node>()

/** A relation that has been declared to DuckDB. */
export interface Declared {
  readonly columns: readonly { readonly name: string; readonly type: string }[]
}

export class Translation {
  readonly execution: Execution
  readonly client: PostgresClient
  readonly tree: Node
  /** Those of all relations of the statement. */
  readonly columns: Declared['columns']
  /** The items of select lists that have no alias, with the names that PostgreSQL gives them. */
  readonly itemNames = new Map<Node, string>()
  private readonly source: Buffer

  constructor(
    execution: Execution,
    client: PostgresClient,
    tree: Node,
    relations: readonly Declared[],
  ) {
    this.execution = execution
    this.client = client
    this.tree = tree
    this.columns = relations.flatMap(({ columns }) => columns)
    this.source = Buffer.from(execution.text)
    for (const { select_list, returning_list = [] } of nodesOf(tree))
      for (const item of (select_list ?? returning_list) as Node[])
        if (!item.alias)
          this.itemNames.set(
            item,
            columnNameOf(item, node => this.sourceOf(node)),
          )
  }

  /** Names the result column of `node`, if it is one without an alias. */
  nameItem(node: Node, name: string): void {
    if (this.itemNames.has(node)) this.itemNames.set(node, name)
  }

  /** How the client wrote a node, for what the tree does not tell apart. Empty if the parser has added it. */
  sourceOf({ query_location: from = 0, query_location_length: length = 0 }: Node): string {
    return this.source.toString('utf8', from, from + length)
  }

  /** The value of a string literal or of a parameter in text, also inside a cast to text. */
  textOf(node: Node | undefined): string | undefined {
    if (node === undefined) return undefined
    if (/^(varchar|text)$/.test(castTypeOf(node))) return this.textOf(node['child'] as Node)
    const value = stringOf(node) ?? this.execution.values[parameterIndexOf(node) ?? -1]
    return typeof value === 'string' ? value : undefined
  }

  /** Whether it is a parameter without a value, as when the statement is only described. */
  isUnbound(node: Node | undefined): boolean {
    if (node?.class === 'CAST') return this.isUnbound(node['child'] as Node)
    return (
      node?.class === 'PARAMETER' && this.execution.values[parameterIndexOf(node) ?? -1] == null
    )
  }
}

/** Turns `node` into `sql`, one of our own expressions, with the operands in place of `$1`, `$2` and so on. */
export async function substitute(node: Node, sql: string, ...operands: Node[]): Promise<void> {
  const build = templates.get(sql) ?? (await template(sql))
  templates.set(sql, build)
  replace(node, copy => build(...operands.map(each => (each === node ? copy : each))))
}

/** Changes properties in a way that `rewrite` notices. */
export function update(node: Node, properties: Node): void {
  replace(node, copy => ({ ...copy, ...properties }))
  Object.assign(node, properties)
}

/** In lower case, or empty unless it is a cast. */
export const castTypeOf = (node: Node): string =>
  node.class === 'CAST' ? String((node['type_expr'] as Node)['type_name']).toLowerCase() : ''

/** In lower case, or empty unless it is a function or an operator. */
export const functionNameOf = (node: Node | undefined): string =>
  node?.class === 'FUNCTION' ? String(node['function_name']).toLowerCase() : ''

/** The parts of a column reference in lower case, or none. */
export const columnNamesOf = (node: Node | undefined): string[] =>
  ((node?.['column_names'] ?? []) as string[]).map(name => name.toLowerCase())
