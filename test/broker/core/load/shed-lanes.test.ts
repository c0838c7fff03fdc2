// Batches after a shed batch in the same lane are rejected too, until that batch is resent.

import { describe, expect, it } from 'vitest'
import { type LaneBatch, ShedLanes } from '../../../../broker/core/load/shed-lanes.ts'
import { rawBatch } from '../../../support/broker/gateway/raw-client.ts'

const produce = (baseSequence: number, producerId = 7, partition = 0): LaneBatch => ({
  topic: 't',
  partition,
  batch: rawBatch([{ value: 'v' }], { producerId, baseSequence }),
})

describe('lanes with a shed batch', () => {
  it('report the missing sequence until it is resent', () => {
    const lanes = new ShedLanes()
    lanes.add(produce(5))
    expect(lanes.missingSequence(produce(6))).toBe(5)
    lanes.add(produce(6))
    expect(lanes.missingSequence(produce(7))).toBe(5)
    // Earlier batches may be retried.
    expect(lanes.missingSequence(produce(4))).toBeUndefined()
    expect(lanes.missingSequence(produce(5))).toBeUndefined()
    expect(lanes.missingSequence(produce(6))).toBeUndefined()
  })

  it('handle sequence wraparound', () => {
    const lanes = new ShedLanes()
    lanes.add(produce(2 ** 31 - 1))
    expect(lanes.missingSequence(produce(0))).toBe(2 ** 31 - 1)
    expect(lanes.missingSequence(produce(2 ** 31 - 2))).toBeUndefined()
  })

  it('are tracked per producer and partition, and only with a producer ID', () => {
    const lanes = new ShedLanes()
    lanes.add(produce(5))
    lanes.add(produce(5, 0))
    expect(lanes.missingSequence(produce(6, 8))).toBeUndefined()
    expect(lanes.missingSequence(produce(6, 7, 1))).toBeUndefined()
    expect(lanes.missingSequence(produce(6, 0))).toBeUndefined()
  })

  it('ignore invalid batches', () => {
    const lanes = new ShedLanes()
    lanes.add(produce(5))
    expect(lanes.missingSequence({ batch: new Uint8Array(3) })).toBeUndefined()
    expect(lanes.missingSequence({})).toBeUndefined()
  })
})
