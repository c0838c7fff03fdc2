// Converts a field from JSON to its inferred type, where a statement computes with it. Objects and arrays that it only
// passes on stay the JSON that they were, so they keep their unknown members, absent members and digits.

import { sqlColumnsKey } from '../../../../../wire/sql.ts'
import { entriesOf } from '../../../../../wire/text/json-text.ts'
import { sqlError } from '../../session/errors.ts'
import { quoteName } from '../../session/lexer.ts'
import {
  argumentsOf,
  cast,
  constant,
  functionCall,
  integerOf,
  isWrite,
  itemRef,
  listTransform,
  type Node,
  nodesOf,
  nullLiteral,
  replace,
  withoutLocations,
} from '../syntax/nodes.ts'
import { addNeed, depthMax, type Need } from './checks.ts'
import {
  type Field,
  flattenLineage,
  type Lineage,
  lineageOf,
  type Origin,
  setLineage,
  withLineage,
} from './lineage.ts'
import { describeKinds, isScalar, type Shape, typeOf } from './shape.ts'
import { hasTimes } from './times/time-fields.ts'

/**
 * What a statement does with a value:
 * - `json`: applies a JSON operator or function
 * - `copy`: passes it on, or tests it for null
 * - `cast`: converts it explicitly
 * - `digits`, `text`: needs a number as it is written, in a cast or in a function for text
 * - `group`: groups by it
 * - `compute`, `order`: anything else, and what depends on the order of values
 * - `compare`: compares it with something that is not text
 * - `nested`: needs a list or a struct
 * - `edit`: likewise, for the new value of a column
 * - `keep`: likewise, for a result whose values must not change
 */
export type Use =
  | 'json'
  | 'copy'
  | 'cast'
  | 'digits'
  | 'text'
  | 'group'
  | 'compute'
  | 'order'
  | 'compare'
  | 'nested'
  | 'edit'
  | 'keep'

export class FieldConverter {
  readonly warnings = new Set<string>()
  /** Nested fields that the statement names, and that no record of the sample has. */
  readonly absent: Origin[] = []
  /** The fields that the statement names, and for a column, how it spells that. */
  readonly named: (Origin & { readonly written?: string | undefined })[] = []
  /** The columns that the new values of an update read. */
  readonly assignedFrom = new Set<string>()
  readonly isWrite: boolean
  /** Whether the statement's values are stored, so that its objects must not gain members. */
  readonly isStored: boolean
  /** As {@link keyOf} gives them. An expression that contains a key must contain it in the same form. */
  private readonly groupKeys = new Set<string>()

  constructor(statement?: Node, keepsJson = false) {
    this.isWrite = isWrite(statement ?? {})
    this.isStored = this.isWrite || keepsJson
    for (const { group_expressions: keys = [], select_list: items = [] } of nodesOf(statement))
      for (const key of keys as Node[]) {
        const name = String(key['column_names']).toLowerCase()
        const isItem = (item: Node, i: number): boolean =>
          i + 1 === integerOf(key) || item.alias?.toLowerCase() === name
        this.groupKeys.add(keyOf(key)).add(keyOf((items as Node[]).find(isItem) ?? key))
      }
  }

  /** Call it before the node is rewritten. */
  isGroupKey(node: Node): boolean {
    return this.groupKeys.size > 0 && this.groupKeys.has(keyOf(node))
  }

  /** Rewrites `node`, whose value is `field`. @returns what it is afterwards */
  convert(node: Node, field: Field, use: Use): Field | undefined {
    setLineage(node, {})
    const kept = this.convertField(node, field, use)
    return kept === undefined ? lineageOf(node).field : setLineage(node, { field: kept })
  }

  /** Rewrites a visited expression to text, if it is a mix that is still JSON. */
  mixedToText(node: Node): void {
    const { field } = lineageOf(node)
    if (field !== undefined && isMixedJson(field)) this.convert(node, field, 'compute')
  }

  /** Rewrites the objects and arrays inside a visited list or struct to structs and lists. */
  convertInside(node: Node): Node {
    const lineage = lineageOf(node)
    const { field, items, members } = lineage
    const isNested = ({ field }: Lineage): boolean =>
      field !== undefined && /^(object|array)$/.test(typeOfField(field))
    if (!flattenLineage(lineage).some(isNested)) return node
    if (field !== undefined) this.convert(node, field, 'nested')
    else if (items !== undefined) {
      const item = this.convertInside(withLineage(itemRef(), items))
      replace(node, list => listTransform(list, () => item))
      setLineage(node, { items: lineageOf(item) })
    } else if (members?.every(({ name }) => name !== '')) {
      const parts = members.map(member => {
        const value = functionCall(
          'struct_extract',
          { ...structuredClone(node), alias: '' },
          constant(member.name),
        )
        return { name: member.name, expression: this.convertInside(withLineage(value, member)) }
      })
      replace(node, () => ({ ...functionCall('struct_pack'), arguments: parts }))
      setLineage(node, {
        members: parts.map(({ name, expression }) => ({ ...lineageOf(expression), name })),
      })
    }
    return node
  }

