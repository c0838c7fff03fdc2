// Creates, opens, moves and deletes the replicas of one log server.
//
//   <root>/<id>/replica.json   see replica-metadata.ts; next to the replica's files, unless they are in a log directory
//
// A replica is created once, by an explicit request. After that a missing replica is reported as unknown, which does
// not count toward any quorum. A removed replica leaves a tombstone, so that a delayed create cannot bring it back
// empty and unsealed. Only a backfill creates it again: sealed, and after the chain has ended the loglet.
// Tombstones never expire, since a process can be paused for any time, but they are compacted (removed-replicas.ts).

import type { CachePool } from '../cache/cache-pool.ts'
import { LogletExistsError, LogletLostError, type LogletParams } from '../contract.ts'
import type { FileLoglet } from '../file/file-loglet.ts'
import type { FileLogletProvider } from '../file/file-provider.ts'
import { dataDirId, type LogDir } from '../file/log-dir.ts'
import { syncIntervalOf } from '../file/sync-interval.ts'
import { makeDir } from '../metastore/atomic-file.ts'
import type { Message, NodeId } from '../ports/net.ts'
import type { Disk } from '../ports/ports.ts'
import { NativeError, nativeErrors, stringField } from './messages.ts'
import { decodePlacement } from './placement.ts'
import {
  isRemoved,
  type RemovedReplicas,
  readRemoved,
  removedFileName,
  writeRemoved,
} from './removed-replicas.ts'
import { Replica } from './replica.ts'
import type { ReplicaDirs } from './replica-dirs.ts'
import {
  metadataFileName,
  type ReplicaMetadata,
  readMetadata,
  writeMetadata,
} from './replica-metadata.ts'
import type { Standing } from './standing.ts'

export interface ReplicaStoreOptions {
  readonly disk: Disk
  /** The id of the data directory; see placement.ts. */
  readonly store: string
  /** Directory of the replicas; the same as the root of `files`. */
  readonly root: string
  /** Creates and opens the segment files in `root`. */
  readonly files: FileLogletProvider
  /** Without it, all segment files are in `root`. */
  readonly dirs?: ReplicaDirs
  /** The pool for the cached heads. */
  readonly caches?: CachePool | undefined
  /** The standing of a loglet's replica; with a `caller`, in the quorums of that node. Default: `intact`. */
  readonly standingOf?: ((id: string, caller?: NodeId) => Standing) | undefined
}

/** What is known about a replica that has no tombstone. With neither `replica` nor `error`, it is not open yet. */
export interface StoredReplica {
  readonly metadata: ReplicaMetadata
  readonly replica?: Replica
  /** Why it could not be opened. */
  readonly error?: Error
}

const idPattern = /^[a-z0-9][a-z0-9.-]{0,39}$/

export class ReplicaStore {
  readonly options: ReplicaStoreOptions
  /** Complete once `listAll` has resolved. */
  readonly known = new Map<string, StoredReplica>()
  private readonly opening = new Map<string, Promise<Replica>>()
  /** The open copies of replicas that are moving to another log directory. */
  private readonly futures = new Map<string, Replica>()
  /** Serializes changes of the metadata. Requests wait for them. */
  private readonly changes = new KeyedQueue()
  /** Serializes backfills and removals, which only each other wait for. */
  private readonly tasks = new KeyedQueue()
  /** The removed replicas that still have a directory. Complete once `listAll` has resolved. */
  private readonly tombstones = new Set<string>()
  private removed: RemovedReplicas | undefined
  private isClosing = false

  constructor(options: ReplicaStoreOptions) {
    this.options = options
  }

  /** @throws {NativeError} when the request is for another data directory, or the id is invalid */
  validatedId(request: Message): string {
    const id = stringField(request, 'id')
    if (!idPattern.test(id)) throw new NativeError('INVALID_REQUEST', 'the loglet id is invalid')
    this.validateStore(request)
    return id
  }

