// A reader's window adapts to its speed.

import { expect, it } from 'vitest'
import { AdaptiveWindow } from '../../../client/reader/adaptive-window.ts'

const bounds = { bytesMin: 1000, bytesMax: 8000 }
const noLimit = Number.POSITIVE_INFINITY

/** Consumes half of the window every `stepMs`. @returns the window size after each step */
function sizes(window: AdaptiveWindow, steps: number, stepMs: number, isEmptied = true): number[] {
  let nowMs = 0
  window.begin(noLimit, nowMs)
  return Array.from({ length: steps }, () => {
    if (isEmptied) window.emptied()
    window.adapt((nowMs += stepMs))
    return window.bytes
  })
}

it('grows to its maximum for a fast reader, and shrinks for a slow one', () => {
  const window = new AdaptiveWindow(bounds)
  expect(window.bytes).toBe(0)
  expect(sizes(window, 5, 10)).toEqual([2000, 4000, 8000, 8000, 8000])
  expect(sizes(window, 4, 10, false)).toEqual([4000, 2000, 1000, 1000])
})

it('stays the same at a moderate pace, and shrinks when there is little to read', () => {
  const window = new AdaptiveWindow(bounds)
  expect(sizes(window, 3, 300)).toEqual([1000, 1000, 1000])
  sizes(window, 3, 10)
  expect(sizes(window, 3, 300)).toEqual([8000, 8000, 8000])
  expect(sizes(window, 4, 5000)).toEqual([4000, 2000, 1000, 1000])
})

it("respects new bounds and the broker's limit", () => {
  const window = new AdaptiveWindow(bounds)
  const bytesAfter = (change: () => void): number => (change(), window.bytes)
  expect(bytesAfter(() => window.resize(bounds))).toBe(0)
  expect(bytesAfter(() => window.begin(600, 0))).toBe(600)
  expect(bytesAfter(() => window.begin(noLimit, 0))).toBe(1000)
  window.emptied()
  expect(bytesAfter(() => window.adapt(1))).toBe(2000)
  expect(bytesAfter(() => window.resize({ bytesMin: 100, bytesMax: 500 }))).toBe(500)
  expect(bytesAfter(() => window.adapt(2))).toBe(250)
  expect(bytesAfter(() => window.begin(noLimit, 0))).toBe(250)
})
