// Timestamp lookups, checked against a list of the remaining records, with unordered timestamps, trims and compaction.

import { array, assert, constantFrom, integer, nat, oneof, property, record } from 'fast-check'
import { expect, it } from 'vitest'
import { retainRecords } from '../../../../broker/core/batches/retain-records.ts'
import { readStoredHeader } from '../../../../broker/core/batches/stored-batch.ts'
import { Reader } from '../../../../broker/core/engine/read/reader.ts'
import { TailCache } from '../../../../broker/core/engine/read/tail-cache.ts'
import type { TimedOffset } from '../../../../broker/core/engine/read/time-search.ts'
import type { IndexEntry } from '../../../../broker/core/state/topics/topics.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { at } from '../../../../wire/kafka/kafka-batch.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'
import { batchOf } from '../../../support/kafka/batches.ts'

const farFuture = 1_700_000_000_000_000

/** One partition, and a reader that counts what it reads from the log. */
function setUp(onCorruption = (detail: string): void => expect.unreachable(detail)) {
  const fed = new ManualMachine()
  const topicId = fed.createTopic()
  const reads = { slices: 0, bytes: 0 }
  const { log } = fed
  const readSlices: VirtualLog['readSlices'] = slices => {
    reads.slices += slices.length
    for (const { length } of slices) reads.bytes += length
    return log.readSlices(slices)
  }
  // Called only for a corrupt batch, whose entry fails its checksum too.
  const readNext: VirtualLog['readNext'] = async (from, to) => [
    { kind: 'gap', gap: 'lost', from, to },
  ]
  const reader = new Reader({
    log: Object.create(log, {
      readSlices: { value: readSlices },
      readNext: { value: readNext },
    }) as VirtualLog,
    topics: fed.machine.topics,
    history: fed.machine.transactions.history,
    cache: new TailCache(0),
    onCorruption: (_, detail) => onCorruption(detail),
    sync: async () => {},
  })
  const state = fed.partition(topicId)
  return {
    fed,
    reads,
    state,
    find: (time: number | 'newest', uncommitted = false) =>
      reader.recordAtTime(state, time, uncommitted),
    write: (timestamps: readonly number[], value = 'v') =>
      fed.produce(
        topicId,
        timestamps.map(timestamp => ({ timestamp, value })),
      ),
    writeKafka: (sent: Buffer) => fed.produceKafka(topicId, sent),
    trim: (before: number) => fed.propose({ type: 'deleteRecords', topicId, partition: 0, before }),
    /** Removes one record, as compaction does. */
    remove: async (offset: number, remaining: readonly TimedOffset[]) => {
      const entry = fed.machine.topics.floor(state, offset)
      if (entry === undefined) throw new Error(`no batch has offset ${offset}`)
      const { base, length, lsn, span, start } = entry
      const deltas = remaining.map(each => each.offset - base).filter(n => n >= 0 && n < span)
      const stored = (fed.entries[lsn] as Uint8Array).subarray(start, start + length)
      const batch =
        deltas.length === 0 ? new Uint8Array() : await retainRecords(stored, new Set(deltas))
      const header = batch.length === 0 ? {} : { header: readStoredHeader(batch) }
      const move = { topicId, partition: 0, base, lsn, start, batch, ...header }
      fed.propose({ type: 'relocate', moves: [move] })
    },
  }
}

