// Gives the decoder the registry's schemas. A record is decoded only with a schema of its topic's own subject, so that
// the reader of one topic learns nothing about another, and bytes that only look like an id stay bytes.

import type { ByteCache } from '../../../loglets/cache/byte-cache.ts'
import type { CachePool } from '../../../loglets/cache/cache-pool.ts'
import { hasCode } from '../../../wire/errors.ts'
import { recordFields, type SchemaId } from '../../../wire/schemas.ts'
import type { SchemaSource, SchemaVersions } from '../../core/schemas/registry-client.ts'
import { newSchemaCache, sizeOf } from '../../core/schemas/schema-cache.ts'
import type { Lookup, SchemaLookup } from '../../core/schemas/schema-lookup.ts'
import type { Catalog } from './catalog.ts'
import { keys, type Version } from './rows.ts'

export class RegistryLookup implements SchemaLookup {
  private readonly catalog: Catalog
  private readonly pool: CachePool
  /** By the revision of the schema's row, so nothing has to be invalidated. Unused with an external registry. */
  private sources: ByteCache<string, SchemaSource> | undefined

  constructor(catalog: Catalog, pool: CachePool) {
    this.catalog = catalog
    this.pool = pool
  }

  covers(topic: string): boolean {
    return recordFields.some(
      field => this.catalog.revisionOf(keys.subject(`${topic}-${field}`)) !== undefined,
    )
  }

  get(id: SchemaId, subject: string): Lookup {
    const { catalog } = this
    if (catalog.revisionOf(keys.subject(subject)) === undefined)
      return `subject ${subject} does not exist: register it, or set schemaRegistryUrl to the registry that has it`
    const version = this.find(id, subject)
    const revision = version && catalog.revisionOf(keys.schema(version[1]))
    if (version === undefined || revision === undefined)
      return `not a version of subject ${subject}`
    this.sources ??= newSchemaCache(this.pool)
    const cached = this.sources.get(revision)
    if (cached !== undefined) return cached
    try {
      const source = catalog.sourceOf(catalog.intactSchema(version[1]))
      this.sources.set(revision, source, sizeOf(source))
      return source
    } catch (error) {
      if (hasCode(error, ['INVALID_SCHEMA'])) return error.message
      throw error
    }
  }

  /** This registry has no outages. */
  isUnknown(): boolean {
    return true
  }

  async versionsOf(_: SchemaSource, id: SchemaId, subject: string): Promise<SchemaVersions> {
    const version = this.find(id, subject)
    return { id: version?.[1], versions: new Map(version && [[subject, version[0]]]) }
  }

  /** Old records still need a soft-deleted version. */
  private find(id: SchemaId, subject: string): Version | undefined {
    const ids = this.catalog
      .idsOf(id)
      .filter(each => this.catalog.revisionOf(keys.use(each, subject)) !== undefined)
    return ids.length === 0
      ? undefined
      : this.catalog.subject(subject).versions.findLast(([, each]) => ids.includes(each))
  }
}
