// Finds the fields in an expression, and what it does with each.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import {
  argumentsOf,
  columnRef,
  constant,
  functionCall,
  integerOf,
  type Node,
  pathOf,
  replace,
  stringOf,
} from '../syntax/tree.ts'
import { canonicalJson } from './canonical-json.ts'
import {
  eitherOf,
  type Field,
  findTable,
  innerScope,
  type Origin,
  resolve,
  type Scope,
  type ScopeColumn,
} from './scope.ts'
import { isScalar } from './shape.ts'
import { type FieldConverter, typeOfField, type Use } from './typed-fields.ts'

export interface ExpressionContext {
  readonly converter: FieldConverter
  readonly values: readonly SqlParameter[]
  /** @returns its columns */
  subquery(query: Node, scope: Scope): readonly ScopeColumn[]
  /** The statement reads all columns of a table, as with `*`. */
  readsAll(columns: readonly ScopeColumn[]): void
}

const jsonFunction = /^(->>$|json|(to|from|row_to|array_to)_json)/
const jsonExtraction = /^(->>|json_(extract\w*|value|exists|keys|type|array_length))$/
const listFunction =
  /^((list|array)_(?!agg$|value$)\w+|unnest|unlist|flatten|contains|generate_subscripts|apply|filter|reduce|aggregate|@>|<@|&&|<->|<=>)$/
const structFunction = /^(struct_(?!pack$)\w+|unnest|unlist)$/
const lengthFunction = /^(len|length|array_length|cardinality)$/
const orderFunction = /^(min|max|least|greatest|median|(approx_|reservoir_)?quantile\w*)$/
const argFunction = /^(arg_?(min|max)(_null)?|(min|max)_by)$/
/** These return one of the values of their first argument. */
const selectingFunction =
  /^(any_value|arbitrary|first|last|(first|last|nth)_value|lag|lead|arg_?(min|max)(_null)?|(min|max)_by)$/
const nonTextFunction =
  /^([-+*/%]|\/\/|now|today|date_trunc|date_add|to_timestamp|make_\w+|epoch\w*|strptime|get_current_timestamp|avg|sum|count\w*)$/
const textType = /^(varchar|text|string|bpchar|char)$/i

export class ExpressionVisitor {
  /** The columns that the statement names. */
  readonly named: Origin[] = []
  private readonly context: ExpressionContext
  private readonly converter: FieldConverter
  private isAssigning = false

  constructor(context: ExpressionContext) {
    this.context = context
    this.converter = context.converter
  }

  /** Rewrites an expression. @returns the field that it still is afterwards */
  visit(node: Node, scope: Scope, use: Use): Field | undefined {
    const field = this.fieldOf(node, scope)
    if (use === 'group') this.converter.compare(field)
    return field && this.converter.convert(node, field, use)
  }

  /** For the new value of a column. */
  visitAssigned(node: Node, scope: Scope): void {
    this.isAssigning = true
    this.visit(node, scope, 'copy')
    this.isAssigning = false
  }

  /** Visits the expressions in any part of a tree. */
  visitAll(part: unknown, scope: Scope, use: Use): void {
    if (typeof part !== 'object' || part === null) return
    if ('class' in part) this.visit(part as Node, scope, use)
    else for (const child of Object.values(part)) this.visitAll(child, scope, use)
  }

  /** Rewrites the parts of an expression. If it is a field itself, the caller converts it. */
  private fieldOf(node: Node, scope: Scope): Field | undefined {
    const children = (node['children'] ?? []) as Node[]
    switch (node.class === 'OPERATOR' ? node.type : node.class) {
      case 'COLUMN_REF':
        return this.column(node, scope)
      case 'STRUCT_EXTRACT':
      case 'ARRAY_EXTRACT':
        return this.extract(node, scope)
      case 'FUNCTION':
      case 'WINDOW':
        return this.call(node, scope)
      case 'OPERATOR_COALESCE':
        return this.either(children, scope)
      case 'CASE': {
        const checks = node['case_checks'] as { when_expr: Node; then_expr: Node }[]
        for (const { when_expr } of checks) this.visit(when_expr, scope, 'compute')
        return this.either(
          [...checks.map(each => each.then_expr), node['else_expr'] as Node],
          scope,
        )
      }
      case 'SUBQUERY': {
        const [column] = this.context.subquery((node['subquery'] as Node)['node'] as Node, scope)
        if (node['subquery_type'] === 'SCALAR') return column?.field
        if (node['child'] === undefined) return undefined
        this.converter.compare(column?.field)
        this.comparison([node['child'] as Node], scope, String(node['comparison_type']))
        return undefined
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
        const isJson = /^json$/i.test(String((node['type_expr'] as Node)['type_name']))
        return void this.visit(node['child'] as Node, scope, isJson ? 'json' : 'cast')
      }
      // Outside the arguments of a function, an arrow is JSON's.
      case 'LAMBDA':
        this.jsonOperand(node['lhs'] as Node, scope, node['expr'] as Node)
        return void this.visit(node['expr'] as Node, scope, 'compute')
      case 'OPERATOR_IS_NULL':
      case 'OPERATOR_IS_NOT_NULL':
        return void this.visitAll(children, scope, 'copy')
      case 'ARRAY_SLICE':
        this.visitAll(children.slice(1), scope, 'compute')
        return void this.operand(children[0] as Node, scope, 'list_slice')
      case 'STAR':
        return this.context.readsAll(scope.columns) as undefined
      default:
        return void this.visitAll(Object.values(node), scope, 'compute')
    }
  }

