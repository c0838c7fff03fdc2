// Finds the columns of files in an expression, and records what it uses each for.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import { callScope } from '../lineage/aliases.ts'
import { itemName } from '../lineage/columns.ts'
import { lambdaScope } from '../lineage/scope.ts'
import {
  argumentsOf,
  integerOf,
  isNull,
  type Node,
  pathOf,
  stringOf,
  valueOf,
} from '../syntax/nodes.ts'
import {
  addConversion,
  addEquality,
  addUse,
  extract,
  isTextType,
  type Lineage,
  type LineageColumns,
  type LineageScope,
  listItem,
  nest,
  noLineage,
  takeValue,
  unify,
  withSite,
  withState,
} from './lineage.ts'
import { nameLineage, positionLineage, starColumns } from './references.ts'

type VisitQuery = (query: Node, scope: LineageScope) => LineageColumns

/** All of their arguments are text. */
const textFunction = new RegExp(
  '^(\\|\\||concat(_ws)?|string_agg|group_concat|listagg|array_to_string|[lr]?trim|upper|lower|[ul]case|replace|' +
    'translate|reverse|md5|sha\\d+|strip_accents)$',
)
/** Their first argument and their result are text. */
const substringFunction =
  /^(substr(ing)?|left|right|[lr]pad|repeat|split_part|regexp_(replace|extract))$/
/** Their first argument is text. */
const textReadingFunction = new RegExp(
  '^(!?~~[*~]?|\\^@|\\w*like_escape|regexp_\\w+|(starts|ends)_with|prefix|suffix|contains|(str)?len|\\w*length|' +
    'instr|strpos|position|(str(ing)?_)?split(_regex)?|string_to_array|(try_)?strptime|ascii|unicode|encode)$',
)
/** These return one of the values of their first argument. */
const selectingFunction =
  /^(any_value|arbitrary|first|last|(first|last|nth)_value|arg_?(min|max)(_null)?|(min|max)_by|mode)$/
const orderFunction = /^(min|max|least|greatest|median|quantile(_disc)?)$/
const containerFunction = /^(list_|array_|struct_|map|unnest$|unlist$|flatten$|apply$|filter$)/

export class ExpressionLineage {
  private readonly visitQuery: VisitQuery
  private readonly values: readonly SqlParameter[]
  /** The column that `COLUMNS(…)` currently stands for. */
  private expanded: Lineage | undefined

  constructor(visitQuery: VisitQuery, values: readonly SqlParameter[]) {
    this.visitQuery = visitQuery
    this.values = values
  }

  /** Visits the expressions in any part of a tree. The caller records the use of their results. */
  visitAll(part: unknown, scope: LineageScope): Lineage {
    if (typeof part !== 'object' || part === null) return noLineage
    if ('class' in part) return this.visit(part as Node, scope)
    return { flows: Object.values(part).flatMap(child => this.visitAll(child, scope).flows) }
  }

  /** Visits an expression without subqueries, for one of the columns of the `COLUMNS(…)` in it. */
  visitExpanded(node: Node, scope: LineageScope, column: Lineage): Lineage {
    this.expanded = column
    const lineage = this.visit(node, scope)
    this.expanded = undefined
    return lineage
  }

