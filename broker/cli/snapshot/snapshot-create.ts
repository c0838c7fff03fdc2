// Creates a snapshot: writes the cluster state and all batches as of one log position to a file.
//
// Guarantees: the file is either complete or absent. Memory use does not grow with the number of records. The snapshot
// fails if records are deleted or rewritten while they are being read. If a broker fails during the batch reads, they
// fail over to another one.

import { randomBytes } from 'node:crypto'
import { access, constants, readdir, rm, stat, unlink } from 'node:fs/promises'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Connection } from '../../../client/connection/connection.ts'
import { hasCode, invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { bin, optMap, optUint, str, uint } from '../../../wire/frames/fields.ts'
import { type Frame, packFrame } from '../../../wire/frames/frame.ts'
import { ArchiveWriter } from '../../core/snapshot/archive-writer.ts'
import {
  type ApplicationTotals,
  ArchiveCheck,
  type ArchiveHead,
  emptyTotals,
  type Totals,
} from '../../core/snapshot/check-archive.ts'
import {
  archiveSuffix,
  type ChunkType,
  chunkTypes,
  partialSuffix,
  spoolSuffix,
} from '../../core/snapshot/format.ts'
import { parseTopics, type TopicRow } from '../../core/snapshot/rows.ts'
import type { AsOf } from '../../core/undo-admin.ts'
import { BatchCopier, requestTimeoutMs } from './batch-copier.ts'

export interface CreateOptions {
  /** Includes the hashes of API keys, ACLs and quotas; default true. */
  readonly security?: boolean
  /** How long retention stays paused after the last renewal of the hold, in ms. */
  readonly holdMs?: number
  /** Writes the snapshot even if it lacks rows of a table. */
  readonly force?: boolean
  /** Takes the snapshot as of a past moment. */
  readonly past?: { readonly asOf: AsOf }
  /** The bytes of the log that the broker has replayed to reach that moment. */
  readonly onReplay?: (completed: number, total: number) => void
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
  /** Age in ms of the oldest open transaction that cut a partition short in a state from before release 0.3.0, or 0. */
  readonly openForMs: number
  /** The part of `totals.lostOffsets` that is not in a jump. */
  readonly unreadable: number
}

const holdMsDefault = 60_000
/** Renewals per hold duration. */
const renewalsPerHold = 4
/** Maximum attempts if the broker that holds the state image fails. */
const attemptsMax = 3
/** A partial file that has not been modified for this long counts as abandoned. */
const abandonedMs = 600_000
/** A broker serves one snapshot of the past. That of a killed command is closed within this time. */
const busyWaitMs = 10_000
const busyRetryMs = 500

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
  return withNewImage(async () => {
    const opened = await openSnapshot(connection, o)
    try {
      return await writeSnapshot(connection, opened, path, o)
    } finally {
      await closeSnapshot(connection, str(opened, 'snapshot'))
    }
  })
}

/** Starts over if the broker that holds the state image fails. */
export async function withNewImage<T>(work: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await work()
    } catch (error) {
      const isLost = hasCode(error, ['SNAPSHOT_EXPIRED']) && error.details['reason'] === 'image'
      if (!isLost || attempt >= attemptsMax) throw error
    }
  }
}

/** @returns the broker's response. The caller must close the snapshot. */
export async function openSnapshot(connection: Connection, o: CreateOptions): Promise<Frame> {
  const { holdMs = holdMsDefault, security = true, force = false, past } = o
  const options = { timeoutMs: requestTimeoutMs }
  if (past === undefined)
    return connection.call('openSnapshot', { holdMs, security, force }, options)
  const deadline = performance.now() + busyWaitMs
  for (let started = {}; ; ) {
    const fields = { holdMs, security, force, ...past, ...started }
    const response = await connection
      .call('openPastSnapshot', fields, options)
      .catch(async (error: unknown) => {
        const isBusy = hasCode(error, ['LIMIT_EXCEEDED']) && error.retriable
        if (!isBusy || performance.now() > deadline) throw error
        await sleep(busyRetryMs)
        return undefined
      })
    if (response === undefined) continue
    const progress = optMap(response, 'progress')
    if (progress === undefined) return response
    o.onReplay?.(uint(progress, 'done'), uint(progress, 'total'))
    started = { snapshot: str(response, 'snapshot') }
  }
}

export async function closeSnapshot(connection: Connection, snapshot: string): Promise<void> {
  // The hold also expires by itself.
  await connection.call('closeSnapshot', { snapshot }, { timeoutMs: 5000 }).catch(() => {})
}

/** Writes the snapshot that {@link openSnapshot} has `opened`. */
export async function writeSnapshot(
  connection: Connection,
  opened: Frame,
  path: string,
  o: CreateOptions,
): Promise<CreatedSnapshot> {
  const isDirectory = (await stat(path).catch(() => undefined))?.isDirectory() === true
  await removeAbandoned(isDirectory ? path : dirname(resolve(path)))
  const head = headOf(opened)
  const hold = new RetentionHold(connection, head.id, uint(opened, 'holdMs'))
  const target = isDirectory ? join(path, fileNameOf(head)) : path
  let writer: ArchiveWriter | undefined
  try {
    writer = await ArchiveWriter.create(target, randomBytes(6).toString('hex'))
    const copier = new StateCopier(connection, writer, head)
    const topics = await copier.readPages(uint(opened, 'pages'))
    const source = {
      connection,
      asOf: head.position,
      pastSnapshot: o.past && head.id,
      checkHold: () => hold.check(),
    }
    const unreadable = await new BatchCopier(source, writer, copier.totals, o).copy(topics)
    // If the hold can still be renewed, nothing was deleted.
    await hold.renew()
    const { bytes, sha256 } = await writer.finish({ ...copier.totals })
    const { position, time } = head
    const openForMs = optUint(opened, 'openForMs') ?? 0
    const { totals, applications } = copier
    return {
      path: target,
      position,
      time,
      bytes,
      sha256,
      totals,
      applications,
      openForMs,
      unreadable,
    }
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
    ...(opened['logId'] !== undefined && { logId: uint(opened, 'logId') }),
    ...(typeof opened['logRetentionMs'] === 'number' && {
      logRetentionMs: opened['logRetentionMs'],
    }),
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
  }
}

class StateCopier {
  readonly totals = emptyTotals()
  applications: ApplicationTotals = {}
  private readonly connection: Connection
  private readonly writer: ArchiveWriter
  private readonly head: ArchiveHead

  constructor(connection: Connection, writer: ArchiveWriter, head: ArchiveHead) {
    this.connection = connection
    this.writer = writer
    this.head = head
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
    if (found?.isFile() !== true || Date.now() - found.mtimeMs <= abandonedMs) continue
    await rm(path + spoolSuffix, { recursive: true, force: true })
      .then(() => unlink(path))
      .catch(() => {})
  }
}
