// Pacing begins only for a producer that stays stuck, and lasts only while it raises the byte rate.

import { expect, it } from 'vitest'
import { ProducerPacer } from '../../../broker/kafka/producer-pacer.ts'

/** Sends requests with these numbers of batches, and gets their responses. */
interface Cycle {
  readonly ms: number
  readonly requests: readonly number[]
  readonly batchBytes: number
}

const stuck: Cycle = { ms: 25, requests: [900, 1000, 100, 48], batchBytes: 600 }
const filled: Cycle = { ms: 50, requests: [250, 250, 250, 250], batchBytes: 6000 }

/** `cycleAt` models the producer. @returns the start times of the cycles that followed a pause */
function run(ms: number, cycleAt: (now: number, isPaced: boolean) => Cycle): number[] {
  const pacer = new ProducerPacer(0)
  const paced: number[] = []
  let isPaced = false
  for (let now = 0; now < ms; ) {
    if (isPaced) paced.push(now)
    const { ms: cycleMs, requests, batchBytes } = cycleAt(now, isPaced)
    for (const batches of requests) {
      now += cycleMs / requests.length
      isPaced = pacer.onResponse(batches, batches * batchBytes, now) > 0
    }
  }
  return paced
}

it('paces a stuck producer, and measures it again from time to time', () => {
  const paced = run(30_000, (_, isPaced) => (isPaced ? filled : stuck))
  expect(paced[0]).toBe(200)
  const gaps = paced.filter((at, i) => at - (paced[i - 1] ?? at) > filled.ms)
  expect(gaps).toHaveLength(2)
  expect(paced.length * filled.ms).toBeGreaterThan(29_000)
})

it.each<[string, (now: number) => Cycle]>([
  ['one buffer to spare', () => ({ ...stuck, requests: [900, 1000, 100, 47] })],
  ['a larger pool', () => ({ ...stuck, requests: [900, 1000, 950, 980] })],
  ['a batch for each of 1,024 partitions', () => ({ ...stuck, requests: [1024, 1024] })],
  ['large batches', () => ({ ...stuck, batchBytes: 3000 })],
  ['a pool that is exhausted only briefly', now => (now % 1000 < 100 ? stuck : filled)],
])('does not pace a producer with %s', (_, cycleAt) => {
  expect(run(30_000, cycleAt)).toEqual([])
})

it.each<[string, Cycle]>([
  ['falls', { ...stuck, ms: 50 }],
  ['stays the same', { ...stuck, ms: 50, batchBytes: 1200 }],
])('stops after one window if the rate %s, and tries less and less often', (_, whilePaced) => {
  const paced = run(3_600_000, (__, isPaced) => (isPaced ? whilePaced : stuck))
  expect(paced.filter(at => at < 1400)).toEqual([200, 250, 300, 350])
  expect(paced.length / 4).toBeLessThan(20)
  expect(paced.at(-1)).toBeGreaterThan(2_900_000)
})

it('stops when the load drops, and starts again without a backoff', () => {
  const light = { ms: 25, requests: [10], batchBytes: 300 }
  const paced = run(5000, (now, isPaced) => {
    if (now >= 2000 && now < 2600) return light
    return isPaced ? filled : stuck
  })
  expect(paced.filter(at => at >= 2200 && at < 2700)).toEqual([])
  expect(paced.find(at => at >= 2700)).toBeLessThan(3000)
})

it('asks for no pause once the batches are large', () => {
  const full = { ms: 20, requests: [60, 60], batchBytes: 16_000 }
  expect(run(5000, now => (now < 200 ? stuck : full))).toEqual([200])
})
