// Serves the verbs of repair-messages.ts. A log server does not know the chain: brokers compare its inventory with the
// chain, and request what it should fetch or delete. Its background work starts with the first inventory request.

import type { Message, Net } from '../../ports/net.ts'
import type { Clock } from '../../ports/ports.ts'
import { countField, NativeError, nativeErrors } from '../messages.ts'
import type { ReplicaStore } from '../replica-store.ts'
import { BackfillBlockedError, Backfiller } from './backfiller.ts'
import { ChunkQueue } from './chunk-queue.ts'
import { Inventory } from './inventory.ts'
import {
  type InventoryPage,
  parseBackfillRequest,
  type RepairStats,
  type ReplicaStatus,
  repairVerbs,
} from './repair-messages.ts'
import { Scrubber } from './scrubber.ts'

export interface RepairServiceOptions {
  readonly net: Net
  readonly clock: Clock
  /** Identifies this process, whose revisions mean nothing to the next one. */
  readonly incarnation?: string
  /** Called when a replica could not be checked or scrubbed. It is tried again. */
  readonly onScrubError?: (id: string, error: Error) => void
  /** Called when the tombstones could not be compacted. It is tried again. */
  readonly onCompactionError?: (error: Error) => void
  /** Called with the first segment index of a broker's chain. */
  readonly onFirstIndex?: (index: number) => void
}

/** How long a broker's report of client writes applies. */
const busyMs = 5000
const compactionRetryMs = 60_000

export class RepairService {
  readonly stats: RepairStats = {
    corruptions: 0,
    backfilledBytes: 0,
    scrubbedBytes: 0,
    scrubPasses: 0,
  }
  private readonly options: RepairServiceOptions
  private readonly replicas: ReplicaStore
  private readonly inventory: Inventory
  private readonly scrubber: Scrubber
  private readonly backfiller: Backfiller
  private readonly closing = new AbortController()
  private readonly unregisters: readonly (() => void)[]
  private listing: Promise<void> | undefined
  private background: Promise<unknown> | undefined
  private compaction: Promise<void> | undefined
  private compactsFrom = Number.NEGATIVE_INFINITY
  private busyUntil = Number.NEGATIVE_INFINITY
  private chainVersion = 0

  /** `onGap` is called after a read has found a gap in a replica. */
  constructor(options: RepairServiceOptions, replicas: ReplicaStore, onGap: (id: string) => void) {
    const { net, clock } = options
    const { signal } = this.closing
    this.options = options
    this.replicas = replicas
    this.inventory = new Inventory(replicas, clock)
    const createQueue = (): ChunkQueue =>
      new ChunkQueue(clock, () => clock.now() < this.busyUntil, signal)
    const shared = { replicas, clock, signal, stats: this.stats }
    const onError = (id: string, error: Error): void => options.onScrubError?.(id, error)
    const scrubber = new Scrubber({ ...shared, chunks: createQueue(), onGap, onError })
    this.scrubber = scrubber
    this.backfiller = new Backfiller({ ...shared, chunks: createQueue(), net, scrubber })
    this.unregisters = [
      net.handle(repairVerbs.inventory, (_, request) => this.listChanges(request)),
      net.handle(repairVerbs.backfill, (_, request) => this.backfill(request)),
      net.handle(repairVerbs.verify, async (_, request) =>
        scrubber.verify(replicas.validatedId(request), countField(request, 'from')),
      ),
      net.handle(repairVerbs.collect, async (_, request) => {
        await replicas.remove(replicas.validatedId(request), countField(request, 'version'))
        return {}
      }),
    ]
  }

  async close(): Promise<void> {
    for (const stop of this.unregisters) stop()
    this.closing.abort(new NativeError(nativeErrors.closing, 'the log server is closing'))
    await Promise.allSettled([this.listing, this.background, this.compaction])
  }

  private async listChanges(request: Message): Promise<InventoryPage> {
    const { clock, incarnation = '' } = this.options
    this.replicas.validateStore(request)
    if (request.isBusy === true) this.busyUntil = clock.now() + busyMs
    this.chainVersion = Math.max(this.chainVersion, countField(request, 'version'))
    this.listing ??= this.replicas.listAll().catch((error: unknown) => {
      this.listing = undefined
      throw error
    })
    await this.listing
    this.background ??= Promise.all([this.scrubber.runChecks(), this.scrubber.runScrubs()])
    if (request.firstIndex !== undefined) this.startCompaction(countField(request, 'firstIndex'))
    const since = request.incarnation === incarnation ? countField(request, 'revision') : 0
    const page = this.inventory.changesSince(since)
    return { ...page, incarnation, version: this.chainVersion, stats: { ...this.stats } }
  }

  private startCompaction(firstIndex: number): void {
    const { clock, onCompactionError, onFirstIndex } = this.options
    onFirstIndex?.(firstIndex)
    if (clock.now() < this.compactsFrom || this.closing.signal.aborted) return
    this.compaction ??= this.replicas
      .compactTombstones(firstIndex)
      .catch((error: Error) => {
        this.compactsFrom = clock.now() + compactionRetryMs
        onCompactionError?.(error)
      })
      .finally(() => {
        this.compaction = undefined
      })
  }

  /** A failure becomes part of the status, so that all brokers report it. */
  private async backfill(message: Message): Promise<ReplicaStatus> {
    const id = this.replicas.validatedId(message)
    const request = parseBackfillRequest(message)
    let problem: string | undefined
    try {
      await this.backfiller.run(request)
    } catch (error) {
      this.closing.signal.throwIfAborted()
      problem = (error as Error).message
      if (!(error instanceof BackfillBlockedError))
        problem = `check the disks of node ${this.options.net.self}: loglet ${id} cannot be repaired: ${problem}`
    }
    this.inventory.setProblem(id, problem)
    return this.inventory.status(id)
  }
}
