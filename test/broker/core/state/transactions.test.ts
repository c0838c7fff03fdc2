// Which transaction commands the state machine accepts and rejects.

import { describe, expect, it } from 'vitest'
import { applyFlagLevels } from '../../../../broker/core/state/apply-flags.ts'
import type { Command, Decision } from '../../../../broker/core/state/commands.ts'
import { committed } from '../../../../broker/core/state/groups/group.ts'
import { lastStableOffset } from '../../../../broker/core/state/topics/topics.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'
import { transactionalBatch } from '../engine/kafka-batches.ts'

const transactionalId = 'pay'
const refusedState = { ok: false, code: 'INVALID_TXN_STATE' }

interface Identity {
  readonly producerId: number
  readonly producerEpoch: number
}

class World {
  readonly fed = new ManualMachine()
  readonly topicId = this.fed.createTopic()

  init(known: Partial<Identity> = {}): Identity {
    const decision = this.fed.propose({
      type: 'initTransactions',
      transactionalId,
      timeoutMs: 1000,
      ...known,
    })
    return identityOf(decision)
  }

  add(producer: Identity, groups: readonly string[] = []): Decision {
    const partitions = [[this.topicId, 0]] as const
    const command = { transactionalId, ...producer, partitions, groups }
    return this.fed.propose({ type: 'addToTransaction', ...command })
  }

  send(
    producer: Identity,
    baseSequence: number,
    more: { readonly joins?: boolean } = {},
  ): Decision {
    const made = transactionalBatch(['v'], { ...producer, baseSequence })
    return this.fed.propose({
      type: 'produce',
      topicId: this.topicId,
      partition: 0,
      ...made,
      ...more,
    })
  }

  end(producer: Identity, commits: boolean, more: Partial<End> = {}): Decision {
    const end = { transactionalId, ...producer, commits, transaction: this.number, bumps: false }
    return this.fed.propose({ type: 'endTransaction', ...end, ...more })
  }

  /** The number of the open or last transaction. */
  get number(): number {
    const id = this.fed.machine.producers.named(transactionalId)?.id ?? 0
    return this.fed.machine.transactions.registry.get(id)?.number ?? 0
  }

  get stable(): number {
    return lastStableOffset(this.fed.partition(this.topicId))
  }
}

type End = Command & { readonly type: 'endTransaction' }

function identityOf(decision: Decision): Identity {
  if (!decision.ok) throw new Error(decision.message)
  const { producerEpoch, producerId } = decision.result as unknown as Identity
  return { producerId, producerEpoch }
}

describe('a transactional batch', () => {
  it('is accepted only while the transaction is open and includes the partition', () => {
    const world = new World()
    const producer = world.init()
    expect(world.send(producer, 0)).toMatchObject(refusedState)
    expect(world.add(producer)).toMatchObject({ ok: true })
    expect(world.send(producer, 0)).toMatchObject({ ok: true })
    expect(world.end(producer, true)).toMatchObject({ ok: true })
    // A delayed batch must not start a hanging transaction.
    expect(world.send(producer, 1)).toMatchObject(refusedState)
    expect(world.stable).toBe(1)
  })

  it('gets the original response when retried, even after the transaction has ended', () => {
    const world = new World()
    const producer = world.init()
    world.add(producer)
    world.send(producer, 0)
    world.end(producer, true)
    const offsets = [{ topicId: world.topicId, partition: 0, offset: 0 }]
    expect(world.send(producer, 0)).toMatchObject({ ok: true, duplicate: true, offsets })
    expect(world.stable).toBe(1)
  })
})

