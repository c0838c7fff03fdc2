// The writes of one commit, within its limits. Rows are sent in batches, like records, because only a record's header
// can keep a row's expiry time exactly.

import { BatchBuilder } from '../../../../../wire/batches/batch-builder.ts'
import { partitionForKey } from '../../../../../wire/batches/partitioner.ts'
import { LogloomError } from '../../../../../wire/errors.ts'
import type { Frame } from '../../../../../wire/frames/frame.ts'
import { wireLimits } from '../../../../../wire/limits.ts'
import { expiresHeader, tableLimits } from '../../../../../wire/tables.ts'
import { sqlError } from '../errors.ts'
import type { Change, Relation } from '../messages.ts'
import type { Committer } from './committer.ts'

/** Half of a frame. The keys of the checks can take the other half. */
export const sqlCommitBytesMax = wireLimits.frameBytesMax / 2
const recordOverheadBytes = 24
/** More than a batch takes, so that a commit also stays below the element limit of a frame. */
const batchOverheadBytes = 1024

/** The fields of `commit` that make it conditional (protocol.md 14.3). */
export interface Conditions {
  readonly tables: readonly Frame[]
  readonly expect?: readonly Frame[]
  /** See {@link WriteSet.findRewrites}. */
  readonly rewrites?: readonly Frame[]
  readonly statement?: string
}

export interface Limit {
  readonly limit: number
  readonly description: string
}

interface RelationWrites {
  readonly relation: Relation
  /** A table's by key, and a topic's by index. */
  readonly changes: Map<string | number | null, Change>
}

export class WriteSet {
  private readonly byName = new Map<string, RelationWrites>()
  private tableRows = 0
  private bytes = 0

  get isEmpty(): boolean {
    return this.byName.size === 0
  }

  get relations(): Relation[] {
    return Array.from(this.byName.values(), ({ relation }) => relation)
  }

  hasRow(table: string, key: string | null): boolean {
    return this.byName.get(table)?.changes.has(key) ?? false
  }

  changesOf(name: string): Change[] {
    return [...(this.byName.get(name)?.changes.values() ?? [])]
  }

  /** For the history: how many existing rows it changes in each table that was read without a key. */
  findRewrites(isScanned: (table: string) => boolean): Pick<Conditions, 'rewrites'> {
    const rewrites = this.relations.flatMap(({ name: table, isTable }) => {
      const changes = isTable && isScanned(table) ? this.changesOf(table) : []
      const rows = changes.filter(({ revision }) => revision !== undefined).length
      return rows === 0 ? [] : { table, rows }
    })
    return rewrites.length === 0 ? {} : { rewrites }
  }

  /** A copy, with only the writes to the relations that `isKept` accepts. */
  copy(isKept: (name: string) => boolean = () => true): WriteSet {
    const copy = new WriteSet()
    for (const [name, { relation, changes }] of this.byName)
      if (isKept(name)) for (const change of changes.values()) copy.tryAdd(relation, change)
    return copy
  }

  /** @returns undefined, or else the limit that the change would exceed. @throws if no commit can hold it */
  tryAdd(relation: Relation, change: Change): Limit | undefined {
    const { name, isTable, partitions } = relation
    const writes = this.byName.get(name) ?? { relation, changes: new Map() }
    const { changes } = writes
    const id = isTable ? change.key : changes.size
    const replaced = changes.get(id)
    let bytes = sizeOf(relation, change)
    if (replaced !== undefined) bytes -= sizeOf(relation, replaced)
    else if (changes.size < partitions) bytes += batchOverheadBytes
    const rows = isTable && replaced === undefined ? 1 : 0
    if (this.tableRows + rows > tableLimits.commitWritesMax)
      return { limit: tableLimits.commitWritesMax, description: 'table rows (commitWritesMax)' }
    if (this.bytes + bytes > sqlCommitBytesMax)
      return { limit: sqlCommitBytesMax, description: 'bytes (sqlCommitBytesMax)' }
    this.tableRows += rows
    this.bytes += bytes
    changes.set(id, change)
    if (changes.size === 1) this.byName.set(name, writes)
    return undefined
  }

  /** Commits atomically. @throws like {@link Committer.send} */
  async commit(committer: Committer, conditions: Conditions, signal?: AbortSignal): Promise<void> {
    const newPartitions = new Map<unknown, number>()
    for (let bytesMax: number = wireLimits.batchBytesMax; ; ) {
      const batches = [...this.byName].flatMap(([name, writes]) =>
        batchesOf(writes, newPartitions.get(name) ?? writes.relation.partitions, bytesMax),
      )
      try {
        if (conditions.tables.length === 0) await committer.send('publish', { batches }, signal)
        else await committer.send('commit', { ...conditions, batches }, signal)
        return
      } catch (error) {
        if (!(error instanceof LogloomError)) throw error
        // Partitions were added, or a topic has a low `max.message.bytes`.
        const { topic, partitions, limit } = error.details
        if (error.code === 'STALE_PARTITIONS') newPartitions.set(topic, Number(partitions))
        else if (error.code === 'MESSAGE_TOO_LARGE' && Number(limit) < bytesMax)
          bytesMax = Number(limit)
        else throw error
      }
    }
  }
}

/** @throws LIMIT_EXCEEDED, SQL_ERROR */
function sizeOf({ name, isTable }: Relation, { key, value, headers, expiresAt }: Change): number {
  const check = (actual: number, subject: string, limit: number, limitName: string): number => {
    if (actual <= limit) return actual
    const message = `${subject} of ${name} has ${actual} bytes, the limit is ${limit} (${limitName})`
    throw new LogloomError('LIMIT_EXCEEDED', message, { limit, actual })
  }
  const [keyBytes, valueBytes] = [Buffer.byteLength(key ?? ''), Buffer.byteLength(value ?? '')]
  if (isTable) {
    if (keyBytes === 0) throw sqlError('dataException', `the key of a row of ${name} is empty`)
    check(keyBytes, 'a key', tableLimits.rowKeyBytesMax, 'rowKeyBytesMax')
    check(valueBytes, 'a row', tableLimits.rowValueBytesMax, 'rowValueBytesMax')
  }
  let bytes = keyBytes + valueBytes + recordOverheadBytes * (expiresAt === undefined ? 1 : 3)
  for (const header of headers ?? []) bytes += Buffer.byteLength(header.join()) + 12
  return check(bytes, 'a record', sqlCommitBytesMax - batchOverheadBytes, 'sqlCommitBytesMax')
}

function batchesOf(writes: RelationWrites, partitions: number, bytesMax: number): Frame[] {
  const now = Date.now()
  const keylessPartition = Math.floor(Math.random() * partitions)
  const builders = new Map<number, BatchBuilder>()
  const batches: [partition: number, builder: BatchBuilder][] = []
  for (const change of writes.changes.values()) {
    const { key, expiresAt } = change
    const isHashed = key !== null && partitions > 1
    const partition =
      change.partition ??
      (isHashed ? partitionForKey(Buffer.from(key), partitions) : keylessPartition)
    const record =
      expiresAt === undefined ? change : { ...change, headers: { [expiresHeader]: `${expiresAt}` } }
    if (builders.get(partition)?.tryAppend(record) === true) continue
    // The lowest base lets records with any timestamps share the batch.
    const base = change.timestamp === undefined ? {} : { baseTimestamp: 0 }
    const builder = new BatchBuilder({ bytesMax, now, ...base })
    builder.tryAppend(record)
    builders.set(partition, builder)
    batches.push([partition, builder])
  }
  const topic = writes.relation.name
  return batches.map(([partition, each]) => ({ topic, partition, partitions, batch: each.build() }))
}