  private convertField(node: Node, field: Field, use: Use): Field | undefined {
    if (use === 'json') return field.isJson ? field : undefined
    if (field.declared === 'column' && use !== 'nested' && use !== 'edit') return field
    const origins = field.origins()
    const type = typeOfField(field)
    if (field.declared === 'column' && type !== 'array' && type !== 'object') return field
    if (field.isJson && isScalar(type)) {
      need(origins, 'type')
      // DuckDB casts JSON to the type of the other operand, as it must for a number in a string.
      if (use === 'compare' && type === 'VARCHAR' && !hasTimes(field)) {
        withoutJsonNull(node)
        return undefined
      }
      if (type === 'VARCHAR') setLineage(node, { strings: { origins: field.origins } })
      if (
        (use === 'digits' || use === 'text') &&
        /^(\w+INT|DOUBLE)$/.test(type) &&
        isInside(origins)
      )
        toScalar(node, 'VARCHAR')
      else toScalar(node, type)
      return undefined
    }
    if (type === 'null') return this.convertNull(node, field, use)
    if (field.isJson && isStep(node)) withoutJsonNull(node)
    if (use === 'copy' || use === 'group') return field
    if (type === 'mixed') this.convertMixed(node, field, use)
    else if (use === 'edit' && type === 'object')
      throw sqlError(
        'featureNotSupported',
        `${nameOf(origins)} is JSON, so a struct function would add its absent members as nulls`,
        "change its members with json_merge_patch(column, {'member': value})",
      )
    else if (!/^(compute|cast|digits|text)$/.test(use)) this.toNested(node, origins, use)
    else return field
    return undefined
  }

  /** Rewrites `node` to a member of its value. */
  member(node: Node, field: Field, name: string): Field | undefined {
    const type = typeOfField(field)
    // DuckDB has the right error for these.
    if (type === 'array' || (isScalar(type) && field.declared !== 'column') || !this.isJson(field))
      return undefined
    const spellings = [...new Set(field.origins().flatMap(({ shape }) => shape.spellingsOf(name)))]
    const spelled = spellings.length === 1 ? (spellings[0] as string) : name
    const origins = field.origins().map(each => ({ ...each, shape: each.shape.member(spelled) }))
    if (spellings.length === 0) this.absent.push(...origins)
    this.named.push(...origins)
    // The scan then finds other spellings.
    need(origins, 'inside')
    if (this.groupKeys.size > 0 && isStep(node)) withoutJsonNull(node)
    replace(node, json =>
      step(json, constant(`/${spelled.replaceAll('~', '~0').replaceAll('/', '~1')}`)),
    )
    return { origins: () => origins, isJson: true, declared: field.declared && 'inside' }
  }

  /** Rewrites `node` to an item of its value. `position` is the value of `index`, if that is a literal. */
  item(node: Node, field: Field, index: Node, position: number | undefined): Field | undefined {
    const { declared } = field
    const origins = field.origins()
    const type = typeOfField(field)
    if (isScalar(type) || type === 'object' || !this.isJson(field)) return undefined
    if (declared !== undefined) {
      if (type === 'array' && (position ?? 1) > 0)
        throw sqlError(
          'dataException',
          `${nameOf(origins)} is declared as JSON, whose arrays start at 0, unlike lists`,
          'use ->0 for its first item, or declare a list',
        )
      if (position === undefined) return undefined
    } else if (position === 0)
      throw sqlError(
        'dataException',
        `${nameOf(origins)} is a list, so its first item is [1], not [0]`,
        'add 1 to each index, or use ->0 and ->>0, which count from 0',
      )
    const fromZero = position !== undefined && position > 0 && !declared ? position - 1 : position
    if (this.groupKeys.size > 0 && isStep(node)) withoutJsonNull(node)
    if (fromZero !== undefined) replace(node, json => step(json, constant(fromZero)))
    else replace(node, json => functionCall('list_extract', cast(json, 'JSON[]'), index))
    if (!field.isJson) need(origins, 'type')
    return this.itemsOf(field)
  }