  /** @throws {NativeError} */
  validateStore(request: Message): void {
    if (this.isClosing) throw closingError()
    if (stringField(request, 'store') !== this.options.store)
      throw new NativeError(
        nativeErrors.unknownLoglet,
        `the data directory here is ${this.options.store}, not ${stringField(request, 'store')}`,
      )
  }

  /** Opens the replica if necessary. @throws {NativeError} UNKNOWN_LOGLET if it is not here */
  async get(id: string): Promise<Replica> {
    do await this.changes.last(id)
    while (this.changes.last(id) !== undefined)
    return this.open(id)
  }

  /** What `get` would return, if that needs no wait. */
  current(id: string): Replica | undefined {
    const isStable = !this.isClosing && this.changes.last(id) === undefined
    return isStable ? this.known.get(id)?.replica : undefined
  }

  /** The replica, if it is open and its directory is not offline. */
  loaded(id: string): Replica | undefined {
    return this.isLost(id) ? undefined : this.known.get(id)?.replica
  }

  /** Whether the server had the replica, but its files are missing, unusable, or in an offline directory. */
  isLost(id: string): boolean {
    const { metadata, error } = this.known.get(id) ?? {}
    if (metadata?.dir !== undefined && this.options.dirs?.find(metadata.dir) === undefined)
      return true
    return isUnknown(error)
  }

  /** Whether it was never created here. */
  async isAbsent(id: string): Promise<boolean> {
    // `opening` is no evidence: it also has the lookups of concurrent requests that will find nothing.
    return this.known.get(id)?.replica === undefined && (await this.readMetadata(id)) === undefined
  }

  /** Adds the replicas on the disk to `known`, without opening them. */
  async listAll(): Promise<void> {
    const { disk, root } = this.options
    for (const id of await disk.list(root)) {
      if (this.known.has(id) || !idPattern.test(id)) continue
      await this.changes.run(id, async () => {
        // Opening it will report the error.
        const metadata = await this.readMetadata(id).catch((): ReplicaMetadata => ({}))
        if (metadata?.removed === true) this.tombstones.add(id)
        else if (metadata !== undefined && !this.known.has(id)) this.known.set(id, { metadata })
      })
    }
  }

  /** Idempotent. @throws {NativeError} UNKNOWN_LOGLET if the replica was removed or is lost */
  create(id: string, placement: string, options: LogletParams['options']): Promise<Replica> {
    return this.changes.run(id, async () => {
      const metadata = await this.readMetadata(id)
      if (metadata?.removed === true)
        throw new NativeError(nativeErrors.unknownLoglet, `loglet ${id} was removed`)
      if (metadata === undefined && this.known.get(id)?.replica === undefined)
        await this.createFiles(id, placement, options)
      return this.open(id)
    })
  }

  /** With a `version`, it keeps a replica that was backfilled for that version of the chain or a later one. */
  remove(id: string, version = Number.POSITIVE_INFINITY): Promise<void> {
    const { dirs, files } = this.options
    const remove = async (): Promise<void> => {
      const metadata = await this.readMetadata(id)
      if (metadata?.removed === true || (metadata?.version ?? 0) >= version) return
      await this.unload(id)
      // Write the tombstone first: after a crash in between, the files that remain are never opened again.
      await this.resetMetadata(id, { removed: true })
      this.known.delete(id)
      this.tombstones.add(id)
      await (dirs?.remove(id) ?? files.clear(id, metadataFileName))
    }
    return this.tasks.run(id, () => this.changes.run(id, remove))
  }

  /** Replaces the directories of removed replicas with one file. `firstIndex` is a chain's. One call at a time. */
  async compactTombstones(firstIndex: number): Promise<void> {
    const { disk, files } = this.options
    const before = await this.loadRemoved()
    const ids = [...this.tombstones]
    if (ids.length === 0 && firstIndex <= before.firstIndex && before.isCorrupt !== true) return
    const highest = Math.max(firstIndex, before.firstIndex)
    this.removed = await writeRemoved(disk, highest, [...before.ids, ...ids])
    for (const id of ids) {
      if (this.isClosing) break
      await this.changes.run(id, async () => {
        // A backfill may have created it again.
        if ((await this.readMetadata(id))?.removed === true) await files.remove(id)
        this.tombstones.delete(id)
      })
    }
    if (before.isCorrupt === true)
      throw new Error(`${removedFileName} was corrupt, and has been replaced`)
  }

