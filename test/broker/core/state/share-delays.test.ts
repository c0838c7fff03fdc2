// Share group records released with a delay do not count toward the lock limit.

import { describe, expect, it } from 'vitest'
import { type AckRun, ackTypes } from '../../../../broker/core/state/share/commands.ts'
import type { ShareGroup } from '../../../../broker/core/state/share/share-group.ts'
import {
  delayedRecordsMax,
  recordLocksMax,
  unfinishedRecordsMax,
} from '../../../../broker/core/state/share/share-partition.ts'
import type { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'

const group = 'jobs'
const delayMs = 60_000

class Queue {
  readonly fed = new ManualMachine()
  readonly topicId: number

  constructor(records: number) {
    this.fed.stamp = 1000
    this.topicId = this.fed.createTopic()
    for (let made = 0; made < records; made += 5000)
      this.fed.produce(
        this.topicId,
        Array.from({ length: 5000 }, () => ({ value: 'v' })),
      )
    this.fed.propose({
      type: 'openShareGroup',
      group,
      topics: [this.topicId],
      reset: 'earliest',
      deliveryCountLimit: 5,
      keepsDead: false,
    })
  }

  /** @returns the runs of records that the member acquired */
  take(memberId: string, unfinishedMax: number | 'as before' = unfinishedRecordsMax) {
    const decision = this.fed.propose({
      type: 'acquireRecords',
      group,
      memberId,
      partitions: [[this.topicId, 0]],
      maxRecords: recordLocksMax,
      maxBytes: 1 << 30,
      lockMs: 30_000,
      ...(unfinishedMax === 'as before' ? {} : { unfinishedMax }),
    })
    return (decision.ok ? decision.result?.['taken'] : []) as readonly [
      topicId: number,
      partition: number,
      first: number,
      count: number,
      deliveryCount: number,
    ][]
  }

  settle(memberId: string, runs: ReturnType<Queue['take']>, type: number, ms = 0): void {
    const acks = runs.map(
      ([topic, partition, first, count]): AckRun => [topic, partition, first, count, type, ms],
    )
    this.fed.propose({ type: 'acknowledgeRecords', group, memberId, acks })
  }

  /** Releases records with a delay until this many are delayed, or none are left. */
  delay(records: number): void {
    while (this.partition().delayed < records) {
      const taken = this.take('slow')
      if (taken.length === 0) return
      this.settle('slow', taken, ackTypes.release, delayMs)
    }
  }

  partition(machine: StateMachine = this.fed.machine) {
    const { partitions } = machine.shares.registry.byName.get(group) as ShareGroup
    return [...partitions.values()][0] as NonNullable<ReturnType<typeof partitions.get>>
  }
}

const countOf = (runs: ReturnType<Queue['take']>): number =>
  runs.reduce((sum, [, , , count]) => sum + count, 0)

describe('delayed records', () => {
  it('leave the locks available for other records', () => {
    const queue = new Queue(20_000)
    queue.delay(10 * recordLocksMax - 5000)
    const taken = queue.take('quick')
    expect(countOf(taken)).toBe(recordLocksMax)
    expect(queue.take('another')).toEqual([])
  })

  it('are each redelivered once when the delay expires', () => {
    const queue = new Queue(15_000)
    queue.delay(15_000)
    queue.fed.stamp += delayMs
    const seen = new Set<number>()
    for (let taken = queue.take('a'); taken.length > 0; taken = queue.take('a')) {
      for (const [, , first, count, times] of taken)
        for (let offset = first; offset < first + count; offset++) {
          expect(times).toBe(2)
          seen.add(offset)
        }
      expect(queue.partition().held).toBeLessThanOrEqual(recordLocksMax)
      queue.settle('a', taken, ackTypes.accept)
    }
    expect(seen.size).toBe(15_000)
    expect(queue.partition().records.size).toBe(0)
  })

  it('have their own limit, which can be reached', () => {
    const queue = new Queue(unfinishedRecordsMax + 5000)
    queue.delay(delayedRecordsMax)
    expect(queue.partition().delayed).toBe(delayedRecordsMax)
    expect(countOf(queue.take('a'))).toBe(recordLocksMax)
    expect(queue.take('b')).toEqual([])
    expect(queue.partition().records.size).toBe(unfinishedRecordsMax)
  })

  it('are stored incrementally, and survive a restart in any number', async () => {
    const queue = new Queue(15_000)
    for (const delayed of [1000, 3000, 12_000]) {
      queue.delay(delayed)
      await queue.fed.commit()
      await same(queue)
    }
    const [first] = queue.take('a')
    queue.settle('a', first === undefined ? [] : [first], ackTypes.accept)
    const changes = queue.fed.machine.takeChanges()
    expect(changes.ops.length).toBeLessThan(100)
    await queue.fed.store.commit(changes.ops)
    changes.done()
    await same(queue)
    queue.fed.stamp += delayMs
    for (let taken = queue.take('a'); taken.length > 0; taken = queue.take('a')) {
      queue.settle('a', taken, ackTypes.accept)
      await queue.fed.commit()
      await same(queue)
    }
  })

  it('count toward the lock limit while an older broker shares the log', () => {
    const queue = new Queue(5000)
    const taken = queue.take('a', 'as before')
    queue.settle('a', taken, ackTypes.release, delayMs)
    expect(queue.take('b', 'as before')).toEqual([])
    expect(countOf(queue.take('b'))).toBe(recordLocksMax)
  })
})

async function same(queue: Queue): Promise<void> {
  const rebuilt = await queue.fed.rebuilt()
  const [was, is] = [queue.partition(), queue.partition(rebuilt)]
  expect([...is.records]).toEqual([...was.records])
  expect([is.end, is.held, is.delayed]).toEqual([was.end, was.held, was.delayed])
}
