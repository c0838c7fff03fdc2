// The proposer's clock follows the system clock, ignores large jumps, and never goes back or stops.

import { describe, expect, it } from 'vitest'
import { WallClock } from '../../../../broker/core/engine/time/wall-clock.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'

const jumpMaxMs = 600_000

class ManualClock implements Pick<Clock, 'now' | 'wall'> {
  monotonic = 0
  offset = 1_000_000
  now = (): number => this.monotonic
  wall = (): number => this.monotonic + this.offset
}

function clocks(): { readonly manual: ManualClock; readonly wall: WallClock } {
  const manual = new ManualClock()
  return { manual, wall: new WallClock(manual as unknown as Clock, jumpMaxMs) }
}

describe("the proposer's wall clock", () => {
  it('follows the system clock, including small forward adjustments', () => {
    const { manual, wall } = clocks()
    manual.monotonic += 500
    expect(wall.now()).toBe(1_000_500)
    manual.offset += 5000
    expect(wall.now()).toBe(1_005_500)
    expect(wall.distrusted).toBe(false)
  })

  it('ignores a large jump and keeps counting elapsed time', () => {
    const { manual, wall } = clocks()
    for (const leap of [jumpMaxMs + 1, -2 * (jumpMaxMs + 1)]) {
      manual.offset += leap
      manual.monotonic += 100
      const before = wall.now()
      expect(wall.distrusted).toBe(true)
      manual.monotonic += 100
      expect(wall.now()).toBe(before + 100)
    }
  })

  it('runs at half speed after the system clock is set back, until they agree', () => {
    const { manual, wall } = clocks()
    wall.now()
    manual.offset -= 10_000
    const seen = [wall.now()]
    for (let i = 0; i < 200; i++) {
      manual.monotonic += 100
      seen.push(wall.now())
    }
    expect(seen[0]).toBe(1_000_000)
    for (let i = 1; i < seen.length; i++)
      expect((seen[i] as number) - (seen[i - 1] as number)).toBe(50)
    expect(seen.at(-1)).toBe(manual.wall())
    manual.monotonic += 100
    expect(wall.now()).toBe(manual.wall())
  })

  it('stamps at half speed from log time if that is ahead, until the clock catches up', () => {
    const { manual, wall } = clocks()
    const logTime = manual.wall() + 3_600_000
    const seen = [wall.stamp(logTime)]
    for (let i = 0; i < 100; i++) {
      manual.monotonic += 60_000
      // Alternate between other brokers and this one advancing log time.
      seen.push(wall.stamp(i % 2 === 0 ? logTime : (seen.at(-1) as number)))
    }
    expect(seen[0]).toBe(logTime)
    for (let i = 1; i < seen.length; i++)
      expect((seen[i] as number) - (seen[i - 1] as number)).toBe(30_000)
    manual.monotonic += 21 * 60_000
    expect(wall.stamp(seen.at(-1) as number)).toBe(manual.wall())
    expect(wall.distrusted).toBe(false)
  })

  it('stamps with the clock if that is ahead of log time', () => {
    const { manual, wall } = clocks()
    expect(wall.stamp(0)).toBe(1_000_000)
    manual.monotonic += 10
    expect(wall.stamp(1_000_005)).toBe(1_000_010)
  })
})
