// A drain notifies each connection once, staggered over time, and leaves none open.

import { describe, expect, it } from 'vitest'
import { drainConnections, spreadOf } from '../../../broker/gateway/drain.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'

class FakeConnection {
  closed = false
  idle = true
  notifiedAt: number | undefined
  told = 0
  terminated = false
  private readonly all: Set<FakeConnection>

  constructor(all: Set<FakeConnection>) {
    this.all = all
    all.add(this)
  }

  goAway(): void {
    this.told++
    this.notifiedAt = performance.now()
  }

  close(): void {
    this.closed = true
    setImmediate(() => this.all.delete(this))
  }

  terminate(): void {
    this.terminated = true
    this.all.delete(this)
  }
}

describe('the drain spread', () => {
  it('grows with the number of connections, up to the setting and half of the drain time', () => {
    expect(spreadOf(0, 5000, 10_000)).toBe(0)
    expect(spreadOf(1, 5000, 10_000)).toBe(0)
    expect(spreadOf(100, 5000, 10_000)).toBe(400)
    expect(spreadOf(10_000, 5000, 10_000)).toBe(5000)
    expect(spreadOf(10_000, 5000, 2000)).toBe(1000)
    expect(spreadOf(10_000, 0, 10_000)).toBe(0)
  })
})

describe('a drain', () => {
  it('notifies each connection once, staggered, and closes it', async () => {
    const all = new Set<FakeConnection>()
    const made = Array.from({ length: 60 }, () => new FakeConnection(all))
    await drainConnections(all, { clock: nodeClock, random: nodeRandom }, 5000, 10_000)
    expect(made.every(({ told, closed }) => told === 1 && closed)).toBe(true)
    const times = new Set(made.map(({ notifiedAt }) => notifiedAt))
    expect(times.size).toBeGreaterThan(5)
    expect(made.map(({ notifiedAt }) => notifiedAt)).not.toEqual(
      made.map(({ notifiedAt }) => notifiedAt).sort((a = 0, b = 0) => a - b),
    )
  })

  it('also notifies late arrivals, and closes busy connections at the deadline', async () => {
    const all = new Set<FakeConnection>()
    const busy = new FakeConnection(all)
    busy.idle = false
    const draining = drainConnections(all, { clock: nodeClock, random: nodeRandom }, 0, 100)
    const late = new FakeConnection(all)
    await draining
    expect(late).toMatchObject({ told: 1, closed: true })
    expect(busy).toMatchObject({ told: 1, closed: true })
  })

  it('terminates clients that ignore the close frame', async () => {
    const all = new Set<FakeConnection>()
    const deaf = new FakeConnection(all)
    deaf.close = () => {
      deaf.closed = true
    }
    await drainConnections(all, { clock: nodeClock, random: nodeRandom }, 0, 0)
    expect(deaf.terminated).toBe(true)
  })
})
