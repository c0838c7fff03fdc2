// Whether one Avro schema can read the data of another, with the verdicts of `SchemaCompatibility` in Apache Avro's
// Java library. Like that, it ignores logical types and the namespaces of names.

import type { SchemaSource } from '../../registry-client.ts'
import { compileAvro, type Type } from '../avro.ts'
import { branchesOf, hasName, isPromotable } from '../avro-resolution.ts'
import { canonicalFiles } from './avro-text.ts'
import { at, compareGraphs, type Reason, reason, type Steps } from './comparison.ts'
import { excerpt } from './exact-json.ts'

export function avroIncompatibilities(reader: SchemaSource, writer: SchemaSource): string[] {
  const [to, from] = [reader, writer].map(
    each => compileAvro(canonicalFiles(each, false)).root,
  ) as [Type, Type]
  return compareGraphs(to.kind === 'record' ? shortName(to) : 'the top level', [to, from], compare)
}

function* compare(reader: Type, writer: Type): Steps<Type> {
  if (writer.branches) {
    const reasons: Reason[] = []
    for (const branch of writer.branches) reasons.push(...(yield [reader, branch]))
    return reasons
  }
  if (reader.branches) return yield* compareBranches(reader, writer)
  if (!isPromotable(writer, reader))
    return reason(
      `the writer's ${describe(writer)} cannot be read as ${describe(reader)}: keep the type, or use a union of both`,
    )
  if (!isNameAccepted(reader, writer))
    return reason(
      `the writer's ${describe(writer)} is named ${reader.name} in the reader: add the alias "${writer.name}"`,
    )
  if (reader.items && writer.items) return yield* at('[]', reader.items, writer.items)
  if (reader.values && writer.values) return yield* at('{}', reader.values, writer.values)
  if (reader.kind === 'record') return yield* compareFields(reader, writer)
  const [to, from] = [reader.definition, writer.definition]
  if (reader.kind === 'fixed' && to?.size !== from?.size)
    return reason(
      `the size of ${reader.name} is ${from?.size} in the writer, but ${to?.size} in the reader`,
    )
  if (reader.kind !== 'enum' || to?.default !== undefined) return []
  const missing = [...new Set(from?.symbols).difference(new Set(to?.symbols))]
  if (missing.length === 0) return []
  return reason(
    `the reader's enum ${reader.name} lacks the symbols ${excerpt(missing)}: add them, or give the enum a default`,
  )
}

function* compareBranches(reader: Type, writer: Type): Steps<Type> {
  let closest: readonly Reason[] | undefined
  for (const branch of branchesFor(reader, writer)) {
    if (!isPromotable(writer, branch) || !isNameAccepted(branch, writer)) continue
    const reasons = yield [branch, writer]
    if (reasons.length === 0) return reasons
    closest ??= reasons
  }
  return (
    closest ??
    reason(`the reader's union has no branch for the writer's ${describe(writer)}: add one`)
  )
}

/** The branches of each union by the short names that they accept, so that a wide union takes linear time. */
const branchIndexes = new WeakMap<Type, Map<string, { readonly branch: Type }[]>>()

function branchesFor(union: Type, writer: Type): Type[] {
  const keyOf = (type: Type, name: string): string => (isNamed(type) ? shortName({ name }) : '')
  const index = branchIndexes.getOrInsertComputed(union, () => {
    const entries = branchesOf(union).flatMap(branch =>
      [branch.name, ...(branch.definition?.aliases ?? [])].map(name => ({
        branch,
        key: keyOf(branch, name),
      })),
    )
    return Map.groupBy(entries, ({ key }) => key)
  })
  return index.get(keyOf(writer, writer.name))?.map(({ branch }) => branch) ?? []
}

function* compareFields(reader: Type, writer: Type): Steps<Type> {
  const written = new Map(writer.members)
  const reasons: Reason[] = []
  for (const [i, [name, type]] of (reader.members ?? []).entries()) {
    const field = reader.definition?.fields?.[i]
    const path = `.${name}`
    const [source, other] = [...new Set([name, ...(field?.aliases ?? [])])].filter(each =>
      written.has(each),
    )
    if (other !== undefined)
      reasons.push({
        path,
        text: `the field matches both ${source} and ${other} of the writer: remove an alias`,
      })
    else if (source !== undefined)
      reasons.push(...(yield* at(path, type, written.get(source) as Type)))
    else if (field?.default === undefined)
      reasons.push({
        path,
        text: "the reader's field is missing from the writer, and has no default: give it a default",
      })
  }
  return reasons
}

const isNamed = ({ kind }: Type): boolean => ['record', 'enum', 'fixed'].includes(kind)

const shortName = ({ name }: Pick<Type, 'name'>): string => name.slice(name.lastIndexOf('.') + 1)

const describe = (type: Type): string => (isNamed(type) ? `${type.kind} ${type.name}` : type.kind)

/** An alias must match the full name. */
const isNameAccepted = (reader: Type, writer: Type): boolean =>
  !isNamed(reader) || shortName(reader) === shortName(writer) || hasName(reader, writer.name, true)
