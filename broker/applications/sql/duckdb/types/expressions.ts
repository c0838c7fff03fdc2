// Finds the fields in an expression, and what it does with each.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import { columnAt, isUnknown } from '../lineage/columns.ts'
import { resolveColumn, resolveName } from '../lineage/scope.ts'
import {
  argumentsOf,
  columnRef,
  constant,
  functionCall,
  integerOf,
  isNull,
  type Node,
  nodesOf,
  replace,
  stringOf,
  valueOf,
  withCall,
} from '../syntax/nodes.ts'
import { jsonPathLineage, partLineage } from './call-lineage.ts'
import { visitCall } from './calls.ts'
import { isNestedLiteral, visitComparison, visitQuantified } from './comparisons.ts'
import {
  eitherOf,
  type Field,
  type FieldScope,
  flattenLineage,
  type Lineage,
  lineageOf,
  mergeLineages,
  type ScopeColumn,
  setLineage,
  unknownStrings,
} from './lineage.ts'
import { isScalar } from './shape.ts'
import { readAllColumns, visitStar } from './stars.ts'
import { convertToIso } from './times/time-fields.ts'
import { type FieldConverter, typeOfField, type Use } from './typed-fields.ts'
import { referenceTo } from './using-join.ts'

export interface ExpressionContext {
  readonly converter: FieldConverter
  readonly values: readonly SqlParameter[]
  /** @returns its columns */
  subquery(query: Node, scope: FieldScope): readonly ScopeColumn[]
}

const nonTextFunction =
  /^([-+*/%]|\/\/|now|today|date_(trunc|add)|\w+_timestamp|make_\w+|epoch\w*|strptime|avg|sum|count\w*)$/
const textType = /^(varchar|text|string|bpchar|char)$/i

export class ExpressionVisitor {
  readonly converter: FieldConverter
  /** Whether it is inside the new value of a column. */
  isAssigning = false
  private readonly context: ExpressionContext
  /** The expressions whose values become that of the column, or items of it. */
  private readonly assigned = new WeakSet<Node>()

  constructor(context: ExpressionContext) {
    this.context = context
    this.converter = context.converter
  }

  /** Rewrites an expression. @returns the field that it still is afterwards */
  visit(node: Node, scope: FieldScope, use: Use): Field | undefined {
    const field = this.fieldOf(node, scope)
    if (use === 'group') this.converter.group(lineageOf(node))
    return field && this.converter.convert(node, field, use)
  }

  /** For the new value of a column. */
  visitAssigned(node: Node, scope: FieldScope): void {
    this.isAssigning = true
    this.markAssigned([node])
    this.visit(node, scope, 'copy')
    this.isAssigning = false
  }

  markAssigned(nodes: readonly Node[]): void {
    for (const node of nodes) this.assigned.add(node)
  }

  isAssigned(node: Node): boolean {
    return this.assigned.has(node)
  }

  /** Visits the expressions in any part of a tree. */
  visitAll(part: unknown, scope: FieldScope, use: Use): void {
    if (typeof part !== 'object' || part === null) return
    if ('class' in part) this.visit(part as Node, scope, use)
    else for (const child of Object.values(part)) this.visitAll(child, scope, use)
  }

  /** Rewrites the parts of an expression. If it is a field itself, the caller converts it. */
  fieldOf(node: Node, scope: FieldScope): Field | undefined {
    const field = this.visitParts(node, scope)
    return field && setLineage(node, { field })
  }

  private visitParts(node: Node, scope: FieldScope): Field | undefined {
    const children = (node['children'] ?? []) as Node[]
    switch ((node.class === 'OPERATOR' ? node.type : node.class) ?? '') {
      case 'CONSTANT':
        return isNull(node) ? setLineage(node, { isNull: true }) : undefined
      case 'POSITIONAL_REFERENCE':
        return setLineage(node, columnAt(scope.columns, node['index'] as number))
      case 'ARRAY_CONSTRUCTOR':
        this.visitAll(children, scope, 'compute')
        return setLineage(node, { items: mergeLineages(children.map(lineageOf)) })
      case 'OPERATOR_TRY':
        this.visitAll(children, scope, 'compute')
        return setLineage(node, lineageOf(children[0]))
      case 'COLUMN_REF':
        return this.column(node, scope)
      case 'STRUCT_EXTRACT':
      case 'ARRAY_EXTRACT':
        return this.extract(node, scope)
      case 'FUNCTION':
      case 'WINDOW':
      case 'ARRAY_SLICE':
        return visitCall(this, node, scope)
      case 'OPERATOR_COALESCE':
        return this.either(node, children, scope)
      case 'CASE': {
        const checks = node['case_checks'] as { when_expr: Node; then_expr: Node }[]
        for (const { when_expr } of checks) this.visit(when_expr, scope, 'compute')
        return this.either(
          node,
          [...checks.map(each => each.then_expr), node['else_expr'] as Node],
          scope,
        )
      }
      case 'SUBQUERY': {
        const columns = this.context.subquery((node['subquery'] as Node)['node'] as Node, scope)
        if (node['subquery_type'] === 'SCALAR') return setLineage(node, columns[0])
        if (node['child'] !== undefined) visitQuantified(this, node, columns, scope)
        return undefined
      }
      case 'COMPARISON':
      case 'BETWEEN':
      case 'COMPARE_IN':
      case 'COMPARE_NOT_IN': {
        const operands = ['left', 'right', 'input', 'lower', 'upper', 'children'].flatMap(
          name => (node[name] ?? []) as Node[],
        )
        visitComparison(this, node, operands, scope)
        return undefined
      }
      case 'CAST':
        return this.cast(node, scope)
      // Outside the arguments of a function, an arrow is JSON's.
      case 'LAMBDA':
        return this.arrow(node, scope)
      case 'OPERATOR_IS_NULL':
      case 'OPERATOR_IS_NOT_NULL':
        this.visitAll(children, scope, 'copy')
        return undefined
      // As in `max(COLUMNS(…))`.
      case 'STAR':
        return setLineage(node, { columns: visitStar(this, node, scope) })
      default:
        this.visitAll(Object.values(node), scope, 'compute')
        return undefined
    }
  }

