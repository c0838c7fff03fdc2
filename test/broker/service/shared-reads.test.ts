// Consumers at the tail of a partition share one read and one encoded copy of the records.

import { describe, expect, it } from 'vitest'
import type { Broker } from '../../../broker/broker.ts'
import type { ReadResult } from '../../../broker/core/engine/read/read-result.ts'
import { BatchConverter } from '../../../broker/service/read/batch-converter.ts'
import { readFormat } from '../../../broker/service/read/items.ts'
import {
  type PackedRead,
  type ReadParams,
  SharedReads,
} from '../../../broker/service/read/shared-reads.ts'
import { CachePool } from '../../../loglets/cache/cache-pool.ts'
import { packField, packFrame, packFramePrefix } from '../../../wire/frames/frame.ts'
import { rawBatch } from '../../support/broker/gateway/raw-client.ts'

const batch = rawBatch([{ value: 'one' }])
const batches = readFormat({})

/** A partition of `count` batches of one record each. */
class OneBatchEach {
  reads = 0
  isCold = false
  private readonly count: number

  constructor(count: number) {
    this.count = count
  }

  read(_topic: number, _partition: number, from: number, maxBytes: number): unknown {
    this.reads++
    const fitting = Math.max(1, Math.floor(maxBytes / batch.length))
    const next = Math.min(this.count, from + fitting)
    const items: ReadResult['items'] = Array.from({ length: next - from }, (_, i) => ({
      kind: 'batch',
      offset: from + i,
      span: 1,
      count: 1,
      lsn: from + i,
      timestamp: 0,
      batch,
    }))
    const bytes = items.length * batch.length
    const result: ReadResult = { items, next, start: 0, end: this.count, bytes }
    return this.isCold ? Promise.resolve(result) : result
  }
}

function reader(partition: OneBatchEach): {
  read: (more?: Partial<ReadParams> & { maxBytes?: number }) => PackedRead | Promise<PackedRead>
  endIteration: () => void
} {
  const deferred: (() => void)[] = []
  const reads = new SharedReads(
    partition as unknown as Broker,
    new BatchConverter(new CachePool()),
    fn => void deferred.push(fn),
  )
  const params = {
    topicId: 1,
    partition: 0,
    from: 0,
    until: undefined,
    format: batches,
  }
  return {
    read: ({ maxBytes = 10_000, ...more } = {}) =>
      reads.read({ ...params, ...more }, maxBytes, false),
    endIteration: () => {
      for (const fn of deferred.splice(0)) fn()
    },
  }
}

describe('reads in one event loop iteration', () => {
  it('are done once for identical requests, which share the bytes', () => {
    const partition = new OneBatchEach(3)
    const { read } = reader(partition)
    const all = Array.from({ length: 50 }, () => read() as PackedRead)
    expect(partition.reads).toBe(1)
    expect(new Set(all.map(({ packed }) => packed)).size).toBe(1)
    expect(all[0]).toMatchObject({ next: 3, end: 3, sent: { records: 3 }, bytes: 3 * batch.length })
  })

  it('are shared with a consumer whose smaller limit still fits', () => {
    const partition = new OneBatchEach(3)
    const { read } = reader(partition)
    const whole = read()
    expect(read({ maxBytes: 3 * batch.length })).toBe(whole)
    expect(read({ maxBytes: 3 * batch.length - 1 })).toMatchObject({ next: 2 })
    expect(partition.reads).toBe(2)
  })

  it('that were truncated are not shared with a consumer with a larger limit', () => {
    const partition = new OneBatchEach(3)
    const { read } = reader(partition)
    expect(read({ maxBytes: batch.length })).toMatchObject({ next: 1 })
    expect(read()).toMatchObject({ next: 3 })
  })

  it.each([
    ['another offset', { from: 1 }],
    ['another partition', { partition: 1 }],
    ['another topic', { topicId: 2 }],
    ['the past', { until: 3 }],
    ['stored batches', { format: readFormat({ stored: true }) }],
    ['other codecs', { format: readFormat({ codecs: ['none'] }) }],
    ['decoded records', { format: readFormat({ format: 'records' }) }],
  ])('of %s are not shared', async (_, more) => {
    const partition = new OneBatchEach(3)
    const { read } = reader(partition)
    void read()
    await read(more)
    expect(partition.reads).toBe(2)
  })

  it('are not reused later, since the partition may have grown', () => {
    const partition = new OneBatchEach(3)
    const { read, endIteration } = reader(partition)
    void read()
    endIteration()
    void read()
    expect(partition.reads).toBe(2)
  })

  it('are not shared when they had to wait for the log', async () => {
    const partition = new OneBatchEach(3)
    partition.isCold = true
    const { read } = reader(partition)
    await read()
    await read()
    expect(partition.reads).toBe(2)
  })
})

it.each([1, 5, 14, 15, 40])(
  'a header of %i fields plus a pre-encoded field equals the frame encoded whole',
  count => {
    const items = [{ offset: 2 ** 40, batch: Uint8Array.of(1, 2, 3) }, { gap: 'trimmed' }]
    const fields = Object.fromEntries(Array.from({ length: count }, (_, i) => [`k${i}`, 2 ** i]))
    const inPieces = Buffer.concat([packFramePrefix(fields, 'items'), packField(items)])
    expect(Buffer.compare(inPieces, packFrame({ ...fields, items }))).toBe(0)
  },
)
