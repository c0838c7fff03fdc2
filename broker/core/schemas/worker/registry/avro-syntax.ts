// Parses an Avro schema strictly, by the rules of Apache Avro's Java library (1.12), and keeps all its attributes.
//
// The decoder's parser accepts whatever it can decode with, because another registry has already accepted it.

import {
  digitsOf,
  excerpt,
  isObject,
  isStrings,
  type JsonObject,
  parseExactJson,
} from './exact-json.ts'

export type AvroNode =
  | { readonly kind: 'primitive'; readonly type: string; readonly properties: JsonObject }
  | {
      readonly kind: 'collection'
      readonly type: string
      readonly element: AvroNode
      readonly properties: JsonObject
    }
  | { readonly kind: 'union'; readonly branches: readonly AvroNode[] }
  /** A name may precede its definition, so `target` only works after parsing. */
  | { readonly kind: 'named'; readonly target: () => Named }

export interface Named {
  readonly type: string
  readonly name: string
  readonly namespace: string
  readonly fullName: string
  readonly doc: string | undefined
  /** Full names. */
  readonly aliases: readonly string[]
  readonly fields: readonly Field[] | undefined
  /** The symbols and the default of an enum, or the size of a fixed. */
  readonly attributes: JsonObject
  readonly properties: JsonObject
}

export interface Field {
  readonly name: string
  readonly type: AvroNode
  readonly doc: string | undefined
  readonly default: unknown
  readonly order: string | undefined
  readonly aliases: readonly string[]
  readonly properties: JsonObject
}

interface Context {
  /** The types of the references. */
  readonly known: ReadonlyMap<string, Named>
  readonly defined: Map<string, Named>
  /** These run once all names are defined. */
  readonly checks: (() => unknown)[]
  readonly namespace: string
}

const primitives = new Set(['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'])
const namedTypes = new Set(['record', 'error', 'enum', 'fixed'])
const typeKeys = [
  'doc',
  'fields',
  'items',
  'name',
  'namespace',
  'size',
  'symbols',
  'values',
  'type',
  'aliases',
]
const fieldKeys = ['default', 'doc', 'name', 'order', 'type', 'aliases']

/** Whether a type with this name can only be used by its full name. */
export const isTypeKeyword = (name: string): boolean =>
  primitives.has(name) || namedTypes.has(name) || name === 'array' || name === 'map'

/** Adds the types that `text` defines to `known`. @throws with the path if the schema is invalid */
export function parseAvro(
  text: string,
  known: Map<string, Named>,
): { root: AvroNode; defined: Named[] } {
  const context: Context = { known, defined: new Map(), checks: [], namespace: '' }
  const root = parseType(parseExactJson(withoutComments(text)), 'the schema', context)
  for (const check of context.checks) check()
  for (const [name, type] of context.defined) known.set(name, type)
  return { root, defined: [...context.defined.values()] }
}