  private column(node: Node, scope: Scope): Field | undefined {
    const names = node['column_names'] as string[]
    const { column, length = 0 } = resolve(scope, names) ?? {}
    if (column === undefined) this.context.readsAll(findTable(scope, names.at(-1) ?? '') ?? [])
    if (column?.origin !== undefined) this.named.push(column.origin)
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

  /** For the branches of `CASE` and the like. They stay JSON if they all are, or are strings. */
  private either(branches: readonly Node[], scope: Scope): Field | undefined {
    const given = branches.filter(({ literal }) => (literal as Node)?.['kind'] !== 'NULL_LITERAL')
    const fields = given.map(branch => this.fieldOf(branch, scope))
    const all = eitherOf(fields)
    const isCopied = all !== undefined && (all.declared === 'column' || !isScalar(typeOfField(all)))
    const hasNested = given.some(isNestedLiteral)
    const copies = given.map((branch, i) => {
      const field = fields[i]
      return (
        field &&
        this.converter.convert(branch, field, isCopied ? 'copy' : this.useOf(field, hasNested))
      )
    })
    return isCopied ? eitherOf(copies) : undefined
  }

  private useOf(field: Field, needsNested: boolean): Use {
    if (!needsNested) return 'compute'
    return this.isAssigning && typeOfField(field) === 'array' ? 'edit' : 'nested'
  }

  private comparison(operands: readonly Node[], scope: Scope, type = ''): undefined {
    const fields = operands.map(operand => this.fieldOf(operand, scope))
    if (fields.every(field => field === undefined)) return undefined
    const isEquality = !/LESS|GREATER|BETWEEN/.test(type)
    const hasNonText = operands.some((operand, i) => this.isNonText(operand, fields[i], scope))
    const hasNested = operands.some(isNestedLiteral)
    // A string with its quotes can only be meant for JSON.
    const hasJsonString = operands.some(operand => /^".*"$/s.test(this.textOf(operand) ?? ''))
    for (const [i, field] of fields.entries()) {
      const operand = operands[i] as Node
      if (field === undefined || (field.declared === 'column' && !hasNested)) continue
      const isInside = field.origins().every(({ shape }) => shape.parent?.parent !== undefined)
      if (hasJsonString && isInside && field.isJson) continue
      if (isEquality && !hasNested && this.converter.compare(field))
        for (const other of operands) this.toCanonical(other)
      const use = isEquality ? 'compute' : hasNonText ? 'compare' : 'order'
      this.converter.convert(operand, field, hasNested ? 'nested' : use)
    }
    return undefined
  }

  private toCanonical(operand: Node): void {
    const json = canonicalJson(this.textOf(operand) ?? '')
    if (json !== undefined) replace(operand, () => constant(json))
  }

  private textOf(node: Node): string | undefined {
    const value = this.context.values[Number(node['identifier']) - 1]
    return typeof value === 'string' ? value : stringOf(node)
  }

  /** Whether it is evidently a number, a boolean or a time. */
  private isNonText(node: Node, field: Field | undefined, scope: Scope): boolean {
    if (field !== undefined)
      return field.declared !== 'column' && /^(?!VARCHAR)[A-Z]/.test(typeOfField(field))
    if (node.class === 'CONSTANT') return stringOf(node) === undefined
    if (node.class === 'PARAMETER')
      return /number|bigint/.test(typeof this.context.values[Number(node['identifier']) - 1])
    if (node.class === 'CAST')
      return !textType.test(String((node['type_expr'] as Node)['type_name']))
    if (node.class !== 'COLUMN_REF') return nonTextFunction.test(String(node['function_name']))
    const names = node['column_names'] as string[]
    const type = resolve(scope, names)?.column.type
    return type === undefined
      ? /^current_(date|timestamp)$/i.test(names.join())
      : type !== 'VARCHAR'
  }

  private call(node: Node, scope: Scope): Field | undefined {
    // As in `tags.len()`.
    const receiver = pathOf(node).slice(0, -1)
    if (resolve(scope, receiver)?.column.field !== undefined)
      replace(node, call => ({
        ...functionCall(call['function_name'] as string),
        arguments: [
          { expression: columnRef(...receiver) },
          ...((call['arguments'] ?? []) as Node[]),
        ],
      }))
    const name = String(node['function_name']).toLowerCase()
    const operands = argumentsOf(node)
    const [first] = operands
    const { arguments: _, orders, order_bys, arg_orders, partitions, ...rest } = node
    this.visitAll([orders, order_bys, arg_orders], scope, 'order')
    this.visitAll(partitions, scope, 'group')
    this.visitAll(Object.values(rest), scope, 'compute')
    if (first === undefined) return undefined
    if (name === 'ifnull') return this.either(operands, scope)
    if (name === 'if')
      return this.visit(first, scope, 'compute'), this.either(operands.slice(1), scope)
    if (selectingFunction.test(name) && operands.length < 3) {
      this.visitAll(operands.slice(1), scope, argFunction.test(name) ? 'order' : 'compute')
      return this.visit(first, scope, 'copy')
    }
    if (jsonExtraction.test(name)) {
      this.jsonOperand(first, scope, name === 'json_type' ? undefined : operands[1])
      return void this.visitAll(operands.slice(1), scope, 'compute')
    }
    let items: Field | undefined
    for (const [i, operand] of operands.entries())
      if (operand.class === 'LAMBDA' && i > 0 && listFunction.test(name))
        this.lambda(operand, scope, items)
      else if (jsonFunction.test(name))
        this.visit(operand, scope, name.endsWith('_object') && i % 2 === 0 ? 'compute' : 'json')
      else if (name === 'count') this.visit(operand, scope, node['distinct'] ? 'group' : 'copy')
      else if (orderFunction.test(name) || (argFunction.test(name) && i === 1))
        this.visit(operand, scope, 'order')
      else items = this.operand(operand, scope, name, node)
    return undefined
  }

  /** Visits an argument of any other function. @returns the items, if it has become a list of JSON values */
  private operand(node: Node, scope: Scope, name: string, call?: Node): Field | undefined {
    const field = this.fieldOf(node, scope)
    if (field === undefined) return undefined
    const isJoin = /^(\|\||concat)$/.test(name)
    const isForNested = [listFunction, structFunction, lengthFunction].some(each => each.test(name))
    const type = isForNested || isJoin || name === 'typeof' ? typeOfField(field) : ''
    if (type === 'array' && lengthFunction.test(name) && call?.['arguments'] !== undefined) {
      this.converter.length(node, field)
      replace(call, () => node)
      return undefined
    }
    const needsNested =
      type === 'array'
        ? !isJoin || argumentsOf(call ?? {}).every(each => this.textOf(each) === undefined)
        : type === 'object'
          ? structFunction.test(name) || name === 'typeof'
          : isForNested &&
            !/^(len|length|contains|list_slice)$/.test(name) &&
            node === argumentsOf(call ?? {})[0]
    const isEdited =
      this.isAssigning && !/^un(nest|list)$|contains|has|position|to_string/.test(name)
    const use = !needsNested ? 'compute' : isEdited ? 'edit' : 'nested'
    if (call?.['distinct'] === true) this.converter.compare(field)
    this.converter.convert(node, field, use)
    return use === 'edit' && node.class === 'CAST' && type === 'array'
      ? this.converter.itemsOf(field)
      : undefined
  }

  /** A string may have JSON in it, unless the path asks for the string itself. */
  private jsonOperand(node: Node, scope: Scope, path: Node | undefined): void {
    const field = this.fieldOf(node, scope)
    if (field === undefined || field.declared === 'column') return
    if (path !== undefined && this.textOf(path) !== '$' && typeOfField(field) === 'VARCHAR')
      this.converter.convert(node, field, 'compute')
  }

  private lambda(node: Node, scope: Scope, items: Field | undefined): void {
    const lhs = node['lhs'] as Node
    const columns = (lhs.class === 'COLUMN_REF' ? [lhs] : argumentsOf(lhs)).map((parameter, i) => ({
      name: String((parameter['column_names'] as string[] | undefined)?.[0]),
      field: i === 0 ? items : undefined,
    }))
    this.visit(node['expr'] as Node, innerScope(scope, { tables: [], columns }), 'copy')
  }
}

function isNestedLiteral({ function_name, type, type_expr }: Node): boolean {
  const name = String(function_name ?? (type_expr as Node | undefined)?.['type_name'])
  return type === 'ARRAY_CONSTRUCTOR' || /^(list|struct|list_value|struct_pack|row)$/i.test(name)
}
