// Column lineage for files: which of their columns an expression returns, and what a statement uses each for. A cell
// has both a text and a value, such as `1.10` and 1.1, and only its use says which of them is meant.

import type { FileColumn } from '../../session/messages.ts'
import { unknownName } from '../lineage/columns.ts'
import type { Scope } from '../lineage/scope.ts'
import { qualifierOf } from '../lineage/stars.ts'
import { columnRef, type Node } from '../syntax/nodes.ts'

/** A column of one occurrence of a file in a statement. */
export interface SourceColumn extends FileColumn {
  readonly uses: ColumnUse[]
}

/** Where a conversion can be inserted: around an expression, or with `name`, around that column of a `*`. */
export interface Site {
  readonly node: Node
  readonly name?: string
  /** What `node` stands for, if it is the position or the alias of a result column. */
  readonly operand?: Node
}

/**
 * - `text`, `textArgument`: needs the text, for a column or a cast, or for a function
 * - `match`: groups it or tests equality with a string, which works for both the text and the value
 * - `compute`, `compare`: needs the value; `compare` would silently accept text
 * - `convert`: casts or assigns it to a number or a time
 * - `json`: assigns a JSON string to a JSON column
 * - `result`: returns or stores it with its inferred type
 */
export type UseKind =
  'text' | 'textArgument' | 'match' | 'compute' | 'compare' | 'convert' | 'json' | 'result'

export interface ColumnUse extends Pick<Flow, 'site' | 'state'> {
  readonly kind: UseKind
  /** The target of `convert`. */
  readonly type: string | undefined
}

export interface Flow {
  readonly source: SourceColumn
  readonly site: Site | undefined
  /** Whether the statement has already taken the text or the value on the way here. */
  readonly state: 'unchanged' | 'text' | 'value'
  /** Its position in the value: lower-case member names, `#0` for an unnamed member, and {@link listItem}. */
  readonly path: readonly string[]
  /** Whether the expression also returns strings that are from no file. */
  readonly isMixed?: boolean
  /** Whether it is a value inside a `nested` column. Its site is where it is extracted. */
  readonly isMember?: boolean
}

export interface Lineage {
  readonly flows: readonly Flow[]
  /** Undefined for any other or an unknown type. Inferred text may hold dates or decimals. */
  readonly type?: 'text' | 'inferredText' | 'stringLiteral' | 'null' | undefined
}

export interface LineageColumn extends Lineage {
  readonly name: string
  /** For an item of a select list that is only a column reference: a copy of that. */
  readonly reference?: Node | undefined
}

export type LineageColumns = readonly LineageColumn[]
export type LineageScope = Scope<LineageColumn>

export const listItem = '[]'
export const noLineage: Lineage = { flows: [] }

const textType = /^(n?varchar|text|string|bpchar|char|enum|blob|bytea)\b/i
const numberType =
  /^(u?(tiny|small|big|huge)?int(eger|\d*)|long|dec|decimal|numeric|double|real|float\d?)\b/i
const timeType = /^(date|timestamp)/i

export const isTextType = (type: string): boolean => textType.test(type)

export function addUse({ flows }: Lineage, kind: UseKind, type?: string): void {
  for (const { source, site, state } of flows) source.uses.push({ kind, type, site, state })
}

/** For a cast or an assignment. `type` is that of the flow's path. */
export function addConversion(flow: Flow, type: string): void {
  const lineage = { flows: [flow] }
  if (isTextType(type)) addUse(lineage, 'text')
  else if (numberType.test(type)) addUse(lineage, 'convert', 'DOUBLE')
  else if (timeType.test(type)) addUse(lineage, 'convert', 'TIMESTAMP')
  else addUse(lineage, 'result')
}

export function withState({ flows }: Lineage, state: Flow['state']): Lineage {
  return { flows: flows.map(flow => (flow.state === 'unchanged' ? { ...flow, state } : flow)) }
}

/** For an operation that needs the value, and may return it. */
export function takeValue(lineage: Lineage, kind: 'compute' | 'compare' = 'compute'): Lineage {
  addUse(lineage, kind)
  return withState(lineage, 'value')
}

