// Copies the batches of a snapshot into its archive, one partition after the other. A topic with small batches in many
// partitions is first read in log order, and sorted by partition in a spool.

import type { Connection } from '../../../client/connection/connection.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { array, bin, uint } from '../../../wire/frames/fields.ts'
import { type Frame, unpackFrame } from '../../../wire/frames/frame.ts'
import { type SweptRange, sweep } from '../../../wire/sweep.ts'
import { tableConfigKey } from '../../../wire/tables.ts'
import type { ArchiveWriter } from '../../core/snapshot/archive-writer.ts'
import type { Totals } from '../../core/snapshot/check-archive.ts'
import { PartitionChunks } from '../../core/snapshot/partition-chunks.ts'
import type { TopicRow } from '../../core/snapshot/rows.ts'
import { countUnreadable } from '../../core/state/topics/lost-ranges.ts'
import { lostOffsets } from '../../core/state/topics/topics.ts'
import { PageSpool } from './page-spool.ts'

export interface BatchSource {
  readonly connection: Connection
  /** The snapshot's log position. */
  readonly asOf: number
  /** The snapshot's id, if it is one of the past. */
  readonly pastSnapshot?: string | undefined
  /** @throws if retention is no longer paused */
  readonly checkHold: () => void
}

interface CopyOptions {
  readonly force?: boolean
  readonly onProgress?: (completed: number, total: number) => void
}

/** The offsets before `from` are in the spool. */
interface PartitionRange extends SweptRange {
  readonly createdAt: number
  readonly index: number
  readonly topic: string
  readonly start: number
  /** A table that lacks a batch would be restored with outdated or deleted rows. */
  readonly needsAllBatches: boolean
}

export const requestTimeoutMs = 120_000
const fetchBytes = 4 << 20
const firstFetchBytes = 1 << 20
/** The past is read beside running clients, which would wait behind larger requests. */
const pastRequestBytes = 256 << 10
/** On a slow link or storage, the reads grow to keep this rate. */
const pastBytesPerMsMin = 32 << 10
/** Number of partitions to prefetch. */
const prefetchMax = 8
/** With fewer partitions or offsets, a sweep saves less than its spool costs. */
const sweptPartitionsMin = 4
const sweptOffsetsMin = 10_000

export class BatchCopier {
  private readonly source: BatchSource
  private readonly writer: ArchiveWriter
  private readonly totals: Totals
  private readonly options: CopyOptions
  /** The progress, as numbers of offsets. */
  private completed = 0
  private total = 0
  private unreadable = 0
  /** How long the last read of the past took. */
  private pastReadMs = 0

  /** Adds what it copies to `totals`. */
  constructor(source: BatchSource, writer: ArchiveWriter, totals: Totals, options: CopyOptions) {
    this.source = source
    this.writer = writer
    this.totals = totals
    this.options = options
  }

  /** Resolves with the number of offsets whose batches are unreadable. A jump has no batches. */
  async copy(topics: readonly TopicRow[]): Promise<number> {
    const byTopic = topics.map(({ config, createdAt, ranges, topic }, index) => {
      const needsAllBatches = this.options.force !== true && tableConfigKey in config
      const shared = { createdAt, index, topic, needsAllBatches }
      return ranges.flatMap(([start, to], partition): PartitionRange[] =>
        start < to ? [{ ...shared, partition, start, from: start, to }] : [],
      )
    })
    this.total = countOffsets(byTopic.flat())
    const spool = new PageSpool(this.writer.spoolPath)
    try {
      // Small topics are copied together, so that prefetching continues from one to the next.
      let small: PartitionRange[][] = []
      for (const ranges of byTopic) {
        if (ranges.length < sweptPartitionsMin || countOffsets(ranges) < sweptOffsetsMin) {
          small.push(ranges)
          continue
        }
        await this.copyRanges(small.flat(), spool)
        small = []
        await this.sweepTopic(ranges, spool)
        await this.copyRanges(ranges, spool)
      }
      await this.copyRanges(small.flat(), spool)
      return this.unreadable
    } finally {
      await spool.close()
    }
  }

  private async sweepTopic(ranges: readonly PartitionRange[], spool: PageSpool): Promise<void> {
    const first = ranges[0] as PartitionRange
    for await (const pages of sweep(fields => this.call('fetchMany', first, fields), ranges)) {
      this.source.checkHold()
      await spool.add(pages.map(({ page, range }) => [range.partition, page]))
      await this.writer.touch()
      this.advance(pages.reduce((sum, { from, next }) => sum + next - from, 0))
    }
  }

  private async copyRanges(ranges: readonly PartitionRange[], spool: PageSpool): Promise<void> {
    const prefetched = new Map<PartitionRange, Promise<Frame>>()
    let requested = 0
    try {
      for (const [i, range] of ranges.entries()) {
        for (; requested < ranges.length && requested < i + prefetchMax; requested++) {
          const next = ranges[requested] as PartitionRange
          if (next.from < next.to)
            prefetched.set(next, this.fetch(next, next.from, firstFetchBytes))
        }
        await this.copyPartition(range, this.responsesOf(range, spool, prefetched.get(range)))
        prefetched.delete(range)
      }
    } finally {
      await Promise.allSettled(prefetched.values())
    }
  }

