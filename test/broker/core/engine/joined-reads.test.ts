// Uncached reads that start together share their `readSlices` calls, but not their failures.

import { describe, expect, it } from 'vitest'
import { JoinedReads } from '../../../../broker/core/engine/read/joined-reads.ts'
import type { IndexEntry } from '../../../../broker/core/state/topics/topics.ts'
import type { LsnSlice } from '../../../../loglets/virtual-log/segment.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'

/** Reads a log with a second segment from 10,000. Each slice is a gap named after its position. */
function setUp(before: (lsns: readonly number[]) => unknown = () => {}) {
  const calls: number[][] = []
  const log = {
    chain: { version: 1, segments: [{ start: 0 }, { start: 10_000 }] },
    async readSlices(slices: readonly LsnSlice[]) {
      const lsns = slices.map(({ lsn }) => lsn)
      calls.push(lsns)
      await before(lsns)
      return lsns.map(lsn => ({ gap: lsn }))
    },
  } as unknown as VirtualLog
  const joined = new JoinedReads(log, fn => void setImmediate(fn))
  const read = async (lsns: readonly number[], length = 100): Promise<number[]> => {
    const found = await joined.read(lsns.map(lsn => ({ lsn, start: 0, length }) as IndexEntry))
    return found.map(batch => Number('detail' in batch && batch.detail.split(' ').at(-1)))
  }
  return { calls, read }
}

describe('joined reads', () => {
  it('make one sorted call without duplicates, and give each caller its batches in its order', async () => {
    const { calls, read } = setUp()
    const wanted = [[5, 1, 3], [2, 3], [3]]
    expect(await Promise.all(wanted.map(lsns => read(lsns)))).toEqual(wanted)
    expect(calls).toEqual([[1, 2, 3, 5]])
  })

  it('bound a call in batches and in bytes', async () => {
    const { calls, read } = setUp()
    const many = Array.from({ length: 5000 }, (_, i) => i)
    expect(await read(many)).toEqual(many)
    await read([1, 2, 3], 1 << 20)
    expect(calls.map(call => call.length)).toEqual([2048, 2048, 904, 2, 1])
  })

  it('do not wait for another segment', async () => {
    const { read } = setUp(lsns => lsns.includes(1) && new Promise(() => {}))
    void read([1])
    expect(await read([10_000])).toEqual([10_000])
  })

  it('fail only the caller whose batch cannot be read', async () => {
    const { read } = setUp(lsns => lsns.includes(2) && Promise.reject(new Error('bad sector')))
    expect(await Promise.allSettled([read([1, 3]), read([2, 3])])).toMatchObject([
      { value: [1, 3] },
      { reason: { message: 'bad sector' } },
    ])
  })
})
