// Producers that react to the state machine's decisions as the real clients do, and check them against the model.

import assert from 'node:assert/strict'
import type { Command, Decision } from '../../../../../broker/core/state/commands.ts'
import { isOpen } from '../../../../../broker/core/state/transactions/transaction.ts'
import { transactionalBatch } from '../../engine/kafka-batches.ts'
import { topicId } from './lossy-log.ts'
import type { Identity, ProducerModel, Requests } from './producer-model.ts'

/** Java uses protocol 2. After an abort, librdkafka may request a new epoch, and kafkajs reuses sequence numbers. */
export type Library = 'java' | 'librdkafka' | 'kafkajs'

export class TransactionalClient {
  private readonly model: ProducerModel
  private readonly library: Library
  private readonly transactionalId: string
  private readonly isFenced: () => boolean
  private identity: Identity
  private sequences = [0, 0]
  /** The number of recoveries when it last aborted or started. */
  private recoveries: number

  constructor(model: ProducerModel, library: Library, transactionalId: string) {
    this.model = model
    this.library = library
    this.transactionalId = transactionalId
    this.isFenced = model.start(transactionalId)
    this.identity = model.receiveIdentity(model.log.propose(this.init()))
    this.recoveries = model.recoveries
  }

  /** Ends at a fatal error. */
  *run(): Requests {
    const { model } = this
    for (;;) {
      const value = `t${model.unique()}`
      const written = yield* this.write(value)
      const decision = written.ok ? yield* this.end(true) : written
      const isCommitted = model.isCommitted(value)
      if (decision.ok) {
        assert(isCommitted, 'the commit of an absent transaction has succeeded')
        continue
      }
      const isInterrupted = decision.details?.['outcome'] === 'aborted'
      if (!isInterrupted && decision.code !== 'UNKNOWN_PRODUCER') return
      assert(!isCommitted, 'a committed transaction was reported as aborted')
      assert(model.recoveries > this.recoveries, 'an abort has not ended the interruption')
      if (!(yield* this.end(false)).ok) return
      this.recoveries = model.recoveries
      if (this.library !== 'librdkafka') continue
      const bumped = yield* model.request(() => this.init(this.identity))
      if (!bumped.ok) return
      this.adopt(bumped)
    }
  }

  private *write(value: string): Requests<Decision> {
    const { model, sequences } = this
    const producer = { transactionalId: this.transactionalId, ...this.identity }
    const joins = this.library === 'java'
    for (const partition of [0, 1]) {
      const add = { ...producer, partitions: [[topicId, partition] as const], groups: [value] }
      const added = joins
        ? undefined
        : yield* model.request(() => ({ type: 'addToTransaction', ...add }))
      if (added?.ok === false) return added
      const baseSequence = sequences[partition] as number
      const batch = transactionalBatch([value], { ...producer, baseSequence })
      const sent = yield* model.request(
        () => ({ type: 'produce', topicId, partition, joins, ...batch }),
        value,
      )
      if (!sent.ok) return sent
      assert(!this.isFenced(), 'a fenced producer has written')
      sequences[partition] = baseSequence + 1
    }
    return yield* model.request(() => ({
      type: 'addOffsetsToTransaction',
      ...producer,
      group: value,
      term: model.log.machine.sessions.term,
      memberId: '',
      generation: -1,
      offsets: [[topicId, 0, 1, '']],
      joins,
    }))
  }

  private *end(commits: boolean): Requests<Decision> {
    const { identity, model, transactionalId } = this
    const bumps = this.library === 'java'
    const decision = yield* model.request(() => {
      const current = model.log.machine.transactions.registry.get(identity.producerId)
      const transaction = isOpen(current) ? current.number : 0
      return { type: 'endTransaction', transactionalId, ...identity, commits, transaction, bumps }
    })
    if (decision.ok && bumps) this.adopt(decision)
    return decision
  }

  private init(identity?: Identity): Command {
    return {
      type: 'initTransactions',
      transactionalId: this.transactionalId,
      timeoutMs: 1000,
      ...identity,
    }
  }

  private adopt(decision: Decision): void {
    this.identity = this.model.receiveIdentity(decision)
    this.sequences = [0, 0]
  }
}

/** It never fails, and each acknowledged record is stored once. */
export function* idempotentClient(model: ProducerModel): Requests {
  const identity = model.receiveIdentity(model.log.propose({ type: 'initProducer' }))
  const produce = (baseSequence: number): Command => {
    const batch = transactionalBatch(['v'], { ...identity, baseSequence, transactional: false })
    return { type: 'produce', topicId, partition: 0, ...batch }
  }
  for (let sequence = 0; sequence < 20; sequence++) {
    const value = `i${model.unique()}`
    const decision = yield* model.request(() => produce(sequence), value)
    assert(decision.ok, 'an idempotent producer has failed')
    assert.equal(model.count(value), 1)
    if (decision.duplicate !== true)
      assert(!model.log.propose(produce(sequence + 2)).ok, 'a gap was accepted')
  }
}

/** The SDK with a transactional id. It initializes again after any rejection but PRODUCER_FENCED. */
export function* nativeClient(model: ProducerModel, transactionalId: string): Requests {
  for (;;) {
    const isFenced = model.start(transactionalId)
    const identity = model.receiveIdentity(
      model.log.propose({ type: 'initProducer', transactionalId }),
    )
    for (let sequence = 0; ; sequence++) {
      const producer = { id: identity.producerId, epoch: identity.producerEpoch, sequence }
      const decision = yield* model.request(() => ({
        type: 'publish',
        producer,
        batches: [],
        expect: [],
      }))
      if (!decision.ok && decision.code === 'PRODUCER_FENCED') return
      assert(!(isFenced() && model.knows(identity)), 'a fenced producer continues')
      if (!decision.ok) break
    }
  }
}