  private arrow(node: Node, scope: FieldScope): Field | undefined {
    const [json, path] = [node['lhs'], node['expr']] as [Node, Node]
    // DuckDB parses `a->b->>c` as `a->(b->>c)`, and binds it as `(a->b)->>c`.
    if (path['function_name'] === '->>') {
      const [first, second] = argumentsOf(path) as [Node, Node]
      replace(node, arrow => withCall(path, '->>', { ...arrow, expr: first }, second))
      return this.fieldOf(node, scope)
    }
    this.visitJsonOperand(json, scope, path)
    this.visit(path, scope, 'compute')
    return setLineage(node, jsonPathLineage(lineageOf(json), path, false))
  }

  private cast(node: Node, scope: FieldScope): Field | undefined {
    const [child, type] = [node['child'] as Node, String((node['type_expr'] as Node)['type_name'])]
    const [isText, isJson] = [textType.test(type), /^json$/i.test(type)]
    const hasDigits = /^(decimal|numeric)$/i.test(type) || isText
    const use = hasDigits && !this.converter.isGroupKey(child) ? 'digits' : 'cast'
    const field = this.visit(child, scope, isJson ? 'json' : use)
    const { strings, content } = lineageOf(child)
    if (strings !== undefined && /^(date|time)/i.test(type)) convertToIso(child, strings)
    return setLineage(node, {
      isText,
      isJson,
      content: field ? { origins: field.origins } : (content ?? unknownStrings),
      items: /^list$/i.test(type) ? {} : undefined,
    })
  }

  private column(node: Node, scope: FieldScope): Field | undefined {
    const names = node['column_names'] as string[]
    const { match, row, unknown } = resolveName(scope, names, watchFor)
    if (match === undefined || unknown.length > 0) {
      readAllColumns(row ?? [])
      return setLineage(node, row?.some(isUnknown) ? {} : { members: row })
    }
    const { column, length } = match
    if (column.origin !== undefined) {
      this.converter.named.push({ ...column.origin, written: names[length - 1] })
    }
    if (this.isAssigning) this.converter.assignedFrom.add(column.name)
    if (length === names.length) {
      if (column.joinKey !== undefined) replace(node, () => referenceTo(scope, column))
      return setLineage(node, column)
    }
    if (column.joinKey === undefined && !flattenLineage(column).some(({ field }) => field)) {
      const path = names.slice(length).map(name => constant(name))
      return setLineage(
        node,
        path.reduce<Lineage>((outer, key) => this.part(outer, key), column),
      )
    }
    const children = [columnRef(...names.slice(0, -1)), constant(names.at(-1) as string)]
    replace(node, () => ({ class: 'OPERATOR', type: 'STRUCT_EXTRACT', children }))
    return this.extract(node, scope)
  }

  /** A member of a whole row names a column of its relation. */
  private part(outer: Lineage, key: Node): Lineage {
    const part: Partial<ScopeColumn> = partLineage(outer, key) ?? {}
    if (part.origin !== undefined)
      this.converter.named.push({ ...part.origin, written: stringOf(key) })
    return part
  }

