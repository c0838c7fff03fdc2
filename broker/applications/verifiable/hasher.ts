// The task that extends the trees, on the maintenance leader. It follows each partition up to its last stable offset,
// like a consumer, and appends the new entries and hashes in one atomic publish.
//
// Guarantees: the publish expects the tree's size, so two brokers that both act as leader cannot fork a tree. A
// partition that cannot be hashed does not delay the others.

import { forEachConcurrent } from '../../../wire/async/map-concurrent.ts'
import { readBatchHeader } from '../../../wire/batches/batch.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { BrokerCore } from '../../core/api.ts'
import { readPage } from '../../core/engine/read/read-range.ts'
import type { PartitionBatch } from '../../core/state/commands.ts'
import {
  isHidden,
  lastStableOffset,
  type PartitionState,
  type TopicState,
} from '../../core/state/topics/topics.ts'
import { acceptedOrThrow } from '../../service/propose.ts'
import { appendRecords } from '../../service/write/append.ts'
import { durabilityProblem } from './durability.ts'
import type { HashResult } from './extend-tree.ts'
import type { HashExecutor } from './hash-thread.ts'
import type { Signing } from './signing.ts'
import { hashedTo, hasLostTail, type Tree } from './state/tree.ts'
import { verifiableState } from './state/verifiable-machine.ts'
import type { Frontier } from './tlog/merkle.ts'
import type { TreeReader } from './tree-reader.ts'

/** About 600 KB of batches. */
const leavesPerPublishMax = 16_384
const readBytesMax = 1 << 20
const concurrentPartitionsMax = 16
/** Another broker or an operator was faster, or the broker is overloaded. The next run continues. */
const transientCodes: ReadonlySet<string> = new Set([
  'OFFSET_CONFLICT',
  'UNKNOWN_TOPIC',
  'THROTTLED',
])

type Target = readonly [source: TopicState, state: PartitionState]

export class Hasher {
  /** Leaves that this broker has added since it started. */
  hashed = 0
  /** Why a tree could not be extended at the last attempt, by internal topic. */
  readonly problems = new WeakMap<TopicState, string>()
  private readonly broker: BrokerCore
  private readonly signing: Signing
  private readonly reader: TreeReader
  private readonly thread: HashExecutor
  private isClosed = false

  constructor(broker: BrokerCore, signing: Signing, reader: TreeReader, thread: HashExecutor) {
    this.broker = broker
    this.signing = signing
    this.reader = reader
    this.thread = thread
  }

  /** Returns once each partition has caught up or failed. @throws the first failure */
  async run(signal: AbortSignal): Promise<void> {
    const { broker } = this
    const { sources } = broker.machineOf(verifiableState)
    if (sources.size === 0) return this.thread.stop()
    await this.signing.registerCopy()
    const errors: unknown[] = []
    let hasMore = true
    // Each pass covers all partitions, so that a busy one cannot starve the others.
    while (hasMore && errors.length === 0 && broker.isLeader && !signal.aborted) {
      if (durabilityProblem(broker) !== undefined) return
      hasMore = false
      const { hasKey } = this.signing
      const targets = [...sources]
        .filter(source => !isHidden(source))
        .flatMap(source => source.partitions.map((state): Target => [source, state]))
      await forEachConcurrent(targets, concurrentPartitionsMax, async ([source, state]) => {
        try {
          if (signal.aborted) return
          const tree = (await this.signing.open(source, state.partition, hasKey)).at(-1)
          if (tree !== undefined && (await this.extend(tree, state))) hasMore = true
        } catch (error) {
          if (!transientCodes.has((error as LogloomError).code)) errors.push(error)
        }
      })
    }
    if (errors.length > 0 && !this.isClosed) throw errors[0]
  }

  /** The offset at which a new tree must start; undefined if this one can be extended. */
  async resumeOffset(tree: Tree, state: PartitionState): Promise<number | undefined> {
    const hashed = hashedTo(tree)
    const { topicId, partition, start, next } = state
    const lost = this.broker.lostBetween(topicId, partition, hashed, next).at(-1)
    let offset = Math.max(hashed, start, lost?.next ?? 0)
    while (offset < lastStableOffset(state)) {
      const { unreadable } = await this.hash(state, offset, { size: 0, hashes: [] }, 1)
      if (unreadable === undefined) break
      offset = unreadable.next
    }
    // Meanwhile, the tree may have grown, and retention may have deleted the records that it then covered.
    if (offset > hashed) await this.broker.fresh()
    offset = Math.max(offset, hashedTo(tree))
    const isIntact =
      offset === hashedTo(tree) && !hasLostTail(tree) && (await this.frontierOf(tree))
    return isIntact ? undefined : offset
  }

  /** The task may still be running: the broker stops it later. */
  close(): void {
    this.isClosed = true
    this.thread.stop()
  }

  /** Makes at most one publish. @returns whether it was full */
  private async extend(tree: Tree, state: PartitionState): Promise<boolean> {
    const { store, first } = tree
    const end = lastStableOffset(state)
    if (hasLostTail(tree) || hashedTo(tree) >= end) return false
    let frontier = await this.frontierOf(tree)
    if (frontier === undefined) return false
    const { size } = frontier
    const sizeMax = Math.min(size + leavesPerPublishMax, end - first)
    const batches: PartitionBatch[] = []
    let unreadable: HashResult['unreadable']
    while (frontier.size < sizeMax && unreadable === undefined) {
      const result = await this.hash(
        state,
        first + frontier.size,
        frontier,
        sizeMax - frontier.size,
      )
      ;({ frontier, unreadable } = result)
      for (const { partition, batch } of result.batches)
        batches.push({ topicId: store.id, partition, batch, header: readBatchHeader(batch) })
    }
    if (batches.length > 0) {
      const expect = [{ topicId: store.id, partition: 0, offset: size }]
      acceptedOrThrow(
        await appendRecords({ broker: this.broker }, { batches, expect, isMaintenance: true }),
      )
      this.reader.remember(tree, frontier)
      this.hashed += frontier.size - size
    }
    if (unreadable === undefined) this.problems.delete(store)
    else this.problems.set(store, `offset ${first + frontier.size} is ${unreadable.reason}`)
    return frontier.size === size + leavesPerPublishMax
  }

  /** Undefined if the tree's last tiles are unreadable. */
  private async frontierOf(tree: Tree): Promise<Frontier | undefined> {
    try {
      return await this.reader.frontier(tree)
    } catch (error) {
      if (!(error instanceof LogloomError && error.code === 'LOG_LOST')) throw error
      this.problems.set(tree.store, error.message)
      return undefined
    }
  }

  private async hash(
    { topicId, partition }: PartitionState,
    from: number,
    frontier: Frontier,
    leavesMax: number,
  ): Promise<HashResult> {
    const { broker } = this
    const range = { topicId, partition, from, bytesMax: readBytesMax, recordsMax: leavesMax }
    const { items } = await readPage(broker, range)
    if (this.isClosed) throw new LogloomError('SHUTTING_DOWN', 'the broker is shutting down')
    if (items.length === 0) throw new LogloomError('INTERNAL', `no item at offset ${from}`)
    return this.thread.hash({ frontier, items, from, leavesMax, now: Math.floor(broker.now) })
  }
}