  /** Whether it is an array whose items would change as structs, lists or text. */
  hasNestedItems(field: Field | undefined): boolean {
    if (field?.isJson !== true || typeOfField(field) !== 'array') return false
    return /^(object|array|mixed)$/.test(typeOf(...itemsOf(field.origins())))
  }

  /** Rewrites `node`, an array, to a list of JSON values. */
  toJsonList(node: Node, field: Field): void {
    need(field.origins(), 'type')
    replace(node, json => cast(json, 'JSON[]'))
    setLineage(node, { items: { field: this.itemsOf(field) } })
  }

  private itemsOf({ origins, declared }: Field): Field {
    const items = origins().map(each => ({ ...each, shape: each.shape.items }))
    return { origins: () => items, isJson: true, declared: declared && 'inside' }
  }

  /** Rewrites `node`, an array, to its length. */
  length(node: Node, field: Field): void {
    need(field.origins(), 'type')
    if (isStep(node)) withoutJsonNull(node)
    replace(node, json => cast(functionCall('json_array_length', json), 'BIGINT'))
  }

  /** For a value that is grouped, or that is the key of a join or a set operation. */
  group(lineage: Lineage | undefined): void {
    for (const { field } of flattenLineage(lineage)) this.groupField(field)
  }

  private groupField(field: Field | undefined): void {
    this.output(field)
    if (field?.isJson !== true || /^([A-Z]|null)/.test(typeOfField(field))) return
    for (let { inference, shape } of field.origins()) {
      while (shape.parent?.parent !== undefined) shape = shape.parent
      inference.grouped.add(shape)
    }
  }

  /** For a column of the result, or with `isCombined`, one that a set operation combines with another type. */
  output(field: Field | undefined, isCombined = false): void {
    if (field === undefined || field.declared === 'column' || (field.isJson && !isCombined)) return
    if (typeOfField(field) === 'mixed') this.warnOfText(field.origins())
  }

  /** A column without values is VARCHAR, but can be taken for JSON. */
  private isJson(field: Field): boolean {
    return field.isJson || typeOfField(field) === 'null'
  }

  /** The scan makes sure that it is always null, so any type that DuckDB accepts gives the right result. */
  private convertNull(node: Node, field: Field, use: Use): Field | undefined {
    need(field.origins(), 'type')
    if (field.isJson) toScalar(node, 'VARCHAR')
    if (use === 'copy' || use === 'group') return field.isJson ? { ...field, isJson: false } : field
    const isCertain = field.origins().every(({ inference, shape }) => inference.isCertain(shape))
    if (isCertain && use !== 'order') replace(node, nullLiteral)
    else if (use === 'nested' || use === 'edit') replace(node, text => cast(text, 'VARCHAR[]'))
    else if (use === 'compare') replace(node, text => cast(text, 'JSON'))
    // DuckDB skips the scan for a range that is empty as text, although it may not be as times.
    else if (use === 'order') setLineage(node, { strings: { origins: field.origins } })
    return undefined
  }

  private convertMixed(node: Node, field: Field, use: Use): void {
    const origins = field.origins()
    if (use === 'order' || use === 'nested' || use === 'edit') throw mixedError(origins)
    // Each value of JSON is then compared as a number or a time, or is an error.
    if (use === 'compare' && field.isJson) return
    if (use !== 'cast' && use !== 'digits') this.warnOfText(origins)
    if (field.isJson) toScalar(node, 'VARCHAR')
    setLineage(node, { strings: { origins: field.origins } })
  }

  private toNested(node: Node, origins: readonly Origin[], use: Use): void {
    need(origins, 'all')
    if (use === 'edit' && typeOf(...itemsOf(origins)) === 'object')
      this.warnings.add(
        `the items of ${nameOf(origins)} become structs, in which an absent member is null`,
      )
    const structure = this.structureOf(origins, use, depthMax)
    setLineage(node, structureLineage(structure, origins))
    replace(node, json => functionCall('json_transform', json, constant(structure)))
  }