  /** Opens a replica again, as a restart would. */
  reload(id: string): Promise<void> {
    const reload = async (): Promise<void> => {
      if (!this.known.has(id)) return
      await this.unload(id)
      // Without metadata, it could be created again as if it had never stored anything.
      if ((await this.readMetadata(id)) === undefined) await this.resetMetadata(id, {})
    }
    return this.tasks.run(id, () => this.changes.run(id, reload))
  }

  /**
   * Runs `work` while the replica cannot be removed or reloaded. The methods below may be called only from it. It
   * should return soon after `isAwaited` has become true.
   */
  exclusively<T>(id: string, work: (isAwaited: () => boolean) => Promise<T>): Promise<T> {
    const done = this.tasks.run(id, () => work(() => this.tasks.last(id) !== own))
    const own: unknown = this.tasks.last(id)
    return done
  }

  /** Deletes what is left of a lost replica, except in offline directories. */
  discard(id: string): Promise<void> {
    return this.changes.run(id, async () => {
      await this.unload(id)
      await this.resetMetadata(id, {})
      await (this.options.dirs?.remove(id) ?? this.options.files.clear(id, metadataFileName))
    })
  }

  /** The log directory of a replica, unless that is lost or the store has none. */
  dirOf(id: string): LogDir | undefined {
    return this.options.dirs?.find(this.known.get(id)?.metadata.dir ?? dataDirId)
  }

  /** Creates an empty, sealed replica in the log directory `dir`, unless a request has just created one. */
  createSealed(id: string, fields: ReplicaMetadata, dir: string): Promise<Replica> {
    return this.changes.run(id, async () => {
      if ((await this.readMetadata(id))?.placement !== undefined) return this.open(id)
      await this.resetMetadata(id, {})
      const metadata = inDirectory(fields, dir)
      return this.install(id, metadata, await this.createEmpty(id, metadata))
    })
  }

  /** Durably changes the metadata of an open replica. */
  async update(id: string, fields: ReplicaMetadata): Promise<void> {
    const stored = this.known.get(id) as Required<StoredReplica>
    const metadata = { ...stored.metadata, ...fields }
    if (JSON.stringify(metadata) === JSON.stringify(stored.metadata)) return
    await this.writeMetadata(id, metadata)
    this.known.set(id, { ...stored, metadata })
    stored.replica.end = metadata.end
  }

  /** The copy of a sealed replica in the log directory `dir`, like Kafka's future replica. It serves no requests. */
  async openFuture(id: string, dir: string): Promise<Replica> {
    const { metadata } = this.known.get(id) as StoredReplica
    const open = this.futures.get(id)
    if (open !== undefined && metadata.nextDir === dir) return open
    this.futures.delete(id)
    await open?.close()
    const moved = inDirectory(metadata, dir)
    const create = (): Promise<Replica> => this.createEmpty(id, moved)
    const future = await (metadata.nextDir === dir
      ? this.openFiles(id, moved).catch((error: unknown) => {
          if (error instanceof LogletLostError) return create()
          throw error
        })
      : create())
    this.futures.set(id, future)
    await this.update(id, { nextDir: dir, complete: false })
    return future
  }

  /** Replaces a replica with its future replica, which must be complete. */
  promoteFuture(id: string): Promise<void> {
    return this.changes.run(id, async () => {
      const { nextDir, ...metadata } = (this.known.get(id) as StoredReplica).metadata
      const future = this.futures.get(id) as Replica
      this.futures.delete(id)
      await this.unload(id)
      await this.install(
        id,
        { ...inDirectory(metadata, nextDir as string), complete: true },
        future,
      )
      await this.options.dirs?.remove(id, nextDir)
    })
  }

