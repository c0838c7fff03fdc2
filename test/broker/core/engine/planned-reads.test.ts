// Neighbors in a log entry are read as one slice, and are still verified one by one.

import { expect, it, vi } from 'vitest'
import { PlannedReads } from '../../../../broker/core/engine/read/planned-reads.ts'
import { TailCache } from '../../../../broker/core/engine/read/tail-cache.ts'
import type { IndexEntry } from '../../../../broker/core/state/topics/topics.ts'
import { runUnsliced } from '../../../../wire/async/time-slice.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/index.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'

/** One entry with a batch for each of five topics, of which all but the fourth are read. */
function setUp(cachesAfter?: () => number) {
  const fed = new ManualMachine()
  const topics = Array.from({ length: 5 }, () => fed.createTopic())
  const batches = topics.map(id => encodeBatch([{ value: `${id}`.repeat(100) }], { now: 1 }))
  fed.propose(
    ...batches.map((batch, i) => {
      const target = { topicId: topics[i] as number, partition: 0 }
      return { type: 'produce', ...target, batch, header: readBatchHeader(batch) } as const
    }),
  )
  const { log, machine } = fed
  const readSlices = vi.spyOn(log, 'readSlices')
  const recover = vi.fn<() => Promise<Uint8Array | 'lost'>>()
  const sources = { topics: machine.topics, history: machine.transactions.history }
  const reads = new PlannedReads({
    ...sources,
    cache: new TailCache(1 << 20),
    cachesAfter,
    log,
    recover,
  })
  const read = async (): Promise<unknown[]> => {
    const wanted = topics
      .toSpliced(3, 1)
      .map(id => ({ state: fed.partition(id), from: 0, maxBytes: 1e6 }))
    const plan = runUnsliced(
      reads.plan(wanted, { maxBytes: 1e6, uncommitted: false, isCachedOnly: false }),
    )
    await Promise.all(reads.load(plan))
    return plan.reads.map(planned => reads.bytesOf(planned, 0))
  }
  const expected = batches.toSpliced(3, 1).map(batch => new Uint8Array(batch))
  return { fed, read, readSlices, recover, expected }
}

it('reads neighbors as one slice, but no batch of another partition', async () => {
  const { read, readSlices, recover, expected } = setUp()
  expect(await read()).toEqual(expected)
  expect(readSlices.mock.calls.map(([slices]) => slices.length)).toEqual([2])
  expect(recover).not.toHaveBeenCalled()
})

it.each([
  { age: 'recent', after: -1, reads: 1 },
  { age: 'old', after: 0, reads: 2 },
])('needs $reads reads of the log to deliver $age batches twice', async ({ after, reads }) => {
  const { read, readSlices, expected } = setUp(() => after)
  expect([await read(), await read()]).toEqual([expected, expected])
  expect(readSlices).toHaveBeenCalledTimes(reads)
})

it('recovers only the corrupt batch of a slice', async () => {
  const { fed, read, recover, expected } = setUp()
  const entry = fed.index(2)[0] as IndexEntry
  ;(fed.entries[entry.lsn] as Uint8Array)[entry.start + entry.length - 10] = 0
  recover.mockResolvedValueOnce(expected[1] as Uint8Array).mockResolvedValueOnce('lost')
  expect(await read()).toEqual(expected)
  expect(recover.mock.calls).toEqual([[fed.partition(2), entry]])
  expect(await read()).toEqual([expected[0], 'gap', ...expected.slice(2)])
})

it('recovers all batches of a slice that was trimmed', async () => {
  const { fed, read, recover } = setUp()
  fed.trimPoint = fed.entries.length
  recover.mockResolvedValue(Uint8Array.of(1))
  expect(await read()).toEqual(Array(4).fill(Uint8Array.of(1)))
})