/** Columns that cannot be told apart keep their inferred types. */
export function toUnknown(inputs: readonly Lineage[]): LineageColumn {
  return { ...takeValue({ flows: inputs.flatMap(({ flows }) => flows) }), name: unknownName }
}

/** A reference to one column of a `*`. */
export function starColumn(star: Node, name: string): Node {
  return qualifierOf(star) ? columnRef(qualifierOf(star), name) : columnRef(name)
}

/** For a reference to it. Each column has its own notation, so a site can convert only one. */
export function withSite({ flows, type }: Lineage, site: Site | undefined): Lineage {
  if (flows.every(({ source }) => source.kind === 'nested')) {
    return {
      type,
      flows: flows.map(flow => (flow.isMember ? { ...flow, site: flow.site ?? site } : flow)),
    }
  }
  const isSingle = flows.every(
    ({ source, path, isMixed }) => !isMixed && source === flows[0]?.source && path.length === 0,
  )
  const kept = isSingle
    ? flows.filter((flow, i) => flows.findIndex(({ state }) => state === flow.state) === i)
    : flows
  return { type, flows: kept.map(flow => ({ ...flow, site: isSingle ? site : undefined })) }
}

export function nest({ flows }: Lineage, name: string): Flow[] {
  return flows.map(flow => ({ ...flow, path: [name.toLowerCase(), ...flow.path] }))
}

export function extract({ flows }: Lineage, name: string): Lineage {
  const inner = flows.filter(
    ({ path, state }) => path[0] === name.toLowerCase() || state === 'value',
  )
  const members = flows
    .filter(
      ({ source, path, state }) =>
        source.kind === 'nested' && path.length === 0 && state === 'unchanged',
    )
    .map(flow => ({ ...flow, site: undefined, isMember: true }))
  return { flows: [...inner.map(flow => ({ ...flow, path: flow.path.slice(1) })), ...members] }
}

/** For operands that DuckDB casts to a common type, as in `UNION`, `CASE` and lists. */
export function unify(operands: readonly Lineage[]): Lineage {
  const isMixed = operands.some(each => /text/i.test(each.type ?? '') && each.flows.length === 0)
  const flows = operands
    .flatMap(each => each.flows)
    .map(flow => (isMixed ? { ...flow, isMixed } : flow))
  const types = operands.map(({ type }) => type)
  const type = (['text', 'inferredText'] as const).find(each => types.includes(each))
  if (type === undefined) {
    const hasOther = operands.some(each => each.type === undefined && each.flows.length === 0)
    if (hasOther) return takeValue({ flows })
    return {
      flows,
      type: flows.length > 0 ? undefined : (types.find(each => each !== 'null') ?? 'null'),
    }
  }
  // Other strings most likely have their times in ISO 8601.
  const needsText = ({ source }: Flow): boolean =>
    source.kind === 'time' ? source.isPlain === true : !isUntyped(source)
  const texts = { flows: flows.filter(needsText) }
  addUse(texts, 'text')
  return {
    type,
    flows: [...withState(texts, 'text').flows, ...flows.filter(flow => !needsText(flow))],
  }
}

/** For an equality between columns or expressions, as in a join. */
export function addEquality(operands: readonly Lineage[]): void {
  const hasText = operands.some(({ type }) => type === 'text')
  const mayBeText = operands.every(({ type, flows }) => type !== undefined || flows.length > 0)
  const flows = operands.flatMap(operand => operand.flows)
  const hasVersions = mayBeText && flows.some(({ source }) => source.mayBeVersion)
  for (const flow of flows) {
    const { kind, isPlain, isExact } = flow.source
    let use: UseKind = 'compute'
    if (isUntyped(flow.source)) use = mayBeText ? 'match' : 'compute'
    else if (kind === 'fraction' && isPlain && (hasText || hasVersions)) use = 'textArgument'
    else if (hasText && kind !== 'time' && !isExact) use = 'match'
    addUse({ flows: [flow] }, use)
  }
}

/** Whether its inferred type is text. */
export const isUntyped = ({ kind }: FileColumn): boolean => kind === 'text' || kind === 'mixed'
