// Finds the fields in an expression, and what it does with each.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import {
  cast,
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
} from '../syntax/nodes.ts'
import { visitCall } from './calls.ts'
import { canonicalFunction } from './canonical-json.ts'
import {
  eitherOf,
  type Field,
  findColumn,
  findTable,
  resolve,
  type Scope,
  type ScopeColumn,
} from './scope.ts'
import { isScalar } from './shape.ts'
import { type FieldConverter, isInside, typeOfField, type Use } from './typed-fields.ts'

export interface ExpressionContext {
  readonly converter: FieldConverter
  readonly values: readonly SqlParameter[]
  /** @returns its columns */
  subquery(query: Node, scope: Scope): readonly ScopeColumn[]
  /** @returns its columns */
  star(star: Node, scope: Scope): readonly ScopeColumn[]
  /** The statement reads all columns of a table, as with `*`. */
  readsAll(columns: readonly ScopeColumn[]): void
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
  visit(node: Node, scope: Scope, use: Use): Field | undefined {
    const field = this.fieldOf(node, scope)
    if (use === 'group') this.converter.group(field)
    return field && this.converter.convert(node, field, use)
  }

  /** For the new value of a column. */
  visitAssigned(node: Node, scope: Scope): void {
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
  visitAll(part: unknown, scope: Scope, use: Use): void {
    if (typeof part !== 'object' || part === null) return
    if ('class' in part) this.visit(part as Node, scope, use)
    else for (const child of Object.values(part)) this.visitAll(child, scope, use)
  }

  /** Rewrites the parts of an expression. If it is a field itself, the caller converts it. */
  fieldOf(node: Node, scope: Scope): Field | undefined {
    const children = (node['children'] ?? []) as Node[]
    switch ((node.class === 'OPERATOR' ? node.type : node.class) ?? '') {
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
        const [column] = this.context.subquery((node['subquery'] as Node)['node'] as Node, scope)
        if (node['subquery_type'] === 'SCALAR') return column?.field
        if (node['child'] === undefined) return undefined
        const use = /LESS|GREATER/.test(String(node['comparison_type'])) ? 'order' : 'group'
        this.converter.group(column?.field)
        return void this.visit(node['child'] as Node, scope, use)
      }
      case 'COMPARISON':
        return this.comparison([node['left'], node['right']] as Node[], scope, node.type)
      case 'BETWEEN':
        return this.comparison(
          [node['input'], node['lower'], node['upper']] as Node[],
          scope,
          node.type,
        )
      case 'COMPARE_IN':
      case 'COMPARE_NOT_IN':
        return this.comparison(children, scope, node.type)
      case 'CAST': {
        const [child, type] = [
          node['child'] as Node,
          String((node['type_expr'] as Node)['type_name']),
        ]
        const hasDigits = /^(decimal|numeric)$/i.test(type) || textType.test(type)
        const use = hasDigits && !this.converter.isGroupKey(child) ? 'digits' : 'cast'
        return void this.visit(child, scope, /^json$/i.test(type) ? 'json' : use)
      }
      // Outside the arguments of a function, an arrow is JSON's.
      case 'LAMBDA':
        this.visitJsonOperand(node['lhs'] as Node, scope, node['expr'] as Node)
        return void this.visit(node['expr'] as Node, scope, 'compute')
      case 'OPERATOR_IS_NULL':
      case 'OPERATOR_IS_NOT_NULL':
        this.visitAll(children, scope, 'copy')
        return undefined
      // As in `max(COLUMNS(…))`.
      case 'STAR':
        return void this.context.star(node, scope)
      default:
        this.visitAll(Object.values(node), scope, 'compute')
        return undefined
    }
  }

  private column(node: Node, scope: Scope): Field | undefined {
    const names = node['column_names'] as string[]
    const { column, length = 0 } = resolve(scope, names, watchFor) ?? {}
    if (column === undefined) this.context.readsAll(findTable(scope, names.at(-1) ?? '') ?? [])
    if (column?.origin !== undefined) this.converter.named.push(column.origin)
    if (column?.field === undefined || length === names.length) return column?.field
    const children = [columnRef(...names.slice(0, -1)), constant(names.at(-1) as string)]
    replace(node, () => ({ class: 'OPERATOR', type: 'STRUCT_EXTRACT', children }))
    return this.extract(node, scope)
  }