  visit(node: Node, scope: LineageScope): Lineage {
    const children = (node['children'] ?? []) as Node[]
    const visit = (child: unknown): Lineage => this.visitAll(child, scope)
    switch ((node.class === 'OPERATOR' ? node.type : node.class) ?? '') {
      case 'CONSTANT':
      case 'PARAMETER':
        if (isNull(node)) return { flows: [], type: 'null' }
        return typeof valueOf(node, this.values) === 'string'
          ? { flows: [], type: 'stringLiteral' }
          : noLineage
      case 'COLUMN_REF': {
        const column = nameLineage(scope, node['column_names'] as string[])
        // The item that an alias refers to may have a conversion of its own.
        return withSite(column, column.isAlias ? undefined : { node })
      }
      case 'POSITIONAL_REFERENCE':
        return positionLineage(scope.columns, Number(node['index']), { node })
      case 'STAR':
        return withSite(
          this.expanded ?? {
            flows: starColumns(node, scope).flatMap(({ column }) => column.flows),
          },
          undefined,
        )
      case 'OPERATOR_UNPACK':
      case 'OPERATOR_TRY':
        return visit(children[0])
      case 'CAST':
        return this.cast(node, visit(node['child']))
      case 'FUNCTION':
      case 'WINDOW':
        return this.call(node, callScope(scope, node))
      case 'STRUCT_EXTRACT':
      case 'ARRAY_EXTRACT':
      case 'ARRAY_SLICE': {
        const [parent, key = {}] = children
        const container = visit(parent)
        addUse(visit(children.slice(1)), 'compute')
        addUse({ flows: container.flows.filter(({ path }) => path.length === 0) }, 'textArgument')
        if (node.type === 'ARRAY_SLICE') {
          return { flows: container.flows.filter(({ path }) => path.length > 0) }
        }
        const isRow = container.flows[0]?.path[0]?.startsWith('#')
        const { flows } = extract(
          container,
          stringOf(key) ?? (isRow ? `#${Number(integerOf(key)) - 1}` : listItem),
        )
        return {
          flows: flows.map(flow =>
            flow.isMember ? { ...flow, site: flow.site ?? { node } } : flow,
          ),
        }
      }
      case 'ARRAY_CONSTRUCTOR':
        return { flows: nest(unify(children.map(visit)), listItem) }
      case 'OPERATOR_COALESCE':
        return unify(children.map(visit))
      case 'CASE': {
        const checks = node['case_checks'] as { when_expr: Node; then_expr: Node }[]
        addUse(visit(checks.map(({ when_expr }) => when_expr)), 'compute')
        return unify([...checks.map(({ then_expr }) => then_expr), node['else_expr']].map(visit))
      }
      case 'SUBQUERY': {
        const columns = this.visitQuery((node['subquery'] as Node)['node'] as Node, scope)
        if (node['subquery_type'] === 'SCALAR') return columns[0] ?? noLineage
        if (node['child'] === undefined) return noLineage
        return this.compare(node['comparison_type'], [], [visit(node['child']), ...columns])
      }
      case 'COMPARISON':
      case 'BETWEEN':
      case 'COMPARE_IN':
      case 'COMPARE_NOT_IN': {
        const { left, right, input, lower, upper } = node
        const operands = [...children, left, right, input, lower, upper].filter(Boolean) as Node[]
        return this.compare(node.type, operands, operands.map(visit))
      }
      case 'OPERATOR_IS_NULL':
      case 'OPERATOR_IS_NOT_NULL':
        visit(children)
        return noLineage
      case 'LAMBDA': {
        if (node['syntax_type'] === 'SINGLE_ARROW') {
          return takeValue(visit([node['lhs'], node['expr']]))
        }
        const inner = lambdaScope(scope, node, name => ({ name, flows: [] }))
        const body = this.visitAll(node['expr'], inner)
        return { ...takeValue(body), type: body.type }
      }
      default:
        addUse(visit(Object.values(node)), 'compute')
        return noLineage
    }
  }

  private cast(node: Node, operand: Lineage): Lineage {
    const target = node['type_expr'] as Node
    for (const flow of operand.flows) {
      addConversion(flow, String(flow.path.reduce(innerType, target)['type_name']))
    }
    return isTextType(String(target['type_name'])) ? asText(node, operand) : noLineage
  }

  private compare(
    operator: unknown,
    nodes: readonly Node[],
    operands: readonly Lineage[],
  ): Lineage {
    const all = { flows: operands.flatMap(({ flows }) => flows) }
    const strings = nodes
      .map(node => valueOf(node, this.values))
      .filter(value => typeof value === 'string')
    const hasNumber = nodes.some(({ literal }) =>
      /INTEGER|NUMERIC/.test(String((literal as Node | undefined)?.['kind'])),
    )
    const isRange =
      /LESS|GREATER|BETWEEN/.test(String(operator)) && strings.every(text => /\d/.test(text))
    if (isRange || strings.some(text => /^\d{4}-\d\d-\d\d/.test(text))) addUse(all, 'compare')
    else if (hasNumber) addUse(all, 'convert', 'DOUBLE')
    else if (strings.length < operands.length - 1) addEquality(operands)
    else {
      for (const flow of all.flows) {
        addUse({ flows: [flow] }, flow.source.mayBeVersion ? 'textArgument' : 'match')
      }
    }
    return noLineage
  }

