// Puts the conversion of converter.ts into a statement, wherever it assigns a value to a column.
//
// DuckDB calls it as a scalar function. That takes half a millisecond to bind, so literals and parameters are converted
// beforehand, and the other values of a `VALUES` list only if their type requires it.

import { hash } from 'node:crypto'
import type { DuckDBType } from '@duckdb/node-api'
import { cellJson, cellKindOf, type SqlParameter } from '../../../../../wire/sql.ts'
import { quoteName } from '../../session/lexer.ts'
import { unconstrainedType } from '../../session/postgres-numeric.ts'
import type { CatalogObject } from '../catalog.ts'
import { castText, parsedType } from '../conversions.ts'
import { connection, sideConnection, withPrepared } from '../duckdb.ts'
import {
  ANY,
  BIGINT,
  BOOLEAN,
  bindings,
  DECIMAL,
  DOUBLE,
  DuckDBLogicalType,
  DuckDBScalarFunction,
  DuckDBTypeId,
  INTEGER,
  TIMESTAMPTZ,
  VARCHAR,
} from '../duckdb-api.ts'
import type { Column, TypedRelation } from '../relations.ts'
import { cellsOf, typeName } from '../results.ts'
import {
  argumentsOf,
  constant,
  functionCall,
  type Node,
  nodesOf,
  replace,
  selectOf,
} from '../syntax/nodes.ts'
import { render } from '../syntax/tree.ts'
import { Converter, kindOf, memberNamed } from './converter.ts'
import type { SetList } from './parse-write.ts'
import { warnOnce } from './warnings.ts'

/** `_value` takes any text as it is, and the other metadata is JSON or ignored. */
const metadataTypes: Partial<Record<string, DuckDBType>> = {
  _key: VARCHAR,
  _partition: INTEGER,
  _timestamp: TIMESTAMPTZ,
}
/** It is on the search path of both connections. */
const macroSchema = 'main.'
const anyDecimal = DECIMAL(38, 0)
/** For fewer values, finding their types would take longer than converting them. */
const probedValuesMin = 8
const probedShapesMax = 100

/** The assignments of the running statement. DuckDB passes on only the message of an error. */
let current: Assignments | undefined

export class Assignments {
  failure: unknown
  /** A transaction needs them before it runs the changed expressions. */
  readonly macros = new Map<Converter, CatalogObject>()
  private readonly converters: Converter[] = []
  private readonly byColumn = new Map<string, Converter>()
  private readonly values: readonly SqlParameter[]

  constructor(target: TypedRelation, values: readonly SqlParameter[], readsFile: boolean) {
    this.values = values
    for (const { name, field, isUntyped } of target.columns) {
      const type = field?.type ?? metadataTypes[name]
      if (type === undefined || type.typeId === DuckDBTypeId.VARIANT) continue
      const isInferred = field !== undefined && target.definition === undefined
      const origin = isUntyped === true ? 'untyped' : isInferred ? 'inferred' : 'declared'
      // PostgreSQL's `numeric` without a precision rounds nothing.
      const isExact = typeName(type).startsWith(unconstrainedType)
      const mayRound = field !== undefined && !isInferred && !readsFile && !isExact
      const converter = new Converter({ name, type, origin, mayRound, readsFile, warn: warnOnce })
      this.byColumn.set(name.toLowerCase(), converter)
    }
  }

  /** Runs the statement's work, during which DuckDB can call the conversions. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    // oxlint-disable-next-line typescript/no-this-alias
    current = this
    try {
      return await work()
    } catch (error) {
      throw this.failure ?? error
    } finally {
      current = undefined
    }
  }

  converterAt(id: number): Converter | undefined {
    return this.converters[id]
  }

  /** Converts a column of a query. */
  ofColumn(source: string, type: DuckDBType, column: string | undefined): string {
    const converter = this.byColumn.get(column?.toLowerCase() ?? '')
    const name = quoteName(source)
    return converter === undefined || converter.isLossless(type)
      ? name
      : this.sqlOf(converter, name)
  }

