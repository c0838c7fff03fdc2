// A node's log server: stores replicas and serves the verbs of messages.ts, inside a broker process or standalone.
//
//   <root>/<id>/replica.json   {"format":1,"placement","options","dir"?,"cut"?} or {"format":1,"removed":true}
//                              next to the replica's segment files, unless they are in the log directory "dir"
//
// A replica is created once, by an explicit request. After that a missing replica is reported as unknown, which does
// not count toward any quorum. A removed replica leaves a tombstone, so that a delayed create cannot bring it back
// empty and unsealed.

import type { Slice } from '../contract.ts'
import { LogletExistsError, LogletLostError, type LogletParams, position } from '../contract.ts'
import type { FileLoglet } from '../file/file-loglet.ts'
import type { FileLogletProvider } from '../file/file-provider.ts'
import { syncIntervalOf } from '../file/sync-interval.ts'
import { makeDir } from '../metastore/atomic-file.ts'
import type { Message, Net } from '../ports/net.ts'
import type { Clock, Disk } from '../ports/ports.ts'
import {
  countField,
  itemsMessage,
  listField,
  NativeError,
  nativeErrors,
  parseEntry,
  slicesMessage,
  stateMessage,
  stringField,
  verbs,
} from './messages.ts'
import { decodePlacement } from './placement.ts'
import { Replica } from './replica.ts'
import type { ReplicaDirs } from './replica-dirs.ts'
import {
  metadataFileName,
  type ReplicaMetadata,
  readMetadata,
  writeMetadata,
} from './replica-metadata.ts'
import { SharedTimeouts } from './shared-timeouts.ts'

export interface LogServerOptions {
  readonly net: Net
  readonly disk: Disk
  readonly clock: Clock
  /** The id of the data directory; see placement.ts. */
  readonly store: string
  /** Directory of the replicas; the same as the root of `files`. */
  readonly root: string
  /** Creates and opens the segment files in `root`. */
  readonly files: FileLogletProvider
  /** Without it, all segment files are in `root`. */
  readonly dirs?: ReplicaDirs
  /** Called when the disk becomes full, and when it has space again. */
  readonly onFull?: (isFull: boolean) => void
  /** Called once for each replica in which a read finds a corrupt entry. */
  readonly onCorrupt?: (id: string) => void
}

const waitMsMax = 5000
const idPattern = /^[a-z0-9][a-z0-9.-]{0,39}$/

export class LogServer {
  private readonly options: LogServerOptions
  private readonly replicas = new Map<string, Promise<Replica>>()
  private readonly corrupt = new Map<string, Replica>()
  private readonly closing = new AbortController()
  private readonly timeouts: SharedTimeouts
  private readonly unregisters: readonly (() => void)[]
  /** Serializes creates and removes per loglet id. */
  private readonly queues = new Map<string, Promise<unknown>>()
  private isDiskFull = false

  constructor(options: LogServerOptions) {
    this.options = options
    this.timeouts = new SharedTimeouts(options.clock, this.closing.signal)
    const serve = (verb: string, handle: (request: Message) => Promise<Message>): (() => void) =>
      options.net.handle(verb, async (_, request) => handle(request))
    this.unregisters = [
      serve(verbs.create, request => this.create(request)),
      serve(verbs.store, request => this.storeEntries(request)),
      serve(verbs.seal, request => this.seal(request)),
      serve(verbs.tail, async request => stateMessage((await this.replica(request)).state)),
      serve(verbs.wait, request => this.wait(request)),
      serve(verbs.sync, request => this.sync(request)),
      serve(verbs.read, request => this.read(request)),
      serve(verbs.slices, request => this.slices(request)),
      serve(verbs.trim, async request =>
        stateMessage(await (await this.replica(request)).trim(countField(request, 'before'))),
      ),
      serve(verbs.remove, request => this.remove(request)),
    ]
  }

  /** True while it refuses entries because its disk is full, so that its replicas fall behind. */
  get isFull(): boolean {
    return this.isDiskFull
  }

  /** Ids of the replicas in which reads have found a corrupt entry since this server started. */
  get corruptReplicas(): readonly string[] {
    return [...this.corrupt].flatMap(([id, replica]) => (replica.isCorrupt ? [id] : []))
  }

