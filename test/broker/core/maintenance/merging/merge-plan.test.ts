import { describe, expect, it } from 'vitest'
import {
  isExpiring,
  isFragmented,
  isSealDue,
} from '../../../../../broker/core/maintenance/merging/merge-plan.ts'
import type { TopicState } from '../../../../../broker/core/state/topics/topics.ts'
import { segmentsMax } from '../../../../../loglets/chain.ts'

const hour = 3_600_000
const day = 24 * hour
const small = (blocks: number) => ({ blocks, bytes: blocks * 300 })
const full = (blocks: number) => ({ blocks, bytes: blocks * 4e6 })

it('a segment is fragmented if it has many blocks and they are small', () => {
  expect([small(255), small(256), full(10_000)].map(isFragmented)).toEqual([false, true, false])
})

describe('the open segment is sealed', () => {
  const aged = (ageMs: number) => ({ ageMs, logAgeMs: ageMs, segments: 1 })

  it('when it has many small blocks, or some and is old', () => {
    expect(isSealDue(small(19_999), aged(hour))).toBe(false)
    expect(isSealDue(small(20_000), aged(hour))).toBe(true)
    expect(isSealDue(small(300), aged(day))).toBe(true)
    expect(isSealDue(small(10), aged(100 * day))).toBe(false)
  })

  it('much later if its blocks are full', () => {
    expect(isSealDue(full(100_000), aged(day))).toBe(false)
    expect(isSealDue(full(200_000), aged(day))).toBe(true)
  })

  it('so rarely that twenty years of light load use less than a third of the chain', () => {
    let segments = 1
    for (let now = 0, openedAt = 0; now < 20 * 365 * day; now += hour / 4) {
      const ageMs = now - openedAt
      if (!isSealDue(small(ageMs / 50), { ageMs, logAgeMs: now, segments })) continue
      segments++
      openedAt = now
    }
    expect(segments).toBeGreaterThan(1000)
    expect(segments).toBeLessThan(segmentsMax / 3)
  })

  it('never once the chain is half full', () => {
    expect(isSealDue(small(1e6), { ...aged(0), segments: segmentsMax / 2 })).toBe(false)
  })
})

it('records are expiring unless a topic with data keeps them for another hour', () => {
  const topic = (config: Record<string, string>, bytes = 1): TopicState =>
    ({ config, partitions: [{ bytes }] }) as unknown as TopicState
  const at23h = (...topics: TopicState[]): boolean => isExpiring(topics, day, 23.5 * hour)
  expect(isExpiring([topic({})], day, 22 * hour)).toBe(false)
  expect(at23h(topic({}))).toBe(true)
  expect(at23h(topic({}), topic({ 'retention.ms': '-1' }, 0))).toBe(true)
  expect(at23h(topic({}), topic({ 'retention.ms': '-1' }))).toBe(false)
  expect(at23h(topic({ 'cleanup.policy': 'compact' }))).toBe(false)
})
