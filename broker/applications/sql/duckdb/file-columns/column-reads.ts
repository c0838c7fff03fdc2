// Decides from its uses whether a file's column is read as text or as values, and converts it where the statement needs
// the other. The parent knows the file's notations, so it parses the text.

import { sqlError } from '../../session/errors.ts'
import { quoteName } from '../../session/lexer.ts'
import type { ColumnParser, ColumnRead } from '../../session/messages.ts'
import { connection, options } from '../duckdb.ts'
import { DuckDBScalarFunction, INTEGER, VARCHAR } from '../duckdb-api.ts'
import { call } from '../parent.ts'
import { cast, constant, functionCall, type Node, replace } from '../syntax/nodes.ts'
import { type ColumnUse, isUntyped, type Site, type SourceColumn, starColumn } from './lineage.ts'

const parseFunction = 'logloom_parse_cell'

const needsText = ({ kind }: ColumnUse): boolean => kind === 'text' || kind === 'textArgument'
const needsValue = (use: ColumnUse): boolean => !needsText(use) && use.kind !== 'match'
const isDirect = ({ state }: ColumnUse): boolean => state === 'unchanged'

/** @throws SQL_ERROR if a write would store other text than the file has */
export function planRead(
  column: SourceColumn,
  path: string,
  { isWrite, isWholeInsert }: { isWrite: boolean; isWholeInsert: boolean },
): ColumnRead {
  const { name, isExact } = column
  const uses = column.kind === 'nested' ? [] : column.uses.filter(isDirect)
  const has = (wanted: ColumnUse['kind']): boolean => uses.some(({ kind }) => kind === wanted)
  const [type, otherType] = new Set(uses.flatMap(use => use.type ?? []))
  let isText = uses.some(needsText)
  if (isUntyped(column)) {
    // In a whole INSERT, conditions see the types of the target. Elsewhere, a conversion affects no other use.
    const hasOtherUse = isWholeInsert ? has('match') : uses.some(({ kind }) => kind !== 'convert')
    isText ||= type !== undefined && (hasOtherUse || otherType !== undefined)
  } else if (isExact) {
    isText &&=
      !uses.some(needsValue) || uses.some(({ kind, site }) => kind === 'textArgument' && !site)
  } else if (isWrite && column.uses.some(use => use.state === 'value' && needsText(use))) {
    throw sqlError(
      'dataException',
      `column ${quoteName(name)} of ${path} is read as a ${valueName(column)} ` +
        `and then stored as text, which changes it`,
      `cast it where it is first used: ${quoteName(name)}::text keeps the file's text, and another type its value`,
    )
  }
  return {
    name,
    type: isText ? 'VARCHAR' : type,
    isCompared: has('compare'),
    isComputed: has('compute'),
    isStoredAsInferred: isWrite && has('result'),
  }
}

/**
 * Rewrites the uses that `read` does not suit.
 * @param openParser takes the target of a conversion, or undefined for the inferred type
 * @throws SQL_ERROR
 */
export function insertConversions(
  column: SourceColumn,
  path: string,
  read: ColumnRead,
  openParser: (type: string | undefined) => ColumnParser,
): void {
  const converted: Site[] = []
  const convert = (site: Site, by: (operand: Node) => Node): void => {
    if (!converted.some(({ node, name }) => node === site.node && name === site.name)) {
      convertSite(site, by)
    }
    converted.push(site)
  }
  const isTyped = !isUntyped(column)
  const isText = read.type === 'VARCHAR' || (!isTyped && read.type === undefined)
  for (const use of column.uses) {
    const { kind, site } = use
    if (kind === 'json' && isDirect(use) && site) {
      convert(site, text => functionCall('to_json', text))
    }
    if (column.kind === 'nested') {
      // Without a cast of the extraction itself, an integer among fractions would get a decimal point.
      const isOnlyText = column.uses.every(
        each => each.site !== site || /^(text|match)$/.test(each.kind),
      )
      if (kind === 'text' && isOnlyText && site) convert(site, value => cast(value, 'VARCHAR'))
      continue
    }
    if (!isText) {
      if (kind === 'textArgument' && isDirect(use) && site) {
        convert(site, value => cast(value, 'VARCHAR'))
      }
      continue
    }
    const needsCast = isTyped && isDirect(use)
    if (needsCast ? !needsValue(use) : kind !== 'convert' || (isTyped && use.state === 'value')) {
      continue
    }
    const { id, type } = openParser(isTyped ? undefined : use.type)
    // DuckDB's own cast reads such text correctly.
    if (id === undefined && kind === 'convert' && (!needsCast || site === undefined)) continue
    if (site === undefined || use.state === 'value' || column.kind === 'mixed') {
      const name = quoteName(column.name)
      throw sqlError(
        'dataException',
        `column ${name} of ${path} is used both as text and as a ${valueName(column)}, ` +
          'in a place where it cannot be converted',
        `select it with a cast for each use in a subquery, as in ${name}::text and ${name}::${type}; ` +
          '--null reads a placeholder as null',
      )
    }
    convert(site, text => {
      const parsed = id === undefined ? text : functionCall(parseFunction, constant(id), text)
      return needsCast ? cast(parsed, type) : parsed
    })
  }
}

function valueName({ kind }: SourceColumn): string {
  if (kind === 'integer' || kind === 'fraction') return 'number'
  return kind === 'time' || kind === 'boolean' ? kind : 'number or time'
}

function convertSite({ node, name, operand }: Site, by: (operand: Node) => Node): void {
  if (name === undefined) return replace(node, own => by(operand ?? own))
  const replacement = { key: name, value: by(starColumn(node, name)) }
  node['replace_list'] = [...((node['replace_list'] ?? []) as Node[]), replacement]
}

connection.registerScalarFunction(
  DuckDBScalarFunction.create({
    name: parseFunction,
    parameterTypes: [INTEGER, VARCHAR],
    returnType: VARCHAR,
    mainFunction(info, input, output) {
      if (options.isConfined) return info.setError(`${parseFunction} is internal`)
      const id = input.getColumnVector(0).getItem(0) as number
      const values = call('parseCells', {
        id,
        texts: input.getColumnValues(1) as (string | null)[],
      })
      for (const [row, value] of values.entries()) output.setItem(row, value)
      output.flush()
    },
  }),
)
