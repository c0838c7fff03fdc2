// The hidden topic that receives one Kafka topic (protocol.md 13.4). It holds all state of the import, so an importer
// needs no files, and several may run at once.

import { createHash } from 'node:crypto'
import type { Connection } from '../../../client/connection/connection.ts'
import { hasCode, LogloomError } from '../../../wire/errors.ts'
import { array, bin, bool, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { wrapInPlace } from '../../core/batches/stored-batch.ts'
import { itemHeader, itemHeaderBytes, parseItems } from '../../core/snapshot/items.ts'
import {
  groupRow,
  itemsPerRowMax,
  packNumbers,
  packPage,
  pageBytesMax,
  shareGroupRow,
  topicRow,
  unpackNumbers,
} from '../../core/snapshot/rows.ts'
import { deliveryCountLimitDefault } from '../../core/state/groups/group-configs.ts'
import type {
  RestoredBatch,
  RestoredGroup,
  RestoredSharePartition,
} from '../../core/state/restore/commands.ts'
import { partitionsMax } from '../../core/state/topics/topics.ts'
import { type Leader, nameOf } from './kafka-source.ts'
import type { SourceBatch } from './source-batches.ts'
import type { GroupOffset } from './source-groups.ts'

export interface ImportState {
  readonly topicId: number
  readonly isFinished: boolean
  readonly config: Readonly<Record<string, string>>
  readonly sourceId: string
  readonly copiedAt: number
  /** By partition. `next` follows the last batch, and `end` is final once the import is finished. */
  readonly partitions: readonly {
    readonly start: number
    readonly next: number
    readonly end: number
    readonly leaderEpoch: number
  }[]
}

export interface ImportRow {
  readonly sourceId: string
  readonly config: Readonly<Record<string, string>>
  readonly copiedAt: number
  /** `end`: all committed records below it are stored. */
  readonly partitions: readonly {
    readonly start: number
    readonly end: number
    readonly leaderEpoch: number
  }[]
}

export interface TimedBatch extends SourceBatch {
  /** The append time. */
  readonly timestamp: number
}

export interface StoredPage {
  /** The partition's start offset. */
  readonly start: number
  /** The offset of the next read. */
  readonly next: number
  readonly batches: readonly RestoredBatch[]
}

const requestTimeoutMs = 120_000

export class HiddenTopic {
  readonly name: string
  /** The id of its restore. */
  readonly restore: string
  private readonly connection: Connection

  constructor(connection: Connection, clusterId: string, name: string) {
    this.connection = connection
    this.name = name
    const hash = createHash('sha256').update(`${clusterId} ${name}`).digest('hex')
    this.restore = `kafka-${hash.slice(0, 16)}-${name}`.slice(0, 64)
  }

  /** Undefined if the import has not begun. */
  async describe(): Promise<ImportState | undefined> {
    const [row] = array(await this.call('describeRestore', {}), 'topics') as Frame[]
    if (row === undefined) return undefined
    const source = row['source'] as Frame
    const ranges = unpackNumbers(row['ranges'], 2 * partitionsMax)
    const epochs = unpackNumbers(source['leaderEpochs'], partitionsMax)
    return {
      topicId: uint(row, 'topicId'),
      isFinished: bool(row, 'done'),
      config: row['config'] as ImportState['config'],
      sourceId: str(source, 'id'),
      copiedAt: uint(source, 'copiedAt'),
      partitions: unpackNumbers(row['next'], partitionsMax).map((next, i) => {
        const [start = 0, end = 0] = ranges.slice(2 * i, 2 * i + 2)
        return { start, next, end, leaderEpoch: epochs[i] as number }
      }),
    }
  }

  /** Has the broker check the topic, without writing. @returns its `offsetsRetentionMs` */
  async check(row: ImportRow): Promise<number> {
    const response = await this.call('describeRestore', { page: this.pageOf(row) })
    return uint(response, 'offsetsRetentionMs')
  }

  /** Creates or updates the topic. `verified`: the ends of its batches. @returns its id @throws PRODUCER_FENCED */
  async write(row: ImportRow, verified: readonly number[]): Promise<number> {
    const { sourceId, copiedAt, partitions } = row
    const leaderEpochs = packNumbers(partitions.map(({ leaderEpoch }) => Math.max(0, leaderEpoch)))
    const fields = {
      page: this.pageOf(row),
      sourceId,
      leaderEpochs,
      copiedAt,
      verified: packNumbers(verified),
    }
    return uint(await this.call('importTopic', fields), 'topicId')
  }

  /** Adds the batches that the partition lacks. It must have the one that ends at `after`. */
  async append(
    leader: Leader,
    after: number,
    batches: readonly TimedBatch[],
    signal: AbortSignal,
    failOn?: readonly string[],
  ): Promise<void> {
    const fields = {
      index: 0,
      partition: leader.index,
      leaderEpoch: Math.max(0, leader.leaderEpoch),
      after,
      items: encodeItems(batches),
    }
    await this.call('restoreBatches', fields, signal, failOn).catch(error => {
      // A large batch has a request of its own.
      const isTooLarge = hasCode(error, ['MESSAGE_TOO_LARGE'])
      throw isTooLarge ? batchTooLarge(leader, batches[0] as TimedBatch, error) : error
    })
  }

  /** The first of the stored batches that overlap `[from, to)`. */
  async readPage(partition: number, from: number, to: number): Promise<StoredPage> {
    const response = await this.call('readImport', { partition, from, to }).catch(async error => {
      if (!hasCode(error, ['INVALID_REQUEST']) || !(await this.describe())?.isFinished) throw error
      const message = `another process has finished the import of ${this.name}`
      throw new LogloomError('INVALID_REQUEST', message, {}, { retriable: true })
    })
    const batches = parseItems(bin(response, 'items'), Number.MAX_SAFE_INTEGER)
    return { start: uint(response, 'start'), next: uint(response, 'next'), batches }
  }

  /** The offsets MUST NOT pass the ends that were written. */
  async commit(group: string, offsets: readonly GroupOffset[], time: number): Promise<void> {
    const rows = offsets.map(
      ({ partition, offset, metadata }) => [0, partition, offset, metadata, time] as const,
    )
    const rowBytes =
      offsets.reduce((max, { metadata }) => Math.max(max, 3 * metadata.length), 0) + 32
    const size = Math.min(itemsPerRowMax, Math.ceil(pageBytesMax / rowBytes))
    for (let at = 0; at < rows.length; at += size) {
      const row: RestoredGroup = { group, assignor: 'sticky', offsets: rows.slice(at, at + size) }
      await this.call('restoreState', { kind: 'groups', page: packPage([groupRow(row)]) })
    }
  }

  /** The share group delivers the records from these offsets on, which MUST NOT pass the ends that were written. */
  async startShareGroup(group: string, offsets: readonly GroupOffset[]): Promise<void> {
    const rules = { deliveryCountLimit: deliveryCountLimitDefault, keepsDead: false }
    for (let at = 0; at < offsets.length; at += itemsPerRowMax) {
      const partitions = offsets
        .slice(at, at + itemsPerRowMax)
        .map((each): RestoredSharePartition => [0, each.partition, each.offset, [0, 0, 0, 0], []])
      const row = shareGroupRow({ group, ...rules, topics: [0], partitions })
      await this.call('restoreState', { kind: 'shares', page: packPage([row]) })
    }
  }

  /** Makes the topic visible and writable. */
  async finish(): Promise<void> {
    await this.call('finishRestore', { topics: 1 })
  }

  /** @returns false if there was no hidden topic */
  async drop(): Promise<boolean> {
    return uint(await this.call('dropRestore', {}), 'topics') > 0
  }

  private pageOf({ config, partitions }: ImportRow): Uint8Array {
    const ranges = partitions.map(({ start, end }) => [start, Math.max(start, end)] as const)
    const epochs = [[partitions.length, []] as const]
    return packPage([topicRow({ topic: this.name, config, createdAt: Date.now(), epochs, ranges })])
  }

  private call(
    op: string,
    fields: Frame,
    signal?: AbortSignal,
    failOn?: readonly string[],
  ): Promise<Frame> {
    const options = { timeoutMs: requestTimeoutMs, signal, failOn }
    return this.connection.call(op, { restore: this.restore, ...fields }, options)
  }
}

export const itemBytesOf = ({ bytes }: SourceBatch): number =>
  itemHeaderBytes + wrapperBytes + bytes.length

function batchTooLarge(
  leader: Leader,
  { offset, bytes }: SourceBatch,
  cause: LogloomError,
): LogloomError {
  const hint =
    "check the broker's topicBatchBytesMax; otherwise delete the batch in Kafka, or choose the other topics"
  const message = `${nameOf(leader)}: the batch at offset ${offset} has ${bytes.length} bytes: ${cause.message}`
  return new LogloomError('MESSAGE_TOO_LARGE', message, cause.details, { cause, hint })
}

function encodeItems(batches: readonly TimedBatch[]): Uint8Array {
  const items = Buffer.allocUnsafe(batches.reduce((sum, batch) => sum + itemBytesOf(batch), 0))
  let at = 0
  for (const source of batches) {
    const { offset, next, timestamp, bytes } = source
    const start = at + itemHeaderBytes + wrapperBytes
    items.set(bytes, start)
    const batch = wrapInPlace(items, start, bytes.length)
    items.set(itemHeader({ offset, next, timestamp, batch }), at)
    at += itemBytesOf(source)
  }
  return items
}
