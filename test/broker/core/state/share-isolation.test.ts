// Share groups: what an expired lock costs a record, suspects, paused topics and job workers.

import { describe, expect, it } from 'vitest'
import { packImage } from '../../../../broker/core/snapshot/image.ts'
import { parseShareGroups } from '../../../../broker/core/snapshot/rows.ts'
import { copyState } from '../../../../broker/core/snapshot/state-copy.ts'
import { applyFlagLevels } from '../../../../broker/core/state/apply-flags.ts'
import type { AcquireRecordsResult } from '../../../../broker/core/state/share/acquire-records.ts'
import {
  ackTypes,
  type Isolation,
  isolationAckTypes,
} from '../../../../broker/core/state/share/commands.ts'
import type { SharePartition } from '../../../../broker/core/state/share/share-partition.ts'
import { runUnsliced } from '../../../../wire/async/time-slice.ts'
import {
  failedTopicName,
  jobsConfigKey,
  pausedConfigKey,
  workersGroupName,
} from '../../../../wire/jobs.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'

const jobsLevel = applyFlagLevels.enforcesJobTopics

const group = workersGroupName('t1')
const lockMs = 1000
const { start, startAlone, deadLettered } = isolationAckTypes

class Queue {
  readonly fed = new ManualMachine()

  constructor(deliveryCountLimit: number, level = jobsLevel) {
    const { fed } = this
    fed.propose({ type: 'finalizeLevel', level })
    fed.produce(
      fed.createTopic(),
      Array.from({ length: 5 }, () => ({ value: 'v' })),
    )
    fed.propose({
      type: 'openShareGroup',
      group,
      topics: [1],
      reset: 'earliest',
      deliveryCountLimit,
      keepsDead: false,
    })
  }

  acquire(isolation: Isolation | undefined, maxRecords = 3): AcquireRecordsResult {
    const lease = { maxRecords, maxBytes: 1 << 20, lockMs, ...(isolation && { isolation }) }
    const decision = this.fed.propose({
      type: 'acquireRecords',
      group,
      memberId: 'm',
      partitions: [[1, 0]],
      ...lease,
    })
    return (decision.ok && decision.result) as AcquireRecordsResult
  }

  ack(offset: number, type: number): void {
    this.fed.propose({
      type: 'acknowledgeRecords',
      group,
      memberId: 'm',
      acks: [[1, 0, offset, 1, type, 0]],
    })
  }

  /** Lets all locks expire. @returns the delivery counts */
  crash(): number[] {
    this.sweep(Number.MAX_SAFE_INTEGER)
    return [...this.partition().records.values()].map(({ count }) => count)
  }

  sweep(retentionMs: number): void {
    this.fed.stamp += lockMs
    this.fed.propose({ type: 'sweepShareGroups', groups: [group], retentionMs })
  }

  partition(machine = this.fed.machine): SharePartition {
    return machine.shares.registry.byName.get(group)?.partitions.get('1/0') as SharePartition
  }
}

describe('an expired lock', () => {
  it('costs a started record one attempt, and further ones only while it runs alone', () => {
    const queue = new Queue(5)
    queue.acquire('takeSuspect')
    queue.ack(0, start)
    expect(queue.crash()).toEqual([1, 0, 0])
    expect(queue.acquire('takeSuspect')).toEqual({ taken: [[1, 0, 0, 1, 2]], expiredLocks: 1 })
    queue.ack(0, startAlone)
    queue.ack(0, start)
    expect(queue.crash()).toEqual([1, 0, 0])
    queue.acquire('takeSuspect')
    queue.ack(0, startAlone)
    expect(queue.crash()).toEqual([2, 0, 0])
  })

  it('costs the last attempt only of a record that ran alone, which stays until a member has it', () => {
    const queue = new Queue(1)
    queue.acquire('takeSuspect', 1)
    queue.ack(0, start)
    expect(queue.crash()).toEqual([0])
    queue.acquire('takeSuspect')
    queue.ack(0, startAlone)
    expect(queue.crash()).toEqual([1])
    expect(queue.acquire('takeSuspect').taken).toEqual([[1, 0, 0, 1, 2]])
    expect(queue.crash()).toEqual([1])
    // A member without isolation would process it again.
    expect(queue.acquire(undefined).taken).toEqual([[1, 0, 1, 3, 1]])
    expect(queue.partition().archived).toBe(1)
  })

  it('counts as before for a member without isolation', () => {
    const queue = new Queue(5)
    queue.acquire(undefined)
    expect(queue.crash()).toEqual([1, 1, 1])
    expect(queue.acquire('takeSuspect')).toEqual({ taken: [[1, 0, 0, 3, 2]] })
  })
})