  private extract(node: Node, scope: Scope): Field | undefined {
    const [parent, key] = node['children'] as [Node, Node]
    const field = this.fieldOf(parent, scope)
    this.visit(key, scope, 'compute')
    if (field === undefined) return undefined
    const name = stringOf(key)
    const inner =
      name === undefined
        ? this.converter.item(parent, field, key, integerOf(key))
        : this.converter.member(parent, field, name)
    if (inner !== undefined) replace(node, () => parent)
    else if (name !== undefined || isScalar(typeOfField(field)) || !field.isJson)
      this.converter.convert(parent, field, typeOfField(field) === 'array' ? 'nested' : 'compute')
    return inner
  }

  /** For the branches of `CASE` and the like. They stay JSON if they all are, or if they are assigned. */
  either(node: Node, branches: readonly Node[], scope: Scope): Field | undefined {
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
    return isCopied ? eitherOf(copies) : undefined
  }

  /** Whether a name in it is that of a field. */
  mayBeField(node: Node, scope: Scope): boolean {
    return [...nodesOf(node)].some(
      ({ column_names: names }) => names && resolve(scope, names as string[])?.column.field,
    )
  }

  private comparison(operands: readonly Node[], scope: Scope, type = ''): undefined {
    const fields = operands.map(operand => {
      const names = (operand['column_names'] ?? []) as string[]
      const alias =
        scope.prefersAliases && names.length === 1 && findColumn(scope.aliases ?? [], names.join())
      return alias ? alias.field : this.fieldOf(operand, scope)
    })
    if (fields.every(field => field === undefined)) return undefined
    const isEquality = !/LESS|GREATER|BETWEEN/.test(type)
    const hasNonText = operands.some((operand, i) => this.isNonText(operand, fields[i], scope))
    const hasNested = operands.some(isNestedLiteral)
    // A string with its quotes can only be meant for JSON.
    const hasJsonString = operands.some(operand => /^".*"$/s.test(this.textOf(operand) ?? ''))
    const use = hasNested ? 'nested' : isEquality ? 'compute' : hasNonText ? 'compare' : 'order'
    let hasJson = false
    for (const [i, field] of fields.entries()) {
      if (field === undefined || (hasJsonString && field.isJson && isInside(field.origins())))
        continue
      hasJson = this.converter.convert(operands[i] as Node, field, use)?.isJson === true || hasJson
    }
    if (hasJson && isEquality && !hasNonText)
      for (const operand of operands)
        replace(operand, value => functionCall(canonicalFunction, cast(value, 'JSON')))
    return undefined
  }

  textOf(node: Node): string | undefined {
    const value = valueOf(node, this.context.values)
    return typeof value === 'string' ? value : undefined
  }

  /** Whether it is evidently a number, a boolean or a time. */
  private isNonText(node: Node, field: Field | undefined, scope: Scope): boolean {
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
    const type = resolve(scope, names)?.column.type
    return type === undefined
      ? /^current_(date|timestamp)$/i.test(names.join())
      : type !== 'VARCHAR' && type !== 'JSON'
  }

  /** A string may have JSON in it, unless the path asks for the string itself. */
  visitJsonOperand(node: Node, scope: Scope, path: Node | undefined): void {
    const field = this.fieldOf(node, scope)
    if (field === undefined || field.declared === 'column') return
    if (path !== undefined && this.textOf(path) !== '$' && typeOfField(field) === 'VARCHAR')
      this.converter.convert(node, field, 'compute')
  }
}

/** A name that is no column of a relation may still be a field of its later records, and would then mean that. */
function watchFor(name: string, columns: readonly ScopeColumn[]): void {
  if (!/^current_/i.test(name))
    for (const { origin } of columns) origin?.inference.watched.add(name.toLowerCase())
}

function isNestedLiteral({ function_name, type, type_expr }: Node): boolean {
  const name = String(function_name ?? (type_expr as Node | undefined)?.['type_name'])
  return type === 'ARRAY_CONSTRUCTOR' || /^(list|struct|list_value|struct_pack|row)$/i.test(name)
}
