// Creates a snapshot: writes the cluster state and all batches as of one log position to a file.
//
// Guarantees: the file is either complete or absent. Memory use does not grow with the number of records. The snapshot
// fails if records are deleted or rewritten while they are being read. If a broker fails during the batch reads, they
// fail over to another one.

import { randomBytes } from 'node:crypto'
import { access, constants, readdir, stat, unlink } from 'node:fs/promises'
import { basename, dirname, join, resolve, sep } from 'node:path'
import type { Connection } from '../../../client/connection/connection.ts'
import { hasCode, invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { array, bin, optUint, str, uint } from '../../../wire/frames/fields.ts'
import { type Frame, packFrame } from '../../../wire/frames/frame.ts'
import { tableConfigKey } from '../../../wire/tables.ts'
import { ArchiveWriter } from '../../snapshot/archive-writer.ts'
import {
  type ApplicationTotals,
  ArchiveCheck,
  type ArchiveHead,
  emptyTotals,
  type Totals,
} from '../../snapshot/check-archive.ts'
import { archiveSuffix, type ChunkType, chunkTypes, partialSuffix } from '../../snapshot/format.ts'
import { PartitionChunks } from '../../snapshot/partition-chunks.ts'
import { parseTopics, type TopicRow } from '../../snapshot/rows.ts'
import { hasUnreadableBatches } from '../../state/topics/lost-ranges.ts'

export interface CreateOptions {
  /** Includes the hashes of API keys, ACLs and quotas; default true. */
  readonly security?: boolean
  /** How long retention stays paused after the last renewal of the hold, in ms. */
  readonly holdMs?: number
  /** Writes the snapshot even if it lacks rows of a table. */
  readonly force?: boolean
  readonly onProgress?: (completed: number, total: number) => void
}

export interface CreatedSnapshot {
  readonly path: string
  readonly position: number
  /** Log time, ms. */
  readonly time: number
  readonly bytes: number
  readonly sha256: string
  readonly totals: Totals
  readonly applications: ApplicationTotals
  /** Age in ms of the oldest open transaction that cut a partition short (below feature level 12 only), or 0. */
  readonly openForMs: number
}

const holdMsDefault = 60_000
/** Renewals per hold duration. */
const renewalsPerHold = 4
/** Maximum attempts if the broker that holds the state image fails. */
const attemptsMax = 3
const fetchBytes = 4 << 20
const firstFetchBytes = 1 << 20
/** Number of partitions to prefetch. */
const prefetchMax = 8
/** A partial file that has not been modified for this long counts as abandoned. */
const abandonedMs = 600_000
const requestTimeoutMs = 120_000

/**
 * Writes a snapshot to the file `path`, or to a new file in it if `path` is a directory.
 * @throws SNAPSHOT_EXPIRED, INVALID_REQUEST, …
 */
export async function createSnapshot(
  connection: Connection,
  path: string,
  o: CreateOptions = {},
): Promise<CreatedSnapshot> {
  await checkTarget(path)
  for (let attempt = 1; ; attempt++) {
    try {
      return await attemptSnapshot(connection, path, o)
    } catch (error) {
      const isLost = hasCode(error, ['SNAPSHOT_EXPIRED']) && error.details['reason'] === 'image'
      if (!isLost || attempt >= attemptsMax) throw error
    }
  }
}

async function attemptSnapshot(
  connection: Connection,
  path: string,
  o: CreateOptions,
): Promise<CreatedSnapshot> {
  const isDirectory = (await stat(path).catch(() => undefined))?.isDirectory() === true
  await removeAbandoned(isDirectory ? path : dirname(resolve(path)))
  const holdMs = o.holdMs ?? holdMsDefault
  const opened = await connection.call(
    'openSnapshot',
    { holdMs, security: o.security ?? true, force: o.force ?? false },
    { timeoutMs: requestTimeoutMs },
  )
  const head = headOf(opened)
  const hold = new RetentionHold(connection, head.id, uint(opened, 'holdMs'))
  const target = isDirectory ? join(path, fileNameOf(head)) : path
  let writer: ArchiveWriter | undefined
  try {
    writer = await ArchiveWriter.create(target, randomBytes(6).toString('hex'))
    const copier = new SnapshotCopier(connection, writer, head, hold)
    const pages = await copier.readPages(uint(opened, 'pages'))
    await copier.readBatches(pages, o)
    // If the hold can still be renewed, nothing was deleted.
    await hold.renew()
    const { bytes, sha256 } = await writer.finish({ ...copier.totals })
    const { position, time } = head
    const openForMs = optUint(opened, 'openForMs') ?? 0
    const { totals, applications } = copier
    return { path: target, position, time, bytes, sha256, totals, applications, openForMs }
  } catch (error) {
    await writer?.abandon()
    throw hold.error ?? error
  } finally {
    await hold.end()
  }
}

/** Fails early if the target directory is missing or not writable. */
async function checkTarget(path: string): Promise<void> {
  const found = await stat(path).catch(() => undefined)
  const isFolder = path.endsWith('/') || path.endsWith(sep)
  const folder = found?.isDirectory() === true || isFolder ? path : dirname(resolve(path))
  const hint = `create it (mkdir -p ${folder}) or choose another path`
  if ((await stat(folder).catch(() => undefined))?.isDirectory() !== true)
    throw invalidRequest(`directory ${folder} does not exist`, { hint })
  try {
    await access(folder, constants.W_OK)
  } catch (cause) {
    const message = `cannot write to directory ${folder}: ${(cause as Error).message}`
    throw invalidRequest(message, { cause, hint: 'choose another directory' })
  }
}

function headOf(opened: Frame): ArchiveHead {
  return {
    id: str(opened, 'snapshot'),
    position: uint(opened, 'position'),
    time: uint(opened, 'time'),
    takenAt: Date.now(),
    clusterId: str(opened, 'clusterId'),
    version: str(opened, 'version'),
    nextProducerId: uint(opened, 'nextProducerId'),
  }
}

/** Generates a file name that sorts by time. */
function fileNameOf({ takenAt, position }: ArchiveHead): string {
  const time = new Date(takenAt)
    .toISOString()
    .replace(/\.\d+Z$/, 'Z')
    .replaceAll(':', '')
  return `${time}-${position}${archiveSuffix}`
}

/** A lease that pauses retention and compaction. It renews itself until `end`. */
class RetentionHold {
  /** Set if the hold was lost. */
  error: LogloomError | undefined
  private readonly connection: Connection
  private readonly id: string
  private readonly holdMs: number
  private readonly timer: NodeJS.Timeout
  private renewing: Promise<void> = Promise.resolve()

  constructor(connection: Connection, id: string, holdMs: number) {
    this.connection = connection
    this.id = id
    this.holdMs = holdMs
    const renewInBackground = (): void => {
      this.renewing = this.renew().catch(() => {})
    }
    this.timer = setInterval(renewInBackground, Math.max(1, holdMs / renewalsPerHold))
  }

  check(): void {
    if (this.error !== undefined) throw this.error
  }

  async renew(): Promise<void> {
    const { holdMs, id } = this
    try {
      await this.connection.call(
        'renewSnapshot',
        { snapshot: id, holdMs },
        { timeoutMs: Math.max(holdMs, requestTimeoutMs) },
      )
    } catch (error) {
      if (error instanceof LogloomError) this.error ??= error
      throw error
    }
  }

  async end(): Promise<void> {
    clearInterval(this.timer)
    await this.renewing
    // The hold also expires by itself.
    await this.connection
      .call('closeSnapshot', { snapshot: this.id }, { timeoutMs: 5000 })
      .catch(() => {})
  }
}

interface PartitionRange {
  readonly createdAt: number
  readonly index: number
  readonly topic: string
  readonly partition: number
  readonly start: number
  readonly end: number
  /** A table that lacks a batch would be restored with outdated or deleted rows. */
  readonly needsAllBatches: boolean
}

class SnapshotCopier {
  readonly totals = emptyTotals()
  applications: ApplicationTotals = {}
  private readonly connection: Connection
  private readonly writer: ArchiveWriter
  private readonly head: ArchiveHead
  private readonly hold: RetentionHold

  constructor(
    connection: Connection,
    writer: ArchiveWriter,
    head: ArchiveHead,
    hold: RetentionHold,
  ) {
    this.connection = connection
    this.writer = writer
    this.head = head
    this.hold = hold
  }

  /** Writes all state except the batches. @returns the topics */
  async readPages(count: number): Promise<readonly TopicRow[]> {
    const { connection, head, totals, writer } = this
    const topics: TopicRow[] = []
    // Validate the broker's data as strictly as an untrusted archive.
    const check = new ArchiveCheck(writer.path)
    const put = async (type: ChunkType, payload: Uint8Array): Promise<void> => {
      check.add({ type, at: writer.bytes, payload }, new Uint8Array())
      await writer.chunk(type, [payload])
    }
    await put('head', packFrame({ ...head }))
    for (let page = 0; page < count; page++) {
      const fields = { snapshot: head.id, page }
      const response = await connection
        .call('readSnapshot', fields, { timeoutMs: requestTimeoutMs })
        .catch(asLostImage)
      const type = str(response, 'kind')
      const bytes = bin(response, 'page')
      if (!Object.hasOwn(chunkTypes, type))
        throw new LogloomError('INTERNAL', `the broker sent a page of kind ${type.slice(0, 40)}`)
      await put(type as ChunkType, bytes)
      if (type === 'topics') topics.push(...parseTopics(bytes))
    }
    Object.assign(totals, check.counted)
    this.applications = check.applications
    return topics
  }

  async readBatches(
    topics: readonly TopicRow[],
    { force = false, onProgress = () => {} }: CreateOptions,
  ): Promise<void> {
    const partitionRanges = topics.flatMap(({ config, createdAt, ranges, topic }, index) => {
      const needsAllBatches = !force && tableConfigKey in config
      return ranges.flatMap(([start, end], partition): PartitionRange[] =>
        start < end ? [{ createdAt, index, topic, partition, start, end, needsAllBatches }] : [],
      )
    })
    const total = partitionRanges.reduce((sum, { start, end }) => sum + end - start, 0)
    let completed = 0
    const prefetched = new Map<PartitionRange, Promise<Frame>>()
    let requested = 0
    try {
      for (const [i, range] of partitionRanges.entries()) {
        for (; requested < partitionRanges.length && requested < i + prefetchMax; requested++) {
          const next = partitionRanges[requested] as PartitionRange
          const response = this.fetch(next, next.start, firstFetchBytes)
          response.catch(() => {})
          prefetched.set(next, response)
        }
        await this.readPartition(range, prefetched.get(range) as Promise<Frame>, read =>
          onProgress(completed + read, total),
        )
        prefetched.delete(range)
        completed += range.end - range.start
      }
    } finally {
      await Promise.allSettled(prefetched.values())
    }
  }

  private async readPartition(
    range: PartitionRange,
    first: Promise<Frame>,
    onProgress: (read: number) => void,
  ): Promise<void> {
    const { createdAt, index, partition, start, end } = range
    const chunks = new PartitionChunks(index, partition, createdAt, this.totals)
    let response: Promise<Frame> = first
    const lostBefore = this.totals.lostOffsets
    let endOfLoss = start
    for (let next = start; next < end; ) {
      const frame = await response
      this.hold.check()
      const items = array(frame, 'items') as Frame[]
      const before = next
      next = uint(frame, 'next')
      if (next <= before) throw this.expired(range, `nothing is left at offset ${before}`)
      if (next < end) {
        response = this.fetch(range, next, fetchBytes)
        // The next iteration awaits this; until then, avoid an unhandled rejection.
        response.catch(() => {})
      }
      for (const item of items) {
        const { gap } = item
        if (gap === undefined)
          chunks.addBatch(uint(item, 'offset'), uint(item, 'timestamp'), bin(item, 'batch'))
        else if (gap === 'trimmed')
          throw this.expired(range, `offsets up to ${uint(item, 'next')} were deleted`)
        else if (gap === 'lost') {
          const isPowerCut = item['cause'] === 'power-cut'
          chunks.addLost(uint(item, 'offset'), uint(item, 'next'), isPowerCut)
          if (!isPowerCut) endOfLoss = uint(item, 'next')
        }
      }
      if (next >= end) chunks.endAt(end)
      for (const pieces of chunks.take(next >= end)) await this.writer.chunk('batches', pieces)
      onProgress(next - start)
    }
    if (range.needsAllBatches && hasUnreadableBatches(this.totals.lostOffsets - lostBefore))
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

  private async fetch(range: PartitionRange, from: number, maxBytes: number): Promise<Frame> {
    const { topic, partition } = range
    try {
      const { position: asOf } = this.head
      // Fetch batches as stored: conversion drops Kafka-only fields and may exceed the restore's size limit.
      const fields = { topic, partition, from, maxBytes, maxWaitMs: 0, asOf, stored: true }
      return await this.connection.call('fetch', fields, { timeoutMs: requestTimeoutMs })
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

/** Marks the loss of the broker that held the state image, the only error worth retrying. */
function asLostImage(error: unknown): never {
  if (hasCode(error, ['SNAPSHOT_EXPIRED']))
    throw new LogloomError('SNAPSHOT_EXPIRED', error.message, { reason: 'image' }, { cause: error })
  throw error
}

/** Removes partial files left behind by killed runs. */
async function removeAbandoned(directory: string): Promise<void> {
  const pattern = /^\..+\.[0-9a-f]{12}\.partial$/
  for (const name of await readdir(directory).catch(() => [] as string[])) {
    if (!pattern.test(basename(name)) || !name.endsWith(partialSuffix)) continue
    const path = join(directory, name)
    const found = await stat(path).catch(() => undefined)
    if (found?.isFile() === true && Date.now() - found.mtimeMs > abandonedMs)
      await unlink(path).catch(() => {})
  }
}
