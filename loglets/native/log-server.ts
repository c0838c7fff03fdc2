// A node's log server: stores replicas and serves the verbs of messages.ts, inside a broker process or standalone.
// replica-store.ts creates and deletes the replicas, and backfill/ checks and repairs them.

import { position, type Slice } from '../contract.ts'
import { dataDirId } from '../file/log-dir.ts'
import type { Message, NodeId } from '../ports/net.ts'
import { RepairService, type RepairServiceOptions } from './backfill/repair-service.ts'
import {
  countField,
  itemsMessage,
  listField,
  NativeError,
  nativeErrors,
  parseEntry,
  type StoreStatus,
  slicesMessage,
  stateMessage,
  stringField,
  verbs,
} from './messages.ts'
import { decodePlacement } from './placement.ts'
import type { Replica } from './replica.ts'
import { type LinkListener, type ReplicaLink, serveStreamLink } from './replica-link.ts'
import { ReplicaStore, type ReplicaStoreOptions } from './replica-store.ts'
import { serveRuns, sortedMessage } from './run-reads.ts'
import { SentEntries } from './sent-entries.ts'
import { SharedTimeouts } from './shared-timeouts.ts'
import { restoredError } from './standing.ts'
import { StoreSession } from './store-session.ts'

export interface LogServerOptions extends ReplicaStoreOptions, RepairServiceOptions {
  /** Called when the disk becomes full, and when it has space again. */
  readonly onFull?: (isFull: boolean) => void
  /** Called once for each replica in which a read finds a corrupt entry. */
  readonly onCorrupt?: (id: string) => void
  /** Called when a replica has been sealed. A sequencer that is idle would not notice that. */
  readonly onSeal?: (id: string) => void
  /** Called when a loglet is removed from all its servers. */
  readonly onRemove?: (id: string) => void
}

/** What the sequencers and clients in a log server's process call directly, instead of through the Net. */
export interface LocalServer {
  /** Undefined for a log server without an incarnation. */
  readonly sentEntries: SentEntries | undefined
  /** The replica, if it is open. */
  findReplica(id: string, store: string): Replica | undefined
  /** `request` is that of the `log.store` stream. @throws {NativeError} */
  openLink(request: Message, listener: LinkListener): ReplicaLink
}

const waitMsMax = 5000
/** A sequencer retries sooner. Without a retry, the log has moved on, and no write would show that there is space. */
const fullMs = 10_000

export class LogServer implements LocalServer {
  readonly sentEntries: SentEntries | undefined
  private readonly repair: RepairService
  private readonly options: LogServerOptions
  private readonly replicas: ReplicaStore
  private readonly corrupt = new Set<string>()
  private readonly closing = new AbortController()
  private readonly timeouts: SharedTimeouts
  private readonly unregisters: readonly (() => void)[]
  private isDiskFull = false
  private refusedAt = 0

  constructor(options: LogServerOptions) {
    this.options = options
    const { incarnation } = options
    this.sentEntries = incarnation === undefined ? undefined : new SentEntries(incarnation)
    this.replicas = new ReplicaStore(options)
    this.repair = new RepairService(options, this.replicas, id => this.markCorrupt(id))
    this.timeouts = new SharedTimeouts(options.clock, this.closing.signal)
    const serve = (
      verb: string,
      handle: (request: Message, from: NodeId) => Promise<Message>,
    ): (() => void) => options.net.handle(verb, async (from, request) => handle(request, from))
    this.unregisters = [
      serve(verbs.create, request => this.create(request)),
      serve(verbs.store, request => this.storeEntries(request)),
      options.net.handleStream(verbs.store, (_, request, stream) => {
        const sent = request.references === true ? this.sentEntries : undefined
        return serveStreamLink(stream, sent, listener => this.openLink(request, listener))
      }),
      serve(verbs.seal, (request, from) => this.seal(request, from)),
      serve(verbs.tail, (request, from) => this.tail(request, from)),
      serve(verbs.wait, request => this.wait(request)),
      serve(verbs.sync, request => this.sync(request)),
      serve(verbs.read, request => this.read(request)),
      serve(verbs.slices, request => this.slices(request)),
      serve(verbs.runs, async request => serveRuns(await this.replica(request), request)),
      serve(verbs.trim, async request =>
        stateMessage(await (await this.replica(request)).trim(countField(request, 'before'))),
      ),
      serve(verbs.remove, request => this.remove(request)),
    ]
  }

  /** True while it refuses entries because its disk is full, so that its replicas fall behind. */
  get isFull(): boolean {
    return this.isDiskFull && this.options.clock.now() - this.refusedAt < fullMs
  }

  /** Ids of the replicas with a corrupt entry that was found since this server started, and is not repaired yet. */
  get corruptReplicas(): readonly string[] {
    for (const id of this.corrupt)
      if (this.replicas.loaded(id)?.files.isCorrupt !== true) this.corrupt.delete(id)
    return [...this.corrupt]
  }

