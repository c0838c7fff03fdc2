// A frame that is encoded in time slices decodes like one that is encoded in one step.

import { describe, expect, it } from 'vitest'
import { mapSliced, sliceMsMax } from '../../../wire/async/time-slice.ts'
import { packFrame, unpackFrame } from '../../../wire/frames/frame.ts'
import { findLongList, packSliced } from '../../../wire/frames/pack-sliced.ts'

const row = (i: number): object => ({ topic: `t${i}`, offset: 2 ** 40 + i, lag: null })

describe('frames with a long list', () => {
  it.each([512, 640, 65_535, 65_536])('of %i rows round-trip', async length => {
    const frame = { id: 7, rows: Array.from({ length }, (_, i) => row(i)), more: 'text' }
    expect(findLongList(frame)).toBe('rows')
    const whole = Buffer.concat(await packSliced(frame, 'rows'))
    const limits = { elementsMax: 1e6 }
    expect(unpackFrame(whole, limits)).toEqual(unpackFrame(packFrame(frame), limits))
  })

  it('are distinguished from short ones', () => {
    expect(findLongList({ id: 1, rows: [row(1)], bytes: new Uint8Array(10_000) })).toBeUndefined()
  })

  it('fail on values that cannot be encoded', async () => {
    const rows = Array.from({ length: 600 }, (_, i) => (i === 599 ? new Date(0) : i))
    await expect(packSliced({ rows }, 'rows')).rejects.toThrow('cannot carry a Date')
  })
})

describe('lists mapped in time slices', () => {
  it('keep their order with async callbacks', async () => {
    const items = Array.from({ length: 1000 }, (_, i) => i)
    const made = await mapSliced(items, i => (i % 7 === 0 ? Promise.resolve(-i) : i))
    expect(made).toEqual(items.map(i => (i % 7 === 0 ? -i : i)))
  })

  it('yield to the event loop', async () => {
    let rounds = 0
    const isDone = { now: false }
    const count = (): void => {
      rounds++
      if (!isDone.now) setImmediate(count)
    }
    setImmediate(count)
    const items = Array.from({ length: 20 }, (_, i) => i)
    await mapSliced(items, () => {
      for (const until = performance.now() + sliceMsMax; performance.now() < until; );
    })
    isDone.now = true
    expect(rounds).toBeGreaterThan(items.length / 4)
  })
})