describe('ending a transaction', () => {
  it('does not affect the next one (KAFKA-17754)', () => {
    const world = new World()
    const producer = world.init()
    world.add(producer)
    const late = { transaction: world.number }
    world.end(producer, true)
    world.add(producer)
    world.send(producer, 0)
    expect(world.end(producer, true, late)).toMatchObject(refusedState)
    expect(world.stable).toBe(0)
  })

  it('lets a timed-out producer abort and continue', () => {
    const world = new World()
    const producer = world.init()
    world.send(producer, 0, { joins: true })
    const overdue = { transactionalId, transaction: world.number, isOverdue: true }
    expect(world.fed.propose({ type: 'abortTransaction', ...overdue })).toMatchObject(refusedState)
    world.fed.stamp += 1000
    expect(world.fed.propose({ type: 'abortTransaction', ...overdue })).toMatchObject({ ok: true })
    expect(world.stable).toBe(1)
    expect(world.end(producer, true, { bumps: true })).toMatchObject(refusedState)
    const next = identityOf(world.end(producer, false, { bumps: true }))
    expect(next.producerEpoch).toBe(producer.producerEpoch + 1)
    expect(world.send(next, 0, { joins: true })).toMatchObject({ ok: true })
  })

  it('can be retried, but only with the same outcome', () => {
    const world = new World()
    const producer = world.init()
    world.add(producer)
    expect(world.end(producer, true)).toMatchObject({ ok: true })
    expect(world.end(producer, true)).toMatchObject({ ok: true })
    expect(world.end(producer, false)).toMatchObject(refusedState)
  })

  it('bumps the epoch on request, once, regardless of retries', () => {
    const world = new World()
    const producer = world.init()
    world.send(producer, 0, { joins: true })
    const after = identityOf(world.end(producer, true, { bumps: true }))
    expect(after).toEqual({ ...producer, producerEpoch: producer.producerEpoch + 1 })
    expect(identityOf(world.end(producer, true, { bumps: true }))).toEqual(after)
    expect(world.send(producer, 1, { joins: true })).toMatchObject({ code: 'PRODUCER_FENCED' })
    expect(world.end(producer, false, { bumps: true })).toMatchObject(refusedState)
  })

  it('commits group offsets atomically', () => {
    const world = new World()
    const { fed, topicId } = world
    const producer = world.init()
    const group = 'g'
    const { groups, transactions } = fed.machine
    const commit = (offset: number): Decision =>
      fed.propose({
        type: 'addOffsetsToTransaction',
        transactionalId,
        ...producer,
        group,
        term: fed.machine.sessions.term,
        memberId: '',
        generation: -1,
        offsets: [[topicId, 0, offset, 'm']],
        joins: false,
      })
    const known = (): number | undefined => {
      const found = groups.registry.byName.get(group)
      return found === undefined ? undefined : committed(found, topicId, 0)?.offset
    }
    expect(commit(1)).toMatchObject(refusedState)
    for (const [offset, commits, left] of [
      [1, false, undefined],
      [2, true, 2],
      [3, false, 2],
    ] as const) {
      world.add(producer, [group])
      expect(commit(offset)).toMatchObject({ ok: true })
      expect(transactions.pendingOffsets(group)(topicId, 0)).toBe(true)
      world.end(producer, commits)
      expect(transactions.pendingOffsets(group)(topicId, 0)).toBe(false)
      expect(known()).toBe(left)
    }
  })
})

describe('a transactional id', () => {
  it('is taken over along with its open transaction, and recovered with the current identity', () => {
    const world = new World()
    const first = world.init()
    world.add(first)
    world.send(first, 0)
    const second = world.init()
    expect(world.stable).toBe(1)
    for (const late of [world.add(first), world.send(first, 1), world.end(first, true)])
      expect(late).toMatchObject({ ok: false, code: 'PRODUCER_FENCED' })
    const third = world.init(second)
    expect(third.producerEpoch).toBe(second.producerEpoch + 1)
    expect(world.init(second)).toEqual(third)
    expect(() => world.init(first)).toThrow('is at epoch')
  })

  it("gets a new producer id before Kafka's epochs are exhausted", () => {
    const world = new World()
    const first = world.init()
    const { producers } = world.fed.machine
    producers.bump(first.producerId, 32_765, 0)
    expect(world.init()).toEqual({ ...first, producerEpoch: 32_766 })
    const next = world.init()
    expect(next).toEqual({ producerId: first.producerId + 1, producerEpoch: 0 })
    world.add(next)
    expect(world.send(next, 0)).toMatchObject({ ok: true })
    expect(world.send({ ...first, producerEpoch: 32_766 }, 0).ok).toBe(false)
  })

  it.each([
    ['InitProducerId', (world: World, old: Identity) => world.init(old)],
    ['EndTxn', (world: World, old: Identity) => identityOf(world.end(old, false, { bumps: true }))],
  ])(
    'gets a new producer id from %s after the broker has aborted at the last epoch',
    (_, resume) => {
      const world = new World()
      world.fed.machine.producers.bump(world.init().producerId, 32_765, 0)
      const last = world.init()
      world.add(last)
      world.fed.propose({
        type: 'abortTransaction',
        transactionalId,
        transaction: world.number,
        isOverdue: false,
      })
      expect(resume(world, last)).toEqual({ ...last, producerEpoch: 32_767 })
      world.fed.propose({
        type: 'finalizeLevel',
        level: applyFlagLevels.replacesExhaustedProducers,
      })
      const next = { producerId: last.producerId + 1, producerEpoch: 0 }
      expect([resume(world, last), resume(world, last)]).toEqual([next, next])
      expect(world.send(next, 0, { joins: true })).toMatchObject({ ok: true })
    },
  )

  it('is also fenced by a native client', () => {
    const world = new World()
    const producer = world.init()
    world.add(producer)
    world.send(producer, 0)
    expect(world.fed.propose({ type: 'initProducer', transactionalId })).toMatchObject({ ok: true })
    expect(world.stable).toBe(1)
    expect(world.end(producer, true)).toMatchObject({ code: 'PRODUCER_FENCED' })
  })
})