  /** Stops serving and closes every replica. */
  async close(): Promise<void> {
    for (const stop of this.unregisters) stop()
    this.closing.abort()
    await Promise.allSettled(this.queues.values())
    await Promise.allSettled([...this.replicas.values()].map(async r => (await r).close()))
  }

  private async create(request: Message): Promise<Message> {
    const id = this.validatedId(request)
    return this.serialize(id, async () => {
      const metadata = await this.readMetadata(id)
      if (metadata?.removed === true)
        throw new NativeError(nativeErrors.unknownLoglet, `loglet ${id} was removed`)
      if (metadata === undefined) await this.createReplica(id, request)
      return stateMessage((await this.open(id)).state)
    })
  }

  private async seal(request: Message): Promise<Message> {
    const id = this.validatedId(request)
    if (!this.replicas.has(id) && (await this.readMetadata(id)) === undefined)
      await this.create({ ...request, options: {} })
    return stateMessage(await (await this.replica(request)).seal())
  }

  private async createReplica(id: string, request: Message): Promise<void> {
    const { dirs, disk, root } = this.options
    const placement = stringField(request, 'placement')
    decodePlacement(placement)
    const options = request.options as Readonly<Record<string, string>>
    const params: LogletParams = { kind: 'file', options }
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
    await this.writeMetadata(id, { placement, options, ...location })
    const { incarnation } = decodePlacement(placement).sequencer
    this.replicas.set(
      id,
      Replica.open(loglet, incarnation, { acksEarly: acksEarly(params), cut: false }),
    )
  }

  private async storeEntries(request: Message): Promise<Message> {
    const replica = await this.replica(request)
    const status = await replica.store({
      incarnation: stringField(request, 'incarnation'),
      at: countField(request, 'at'),
      entries: listField(request, 'entries').map(parseEntry),
      repair: request.repair === true,
    })
    if (status === 'full' || status === 'stored') this.setDiskFull(status === 'full')
    return { status, ...stateMessage(replica.state) }
  }

  private setDiskFull(isFull: boolean): void {
    if (isFull === this.isDiskFull) return
    this.isDiskFull = isFull
    this.options.onFull?.(isFull)
  }

  private async wait(request: Message): Promise<Message> {
    const replica = await this.replica(request)
    const which = request.known === undefined ? 'local' : 'known'
    const beyond = countField(request, which)
    const state = await replica.wait(which, beyond, this.timeoutOf(request))
    if (request.headOffset === undefined) return stateMessage(state)
    const heads = replica.cachedHeads(beyond, state.knownTail, countField(request, 'headOffset'))
    return { heads: itemsMessage(heads), ...stateMessage(state) }
  }

  private async sync(request: Message): Promise<Message> {
    const replica = await this.replica(request)
    return stateMessage(await replica.sync(countField(request, 'upTo'), this.timeoutOf(request)))
  }

  private timeoutOf(request: Message): AbortSignal {
    return this.timeouts.signal(Math.min(countField(request, 'timeoutMs'), waitMsMax))
  }

  private async read(request: Message): Promise<Message> {
    const replica = await this.replica(request)
    const from = countField(request, 'from')
    const to = countField(request, 'to')
    const maxBytes = countField(request, 'maxBytes')
    const items = await (request.headOffset === undefined
      ? replica.read(from, to, maxBytes)
      : replica.readHeads(from, to, maxBytes, countField(request, 'headOffset')))
    if (replica.isCorrupt) this.markCorrupt(stringField(request, 'id'), replica)
    return { items: itemsMessage(items), ...stateMessage(replica.state) }
  }

  private markCorrupt(id: string, replica: Replica): void {
    if (this.corrupt.has(id) || !this.replicas.has(id)) return
    this.corrupt.set(id, replica)
    this.options.onCorrupt?.(id)
  }

  private async slices(request: Message): Promise<Message> {
    const replica = await this.replica(request)
    const slices = listField(request, 'slices').map((value): Slice => {
      const [at, start, length] = value as readonly number[]
      return { position: position(at ?? 0), start: start ?? 0, length: length ?? 0 }
    })
    try {
      return { slices: slicesMessage(await replica.readSlices(slices)) }
    } catch (error) {
      if (error instanceof RangeError) throw new NativeError(nativeErrors.outOfRange, error.message)
      throw error
    }
  }