  /** In the form of `json_structure`. */
  private structureOf(origins: readonly Origin[], use: Use, depth: number): string {
    const type = typeOf(...origins.map(({ shape }) => shape))
    const inside = (shapeOf: (shape: Shape) => Shape): string =>
      this.structureOf(
        origins.map(each => ({ ...each, shape: shapeOf(each.shape) })),
        use,
        depth - 1,
      )
    if (isScalar(type)) return JSON.stringify(type === 'BLOB' ? 'VARCHAR' : type)
    if (type === 'null')
      return origins.every(({ inference, shape }) => inference.isCertain(shape))
        ? '"NULL"'
        : '"VARCHAR"'
    if (type === 'mixed') {
      if (use === 'keep' || use === 'edit') return '"JSON"'
      if (use === 'order' || use === 'compare') throw mixedError(origins)
      if (origins.some(({ shape }) => shape.hasContainers)) return '"JSON"'
      this.warnOfText(origins)
      return '"VARCHAR"'
    }
    if (depth === 0) return '"JSON"'
    if (type === 'array') return `[${inside(shape => shape.items)}]`
    const members = origins.flatMap(({ shape }) => [...shape.members.values()])
    const names = [...new Set(members.flatMap(({ name, isPresent }) => (isPresent ? name : [])))]
    // The names of a struct must not be empty, and must differ in more than case.
    const isAmbiguous = new Set(['', ...names.map(name => name.toLowerCase())]).size <= names.length
    if (isAmbiguous || names.length === 0 || origins.some(({ shape }) => shape.isMap))
      return '"JSON"'
    return `{${names.map(name => `${JSON.stringify(name)}:${inside(shape => shape.member(name))}`).join()}}`
  }

  private warnOfText(origins: readonly Origin[]): void {
    this.warnings.add(`${kindsMessage(origins)}, which are read as text; ${mixedHint(origins)}`)
  }
}

export const typeOfField = (field: Field): string =>
  typeOf(...field.origins().map(({ shape }) => shape))

export const isMixedJson = (field: Field | undefined): boolean =>
  field?.isJson === true && field.declared !== 'column' && typeOfField(field) === 'mixed'

/** For the result of `json_transform`. */
function structureLineage(structure: string, origins: readonly Origin[]): Lineage {
  const inside = (inner: string, shapeOf: (shape: Shape) => Shape): Lineage =>
    structureLineage(
      inner,
      origins.map(each => ({ ...each, shape: shapeOf(each.shape) })),
    )
  if (structure[0] === '[') return { items: inside(structure.slice(1, -1), shape => shape.items) }
  if (structure[0] === '{') {
    return {
      members: Array.from(entriesOf(structure), ([name, inner]) => ({
        name,
        ...inside(inner, shape => shape.member(name)),
      })),
    }
  }
  const field = { origins: () => origins, isJson: structure === '"JSON"' }
  if (field.isJson || typeOfField(field) === 'mixed') return { field }
  return typeOfField(field) === 'VARCHAR' ? { strings: { origins: field.origins } } : {}
}

export function nameOf([origin]: readonly Origin[]): string {
  return `field ${origin?.shape.path} of ${quoteName(origin?.inference.relation.name.trim() ?? '')}`
}

const kindsMessage = (origins: readonly Origin[]): string =>
  `${nameOf(origins)} has ${describeKinds(...origins.map(({ shape }) => shape))}`

function mixedHint([origin]: readonly Origin[]): string {
  if (origin?.shape.hasContainers) {
    return 'read a member or an item of it, test it with json_type(), or cast it with ::text'
  }
  const declare = origin?.inference.relation.file ? '' : `, or declare its type in ${sqlColumnsKey}`
  return `cast it with ::double, try_cast() or ::text${declare}`
}

export const mixedError = (origins: readonly Origin[]): Error =>
  sqlError('dataException', `${kindsMessage(origins)}, so it has no type`, mixedHint(origins))

const itemsOf = (origins: readonly Origin[]): Shape[] => origins.map(({ shape }) => shape.items)

function need(origins: readonly Origin[], what: Need): void {
  for (const { inference, shape } of origins) addNeed(inference.needs, shape, what)
}

/** Whether they are nested fields. */
export const isInside = (origins: readonly Origin[]): boolean =>
  origins.every(({ shape }) => shape.parent?.parent !== undefined)

const keyOf = (node: Node): string => withoutLocations(node).toLowerCase()

const step = (json: Node, path: Node): Node => functionCall('json_extract', json, path)
const isStep = (node: Node): boolean => node['function_name'] === 'json_extract'

function withoutJsonNull(node: Node): void {
  replace(node, json => functionCall('json_transform', json, constant('"JSON"')))
}

function toScalar(node: Node, type: string): void {
  replace(node, json => {
    const operands = isStep(json) ? argumentsOf(json) : [json, constant('$')]
    const text = functionCall('json_extract_string', ...operands)
    if (type === 'BLOB') return functionCall('from_base64', text)
    return type === 'VARCHAR' ? text : cast(text, type)
  })
}