  /** The ids of the open replicas in a log directory that are not sealed. */
  unsealedIn(dir: string): readonly string[] {
    return [...this.replicas.known].flatMap(([id, { metadata, replica }]) =>
      replica?.state.sealed === false && (metadata.dir ?? dataDirId) === dir ? id : [],
    )
  }

  findReplica(id: string, store: string): Replica | undefined {
    const replica = store === this.options.store ? this.replicas.current(id) : undefined
    // Its caller would bypass the checks of `tail`.
    return replica?.standing === 'intact' ? replica : undefined
  }

  openLink(request: Message, listener: LinkListener): ReplicaLink {
    return new StoreSession({
      replicas: this.replicas,
      id: this.replicas.validatedId(request),
      incarnation: stringField(request, 'incarnation'),
      listener,
      onStatus: status => this.onStoreStatus(status),
    })
  }

  /** Stops serving and closes every replica. */
  async close(): Promise<void> {
    for (const stop of this.unregisters) stop()
    this.closing.abort()
    await this.repair.close()
    await this.replicas.close()
  }

  private async create(request: Message): Promise<Message> {
    const id = this.replicas.validatedId(request)
    const options = request.options as Readonly<Record<string, string>>
    const replica = await this.replicas.create(id, stringField(request, 'placement'), options)
    return stateMessage(replica.state)
  }

  /** Returns whether the replica is restored. @throws {NativeError} if it does not count for the caller */
  private requireCounted(id: string, from: NodeId): boolean {
    const standing = this.options.standingOf?.(id, from) ?? 'intact'
    if (standing === 'unknown' || standing === 'excluded') throw restoredError()
    return standing === 'restored'
  }

  private async tail(request: Message, from: NodeId): Promise<Message> {
    const isRestored = this.requireCounted(this.replicas.validatedId(request), from)
    const replica = await this.replica(request)
    // It may have forgotten its seal.
    return stateMessage(isRestored ? await replica.seal() : replica.state)
  }

  private async seal(request: Message, from: NodeId): Promise<Message> {
    const id = this.replicas.validatedId(request)
    this.requireCounted(id, from)
    const isAbsent = await this.replicas.isAbsent(id)
    // A loglet with two replicas was created on both, so a missing one is lost. Alone, it would end the loglet at 0.
    if (isAbsent && decodePlacement(stringField(request, 'placement')).servers.length !== 2) {
      await this.create({ ...request, options: {} })
    }
    const state = await (await this.replica(request)).seal()
    this.options.onSeal?.(id)
    return stateMessage(state)
  }

  private async storeEntries(request: Message): Promise<Message> {
    const replica = await this.replica(request)
    const parsed = {
      incarnation: stringField(request, 'incarnation'),
      at: countField(request, 'at'),
      entries: listField(request, 'entries').map(parseEntry),
      repair: request.repair === true,
    }
    const status = await new Promise<StoreStatus | Error>(done => replica.store(parsed, done))
    if (status instanceof Error) throw status
    this.onStoreStatus(status)
    return { status, ...stateMessage(replica.state) }
  }

  private onStoreStatus(status: StoreStatus): void {
    if (status !== 'full' && status !== 'stored') return
    const isFull = status === 'full'
    if (isFull) this.refusedAt = this.options.clock.now()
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
    this.markCorrupt(stringField(request, 'id'))
    return { items: itemsMessage(items), ...stateMessage(replica.state) }
  }

  /** Reports the replica if the last read has found it corrupt. */
  private markCorrupt(id: string): void {
    if (this.corrupt.has(id) || this.replicas.loaded(id)?.files.isCorrupt !== true) return
    this.corrupt.add(id)
    this.repair.stats.corruptions++
    this.options.onCorrupt?.(id)
  }

  private async slices(request: Message): Promise<Message> {
    const replica = await this.replica(request)
    const slices = listField(request, 'slices').map((value): Slice => {
      const [at, start, length] = value as readonly number[]
      return { position: position(at ?? 0), start: start ?? 0, length: length ?? 0 }
    })
    try {
      return { slices: slicesMessage(await replica.readSlices(slices)), ...sortedMessage(replica) }
    } catch (error) {
      if (error instanceof RangeError) throw new NativeError(nativeErrors.outOfRange, error.message)
      throw error
    }
  }

  private async remove(request: Message): Promise<Message> {
    const id = this.replicas.validatedId(request)
    this.options.onRemove?.(id)
    await this.replicas.remove(id)
    return {}
  }

  /** The replica that a request refers to, after applying the request's `knownTail`. */
  private async replica(request: Message): Promise<Replica> {
    const replica = await this.replicas.get(this.replicas.validatedId(request))
    if (request.knownTail !== undefined) replica.observeKnownTail(countField(request, 'knownTail'))
    return replica
  }
}