  async close(): Promise<void> {
    this.isClosing = true
    await this.tasks.settled()
    await this.changes.settled()
    await Promise.all([...this.opening.keys()].map(id => this.unload(id)))
  }

  private async createFiles(
    id: string,
    placement: string,
    options: LogletParams['options'],
  ): Promise<void> {
    const { dirs, disk, root } = this.options
    decodePlacement(placement)
    const params = paramsOf({ options })
    const create = async (files: FileLogletProvider): Promise<FileLoglet> => {
      try {
        return await files.create(id, params)
      } catch (error) {
        if (!(error instanceof LogletExistsError)) throw error
        // The replica was only half created and never reported, so it is empty.
        await files.remove(id)
        return files.create(id, params)
      }
    }
    const { loglet, ...location } = (await dirs?.create(id, create)) ?? {
      loglet: await create(this.options.files),
    }
    if ('dir' in location) await makeDir(disk, `${root}/${id}`)
    const metadata = { placement, options, ...location }
    await this.install(id, metadata, await openReplica(id, loglet, metadata, this.options))
  }

  private async createEmpty(id: string, metadata: ReplicaMetadata): Promise<Replica> {
    const loglet = await this.filesOf(id, metadata).recreate(
      id,
      paramsOf(metadata),
      metadataFileName,
    )
    const replica = await openReplica(id, loglet, metadata, this.options)
    await closeOnError(replica, replica.seal())
    return replica
  }

  private async install(id: string, metadata: ReplicaMetadata, replica: Replica): Promise<Replica> {
    // A request that came first may still be reading the metadata, and must not open the files a second time.
    await this.unload(id)
    await closeOnError(replica, this.writeMetadata(id, metadata))
    this.options.dirs?.locate(id, metadata.dir ?? dataDirId)
    this.opening.set(id, Promise.resolve(replica))
    this.known.set(id, { metadata, replica })
    return replica
  }

  private async unload(id: string): Promise<void> {
    const open = [this.opening.get(id), this.futures.get(id)]
    this.opening.delete(id)
    this.futures.delete(id)
    // The request that opened it has got any error.
    await Promise.allSettled(open.map(async replica => replica))
    const metadata = this.known.get(id)?.metadata
    if (metadata !== undefined) this.known.set(id, { metadata })
    await Promise.allSettled(open.map(async replica => (await replica)?.close()))
  }

  private open(id: string): Promise<Replica> {
    let replica = this.opening.get(id)
    if (replica === undefined) {
      if (this.isClosing) return Promise.reject(closingError())
      replica = this.load(id)
      this.opening.set(id, replica)
      replica.catch(() => {
        if (this.opening.get(id) === replica) this.opening.delete(id)
      })
    }
    return replica
  }

  private async load(id: string): Promise<Replica> {
    let metadata: ReplicaMetadata | undefined = {}
    try {
      metadata = await this.readMetadata(id)
      if (metadata?.placement === undefined)
        throw new NativeError(nativeErrors.unknownLoglet, `there is no loglet ${id} here`)
      const files = this.filesOf(id, metadata)
      if (metadata.cut !== true && (await files.lacksTail(id, paramsOf(metadata)))) {
        metadata = { ...metadata, cut: true }
        await this.writeMetadata(id, metadata)
      }
      // A crash may have interrupted a move out of the data directory.
      if (metadata.complete === true && metadata.dir !== undefined)
        await this.options.files.clear(id, metadataFileName)
      const replica = await this.openFiles(id, metadata)
      this.known.set(id, { metadata, replica })
      return replica
    } catch (cause) {
      const error =
        cause instanceof LogletLostError
          ? new NativeError(nativeErrors.unknownLoglet, cause.message)
          : (cause as Error)
      if (metadata === undefined || metadata.removed === true) this.known.delete(id)
      else this.known.set(id, { metadata, error })
      throw error
    }
  }

