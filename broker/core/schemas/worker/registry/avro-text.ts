// Validates an Avro schema, and writes it as Apache Avro's Java library does, which is the text that Confluent's
// registry returns: members in a fixed order, short names where the namespace allows, and each type defined at its
// first use. The types of references stay names.

import type { SchemaSource } from '../../registry-client.ts'
import { checkDefaults } from './avro-default-check.ts'
import { type AvroNode, isTypeKeyword, type Named, parseAvro } from './avro-syntax.ts'
import { type JsonObject, sortMembers } from './exact-json.ts'
import { mapFiles } from './source-files.ts'

export function canonicalAvro(source: SchemaSource, normalize: boolean, isNew: boolean): string {
  return canonicalFiles(source, normalize, isNew ? checkDefaults : undefined).files.at(-1)
    ?.text as string
}

/** `check` gets the types that the last file defines. */
export function canonicalFiles(
  source: SchemaSource,
  normalize: boolean,
  check?: (types: readonly Named[]) => void,
): SchemaSource {
  const known = new Map<string, Named>()
  const files = mapFiles(source, ({ name, text }, isRoot) => {
    const { root, defined } = parseAvro(text, known)
    if (isRoot) check?.(defined)
    const json = write(root, '', { pending: new Set(defined), normalize }, 0)
    return { name, text: JSON.stringify(json) }
  })
  return { type: source.type, files }
}

interface Context {
  /** The types whose definitions have not been written yet. */
  readonly pending: Set<Named>
  readonly normalize: boolean
}

/** Moving a definition to its first use can nest it more deeply. A record takes three levels of JSON. */
const typeDepthMax = 128

function write(node: AvroNode, namespace: string, context: Context, depth: number): unknown {
  if (depth > typeDepthMax)
    throw new Error(`types are nested more than ${typeDepthMax} deep (typeDepthMax)`)
  const inner = (type: AvroNode, space = namespace): unknown =>
    write(type, space, context, depth + 1)
  const sorted = <T>(value: T): T => (context.normalize ? (sortMembers(value) as T) : value)
  const aliasesOf = (names: readonly string[]): JsonObject =>
    names.length === 0 ? {} : { aliases: context.normalize ? names.toSorted() : names }
  if (node.kind === 'union') return node.branches.map(each => inner(each))
  if (node.kind === 'primitive')
    return Object.keys(node.properties).length === 0
      ? node.type
      : { type: node.type, ...sorted(node.properties) }
  if (node.kind === 'collection')
    return {
      type: node.type,
      [node.type === 'map' ? 'values' : 'items']: inner(node.element),
      ...sorted(node.properties),
    }
  const type = node.target()
  if (!context.pending.delete(type)) return relativeName(type.fullName, namespace)
  return {
    type: type.type,
    name: type.name,
    namespace: type.namespace === namespace ? undefined : type.namespace,
    doc: type.doc,
    fields: type.fields?.map(field => ({
      name: field.name,
      type: inner(field.type, type.namespace),
      doc: field.doc,
      default: sorted(field.default),
      order: field.order,
      ...aliasesOf(field.aliases),
      ...sorted(field.properties),
    })),
    ...type.attributes,
    ...sorted(type.properties),
    ...aliasesOf(
      type.aliases.map(each =>
        each.includes('.') || !type.namespace ? relativeName(each, type.namespace) : `.${each}`,
      ),
    ),
  }
}

function relativeName(fullName: string, namespace: string): string {
  const name = fullName.slice(fullName.lastIndexOf('.') + 1)
  return fullName === `${namespace}.${name}` && !isTypeKeyword(name) ? name : fullName
}