  private extract(node: Node, scope: FieldScope): Field | undefined {
    const [parent, key] = node['children'] as [Node, Node]
    const field = this.fieldOf(parent, scope)
    this.visit(key, scope, 'compute')
    if (field === undefined) {
      const outer = lineageOf(parent)
      if (
        outer.isJson &&
        outer.content &&
        integerOf(key) !== undefined &&
        !this.converter.isWrite
      ) {
        this.converter.warnings.add(
          'the arrays of JSON start at 0, unlike lists; write -> to make that clear',
        )
        replace(node, () => functionCall('json_extract', parent, key))
      }
      return setLineage(node, this.part(outer, key))
    }
    const name = stringOf(key)
    const inner =
      name === undefined
        ? this.converter.item(parent, field, key, integerOf(key))
        : this.converter.member(parent, field, name)
    if (inner !== undefined) replace(node, () => parent)
    else if (name !== undefined || isScalar(typeOfField(field)) || !field.isJson)
      this.converter.convert(parent, field, typeOfField(field) === 'array' ? 'nested' : 'compute')
    else setLineage(node, { isJson: true })
    return inner
  }

  /** For the branches of `CASE` and the like. They stay JSON if they all are, or if they are assigned. */
  either(node: Node, branches: readonly Node[], scope: FieldScope): Field | undefined {
    const isAssigned = this.isAssigned(node)
    if (isAssigned) this.markAssigned(branches)
    const given = branches.filter(branch => !isNull(branch))
    const fields = given.map(branch => this.fieldOf(branch, scope))
    const known = eitherOf(fields.filter(field => field !== undefined))
    const type = known?.declared === 'column' ? 'array' : known && typeOfField(known)
    const others = given.filter((_, i) => fields[i] === undefined)
    const isEmpty = (branch: Node): boolean =>
      /^(array|object)$/.test(type ?? '') &&
      /^(\[\]|\{\})$/.test(this.textOf((branch['child'] ?? branch) as Node) ?? '')
    const isCopied =
      type !== undefined &&
      !isScalar(type) &&
      others.every(isEmpty) &&
      !others.some(isNestedLiteral)
    const isKept = isAssigned && type === 'mixed' && known?.isJson === true
    const nested = this.isAssigning ? 'edit' : 'nested'
    const use = isCopied || isKept ? 'copy' : others.some(isNestedLiteral) ? nested : 'compute'
    // Copies of several types must all stay JSON.
    const copies = fields.flatMap((field, i) =>
      field
        ? [this.converter.convert(given[i] as Node, use === 'copy' ? (known ?? field) : field, use)]
        : [],
    )
    if (isKept) for (const other of others) replace(other, value => functionCall('to_json', value))
    if (isCopied) return eitherOf(copies)
    return setLineage(node, { ...mergeLineages(given.map(lineageOf)), field: undefined })
  }

  /** Whether a name in it is that of a field. */
  mayBeField(node: Node, scope: FieldScope): boolean {
    return [...nodesOf(node)].some(
      ({ column_names: names }) => names && resolveColumn(scope, names as string[])?.column.field,
    )
  }

  textOf(node: Node): string | undefined {
    // Drivers cast their parameters.
    const value = valueOf(
      lineageOf(node).isText ? ((node['child'] as Node | undefined) ?? node) : node,
      this.context.values,
    )
    return typeof value === 'string' ? value : undefined
  }

  /** Whether it is evidently a number, a boolean or a time. */
  isNonText(node: Node, field: Field | undefined, scope: FieldScope): boolean {
    if (field !== undefined)
      return field.declared !== 'column' && /^(?!VARCHAR)[A-Z]/.test(typeOfField(field))
    if (node.class === 'CONSTANT') return stringOf(node) === undefined && !isNull(node)
    if (node.class === 'PARAMETER')
      return /number|bigint/.test(typeof valueOf(node, this.context.values))
    if (node.class === 'CAST')
      return !textType.test(
        String((node['type_expr'] as Node)['type_name']).replace(/^json$/i, 'text'),
      )
    if (node.class !== 'COLUMN_REF') return nonTextFunction.test(String(node['function_name']))
    const names = node['column_names'] as string[]
    const type = resolveColumn(scope, names)?.column.type
    return type === undefined
      ? /^current_(date|timestamp)$/i.test(names.join())
      : type !== 'VARCHAR' && type !== 'JSON'
  }

  /** A string may have JSON in it, unless the path asks for the string itself. */
  visitJsonOperand(node: Node, scope: FieldScope, path: Node | undefined): void {
    const field = this.fieldOf(node, scope)
    if (field?.declared === 'column' || path === undefined || this.textOf(path) === '$') return
    if (field !== undefined && typeOfField(field) === 'VARCHAR') {
      this.converter.convert(node, field, 'compute')
    }
    // The field may be an object in records outside the sample.
    for (const { inference, shape } of lineageOf(node).strings?.origins() ?? []) {
      inference.needsSearch ||= shape.formats.hasNonJson
    }
  }
}

/** A name that is no column of a relation may still be a field of its later records, and would then mean that. */
function watchFor(name: string, columns: readonly ScopeColumn[]): void {
  if (!/^current_/i.test(name))
    for (const { origin } of columns) origin?.inference.watched.add(name.toLowerCase())
}
