// Reads the registry from this broker's state. It keeps nothing, so each call sees the entries applied so far.

import { registryTable, type SchemaReference } from '../../../wire/registry.ts'
import type { SchemaId } from '../../../wire/schemas.ts'
import { keyAfter, rangeOfPrefix } from '../../../wire/tables.ts'
import {
  type SchemaSource,
  schemaBytesMax,
  schemaReferencesMax,
} from '../../core/schemas/registry-client.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { type TableMachine, tableState } from '../tables/state/table-machine.ts'
import { isTable } from '../tables/state/topic-rules.ts'
import { rejectSchema, schemaNotFound, subjectNotFound, versionNotFound } from './errors.ts'
import {
  fingerprintOf,
  hashOf,
  isLive,
  keys,
  type Schema,
  type SchemaContent,
  type Settings,
  type Subject,
  type Version,
} from './rows.ts'

const keysPerPage = 100
const decoder = new TextDecoder()

export interface Use {
  readonly subject: string
  readonly version: Version
}

export class Catalog {
  private readonly broker: ApplicationBroker

  constructor(broker: ApplicationBroker) {
    this.broker = broker
  }

  /** Undefined until the first write. */
  get table(): TopicState | undefined {
    const topic = this.broker.topicByName(registryTable)
    return topic !== undefined && isTable(topic) ? topic : undefined
  }

  /** It changes with each write to the registry. */
  get revision(): string {
    const { table } = this
    return `${table?.id}/${table?.partitions[0]?.next}`
  }

  get bytes(): number {
    const { table } = this
    return table === undefined ? 0 : this.tables.stats(table.id).bytes
  }

  /** It changes if the row does. Undefined if there is no such row. */
  revisionOf(key: string): string | undefined {
    const { table } = this
    const head = table && this.tables.head(table.id, Buffer.from(key))
    return head && `${table.id}/${head.revision}`
  }

  get(key: string): unknown {
    const { table } = this
    const row = table && this.tables.get(table.id, Buffer.from(key))
    return row && JSON.parse(decoder.decode(row.value))
  }

  /** Yields what follows `prefix` in each key that starts with it. The caller may wait between them. */
  *suffixes(prefix: string, reverse = false): Generator<string> {
    let range = rangeOfPrefix(Buffer.from(prefix))
    const { table } = this
    if (table === undefined) return
    for (;;) {
      const heads = this.tables.heads(table.id, range, keysPerPage, reverse)
      const last = heads.at(-1)?.key.slice()
      yield* heads.map(({ key }) => decoder.decode(key).slice(prefix.length))
      if (last === undefined || heads.length < keysPerPage) return
      range = reverse ? { ...range, to: last } : { ...range, from: keyAfter(last) }
    }
  }

  subject(name: string): Subject {
    return (this.get(keys.subject(name)) as Subject | undefined) ?? { versions: [] }
  }

  schema(id: number): Schema | undefined {
    return this.get(keys.schema(id)) as Schema | undefined
  }

  /** What has been set for a subject, or for all. */
  ownSettings(name?: string): Settings {
    return name === undefined ? (this.get(keys.settings) ?? {}) : this.subject(name)
  }

  /** The settings that apply to a subject, or to all. */
  settings(name?: string): { readonly [K in keyof Settings]-?: NonNullable<Settings[K]> } {
    const all = this.ownSettings()
    const own = this.ownSettings(name)
    return {
      compatibility: own.compatibility ?? all.compatibility ?? 'BACKWARD',
      normalize: own.normalize ?? all.normalize ?? false,
      mode: all.mode === 'READONLY_OVERRIDE' ? all.mode : (own.mode ?? all.mode ?? 'READWRITE'),
    }
  }

  /** At least one. @throws UNKNOWN_SCHEMA */
  versions(subject: string, includesDeleted: boolean): readonly Version[] {
    const versions = this.subject(subject).versions.filter(each => includesDeleted || isLive(each))
    if (versions.length === 0) throw subjectNotFound(subject)
    return versions
  }

  /** @throws UNKNOWN_SCHEMA */
  version(subject: string, number: number | 'latest', includesDeleted: boolean): Version {
    const versions = this.versions(subject, includesDeleted)
    const found = number === 'latest' ? versions.at(-1) : versions.find(([each]) => each === number)
    if (found === undefined) throw versionNotFound(number)
    return found
  }

  /** The ids that a record's id or GUID can mean. Only an import or an undo gives a schema more than one. */
  idsOf(id: SchemaId): readonly number[] {
    return typeof id === 'number' ? [id] : [...this.suffixes(keys.guid(id))].map(Number)
  }

  /** The ids of a schema, whose text must be canonical. */
  idsOfContent(content: SchemaContent): readonly number[] {
    const fingerprint = fingerprintOf(content)
    return this.idsOf(fingerprint).filter(id => {
      const schema = this.schema(id)
      return (
        schema !== undefined &&
        fingerprintOf(schema) === fingerprint &&
        schema.referencesHash === this.hashReferences(content)
      )
    })
  }

  /** Includes soft-deleted versions. */
  *usesOf(id: number, except?: string): Generator<Use> {
    for (const subject of this.suffixes(keys.use(id)))
      for (const version of subject === except ? [] : this.subject(subject).versions)
        if (version[1] === id) yield { subject, version }
  }

  /** A schema with all that it references, also through soft-deleted versions. @throws INVALID_SCHEMA */
  sourceOf({ type, text, references }: SchemaContent): SchemaSource {
    const files: SchemaSource['files'][number][] = []
    const seen = new Set<string>()
    let bytes = text.length
    const add = ({ name, subject, version }: SchemaReference): void => {
      if (seen.has(name)) return
      const id = this.subject(subject).versions.find(([each]) => each === version)?.[1]
      const schema = id === undefined ? undefined : this.schema(id)
      if (schema?.type !== type)
        rejectSchema(
          `subject ${subject} has no ${type} schema as version ${version}: register the referenced schema first`,
        )
      if (seen.add(name).size > schemaReferencesMax)
        rejectSchema(`it has more than ${schemaReferencesMax} references (schemaReferencesMax)`)
      bytes += schema.text.length
      if (bytes > schemaBytesMax)
        rejectSchema(
          `with its references, it has more than ${schemaBytesMax} bytes (schemaBytesMax)`,
        )
      schema.references.forEach(add)
      files.push({ name, text: schema.text })
    }
    references.forEach(add)
    return { type, files: [...files, { name: '', text }] }
  }

  /**
   * An undo can put a schema back after its reference was removed, and the version's number may have another schema by
   * then. This hash shows that. Undefined without references. @throws INVALID_SCHEMA
   */
  hashReferences(content: SchemaContent): string | undefined {
    return content.references.length === 0
      ? undefined
      : hashOf(this.sourceOf(content).files.slice(0, -1))
  }

  /** A schema whose references are still those of its registration. @throws UNKNOWN_SCHEMA, INVALID_SCHEMA */
  intactSchema(id: number): Schema {
    const schema = this.schema(id)
    if (schema === undefined) throw schemaNotFound(id)
    if (schema.referencesHash === this.hashReferences(schema)) return schema
    return rejectSchema(
      `a version that schema ${id} references has been replaced: put it back, or delete this schema`,
    )
  }

  private get tables(): TableMachine {
    return this.broker.machineOf(tableState)
  }
}
