// Which segments are due for tiering, and when the open one is sealed: by age, by size, and over years.

import { describe, expect, it } from 'vitest'
import {
  dueSegments,
  isSealDue,
  type TierView,
} from '../../../../../broker/core/maintenance/tiering/tier-plan.ts'
import { type Segment, segmentsMax } from '../../../../../loglets/chain.ts'
import { lsn } from '../../../../../loglets/contract.ts'

const hour = 3_600_000
const day = 24 * hour
const gib = 2 ** 30

/** Segments of one position each, with these sizes and creation times. The last one is open. */
function viewOf(
  sizes: readonly number[],
  openedAt: readonly number[],
  now: number,
  moved: readonly number[] = [],
): TierView {
  const segments = sizes.map((_, i): Segment => {
    const end = i < sizes.length - 1 ? { end: lsn(i + 1) } : {}
    return {
      index: i,
      id: `s${i}`,
      start: lsn(i),
      spec: 'file',
      createdAt: openedAt[i] ?? 0,
      ...end,
    }
  })
  return {
    segments,
    bytesOf: ({ index }) => sizes[index] ?? 0,
    isOnTarget: ({ index }) => moved.includes(index),
    now,
  }
}

const indexes = (segments: readonly Segment[]): number[] => segments.map(({ index }) => index)

describe('segments that are due', () => {
  it('are those sealed too long ago', () => {
    const view = viewOf([1, 1, 1, 1], [0, hour, 2 * hour, 3 * hour], 3 * hour + 1)
    expect(indexes(dueSegments(view, { afterMs: hour, afterBytes: -1 }))).toEqual([0, 1])
    expect(indexes(dueSegments(view, { afterMs: 3 * hour, afterBytes: -1 }))).toEqual([])
    expect(indexes(dueSegments(view, { afterMs: -1, afterBytes: -1 }))).toEqual([])
  })

  it('are the oldest ones above the size limit, but never the open one', () => {
    const view = viewOf([4, 4, 4, 4], [0, 0, 0, 0], 0)
    expect(indexes(dueSegments(view, { afterMs: -1, afterBytes: 16 }))).toEqual([])
    expect(indexes(dueSegments(view, { afterMs: -1, afterBytes: 10 }))).toEqual([0, 1])
    expect(indexes(dueSegments(view, { afterMs: -1, afterBytes: 0 }))).toEqual([0, 1, 2])
  })

  it('exclude those already tiered', () => {
    const view = viewOf([90, 4, 4, 4], [0, 0, 0, 0], 0, [0])
    expect(indexes(dueSegments(view, { afterMs: -1, afterBytes: 10 }))).toEqual([1])
  })
})

describe('the open segment is sealed', () => {
  const young = { bytes: 0, ageMs: 0, segments: 1, logBytes: 0, logAgeMs: 0 }

  it('when it reaches an eighth of the size limit', () => {
    const limits = { afterMs: -1, afterBytes: 4 * gib }
    expect(isSealDue({ ...young, bytes: gib / 2 - 1 }, limits)).toBe(false)
    expect(isSealDue({ ...young, bytes: gib / 2 }, limits)).toBe(true)
  })

  it('when it reaches a quarter of the age limit', () => {
    const limits = { afterMs: day, afterBytes: -1 }
    expect(isSealDue({ ...young, ageMs: 6 * hour - 1 }, limits)).toBe(false)
    expect(isSealDue({ ...young, ageMs: 6 * hour }, limits)).toBe(true)
  })

  it.each([
    ['a gigabyte an hour', gib, { afterMs: day, afterBytes: 10 * gib }],
    ['a terabyte an hour', 1024 * gib, { afterMs: day, afterBytes: 10 * gib }],
    ['limits that are far too small', 50 * gib, { afterMs: 1, afterBytes: 0 }],
  ])('rarely enough for ten years of records: %s', (_, bytesPerHour, limits) => {
    let segments = 1
    let openedAt = 0
    for (let now = 1; now < 3650 * day; now += Math.max(1, now / 20_000)) {
      const bytesIn = (ms: number): number => (ms / hour) * bytesPerHour
      const ageMs = now - openedAt
      const log = { segments, logBytes: bytesIn(now), logAgeMs: now }
      if (!isSealDue({ bytes: bytesIn(ageMs), ageMs, ...log }, limits)) continue
      segments++
      openedAt = now
    }
    expect(segments).toBeLessThan(segmentsMax * 0.9)
    expect(segments).toBeGreaterThan(1000)
  })
})
