// A state machine driven by the test. Entries are encoded into an array that stands in for the log, and applied
// synchronously. The test decides when state commits begin and end.

import { jobState } from '../../../../../broker/applications/jobs/state/machine.ts'
import { leaseState } from '../../../../../broker/applications/leases/state/lease-machine.ts'
import { streamState } from '../../../../../broker/applications/streams/state/stream-machine.ts'
import { readStoredHeader, wrapInPlace } from '../../../../../broker/core/batches/stored-batch.ts'
import type { Command, Decision } from '../../../../../broker/core/state/commands.ts'
import {
  encodeEntry,
  encodeEntryWithHead,
  parseEntry,
} from '../../../../../broker/core/state/entry/entry.ts'
import { StateMachine } from '../../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../../broker/core/state/store/memory-store.ts'
import type { PartitionState } from '../../../../../broker/core/state/topics/topics.ts'
import { headOf } from '../../../../../loglets/entry-head.ts'
import type { VirtualLog } from '../../../../../loglets/virtual-log/virtual-log.ts'
import { encodeBatch, type RecordInput, readBatchHeader } from '../../../../../wire/index.ts'
import { wrapperBytes } from '../../../../../wire/kafka/kafka-batch.ts'

export class ManualMachine {
  readonly store = new MemoryStore()
  readonly machine = new StateMachine(this.store, [jobState, leaseState, streamState])
  readonly entries: Uint8Array[] = []
  /** Entries below this position are trimmed. */
  trimPoint = 0
  /** Positions that cannot be read. */
  readonly lost = new Set<number>()
  stamp = 0
  /** Entries are written in version 3, and only their heads are applied. */
  hasHeads = false
  private sequence = 0
  private committing: (() => Promise<void>) | undefined

  constructor() {
    this.put(-1, 0, [{ type: 'open', node: 'n', incarnation: 'i' }])
  }

  /** A fake log that supports only batch reads and trimming. */
  get log(): VirtualLog {
    const { entries } = this
    const log = {
      chain: { version: 1, segments: [] },
      readSlices: async (slices: readonly { lsn: number; start: number; length: number }[]) =>
        slices.map(({ lsn, start, length }) =>
          lsn < this.trimPoint
            ? { gap: 'trimmed' }
            : this.lost.has(lsn)
              ? { gap: 'lost' }
              : (entries[lsn] as Uint8Array).subarray(start, start + length),
        ),
      runs: { sortedEnd: (at: number) => at },
    }
    Object.defineProperty(log, 'trimPoint', { get: () => this.trimPoint })
    return log as unknown as VirtualLog
  }

  propose(...commands: Command[]): Decision {
    const decisions = this.put(0, this.sequence++, commands)
    return decisions[0] as Decision
  }

  /** Applies two entries out of order, so that one is held back. `between` runs while it is held. */
  async swapped(first: Command, second: Command, between: () => Promise<void>): Promise<void> {
    const { sequence } = this
    this.sequence += 2
    this.put(0, sequence + 1, [second])
    await between()
    this.put(0, sequence, [first])
  }

  createTopic(config: Readonly<Record<string, string>> = {}): number {
    const topic = `t${this.machine.topics.nextTopicId}`
    const create = { topic, partitions: 1, config, ifNotExists: false }
    const decision = this.propose({ type: 'createTopic', ...create })
    return decision.ok ? (decision.result?.topicId as number) : -1
  }

  /** @returns base offset */
  produce(topicId: number, records: readonly RecordInput[]): number {
    const batch = encodeBatch(records, { now: 1 })
    const header = readBatchHeader(batch)
    const decision = this.propose({ type: 'produce', topicId, partition: 0, batch, header })
    return decision.ok ? (decision.offsets?.[0]?.offset as number) : -1
  }

  /** Appends a batch as a Kafka client sends it. */
  produceKafka(topicId: number, sent: Uint8Array): void {
    const memory = Buffer.concat([Buffer.alloc(wrapperBytes), sent])
    const batch = wrapInPlace(memory, wrapperBytes, sent.length)
    const header = readStoredHeader(batch)
    this.propose({ type: 'produce', topicId, partition: 0, batch, header, joins: true })
  }

  partition(topicId: number): PartitionState {
    return this.machine.topics.partition(topicId, 0) as PartitionState
  }

  index(topicId: number, machine = this.machine) {
    const partition = machine.topics.partition(topicId, 0)
    return partition === undefined
      ? []
      : [...machine.topics.entriesFrom(partition, partition.start)]
  }

  /** Starts a state commit, which stays in flight until `finishCommit`. */
  beginCommit(): void {
    if (this.committing !== undefined) return
    const changes = this.machine.takeChanges()
    this.committing = async () => {
      await this.store.commit(changes.ops)
      changes.done()
    }
  }

  async finishCommit(): Promise<void> {
    await this.committing?.()
    this.committing = undefined
  }

  async commit(): Promise<void> {
    await this.finishCommit()
    this.beginCommit()
    await this.finishCommit()
  }

  /** The state that a restart would rebuild from the store and the log. */
  async rebuilt(): Promise<StateMachine> {
    const store = new MemoryStore()
    const all = { low: new Uint8Array(), high: new Uint8Array(32).fill(0xff) }
    await store.commit(
      this.store.range(all).map(([key, value]) => ({ type: 'put' as const, key, value })),
    )
    const machine = new StateMachine(store)
    for (let lsn = machine.applied; lsn < this.entries.length; lsn++)
      machine.apply(lsn, parseEntry(this.entries[lsn] as Uint8Array))
    return machine
  }

  private put(
    session: number,
    sequence: number,
    commands: readonly Command[],
  ): readonly Decision[] {
    const header = { session, sequence, stamp: this.stamp }
    const encode = this.hasHeads ? encodeEntryWithHead : encodeEntry
    const bytes = new Uint8Array(Buffer.concat(encode(header, commands).buffers))
    const entry = parseEntry(headOf(bytes) ?? bytes)
    const { applied } = this.machine.apply(this.entries.push(bytes) - 1, entry)
    return applied[0]?.decisions ?? []
  }
}
