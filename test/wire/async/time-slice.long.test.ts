// Time slicing lets other work run, and each task sees all of its input in order.
//
// CI: timing

import { describe, expect, it } from 'vitest'
import { forEachChunkSliced, scanChunkBytes, sliceMsMax } from '../../../wire/async/time-slice.ts'
import {
  encodeBatch,
  findKeyless,
  readBatchHeader,
  walkBatch,
} from '../../../wire/batches/batch.ts'
import { wireLimits } from '../../../wire/limits.ts'

const walks = 8
const count = Math.min(100_000, wireLimits.batchElementsMax)

/** The longest event loop stall during `work` and its total duration, in ms. */
async function longestStall(work: () => Promise<unknown>): Promise<{ round: number; all: number }> {
  const begun = performance.now()
  const done = new AbortController()
  let round = 0
  const watch = (async () => {
    for (let before = performance.now(); !done.signal.aborted; ) {
      await new Promise(resolve => setImmediate(resolve))
      const now = performance.now()
      round = Math.max(round, now - before)
      before = now
    }
  })()
  await work()
  done.abort()
  await watch
  return { round, all: performance.now() - begun }
}

describe('time-sliced scans', () => {
  it('each see all of their own bytes in order', async () => {
    const bodies = Array.from({ length: walks }, (_, i) =>
      Uint8Array.from({ length: 10 * scanChunkBytes + i }, (_, at) => (at * 7 + i) & 255),
    )
    const seen = bodies.map((): Uint8Array[] => [])
    await Promise.all(
      bodies.map((body, i) => forEachChunkSliced(body, piece => void seen[i]?.push(piece.slice()))),
    )
    expect(seen.map(pieces => Buffer.concat(pieces))).toEqual(bodies.map(body => Buffer.from(body)))
  })

  it('reject with the error that they throw', async () => {
    const fails = (): never => {
      throw new Error('not this one')
    }
    await expect(forEachChunkSliced(new Uint8Array(1), fails)).rejects.toThrow('not this one')
    await expect(forEachChunkSliced(new Uint8Array(1), () => {})).resolves.toBeUndefined()
  })

  it('make progress while later ones keep starting', async () => {
    const spend = (): void => {
      for (const until = performance.now() + 2 * sliceMsMax; performance.now() < until; );
    }
    const body = new Uint8Array(4 * scanChunkBytes)
    const mine = { isDone: false }
    const begun = [forEachChunkSliced(body, spend)]
    const first = forEachChunkSliced(body, () => {}).then(() => {
      mine.isDone = true
    })
    let later = 0
    while (!mine.isDone && later < 200) {
      // Runs ahead of the queued tasks in every iteration.
      await new Promise(setImmediate)
      later++
      begun.push(forEachChunkSliced(new Uint8Array(1), spend))
    }
    await first
    await Promise.all(begun)
    expect(later).toBeLessThan(200)
  })

  it('yield to the event loop at any concurrency', async () => {
    const batch = encodeBatch(
      Array.from({ length: count }, () => ({ key: 'k', value: null })),
      { now: 1 },
    )
    const header = readBatchHeader(batch)
    let visited = 0
    const walk = { from: 0, recordBytesMax: 100, visit: () => ++visited > 0 }
    const many = (work: () => Promise<unknown>) => () =>
      Promise.all(Array.from({ length: walks }, work))
    const walked = await longestStall(many(() => walkBatch(batch, walk)))
    expect(visited).toBe(walks * count)
    const checked = await longestStall(many(() => findKeyless(batch, header)))
    for (const { round, all } of [walked, checked]) expect(round).toBeLessThan(all / 3)
  })
})
