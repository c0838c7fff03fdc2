// How far a member may read a partition after partitions are added.

import { describe, expect, it } from 'vitest'
import { HeldPartition } from '../../../client/consumer/held-partition.ts'

const assignment = { topic: 't', partition: 0, generation: 1, offset: 0 }

describe('an assigned partition', () => {
  it('is not read further while its topic has partitions that the group has not assigned', () => {
    const held = new HeldPartition({ ...assignment, until: Infinity, partitions: 3 }, 0, () => {})
    held.onPartitionCount(3)
    expect(held.limit).toBe(Infinity)
    held.onPartitionCount(12)
    expect(held.limit).toBe(0)
    held.allow({ ...assignment, until: 40, partitions: 12 })
    expect(held.limit).toBe(40)
    held.allow({ ...assignment, until: Infinity, partitions: 12 })
    expect(held.limit).toBe(Infinity)
  })

  it('is committed up to the epoch end, including empty offsets, unless commits are manual', () => {
    let calls = 0
    const held = new HeldPartition({ ...assignment, until: 40, partitions: 3 }, 0, () => calls++)
    expect(held.epochEndOffset(false)).toBeUndefined()
    held.onSkipped(40)
    expect(calls).toBe(1)
    expect(held.epochEndOffset(false)).toBe(40)
    expect(held.epochEndOffset(true)).toBe(40)
    held.committed = 40
    expect(held.epochEndOffset(false)).toBeUndefined()
  })
})