  /** The author of a column has chosen its default for its type, so rounding that needs no warning. */
  ofDefault(expression: string, { name }: Column): string {
    const destination = this.byColumn.get(name.toLowerCase())?.destination
    if (destination === undefined || /^(0|1|NULL)$/.test(expression)) return expression
    const converter = new Converter({ ...destination, mayRound: true, warn: () => {} })
    return this.sqlOf(converter, `(${expression})`)
  }

  /** Changes the expressions. */
  async apply(lists: readonly SetList[]): Promise<void> {
    const others: [Converter, Node][] = []
    for (const [column, expression] of lists.flatMap(list => [...list])) {
      const converter = this.byColumn.get(column)
      if (converter !== undefined && !this.convertLiteral(converter, expression))
        others.push([converter, expression])
    }
    const types = await probeTypes(others.length < probedValuesMin ? [] : others.map(([, e]) => e))
    for (const [i, [converter, expression]] of others.entries()) {
      const type = types[i]
      if (type !== undefined && converter.isLossless(type)) continue
      const { name } = this.macros.getOrInsertComputed(converter, () => this.macroOf(converter))
      replace(expression, copy => functionCall(name.slice(macroSchema.length), copy))
    }
  }

  /** @returns false if the expression is more than literals and parameters */
  private convertLiteral(converter: Converter, node: Node, to?: DuckDBType): boolean {
    const { type } = converter.destination
    const target = to ?? type
    const literal = this.literalOf(node)
    if (literal === null) return true
    if (literal !== undefined) {
      const text = converter.convert(literal.json, literal.type, target)
      // Only DuckDB can read its own syntax for nested values.
      if (text === null) return kindOf(target) !== 'json'
      // The implicit cast of a constant is no `castText`.
      const name = typeName(type)
      if (to !== undefined || parsedType(name) !== name) return false
      replace(node, () => constant(text))
      return true
    }
    const items = argumentsOf(node)
    if (node['function_name'] === 'list_value' && target.typeId === DuckDBTypeId.LIST)
      return items.every(item => this.convertLiteral(converter, item, target.valueType))
    if (node['function_name'] !== 'struct_pack' || target.typeId !== DuckDBTypeId.STRUCT)
      return false
    return items.every((item, i) => {
      const { name } = (node['arguments'] as { name?: string }[])[i] ?? {}
      const member = memberNamed(target.entryNames, name || (item.alias ?? ''))
      return (
        member !== undefined && this.convertLiteral(converter, item, target.typeForEntry(member))
      )
    })
  }

  /** @returns null for `NULL` and `DEFAULT` */
  private literalOf(node: Node): { json: string; type: DuckDBType } | null | undefined {
    if (node.class === 'DEFAULT') return null
    if (node.class === 'PARAMETER') {
      const value = this.values[Number(node['identifier']) - 1]
      if (value === null) return null
      if (typeof value === 'string') return { json: JSON.stringify(value), type: VARCHAR }
      if (typeof value === 'boolean') return { json: String(value), type: BOOLEAN }
      if (typeof value === 'bigint' || Number.isSafeInteger(value))
        return { json: String(value), type: BIGINT }
      return Number.isFinite(value) ? { json: String(value), type: DOUBLE } : undefined
    }
    const { kind, text = '' } = (node['literal'] ?? {}) as { kind?: string; text?: string }
    if (kind === 'NULL_LITERAL') return null
    if (kind === 'STRING') return { json: JSON.stringify(text), type: VARCHAR }
    if (kind === 'BOOLEAN') return { json: text, type: BOOLEAN }
    if ((kind !== 'INTEGER' && kind !== 'NUMERIC') || !/^-?(0|[1-9]\d*)(\.\d+)?$/.test(text))
      return undefined
    // DuckDB reads a longer one as a double.
    return {
      json: text,
      type: text.length > 38 ? DOUBLE : kind === 'INTEGER' ? BIGINT : anyDecimal,
    }
  }

  private macroOf(converter: Converter): CatalogObject {
    // The lambda evaluates the expression only once. DuckDB's errors show the name of its parameter.
    const value = quoteName(converter.destination.name)
    const body = `list_transform(["logloom value"], lambda ${value}: ${this.sqlOf(converter, value)})[1]`
    // Named after its body, so that the macros of different statements can all stay in the catalog.
    const name = `${macroSchema}logloom_assign_${hash('sha256', body).slice(0, 32)}`
    return { kind: 'macro', name, definition: `create macro ${name}("logloom value") as ${body}` }
  }

