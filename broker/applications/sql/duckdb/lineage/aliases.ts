// The aliases that a select list defines for the other clauses. A column of the `FROM` clause takes precedence over an
// alias, except in `HAVING`: there it does so only if it is a key of `GROUP BY`, or inside an aggregate.

import { type Node, nodesOf } from '../syntax/nodes.ts'
import { findNamed, isUnknown, type Named, namesOf, resultColumn } from './columns.ts'
import { resolveName, type Scope } from './scope.ts'
import { renamesOf, replacementsOf } from './stars.ts'

/** DuckDB's aggregate functions, and its macros that call one. */
const aggregateFunction = new RegExp(
  '^(any_value|(approx|regr|covar|var|bool)_\\w+|arbitrary|arg_?(min|max)\\w*|\\w+_agg|listagg|list|group_concat|' +
    '(f|w|weighted_)?avg|bit_(and|or|xor)|combine_aggr|corr|count(_?if|_star)?|decimal_average|entropy|first|last|' +
    '(f|kahan_)?sum(kahan|_no_overflow)?|histogram(_exact)?|kurtosis(_pop)?|lttb|mad|(min|max)(_by)?|' +
    '(geo|geometric_)?mean|median|mode|product|(reservoir_)?quantile(_cont|_disc)?|sem|skewness|stddev\\w*|variance|' +
    '(json|variant)_group_\\w+)$',
  'i',
)

/** The scope of a function's arguments and clauses. */
export function callScope<C>(scope: Scope<C>, call: Node): Scope<C> {
  const isAggregate = aggregateFunction.test(String(call['function_name']))
  return isAggregate && scope.preferredAliases ? { ...scope, preferredAliases: [] } : scope
}

/** The columns of a select list, and which of them are aliases. */
export class SelectList<C extends Named> {
  readonly columns: C[] = []
  /** That of the `FROM` clause, with the aliases so far. */
  readonly scope: Scope<C>
  private readonly aliases: C[] = []
  /** For an item that is only a reference to a column, the name of that. */
  private readonly references = new Map<C | undefined, string | undefined>()

  constructor(from: Scope<C>) {
    this.scope = { ...from, aliases: this.aliases }
  }

  /** @param visit returns the columns of the item, and may rewrite it */
  add(item: Node, visit: () => readonly C[]): void {
    const [isAlias, reference] = [aliasTest(item), this.referencedName(item)]
    for (const column of visit()) {
      this.columns.push(column)
      this.references.set(column, reference)
      if (isAlias(column)) this.aliases.push(column)
    }
  }

  /** Call it before the keys of `GROUP BY` are rewritten. */
  havingScope(keys: readonly Node[]): Scope<C> {
    const { scope, references } = this
    const grouped = keys.map(
      key => this.referencedName(key) ?? references.get(resultColumn(this.columns, key)),
    )
    const preferredAliases = this.aliases.filter(alias => {
      const name = alias.name.toLowerCase()
      const isUnique = scope.columns.filter(each => each.name.toLowerCase() === name).length === 1
      return !isUnique || !(grouped.includes(name) || references.get(alias) === name)
    })
    return { ...scope, preferredAliases }
  }

  /** `QUALIFY` usually tests an alias, so one is assumed not to be among the unknown columns. */
  qualifyScope(): Scope<C> {
    const { scope } = this
    if (!scope.columns.some(isUnknown)) return scope
    const preferredAliases = this.aliases.filter(({ name }) => !findNamed(scope.columns, name))
    return { ...scope, preferredAliases }
  }

  /** In lower case. Undefined unless the node is a reference to a whole column. */
  private referencedName(node: Node): string | undefined {
    const { match } = resolveName(this.scope, namesOf(node))
    const isColumn = match?.length === namesOf(node).length && !match.isAlias
    return isColumn ? match.column.name.toLowerCase() : undefined
  }
}

function aliasTest(item: Node): (column: Named) => boolean {
  // As in `max(COLUMNS(…))`, whose columns are named after those that it expands to.
  if (item.class !== 'STAR' && !item.alias && [...nodesOf(item)].some(node => node['columns'])) {
    return column => column.name !== '' && !isUnknown(column)
  }
  const names = [
    ...(item.alias ? [{ name: item.alias }] : []),
    ...renamesOf(item),
    ...replacementsOf(item),
  ]
  return ({ name }) => findNamed(names, name) !== undefined
}