  private async openFiles(id: string, metadata: ReplicaMetadata): Promise<Replica> {
    const loglet = await this.filesOf(id, metadata).openCopy(id, paramsOf(metadata))
    return openReplica(id, loglet, metadata, this.options)
  }

  /** Corrupt metadata is empty, like that of a lost replica. */
  private async readMetadata(id: string): Promise<ReplicaMetadata | undefined> {
    try {
      const metadata = await readMetadata(this.options.disk, `${this.options.root}/${id}`)
      return metadata ?? (isRemoved(await this.loadRemoved(), id) ? { removed: true } : undefined)
    } catch (error) {
      if (error instanceof SyntaxError) return {}
      throw error
    }
  }

  private async loadRemoved(): Promise<RemovedReplicas> {
    const stored = this.removed ?? (await readRemoved(this.options.disk))
    // A compaction may have finished during the read.
    this.removed ??= stored
    return this.removed
  }

  private writeMetadata(id: string, metadata: ReplicaMetadata): Promise<void> {
    return writeMetadata(this.options.disk, `${this.options.root}/${id}`, metadata)
  }

  /** For a replica that is not open, and may have no directory. */
  private async resetMetadata(id: string, metadata: ReplicaMetadata): Promise<void> {
    await makeDir(this.options.disk, `${this.options.root}/${id}`)
    await this.writeMetadata(id, metadata)
    this.known.set(id, { metadata })
  }

  /** @throws {LogletLostError}, {LogletUnavailableError} if its log directory is lost or offline */
  private filesOf(id: string, { dir }: ReplicaMetadata): FileLogletProvider {
    const { dirs, files } = this.options
    if (dir === undefined) return files
    if (dirs === undefined) throw new LogletLostError(`there is no log directory ${dir}`, 'unknown')
    return dirs.filesOf(id, dir)
  }
}

/** Whether a local call has failed because the replica is not here. */
export function isUnknown(error: unknown): boolean {
  return error instanceof NativeError && error.code === nativeErrors.unknownLoglet
}

/** Runs the tasks of each key one at a time. */
class KeyedQueue {
  private readonly queues = new Map<string, Promise<unknown>>()

  run<T>(key: string, task: () => Promise<T>): Promise<T> {
    const done = (this.queues.get(key) ?? Promise.resolve()).then(task)
    const forget = (): void => {
      if (this.queues.get(key) === settled) this.queues.delete(key)
    }
    const settled = done.then(forget, forget)
    this.queues.set(key, settled)
    return done
  }

  /** Resolves once the key's last task has settled; undefined if there is none. */
  last(key: string): Promise<unknown> | undefined {
    return this.queues.get(key)
  }

  settled(): Promise<unknown> {
    return Promise.all(this.queues.values())
  }
}

async function openReplica(
  id: string,
  loglet: FileLoglet,
  metadata: ReplicaMetadata,
  { caches, standingOf }: ReplicaStoreOptions,
): Promise<Replica> {
  const { incarnation } = decodePlacement(metadata.placement).sequencer
  const acksEarly = syncIntervalOf(paramsOf(metadata)) !== undefined
  const replica = await Replica.open(loglet, incarnation, {
    acksEarly,
    caches,
    cut: metadata.cut === true,
    ...(standingOf && { standing: () => standingOf(id) }),
  })
  replica.end = metadata.end
  return replica
}

async function closeOnError(replica: Replica, work: Promise<unknown>): Promise<void> {
  try {
    await work
  } catch (error) {
    await replica.close()
    throw error
  }
}

function inDirectory(before: ReplicaMetadata, dir: string): ReplicaMetadata {
  const { dir: _, ...metadata } = before
  return dir === dataDirId ? metadata : { ...metadata, dir }
}

const paramsOf = ({ options = {} }: ReplicaMetadata): LogletParams => ({ kind: 'file', options })
const closingError = (): NativeError =>
  new NativeError(nativeErrors.closing, 'the log server is closing')
