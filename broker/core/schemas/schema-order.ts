// Orders schemas by their versions in the registry. Ids alone do not: a schema keeps its id in another subject or when
// it is registered again, and an import sets any id.

import type { SchemaSource, SchemaVersions } from './registry-client.ts'

/** A schema that may be the reader's. */
export interface Reader {
  readonly schema: SchemaSource
  /** Its position in the caller's list. */
  readonly index: number
  /** False if the registry has it and the writer's schema in different subjects only. */
  readonly isSameSubject: boolean
}

export type VersionedSchema = Omit<Reader, 'isSameSubject'> & SchemaVersions

/** The schemas that are newer than `writer`, newest first. `subject` is the topic's, which takes precedence. */
export function newerThan(
  writer: VersionedSchema,
  schemas: readonly VersionedSchema[],
  subject: string,
): Reader[] {
  const commonSubject = (a: VersionedSchema, b: VersionedSchema): string | undefined => {
    const common = [...a.versions.keys()].filter(each => b.versions.has(each)).sort()
    return common.find(each => each === subject || each.endsWith(`:${subject}`)) ?? common[0]
  }
  const compare = (a: VersionedSchema, b: VersionedSchema): number => {
    const common = commonSubject(a, b)
    if (common !== undefined) return (a.versions.get(common) ?? 0) - (b.versions.get(common) ?? 0)
    return a.id === undefined || b.id === undefined ? a.index - b.index : a.id - b.id
  }
  return schemas
    .filter(each => each.schema.type === writer.schema.type && compare(each, writer) > 0)
    .sort((a, b) => compare(b, a))
    .map(each => {
      const isKnown = each.versions.size > 0 && writer.versions.size > 0
      const isSameSubject = !isKnown || commonSubject(each, writer) !== undefined
      return { schema: each.schema, index: each.index, isSameSubject }
    })
}