/** Java allows comments. Spaces keep the positions in error messages. */
const withoutComments = (text: string): string =>
  text.replaceAll(/"[^"\\]*(?:\\.[^"\\]*)*"?|\/\/.*|\/\*[\s\S]*?(?:\*\/|$)/g, match =>
    match.startsWith('"') || /^\/\*(?![\s\S]*\*\/$)/.test(match)
      ? match
      : match.replaceAll(/./g, ' '),
  )

function fail(path: string, reason: string): never {
  throw new Error(`${path}: ${reason}`)
}

function parseType(json: unknown, path: string, context: Context): AvroNode {
  if (Array.isArray(json)) return parseUnion(json, path, context)
  if (typeof json === 'string')
    return primitives.has(json)
      ? { kind: 'primitive', type: json, properties: {} }
      : reference(json, path, context)
  if (!isObject(json))
    fail(path, `the type is ${excerpt(json)}, but must be a name, an object or a union`)
  const { type } = json
  if (typeof type !== 'string') fail(path, `"type" is ${excerpt(type)}, but must be a string here`)
  if (namedTypes.has(type)) return define(json, type, path, context)
  const properties = without(json, typeKeys)
  if (primitives.has(type)) return { kind: 'primitive', type, properties }
  if (type !== 'array' && type !== 'map') return reference(type, path, context)
  const [key, suffix] = type === 'map' ? ['values', '{}'] : ['items', '[]']
  if (json[key] === undefined) fail(path, `the ${type} has no "${key}"`)
  return {
    kind: 'collection',
    type,
    element: parseType(json[key], path + suffix, context),
    properties,
  }
}

function reference(
  name: string,
  path: string,
  { known, defined, checks, namespace }: Context,
): AvroNode {
  const find = (key: string): Named | undefined => defined.get(key) ?? known.get(key)
  const fullName = qualify(name, namespace)
  // A type without a namespace can be used from within one, once its definition is complete.
  const fallback = find(name)
  const target = (): Named =>
    find(fullName) ??
    fallback ??
    fail(
      path,
      `the type ${excerpt(name)} is not defined: define it, or add a reference to its schema`,
    )
  checks.push(target)
  return { kind: 'named', target }
}

function parseUnion(json: readonly unknown[], path: string, context: Context): AvroNode {
  const branches = json.map(each => parseType(each, path, context))
  context.checks.push(() => {
    const names = branches.map(branch => {
      if (branch.kind === 'union') fail(path, 'a union cannot contain a union: merge them')
      return branch.kind === 'named' ? branch.target().fullName : branch.type
    })
    checkUnique(names, path, 'the union has the branch')
  })
  return { kind: 'union', branches }
}

function define(json: JsonObject, type: string, path: string, context: Context): AvroNode {
  if (typeof json['name'] !== 'string') fail(path, `the ${type} has no "name"`)
  const fullName = qualify(json['name'], stringOf(json['namespace']) ?? context.namespace)
  for (const part of fullName.split('.')) checkName(part, path)
  if (primitives.has(fullName)) fail(path, `a ${type} cannot be named ${fullName}`)
  const dot = fullName.lastIndexOf('.')
  const namespace = fullName.slice(0, Math.max(dot, 0))
  const aliases = aliasesOf(json, fullName).map(each => qualify(each, namespace))
  const isRecord = type === 'record' || type === 'error'
  const named: Named = {
    type,
    name: fullName.slice(dot + 1),
    namespace,
    fullName,
    doc: stringOf(json['doc']),
    aliases: [...new Set(aliases)],
    fields: isRecord ? parseFields(json['fields'], fullName, { ...context, namespace }) : undefined,
    attributes: isRecord
      ? {}
      : type === 'enum'
        ? enumAttributes(json, fullName)
        : fixedAttributes(json, fullName),
    properties: without(json, type === 'enum' ? [...typeKeys, 'default'] : typeKeys),
  }
  // A definition may be repeated, as when two references contain a common type.
  const earlier = context.defined.get(fullName) ?? context.known.get(fullName)
  if (earlier !== undefined)
    context.checks.push(() => {
      if (shapeOf(earlier) !== shapeOf(named))
        fail(path, `the type ${fullName} has two different definitions: rename one`)
    })
  const first = context.defined.getOrInsert(fullName, named)
  return { kind: 'named', target: () => first }
}

const shapeOf = (type: Named): string =>
  JSON.stringify(type, function (this: unknown, key, value: unknown) {
    if (typeof value === 'function') return (value as () => Named)().fullName
    const isIgnored =
      key === 'doc' ||
      (this === type && key === 'aliases') ||
      (this === type.attributes && key === 'default')
    return isIgnored ? undefined : value
  })

function parseFields(json: unknown, record: string, context: Context): Field[] {
  if (!Array.isArray(json)) fail(record, 'the record needs an array of "fields"')
  const fields = json.map((field: unknown, i): Field => {
    if (!isObject(field) || typeof field['name'] !== 'string')
      fail(record, `field ${i + 1} has no "name"`)
    const { name, type, order = 'ascending' } = field
    checkName(name, record)
    const path = `${record}.${name}`
    if (type === undefined) fail(path, 'the field has no "type"')
    const direction = stringOf(order)?.toLowerCase() ?? ''
    if (!['ascending', 'descending', 'ignore'].includes(direction))
      fail(path, `"order" is ${excerpt(order)}, but must be ascending, descending or ignore`)
    return {
      name,
      type: parseType(type, path, context),
      doc: stringOf(field['doc']),
      default: field['default'],
      order: direction === 'ascending' ? undefined : direction,
      aliases: aliasesOf(field, path),
      properties: without(field, fieldKeys),
    }
  })
  checkUnique(
    fields.map(({ name }) => name),
    record,
    'the record has the field',
  )
  return fields
}

function enumAttributes(json: JsonObject, path: string): JsonObject {
  const { symbols } = json
  if (!isStrings(symbols)) fail(path, 'the enum needs an array of strings as its "symbols"')
  for (const symbol of symbols) checkName(symbol, path)
  checkUnique(symbols, path, 'the enum has the symbol')
  const fallback = stringOf(json['default'])
  if (fallback !== undefined && !symbols.includes(fallback))
    fail(path, `the default ${excerpt(fallback)} is not one of the enum's symbols`)
  return { symbols, default: fallback }
}

function fixedAttributes({ size }: JsonObject, path: string): JsonObject {
  if (!/^\d+$/.test(digitsOf(size) ?? '') || !(Number(digitsOf(size)) <= 2 ** 31 - 9))
    fail(path, `"size" is ${excerpt(size)}, but must be a number of bytes`)
  return { size }
}

function aliasesOf({ aliases = [] }: JsonObject, path: string): string[] {
  if (!isStrings(aliases)) fail(path, '"aliases" must be an array of strings')
  return [...new Set(aliases)]
}

function checkName(name: string, path: string): void {
  if (!/^[\p{L}_][\p{L}\p{Nd}_]*$/u.test(name))
    fail(
      path,
      `the name ${excerpt(name)} is invalid: use letters, digits and _, and do not start with a digit`,
    )
}

function checkUnique(names: readonly string[], path: string, subject: string): void {
  const seen = new Set<string>()
  for (const name of names) {
    if (seen.has(name)) fail(path, `${subject} ${name} twice`)
    seen.add(name)
  }
}

/** A leading dot stands for no namespace. */
const qualify = (name: string, namespace: string): string =>
  name.includes('.') || namespace === ''
    ? name.replace(/^\.(?=[^.]*$)/, '')
    : `${namespace}.${name}`

const stringOf = (value: unknown): string | undefined =>
  typeof value === 'string' ? value : undefined

const without = (json: JsonObject, keys: readonly string[]): JsonObject =>
  Object.fromEntries(Object.entries(json).filter(([key]) => !keys.includes(key)))