describe('a suspect', () => {
  it('can be skipped, and is cleared by a release', () => {
    const queue = new Queue(5)
    queue.acquire('takeSuspect')
    queue.crash()
    expect(queue.acquire('skipSuspects')).toEqual({ taken: [[1, 0, 3, 2, 1]] })
    expect(queue.partition().available(queue.fed.stamp, 5, undefined, 'skipSuspects')).toBe(0)
    queue.acquire('takeSuspect')
    queue.ack(0, ackTypes.release)
    expect(queue.acquire('skipSuspects')).toEqual({ taken: [[1, 0, 0, 1, 2]] })
  })

  it('survives a restart and is part of a snapshot, like the stages and the counters', async () => {
    const queue = new Queue(5)
    queue.acquire('takeSuspect')
    queue.crash()
    queue.acquire('takeSuspect')
    queue.ack(0, startAlone)
    queue.acquire('skipSuspects')
    queue.ack(4, deadLettered)
    await queue.fed.commit()
    const [was, is] = [queue.partition(), queue.partition(await queue.fed.rebuilt())]
    expect([is.records, is.counters]).toEqual([was.records, [6, 0, 0, 0, 1, 0]])
    expect(is.available(0, 5, undefined, 'skipSuspects')).toBe(0)

    const { pages } = await packImage(runUnsliced(copyState(queue.fed.machine, false)))
    const shares = pages
      .filter(({ type }) => type === 'shares')
      .flatMap(({ page }) => parseShareGroups(page))
    const [, , , counters, records, suspects] = shares[0]?.partitions[0] ?? []
    expect([counters, records?.flat(), suspects?.flat()]).toEqual([
      was.counters,
      [0, 0, 1, 0, 2, 0, 3, 0],
      [0, 1, 1, 1, 2, 1],
    ])
  })
})

describe.each([jobsLevel - 1, jobsLevel])('at level %i', level => {
  const hasLevel = level === jobsLevel

  it('trimmed records are expired only from jobsLevel on, and locked ones then stay', () => {
    const queue = new Queue(5, level)
    queue.acquire(undefined, 2)
    queue.ack(1, ackTypes.release)
    queue.fed.propose({ type: 'deleteRecords', topicId: 1, partition: 0, before: 4 })
    expect(queue.acquire(undefined).expired).toEqual(hasLevel ? [[1, 0, 1, 4, 3]] : undefined)
    queue.ack(0, ackTypes.accept)
    expect(queue.partition().counters).toEqual(hasLevel ? [3, 0, 1, 0, 0, 3] : [3, 0, 0, 2])
  })

  it('a topic can be paused only from jobsLevel on', () => {
    const queue = new Queue(5, level)
    const { shares } = queue.fed.machine
    queue.fed.propose({ type: 'alterTopic', topicId: 1, config: { [pausedConfigKey]: 'true' } })
    expect(queue.acquire(undefined)).toMatchObject({ taken: { length: hasLevel ? 0 : 1 } })
    shares.touched.clear()
    queue.fed.propose({ type: 'alterTopic', topicId: 1, config: {}, unset: [pausedConfigKey] })
    expect([...shares.touched]).toEqual([group])
    expect(queue.acquire(undefined).taken).toHaveLength(1)
  })

  it('the workers of a job queue outlive their retention only from jobsLevel on', () => {
    const queue = new Queue(5, level)
    const failed = { topic: failedTopicName('t1'), config: { [jobsConfigKey]: 'failed' } }
    queue.fed.propose({ type: 'createTopic', partitions: 1, ifNotExists: false, ...failed })
    queue.sweep(1)
    expect(queue.fed.machine.shares.has(group)).toBe(hasLevel)
    queue.fed.propose({ type: 'deleteTopic', topicId: 2 })
    queue.sweep(1)
    expect(queue.fed.machine.shares.has(group)).toBe(false)
  })
})
