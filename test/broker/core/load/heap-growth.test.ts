// A small heap may grow quickly; for a large one, V8 decides.

import { expect, it } from 'vitest'
import { growthPercent, mustFreeBuffers } from '../../../../broker/core/load/heap-growth.ts'

const mib = 1 << 20

it('leaves the same headroom at any heap size, until V8 takes over', () => {
  expect(growthPercent(20 * mib, 128 * mib)).toBe(640)
  expect(growthPercent(128 * mib, 128 * mib)).toBe(100)
  expect(growthPercent(400 * mib, 128 * mib)).toBe(0)
})

it('slows the growth near a limit that V8 does not know', () => {
  const percents = [20, 100, 200, 300].map(heap => growthPercent(heap * mib, 16 * mib, 256 * mib))
  expect(percents).toEqual([80, 30, 14, 10])
})

it('starts a major GC only for new buffers that fill a container', () => {
  expect(mustFreeBuffers(200 * mib, 150 * mib, 512 * mib)).toBe(true)
  expect(mustFreeBuffers(200 * mib, 190 * mib, 512 * mib)).toBe(false)
  expect(mustFreeBuffers(100 * mib, 0, 512 * mib)).toBe(false)
  expect(mustFreeBuffers(2000 * mib, 0, Number.POSITIVE_INFINITY)).toBe(false)
})
