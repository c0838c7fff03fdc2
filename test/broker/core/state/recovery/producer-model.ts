// What producers have been told, and which of their effects are still in the log.

import assert from 'node:assert/strict'
import type { Command, Decision } from '../../../../../broker/core/state/commands.ts'
import type { PartitionState } from '../../../../../broker/core/state/topics/topics.ts'
import type { Rng } from '../../../../simulation/world.ts'
import { LossyLog, topicId } from './lossy-log.ts'

export interface Identity {
  readonly producerId: number
  readonly producerEpoch: number
}

/** Each step of a client sends one request. */
export type Requests<T = void> = Generator<undefined, T>

interface StoredBatch {
  readonly lsn: number
  readonly value: string
  readonly producerId: number
  readonly partition: number
  readonly offset: number
}

export class ProducerModel {
  readonly log = new LossyLog()
  readonly rng: Rng
  recoveries = 0
  /** Whether a client is about to end its transaction, and the position after the last end. Recoveries favor both. */
  isEnding = false
  lastEnd = this.log.start
  private batches: StoredBatch[] = []
  /** The first initializations of clients, and the producer ids that the log has issued. */
  private starts: { readonly lsn: number; readonly name: string; readonly client: number }[] = []
  private allocations: { readonly lsn: number; readonly producerId: number }[] = []
  private readonly issued = new Set<string>()
  private nextNumber = 0

  constructor(rng: Rng) {
    this.rng = rng
  }

  unique(): number {
    return this.nextNumber++
  }

  recover(position: number): void {
    const survives = ({ lsn }: { readonly lsn: number }): boolean => lsn < position
    this.log.recover(this.rng.pick(['loss', 'copy'] as const), position)
    this.batches = this.batches.filter(survives)
    this.starts = this.starts.filter(survives)
    this.allocations = this.allocations.filter(survives)
    this.recoveries++
  }

  /** Sends a request until its response is not lost. `value` names the record of a batch. */
  *request(create: () => Command, value = ''): Requests<Decision> {
    for (;;) {
      this.isEnding = create().type === 'endTransaction'
      yield
      const command = create()
      const decision = this.log.propose(command)
      if (command.type === 'endTransaction') this.lastEnd = this.log.machine.applied
      if (command.type === 'produce' && decision.ok && decision.duplicate !== true) {
        const {
          partition,
          header: { producerId },
        } = command
        const offset = Number(decision.offsets?.[0]?.offset)
        this.batches.push({ lsn: decision.lsn, value, producerId, partition, offset })
      }
      if (this.rng.chance(0.7)) return decision
    }
  }

  /** Checks that a client gets an identity that none has had. */
  receiveIdentity(decision: Decision): Identity {
    assert(decision.ok)
    const { producerId, producerEpoch } = decision.result as unknown as Identity
    const key = `${producerId}/${producerEpoch}`
    assert(!this.issued.has(key), `${key} was issued twice`)
    this.issued.add(key)
    this.allocations.push({ lsn: decision.lsn, producerId })
    return { producerId, producerEpoch }
  }

  /** Registers a new client of a transactional id, before it initializes. Returns whether a later one has fenced it. */
  start(name: string): () => boolean {
    const client = this.unique()
    this.starts.push({ lsn: this.log.machine.applied, name, client })
    return () => this.starts.some(each => each.name === name && each.client > client)
  }

  knows({ producerId }: Identity): boolean {
    return this.allocations.some(each => each.producerId === producerId)
  }

  /** The number of committed records with this value. */
  count(value: string): number {
    const { topics, transactions } = this.log.machine
    const isCommitted = ({ offset, partition, producerId }: StoredBatch): boolean => {
      const state = topics.partition(topicId, partition) as PartitionState
      const aborted = transactions.history.abortedIn(state, offset, offset + 1)
      const openFrom = transactions.registry.openAt(state).get(producerId) ?? Infinity
      return offset < openFrom && !aborted.some(each => each.producerId === producerId)
    }
    return this.batches.filter(batch => batch.value === value && isCommitted(batch)).length
  }

  /** Checks that a transaction, which has two records and an offset for the group `value`, is whole or absent. */
  isCommitted(value: string): boolean {
    const hasOffset = this.log.machine.groups.registry.byName.has(value)
    assert.equal(this.count(value), hasOffset ? 2 : 0, 'a part of a transaction is committed')
    return hasOffset
  }
}