describe('an open transaction', () => {
  it('ends when its topic is deleted or log positions are lost', () => {
    const world = new World()
    const producer = world.init()
    world.add(producer)
    world.send(producer, 0)
    const { machine } = world.fed
    machine.lose(machine.applied, machine.applied + 10)
    expect(world.stable).toBe(world.fed.partition(world.topicId).next)
    expect(machine.transactions.registry.openCount).toBe(0)
  })

  it('continues without a deleted topic, whether or not the broker restarts', async () => {
    const world = new World()
    const { fed, topicId } = world
    const other = fed.createTopic()
    const producer = world.init()
    world.add(producer, ['g'])
    world.send(producer, 0)
    fed.beginCommit()
    fed.propose({ type: 'deleteTopic', topicId })
    const places = (machine = fed.machine): number | undefined =>
      machine.transactions.registry.get(producer.producerId)?.places.size
    await fed.finishCommit()
    expect(places(await fed.rebuilt())).toBe(places())
    await fed.commit()
    expect(places(await fed.rebuilt())).toBe(places())
    const made = transactionalBatch(['v'], { ...producer, baseSequence: 0 })
    const place = { topicId: other, partition: 0, joins: true }
    expect(fed.propose({ type: 'produce', ...place, ...made })).toMatchObject({ ok: true })
    expect(world.end(producer, true)).toMatchObject({ ok: true })
    expect(lastStableOffset(fed.partition(other))).toBe(1)
    expect((await fed.rebuilt()).digest()).toBe(fed.machine.digest())
  })

  it('protects its unread records from retention', () => {
    const world = new World()
    const { fed, topicId } = world
    const producer = world.init()
    fed.produce(topicId, [{ value: 'old' }])
    world.add(producer)
    world.send(producer, 0)
    fed.produce(topicId, [{ value: 'new' }])
    const partitions = [[topicId, 0]] as const
    fed.propose({ type: 'retain', partitions, ms: -1, bytes: 0 })
    expect(fed.partition(topicId).start).toBe(1)
    world.end(producer, true)
    fed.propose({ type: 'retain', partitions, ms: -1, bytes: 0 })
    expect(fed.partition(topicId).start).toBe(3)
  })

  it('is not delivered to share groups', () => {
    const world = new World()
    const { fed, topicId } = world
    const producer = world.init()
    world.add(producer)
    world.send(producer, 0)
    const group = 'workers'
    const rules = { reset: 'earliest', deliveryCountLimit: 5, keepsDead: false } as const
    fed.propose({ type: 'openShareGroup', group, topics: [topicId], ...rules })
    const acquire = (): unknown => {
      const decision = fed.propose({
        type: 'acquireRecords',
        group,
        memberId: 'm',
        partitions: [[topicId, 0]],
        lockMs: 1000,
        maxRecords: 10,
        maxBytes: 1000,
      })
      return decision.ok ? decision.result?.['taken'] : decision
    }
    expect(acquire()).toEqual([])
    world.end(producer, true)
    expect(acquire()).toEqual([[topicId, 0, 0, 1, 1]])
  })
})
