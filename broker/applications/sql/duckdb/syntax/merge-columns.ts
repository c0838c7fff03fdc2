// Spells out the columns that a MERGE action copies from its source, as in `INSERT BY NAME` or `UPDATE SET *`.

import { columnRef, type Node, selectOf } from './nodes.ts'

/**
 * @param targetNames the columns of the target
 * @param namesOf returns the column names of a query that has the statement's CTEs
 */
export async function nameMergeColumns(
  merge: Node,
  actions: readonly Node[],
  targetNames: readonly string[],
  namesOf: (select: Node) => Promise<string[]>,
): Promise<void> {
  let references: Node[] | undefined
  for (const action of actions) {
    const isInsert = action['action_type'] === 'MERGE_INSERT' && action['default_values'] !== true
    const isUpdate = action['action_type'] === 'MERGE_UPDATE' && action['update_info'] === undefined
    if (!isInsert && !isUpdate) continue
    let expressions = action['expressions'] as Node[]
    let columns = action['insert_columns'] as readonly string[]
    if (expressions.length === 0) {
      references ??= await referencesTo(merge['source'] as Node, namesOf)
      expressions = structuredClone(references)
      if (action['column_order'] === 'INSERT_BY_NAME')
        columns = expressions.map(each => (each['column_names'] as string[])[1] as string)
    }
    if (columns.length === 0) columns = targetNames.slice(0, expressions.length)
    action['column_order'] = 'INSERT_BY_POSITION'
    if (isInsert) Object.assign(action, { insert_columns: columns, expressions })
    else action['update_info'] = { columns, expressions }
  }
}

/** Qualified, since the target has columns of the same names. */
async function referencesTo(
  source: Node,
  namesOf: (select: Node) => Promise<string[]>,
): Promise<Node[]> {
  const star = (relation_name: string): Node => ({ class: 'STAR', type: 'STAR', relation_name })
  const available: { alias: string; name: string }[] = []
  for (const [i, table] of tablesOf(source).entries()) {
    const own = table['table_name'] ?? (table['function'] as Node | undefined)?.['function_name']
    const alias = (table.alias ||= (own as string | undefined) ?? `logloom source ${i}`)
    for (const name of await namesOf(selectOf([star(alias)], source)))
      available.push({ alias, name })
  }
  return available.map(({ alias, name }) => columnRef(alias, name))
}

function tablesOf(source: Node): Node[] {
  const isJoin = source.type === 'JOIN' && !source.alias
  return isJoin
    ? [source['left'], source['right']].flatMap(each => tablesOf(each as Node))
    : [source]
}
