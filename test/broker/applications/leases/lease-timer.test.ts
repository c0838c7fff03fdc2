import { describe, expect, it } from 'vitest'
import { TimedWorld } from './timed-world.ts'

/** A world with the lease `a`, whose TTL of 10 s started at 1 s. */
async function withLease(): Promise<TimedWorld> {
  const world = new TimedWorld()
  await world.runUntil(1000)
  world.grant('a')
  return world
}

describe('a lease', () => {
  it('ends one TTL after its last renewal, and the timer writes nothing before or after', async () => {
    const world = await withLease()
    await world.runUntil(8000)
    world.renew('a')
    await world.runUntil(17_800)
    expect(world.proposed).toEqual([])
    expect(await world.endOf('a')).toBe(18_000)
    world.proposed.length = 0
    await world.runUntil(60_000)
    expect(world.proposed).toEqual([])
  })

  it('gets no more time if the timer has slept without leases until its grant', async () => {
    const world = new TimedWorld()
    await world.runUntil(1000)
    world.now = 60_000
    world.grant('a')
    expect(await world.endOf('a')).toBe(70_000)
  })

  it('survives if a renewal is applied between the proposal of its end and the end', async () => {
    const world = await withLease()
    world.grant('b')
    world.inFlight = ({ type }) => type === 'expireLeases' && world.renew('a')
    await world.runUntil(11_000)
    expect([world.leases.isLive('a'), world.leases.isLive('b')]).toEqual([true, false])
  })

  it('is not revived by a renewal, and notifies of its end once', async () => {
    const world = await withLease()
    const ended: string[] = []
    world.leases.onEnd(id => ended.push(id))
    world.state.lease({ type: 'endLease', id: 'a' })
    world.renew('a')
    world.state.lease({ type: 'endLease', id: 'a' })
    expect([ended, world.leases.size, world.leases.list()]).toEqual([['a'], 0, []])
  })

  it('counts toward the limit of its scoped token only, until it ends', () => {
    const world = new TimedWorld()
    for (let i = 0; i < 1000; i++) world.grant(`${i}`, 2000, 'Page:app', 'x')
    expect(world.grant('more', 2000, 'Page:app', 'x')).toMatchObject({
      code: 'LIMIT_EXCEEDED',
      message: expect.stringContaining('leasesPerScopedTokenMax'),
    })
    expect(world.grant('other', 2000, 'Page:app', 'y').ok).toBe(true)
    world.state.lease({ type: 'endLease', id: '0' })
    expect(world.grant('more', 2000, 'Page:app', 'x').ok).toBe(true)
    expect(world.leases.size).toBe(1001)
  })
})

describe('timing starts again', () => {
  it('after a restart', async () => {
    const world = await withLease()
    await world.runUntil(10_000)
    await world.restart()
    expect(await world.endOf('a')).toBe(20_200)
  })

  it('when another broker becomes the maintenance leader', async () => {
    const world = await withLease()
    world.isLeader = false
    await world.runUntil(30_000)
    expect(world.proposed).toEqual([])
    world.isLeader = true
    expect(await world.endOf('a')).toBe(40_200)
  })

  it('after a stall of the event loop', async () => {
    const world = await withLease()
    world.now = 30_000
    expect(await world.endOf('a')).toBe(40_200)
  })

  it('after a stall of the log', async () => {
    const world = await withLease()
    world.inFlight = () => {
      world.now = Math.max(world.now, 30_000)
    }
    expect(await world.endOf('a')).toBe(40_000)
  })

  it.for([11_000, 30_000])('after the log has rejected writes until %i ms', async end => {
    const world = await withLease()
    await world.runUntil(10_800)
    world.inFlight = () => {
      if (world.now <= end) throw new Error('the disk is full')
    }
    while (world.now < end) await expect(world.runUntil(end)).rejects.toThrow('the disk is full')
    expect(await world.endOf('a')).toBe(end + 10_200)
  })

  it('only once, so that a log that is always slow still ends leases', async () => {
    const world = await withLease()
    world.inFlight = () => {
      world.now += 2000
    }
    expect(await world.endOf('a')).toBe(27_000)
  })
})
