import { describe, expect, it } from 'vitest'
import {
  isIntact,
  isPointDue,
  neededPoints,
} from '../../../../../broker/core/engine/undo/window-plan.ts'
import type { DatedPoint } from '../../../../../broker/core/state/undo/restore-points.ts'
import type { Segment } from '../../../../../loglets/chain.ts'

const point = (fields: Partial<DatedPoint>): DatedPoint => ({
  id: 'a',
  position: 100,
  stored: [100, 101],
  parts: 1,
  bytes: 1,
  floor: 10,
  unused: [],
  time: 0,
  addedAt: 101,
  ...fields,
})
const logOf = (trimPoint: number, ...segments: readonly object[]) => ({
  trimPoint,
  chain: { segments: segments as Segment[] },
})
const [hourMs, dayMs] = [3_600_000, 86_400_000]

it('the window needs the newest point that is older than itself, and all later ones', () => {
  const points = [10, 20, 30].map(time => point({ time }))
  const timesFrom = (start: number) => neededPoints(points, start).map(({ time }) => time)
  expect([5, 20, 29, 40].map(timesFrom)).toEqual([[10, 20, 30], [20, 30], [20, 30], [30]])
})

it('a point is intact until a trim passes its floor, or a segment that it uses is deleted', () => {
  const deleted = { start: 20, end: 30, isTrimmed: true }
  expect(isIntact(point({}), logOf(10))).toBe(true)
  expect(isIntact(point({}), logOf(11))).toBe(false)
  expect(isIntact(point({}), logOf(0, deleted))).toBe(false)
  expect(isIntact(point({ unused: [[20, 40]] }), logOf(0, deleted))).toBe(true)
  expect(isIntact(point({ floor: 30 }), logOf(0, deleted))).toBe(true)
})

describe('restore points in a day of steady writes', () => {
  /** The bytes of the points, and the longest distance between two, as fractions of what was written. */
  function overheadOf(
    writtenBytes: number,
    pointBytes: number,
  ): { points: number; distance: number } {
    const stepMs = 10_000
    let ms = stepMs
    while (!isPointDue({ bytes: (writtenBytes * ms) / dayMs, ms, pointBytes, windowMs: dayMs }))
      ms += stepMs
    return { points: ((dayMs / ms) * pointBytes) / writtenBytes, distance: ms / dayMs }
  }

  it.each([1e6, 1e9, 1e12])(
    'add at most 30%% to %d bytes, for a state of up to a fiftieth of that',
    written => {
      for (const fraction of [1e-6, 1e-3, 1 / 50]) {
        const { points, distance } = overheadOf(written, written * fraction)
        expect(points + distance).toBeLessThanOrEqual(0.3)
      }
    },
  )

  it('are written once in a window, however large the state is', () => {
    expect(overheadOf(1e6, 1e10).distance).toBe(1)
  })

  it('bound the replay of a small state', () => {
    expect(isPointDue({ bytes: 256 << 20, ms: 1000, pointBytes: 1e6, windowMs: dayMs })).toBe(true)
    expect(isPointDue({ bytes: 1 << 20, ms: hourMs - 1, pointBytes: 1, windowMs: dayMs })).toBe(
      false,
    )
  })
})