  /** It repeats `value`. */
  private sqlOf(converter: Converter, value: string): string {
    const { type, origin } = converter.destination
    if (!this.converters.includes(converter)) this.converters.push(converter)
    const name = typeName(type)
    const converted = (source: string): string =>
      castText(`logloom_convert(${this.converters.indexOf(converter)}, ${source})`, name)
    const cast = `${value}::${name}`
    const text = `${value}::varchar`
    const inDuckDbSyntax =
      kindOf(type) === 'json'
        ? `when typeof(${value}) = 'VARCHAR' and not json_valid(${text})
           then coalesce(${converted(`${text}::${withStrings(type)}`)}, ${cast})`
        : ''
    return `case when typeof(${value}) = typeof(null::${name}) then ${cast} ${inDuckDbSyntax}
      when ${origin === 'untyped' ? 'true' : `typeof(${value}) = 'JSON'`} then ${converted(value)}
      else coalesce(${converted(value)}, ${cast}) end`
  }
}

/** The same lists, structs and maps, of strings. */
function withStrings(type: DuckDBType): string {
  if (type.typeId === DuckDBTypeId.MAP) return `MAP(VARCHAR, ${withStrings(type.valueType)})`
  if (type.typeId === DuckDBTypeId.LIST || type.typeId === DuckDBTypeId.ARRAY)
    return `${withStrings(type.valueType)}[]`
  if (type.typeId !== DuckDBTypeId.STRUCT) return 'VARCHAR'
  const entries = type.entryNames.map(
    name => `${quoteName(name)} ${withStrings(type.typeForEntry(name))}`,
  )
  return `STRUCT(${entries.join()})`
}

/** The types of those expressions that stand alone. Those that differ only in their literals are bound once. */
async function probeTypes(expressions: readonly Node[]): Promise<(DuckDBType | undefined)[]> {
  const byShape = new Map<string, DuckDBType | undefined>()
  const types: (DuckDBType | undefined)[] = []
  for (const expression of expressions) {
    const probe = expression.class === 'CAST' ? { ...expression, child: constant('') } : expression
    const shape = JSON.stringify(probe, (key, value: unknown) => {
      if (key.startsWith('query_location')) return undefined
      const { kind, text = '' } = (key === 'literal' ? value : {}) as Partial<
        Record<string, string>
      >
      if (kind === undefined || expression.class === 'CAST') return value
      return kind === 'STRING' ? kind : text.replace(/\d/g, '0')
    })
    const isClosed = (node: Node): boolean =>
      !/^(COLUMN_REF|PARAMETER|SUBQUERY)$/.test(node.class ?? '')
    if (
      !byShape.has(shape) &&
      byShape.size < probedShapesMax &&
      [...nodesOf(probe)].every(isClosed)
    ) {
      const select = await render(selectOf([probe]))
      byShape.set(shape, await withPrepared(select, each => each.columnType(0), sideConnection))
    }
    types.push(byShape.get(shape))
  }
  return types
}

connection.registerScalarFunction(
  DuckDBScalarFunction.create({
    name: 'logloom_convert',
    parameterTypes: [INTEGER, ANY],
    returnType: VARCHAR,
    volatile: true,
    mainFunction(info, input, output) {
      try {
        // The API's own vectors do not tell JSON from text.
        const vector = bindings.data_chunk_get_vector(input.chunk, 1)
        const type = DuckDBLogicalType.create(bindings.vector_get_column_type(vector)).asType()
        const kind = cellKindOf(typeName(type))
        let row = 0
        for (const [id, cell = null] of cellsOf(input, [INTEGER, type])) {
          const converter = current?.converterAt(Number(id))
          if (converter === undefined) return info.setError('logloom_convert is internal')
          output.setItem(row++, converter.convert(cellJson(kind, cell), type))
        }
        output.flush()
      } catch (error) {
        if (current !== undefined) current.failure ??= error
        info.setError((error as Error).message)
      }
    },
  }),
)