it('finds the first remaining record at or after a time, and the one with the largest timestamp', async () => {
  const time = oneof({ weight: 9, arbitrary: nat(30) }, constantFrom(farFuture, farFuture + 1))
  const step = record({
    action: constantFrom('write', 'write', 'trim', 'remove', 'remove', 'commit'),
    times: array(time, { minLength: 1, maxLength: 4 }),
    pick: integer({ min: 0, max: 1000 }),
  })
  await assert(
    property(array(step, { maxLength: 25, size: 'max' }), async steps => {
      const { fed, find, remove, trim, write } = setUp()
      let records: TimedOffset[] = []
      for (const { action, pick, times } of steps) {
        const picked = records[pick % records.length]
        if (action === 'write') {
          const base = write(times)
          records.push(...times.map((timestamp, i) => ({ offset: base + i, timestamp })))
        } else if (action === 'commit' || picked === undefined) await fed.commit()
        else if (action === 'trim') {
          trim(picked.offset + 1)
          records = records.filter(({ offset }) => offset > picked.offset)
        } else {
          records = records.filter(each => each !== picked)
          await remove(picked.offset, records)
        }
        for (const wanted of times)
          expect(await find(wanted)).toEqual(records.find(({ timestamp }) => timestamp >= wanted))
        const max = Math.max(...records.map(({ timestamp }) => timestamp))
        expect(await find('newest')).toEqual(records.find(({ timestamp }) => timestamp === max))
      }
    }),
    { numRuns: 100 },
  )
})

it('scans only headers after a future record was deleted, yields to the event loop, and caches the scan', async () => {
  const { find, reads, trim, write } = setUp()
  const count = 5000
  write([farFuture])
  for (let i = 1; i <= count; i++) write([i], 'v'.repeat(1000))
  trim(1)
  let slicesBeforeYield = 0
  setImmediate(() => {
    slicesBeforeYield = reads.slices
  })
  expect(await find(count)).toEqual({ offset: count, timestamp: count })
  expect(slicesBeforeYield).toBeGreaterThan(0)
  expect(slicesBeforeYield).toBeLessThan(count)
  expect(reads.bytes).toBeLessThan(count * 100)
  for (const time of [1, 258, 259, 3000, count]) {
    reads.slices = 0
    expect(await find(time)).toEqual({ offset: time, timestamp: time })
    expect(reads.slices).toBeLessThan(600)
  }
  expect(await find(count + 1)).toBeUndefined()
  expect(await find('newest')).toEqual({ offset: count, timestamp: count })
})

it('does not skip a batch whose header was overwritten with zeros', async () => {
  const reported: string[] = []
  const { fed, find, state, write } = setUp(detail => void reported.push(detail))
  for (const time of [10, 20, 30]) write([time])
  const { length, lsn, start } = fed.machine.topics.floor(state, 1) as IndexEntry
  fed.entries[lsn]?.fill(0, start, start + length)
  expect(await find(15)).toMatchObject({ offset: 1 })
  expect(reported).toHaveLength(1)
})

it('searches batches that an earlier release stored without a maximum timestamp', async () => {
  const { find, writeKafka } = setUp()
  const change = (batch: Buffer): void => void batch.writeBigInt64BE(-1n, at.maxTimestamp)
  for (const time of [100, 104]) writeKafka(batchOf({ count: 4, time, change }))
  expect(await find(101)).toEqual({ offset: 1, timestamp: 101 })
  expect(await find(105)).toEqual({ offset: 5, timestamp: 105 })
  expect(await find(108)).toBeUndefined()
})

it('finds records of open and aborted transactions only for readers of uncommitted records', async () => {
  const { fed, find, write, writeKafka } = setUp()
  const transactionalId = 'tx'
  const init = fed.propose({ type: 'initTransactions', transactionalId, timeoutMs: 60_000 })
  const producerId = Number(init.ok && init.result?.producerId)
  const producerEpoch = Number(init.ok && init.result?.producerEpoch)
  write([10])
  writeKafka(batchOf({ time: 900, attributes: 16, producerId, producerEpoch }))
  write([20, 30])
  expect(await find(25)).toBeUndefined()
  expect(await find('newest')).toEqual({ offset: 0, timestamp: 10 })
  fed.propose({ type: 'abortTransaction', transactionalId, transaction: 1, isOverdue: false })
  expect(await find(25)).toEqual({ offset: 3, timestamp: 30 })
  expect(await find('newest')).toEqual({ offset: 3, timestamp: 30 })
  expect(await find(25, true)).toEqual({ offset: 1, timestamp: 900 })
})