  private remove(request: Message): Promise<Message> {
    const id = this.validatedId(request)
    return this.serialize(id, async () => {
      const { disk, root, files, dirs } = this.options
      const metadata = await this.readMetadata(id)
      if (metadata?.removed === true) return {}
      const open = this.replicas.get(id)
      this.replicas.delete(id)
      this.corrupt.delete(id)
      await open?.then(replica => replica.close()).catch(() => {})
      // Write the tombstone first: after a crash in between, the files that remain are never opened again.
      await makeDir(disk, `${root}/${id}`)
      await this.writeMetadata(id, { removed: true })
      await files.clear(id, metadataFileName)
      await dirs?.remove(id)
      return {}
    })
  }

  /** The replica that a request refers to, after applying the request's `knownTail`. */
  private async replica(request: Message): Promise<Replica> {
    const id = this.validatedId(request)
    await this.queues.get(id)
    const replica = await this.open(id)
    if (request.knownTail !== undefined) replica.observeKnownTail(countField(request, 'knownTail'))
    return replica
  }

  private open(id: string): Promise<Replica> {
    let replica = this.replicas.get(id)
    if (replica === undefined) {
      replica = this.load(id)
      this.replicas.set(id, replica)
      replica.catch(() => {
        if (this.replicas.get(id) === replica) this.replicas.delete(id)
      })
    }
    return replica
  }

  private async load(id: string): Promise<Replica> {
    const metadata = await this.readMetadata(id)
    if (metadata?.placement === undefined)
      throw new NativeError(nativeErrors.unknownLoglet, `there is no loglet ${id} here`)
    const params: LogletParams = { kind: 'file', options: metadata.options ?? {} }
    const { incarnation } = decodePlacement(metadata.placement).sequencer
    try {
      const files = this.filesOf(id, metadata)
      const cut = metadata.cut === true || (await files.lacksTail(id, params))
      if (cut && metadata.cut !== true) await this.writeMetadata(id, { ...metadata, cut })
      const loglet = await files.openCopy(id, params)
      return await Replica.open(loglet, incarnation, { acksEarly: acksEarly(params), cut })
    } catch (error) {
      if (error instanceof LogletLostError)
        throw new NativeError(nativeErrors.unknownLoglet, error.message)
      throw error
    }
  }

  /** @throws {NativeError} when the request is for another data directory, or the id is invalid */
  private validatedId(request: Message): string {
    const id = stringField(request, 'id')
    if (!idPattern.test(id)) throw new NativeError('INVALID_REQUEST', 'the loglet id is invalid')
    if (this.closing.signal.aborted)
      throw new NativeError(nativeErrors.closing, 'the log server is closing')
    if (stringField(request, 'store') !== this.options.store)
      throw new NativeError(
        nativeErrors.unknownLoglet,
        `the data directory here is ${this.options.store}, not ${stringField(request, 'store')}`,
      )
    return id
  }

  private readMetadata(id: string): Promise<ReplicaMetadata | undefined> {
    return readMetadata(this.options.disk, `${this.options.root}/${id}`)
  }

  private writeMetadata(id: string, metadata: ReplicaMetadata): Promise<void> {
    return writeMetadata(this.options.disk, `${this.options.root}/${id}`, metadata)
  }

  /** @throws {LogletLostError}, {LogletUnavailableError} if its log directory is lost or offline */
  private filesOf(id: string, { dir }: ReplicaMetadata): FileLogletProvider {
    const { dirs, files } = this.options
    if (dir === undefined) return files
    if (dirs === undefined) throw new LogletLostError(`there is no log directory ${dir}`, 'unknown')
    return dirs.filesOf(id, dir)
  }

  private serialize<T>(id: string, work: () => Promise<T>): Promise<T> {
    const done = (this.queues.get(id) ?? Promise.resolve()).catch(() => {}).then(work)
    const settled = done.then(
      () => {},
      () => {},
    )
    this.queues.set(id, settled)
    void settled.then(() => {
      if (this.queues.get(id) === settled) this.queues.delete(id)
    })
    return done
  }
}

const acksEarly = (params: LogletParams): boolean => syncIntervalOf(params) !== undefined