  private async copyPartition(
    range: PartitionRange,
    responses: AsyncIterable<Frame>,
  ): Promise<void> {
    const { createdAt, index, partition, start, to } = range
    const chunkBytes = this.source.pastSnapshot === undefined ? undefined : pastRequestBytes
    const chunks = new PartitionChunks(index, partition, createdAt, this.totals, chunkBytes)
    let unexplainedOffsets = 0
    let endOfLoss = start
    for await (const frame of responses) {
      this.source.checkHold()
      for (const item of array(frame, 'items') as Frame[]) {
        const { gap } = item
        if (gap === undefined)
          chunks.addBatch(uint(item, 'offset'), uint(item, 'timestamp'), bin(item, 'batch'))
        else if (gap === 'trimmed')
          throw this.expired(range, `offsets up to ${uint(item, 'next')} were deleted`)
        else if (gap === 'lost') {
          const isPowerCut = item['cause'] === 'power-cut'
          const [offset, next] = [uint(item, 'offset'), uint(item, 'next')]
          const isShortJump = item['shortJump'] === true
          if (isShortJump) chunks.addShortJump(offset, next, isPowerCut)
          else chunks.addLost(offset, next, isPowerCut)
          if (isPowerCut || isShortJump) continue
          endOfLoss = next
          unexplainedOffsets += next - offset
        }
      }
      const isLast = uint(frame, 'next') >= to
      if (isLast) chunks.endAt(to)
      for (const pieces of chunks.take(isLast)) await this.writer.chunk('batches', pieces)
    }
    const unreadable = countUnreadable(unexplainedOffsets)
    this.unreadable += unreadable
    if (range.needsAllBatches && unreadable > 0)
      throw new LogloomError(
        'LOG_LOST',
        `records of table ${range.topic} are unreadable, so the snapshot would lack rows`,
        { topic: range.topic },
        {
          hint:
            `repair the storage, or run \`logloom topic trim ${range.topic} --before ${endOfLoss}\`, ` +
            'which deletes older changes and keeps all rows',
        },
      )
  }

  /** The responses for a partition. The next one is read while the caller processes one. */
  private async *responsesOf(
    range: PartitionRange,
    spool: PageSpool,
    first: Promise<Frame> | undefined,
  ): AsyncGenerator<Frame, void> {
    for await (const page of spool.take(range.partition)) yield unpackFrame(page)
    for (let [response, from] = [first, range.from]; response !== undefined; ) {
      const frame = await response
      const next = uint(frame, 'next')
      if (next <= from) throw this.expired(range, `nothing is left at offset ${from}`)
      response = next < range.to ? this.fetch(range, next, fetchBytes) : undefined
      this.advance(next - from)
      from = next
      yield frame
    }
  }

  private advance(offsets: number): void {
    this.completed += offsets % lostOffsets
    this.options.onProgress?.(this.completed, this.total)
  }

  private fetch(range: PartitionRange, from: number, maxBytes: number): Promise<Frame> {
    // Fetch batches as stored: conversion drops Kafka-only fields and may exceed the restore's size limit.
    const fields = { partition: range.partition, from, maxBytes, maxWaitMs: 0, stored: true }
    const isPast = this.source.pastSnapshot !== undefined
    const response = isPast
      ? this.fetchPast(range, from, maxBytes)
      : this.call('fetch', range, fields)
    // It is awaited later; until then, avoid an unhandled rejection.
    response.catch(() => {})
    return response
  }

  /** Joins the pages of a sweep over one partition. */
  private async fetchPast(range: PartitionRange, from: number, maxBytes: number): Promise<Frame> {
    const partitions = [{ partition: range.partition, from, to: range.to }]
    const response = await this.call('fetchMany', range, { partitions, maxBytes })
    const pages = (array(response, 'results') as Frame[]).map(row => unpackFrame(bin(row, 'page')))
    return {
      items: pages.flatMap(page => array(page, 'items')),
      next: pages.at(-1)?.['next'] ?? from,
    }
  }

  private async call(op: string, range: PartitionRange, fields: Frame): Promise<Frame> {
    const { asOf, connection, pastSnapshot: snapshot } = this.source
    try {
      const request = { topic: range.topic, ...fields }
      const options = { timeoutMs: requestTimeoutMs }
      if (snapshot === undefined) return await connection.call(op, { ...request, asOf }, options)
      const limit = Math.max(pastRequestBytes, Math.round(this.pastReadMs * pastBytesPerMsMin))
      const maxBytes = Math.min(uint(fields, 'maxBytes'), limit)
      const startedAt = performance.now()
      const response = await connection.call(
        'readPastBatches',
        { ...request, snapshot, maxBytes },
        options,
      )
      this.pastReadMs = performance.now() - startedAt
      return response
    } catch (error) {
      const { code } = error as { readonly code?: unknown }
      if (code === 'UNKNOWN_TOPIC') throw this.expired(range, 'the topic was deleted')
      if (code === 'OFFSET_TRIMMED') throw this.expired(range, 'its beginning was deleted')
      throw error
    }
  }

  private expired({ topic, partition }: PartitionRange, reason: string): LogloomError {
    return new LogloomError(
      'SNAPSHOT_EXPIRED',
      `${topic}[${partition}]: ${reason} during the snapshot`,
      { topic, partition },
    )
  }
}

/** For the progress. It skips jumps of the default size: the others are known only once they are read. */
function countOffsets(ranges: readonly PartitionRange[]): number {
  return ranges.reduce((sum, { start, to }) => sum + ((to - start) % lostOffsets), 0)
}