  private call(node: Node, scope: LineageScope): Lineage {
    const { arguments: _, partitions, orders, order_bys, arg_orders, ...clauses } = node
    addUse(this.visitAll(partitions, scope), 'match')
    addUse(this.visitAll([orders, order_bys, arg_orders], scope), 'compare')
    addUse(this.visitAll(Object.values(clauses), scope), 'compute')
    const name = String(node['function_name']).toLowerCase()
    const nodes = argumentsOf(node)
    const operands = nodes.map(operand => this.visit(operand, scope))
    // As in `version.trim()`.
    const receiver = nameLineage(scope, pathOf(node).slice(0, -1))
    if (pathOf(node).length > 1 && receiver.flows.length > 0) {
      operands.unshift(withSite(receiver, undefined))
    }
    const [first = noLineage, second = noLineage] = operands
    const all = { flows: operands.flatMap(({ flows }) => flows) }
    const rest = { flows: all.flows.slice(first.flows.length) }
    const isList = all.flows.some(({ path }) => path[0] === listItem)
    if (node['distinct'] === true) addUse(all, 'match')
    if (name === 'count') return noLineage
    if (name === 'ifnull') return unify(operands)
    if (name === 'if' || name === 'lag' || name === 'lead') {
      addUse(name === 'if' ? first : second, 'compute')
      return unify([name === 'if' ? second : first, ...operands.slice(2)])
    }
    if (name === 'nullif') {
      if (second.type !== 'stringLiteral') return unify(operands)
      addUse(first, 'match')
      return withSite(first, { node })
    }
    if (name === 'row') return { flows: operands.flatMap((operand, i) => nest(operand, `#${i}`)) }
    if (name === 'struct_pack') {
      const names = nodes.map(itemName)
      return { flows: operands.flatMap((operand, i) => nest(operand, names[i] ?? '')) }
    }
    if (/^(list|array_agg|list_value)$/.test(name)) {
      return { flows: nest(unify(operands), listItem) }
    }
    if (name === 'unnest' && isList && operands.length === 1) return extract(first, listItem)
    if (selectingFunction.test(name)) {
      addUse(rest, 'compare')
      return first
    }
    if (orderFunction.test(name)) return { ...takeValue(all, 'compare'), type: first.type }
    const isFormat =
      /^(format|printf)$/.test(name) && !/\{\d*:|%[^s]/.test(stringOf(nodes[0] ?? {}) ?? '%d')
    if (isList && name === '||') return unify(operands)
    if (isFormat || textFunction.test(name)) {
      addUse(all, 'textArgument')
      return asText(node, name.endsWith('trim') ? first : noLineage)
    }
    if (!isList && (substringFunction.test(name) || textReadingFunction.test(name))) {
      addUse(first, 'textArgument')
      addUse(rest, 'compute')
      return substringFunction.test(name) ? asText(node, noLineage) : noLineage
    }
    if (/to_json$|^json_(group_)?(object|array)$/.test(name)) addUse(all, 'result')
    const value = takeValue(all)
    // The items are not followed into a lambda.
    if (nodes.some((each, i) => each.class === 'LAMBDA' && operands[i]?.type === 'text')) {
      addUse(value, 'text')
    }
    return containerFunction.test(name) ? value : noLineage
  }
}

/** The text of a cell still has the file's notation, which a later conversion needs. */
function asText(node: Node, { flows }: Lineage): Lineage {
  const cells = flows.filter(({ path, state }) => path.length === 0 && state !== 'value')
  return { ...withSite(withState({ flows: cells }, 'text'), { node }), type: 'text' }
}

function innerType(type: Node, step: string): Node {
  const children = ((type['children'] ?? []) as Node[]).filter(child => child.class === 'TYPE')
  return (
    children.find(
      ({ alias }, i) => step === `#${i}` || step === (alias?.toLowerCase() || listItem),
    ) ?? type
  )
}
