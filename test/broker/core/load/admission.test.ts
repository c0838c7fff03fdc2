// Write admission: the window tracks the completion rate and is shared evenly among clients.

import { describe, expect, it } from 'vitest'
import { Account } from '../../../../broker/core/load/account.ts'
import { Admission, loadTickMs } from '../../../../broker/core/load/admission.ts'
import { MemoryBudget } from '../../../../broker/core/load/memory-budget.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'

const mib = 1 << 20
const write = 64 << 10

/**
 * Admission control in front of a simulated broker that completes `bytesPerSecond` of admitted writes in FIFO order.
 */
class World {
  now = 0
  readonly budget = new MemoryBudget(1024 * mib, nodeClock)
  readonly admission = new Admission({
    budget: this.budget,
    queueTimeTargetMs: 500,
    windowBytesMax: 64 * mib,
    now: 0,
  })
  readonly waited: number[] = []
  readonly done = new Map<string, number>()
  private readonly queue: { readonly account: Account; readonly at: number }[] = []
  private credit = 0

  offer(account: Account): boolean {
    if (this.admission.admit(account, write) !== undefined) return false
    this.queue.push({ account, at: this.now })
    return true
  }

  /** One clock tick: `arrive` offers writes, then the broker completes some. */
  tick(bytesPerSecond: number, arrive: () => void): void {
    this.now += loadTickMs
    arrive()
    this.credit = Math.min(
      this.credit + (bytesPerSecond * loadTickMs) / 1000,
      this.queue.length * write,
    )
    for (; this.credit >= write; this.credit -= write) {
      const { account, at } = this.queue.shift() as (typeof this.queue)[number]
      this.admission.release(account, write)
      this.waited.push(this.now - at)
      this.done.set(account.name, (this.done.get(account.name) ?? 0) + 1)
    }
    this.admission.tick(this.now)
  }
}

const seconds = (n: number): number => (n * 1000) / loadTickMs

describe('the admission window', () => {
  it('holds what the broker completes within the target time, which bounds queue time', () => {
    const world = new World()
    const all = Array.from({ length: 50 }, (_, i) => new Account(`a${i}`))
    const rate = 40 * mib
    let refused = 0
    for (let t = 0; t < seconds(10); t++)
      world.tick(rate, () => {
        // Three times the broker's capacity.
        for (let i = 0; i < (3 * rate * loadTickMs) / 1000 / write; i++)
          if (!world.offer(all[i % 50] as Account)) refused++
      })
    expect(world.admission.windowBytes / (rate / 2)).toBeCloseTo(1, 1)
    expect(refused).toBeGreaterThan(0)
    // There was no measurement during the first second.
    expect(Math.max(...world.waited.slice(-5000))).toBeLessThanOrEqual(1000)
    // No capacity is wasted.
    const completed = [...world.done.values()].reduce((sum, n) => sum + n, 0)
    expect((completed * write) / (10 * rate)).toBeGreaterThan(0.95)
  })

  it('admits one write above its size beside small ones, and keeps admitting those', () => {
    const world = new World()
    const { admission } = world
    const [small, large] = [new Account('small'), new Account('large')]
    // A light load that keeps the queue from emptying.
    world.offer(small)
    for (let t = 0; t < seconds(2); t++) world.tick(0, () => {})
    expect(admission.windowBytes).toBe(mib)
    expect(admission.admit(large, 10 * mib)).toBeUndefined()
    for (let t = 0; t < seconds(1); t++) world.tick(0, () => {})
    expect(world.offer(small)).toBe(true)
    expect(admission.admit(new Account('next'), 10 * mib)).toMatchObject({ code: 'THROTTLED' })
  })

  it('keeps admitting small writes, and no large ones, after forced writes have exceeded its limit', () => {
    const world = new World()
    const { admission } = world
    world.offer(new Account('first'))
    for (let t = 0; t < seconds(2); t++) world.tick(0, () => {})
    expect(admission.windowBytes).toBe(mib)
    for (let i = 0; i < 4; i++) admission.admit(new Account(`forced-${i}`), 0.9 * mib, true)
    for (let t = 0; t < seconds(1); t++) world.tick(0, () => {})
    expect(admission.admit(new Account('large'), 0.5 * mib)).toMatchObject({ code: 'THROTTLED' })
    expect(world.offer(new Account('small'))).toBe(true)
  })

  it('does not shrink when the broker is mostly idle', () => {
    const world = new World()
    const account = new Account('a')
    for (let t = 0; t < seconds(5); t++)
      world.tick(100 * mib, () => {
        if (t % 10 === 0) world.offer(account)
      })
    expect(world.admission.windowBytes).toBe(64 * mib)
  })

  it('shrinks when the broker stalls, and recovers automatically', () => {
    const world = new World()
    const account = new Account('a')
    const flood = (): void => {
      while (world.offer(account));
    }
    for (let t = 0; t < seconds(3); t++) world.tick(60 * mib, flood)
    const before = world.admission.windowBytes
    for (let t = 0; t < seconds(3); t++) world.tick(0, flood)
    expect(world.admission.windowBytes).toBe(mib)
    for (let t = 0; t < seconds(4); t++) world.tick(60 * mib, flood)
    expect(world.admission.windowBytes / before).toBeCloseTo(1, 1)
  })

  it('recovers after a stall although rejected clients back off and leave the broker idle', () => {
    const world = new World()
    const account = new Account('a')
    const flood = (): void => {
      while (world.offer(account));
    }
    world.offer(account)
    for (let t = 0; t < seconds(3); t++) world.tick(0, () => {})
    expect(world.admission.windowBytes).toBe(mib)
    const rate = 60 * mib
    for (let t = 0; t < seconds(4); t++)
      world.tick(rate, () => {
        if (t % seconds(1) === 0) flood()
      })
    expect(world.admission.windowBytes / (rate / 2)).toBeCloseTo(1, 1)
  })

  it('shrinks while the event loop lags', () => {
    const world = new World()
    const account = new Account('a')
    for (let t = 0; t < seconds(3); t++)
      world.tick(60 * mib, () => {
        while (world.offer(account));
      })
    const before = world.admission.windowBytes
    for (let i = 0; i < 10; i++) {
      world.now += 1000
      world.admission.tick(world.now)
    }
    expect(world.admission.lagMs).toBe(1000 - loadTickMs)
    expect(world.admission.windowBytes).toBeLessThan(before)
  })
})

describe('the ticks of admission control', () => {
  it('stop without writes, and that time does not count as lag', () => {
    const { admission } = new World()
    const account = new Account('a')
    let now = 0
    admission.onWake = () => admission.resume(now)
    const countTicks = (): number => {
      let ticks = 1
      while (ticks < 100 && admission.tick((now += loadTickMs))) ticks++
      return ticks
    }
    admission.admit(account, write)
    expect(countTicks()).toBe(100)
    admission.release(account, write)
    expect(countTicks()).toBeLessThan(seconds(0.5))
    for (let i = 0; i < 10; i++) {
      now += 60_000
      admission.admit(account, write)
      admission.release(account, write)
      expect(countTicks()).toBe(seconds(0.4))
    }
    expect(admission.lagMs).toBe(0)
  })
})

describe('a greedy client', () => {
  it('does not starve a client that is below its share', () => {
    const world = new World()
    const greedy = new Account('greedy')
    const modest = new Account('modest')
    const rate = 40 * mib
    // Until the rate is known and the earlier writes have completed.
    const settled = seconds(3)
    let refused = 0
    for (let t = 0; t < seconds(10); t++)
      world.tick(rate, () => {
        while (world.offer(greedy));
        // A quarter of the broker's capacity.
        for (let i = 0; i < (rate * loadTickMs) / 4000 / write; i++)
          if (!world.offer(modest) && t > settled) refused++
      })
    const share = (world.done.get('modest') ?? 0) / ((10 * rate) / 4 / write)
    expect(share).toBeGreaterThan(0.95)
    expect(refused / (world.done.get('modest') ?? 1)).toBeLessThan(0.02)
    const all = [...world.done.values()].reduce((sum, n) => sum + n, 0)
    expect((all * write) / (10 * rate)).toBeGreaterThan(0.95)
  })

  it('does not block another client with writes that were admitted before the window shrank', () => {
    const world = new World()
    const greedy = new Account('greedy')
    while (world.offer(greedy));
    for (let t = 0; t < seconds(1); t++) world.tick(0, () => {})
    expect([world.admission.windowBytes, world.admission.admittedBytes]).toEqual([mib, 64 * mib])
    expect(world.offer(greedy)).toBe(false)
    // One more window and the reserve for small writes are admitted, however many clients there are and however long
    // the broker stalls.
    let admitted = 0
    for (let t = 0; t < seconds(3); t++)
      world.tick(0, () => {
        if (world.offer(new Account(`modest${t}`))) admitted++
      })
    expect(admitted * write).toBe(1.25 * mib)
  })

  it('gets half when another client is also greedy, regardless of connection count', () => {
    const world = new World()
    const [a, b] = [new Account('a'), new Account('b')]
    for (let t = 0; t < seconds(10); t++)
      world.tick(40 * mib, () => {
        for (let more = true; more; ) {
          more = false
          for (let i = 0; i < 20; i++) if (world.offer(a)) more = true
          if (world.offer(b)) more = true
        }
      })
    const share = (world.done.get('b') ?? 0) / (world.done.get('a') ?? 1)
    expect(share).toBeGreaterThan(0.7)
  })
})

describe('a rejection', () => {
  it('gives a retry delay that grows with the amount rejected', () => {
    const world = new World()
    const account = new Account('a')
    const flood = (more: number) => (): void => {
      while (world.offer(account));
      for (let i = 0; i < more; i++) world.offer(account)
    }
    for (let t = 0; t < seconds(3); t++) world.tick(40 * mib, flood(1))
    const retryAfter = (): number => {
      for (;;) {
        const rejection = world.admission.admit(account, write)
        if (rejection !== undefined) return Number(rejection.details['retryAfterMs'])
      }
    }
    const first = retryAfter()
    expect(first).toBeGreaterThanOrEqual(50)
    for (let t = 0; t < seconds(3); t++) world.tick(40 * mib, flood(100))
    expect(retryAfter()).toBeGreaterThan(first)
    expect(retryAfter()).toBeLessThanOrEqual(5000)
  })

  it('gives a short retry delay while the only measurement fell within one slow sync', () => {
    const world = new World()
    const account = new Account('a')
    for (let i = 0; i < 64; i++) world.offer(account)
    for (let t = 0; t < seconds(0.4); t++) world.tick(0, () => {})
    expect(world.admission.admit(account, write)?.details['retryAfterMs']).toBe(200)
    for (let t = 0; t < seconds(1); t++) world.tick(0, () => {})
    expect(world.admission.admit(account, write)?.details['retryAfterMs']).toBeGreaterThan(4000)
  })

  it('also occurs if the writes exceed the soft memory limit, and is counted separately', () => {
    const world = new World()
    const account = new Account('a')
    world.budget.addRequest('produce', 800 * mib)
    expect(world.admission.admit(account, write)).toMatchObject({
      code: 'THROTTLED',
      retriable: true,
      message: expect.stringContaining('memoryBudgetBytes'),
    })
    expect(world.admission.shed).toEqual({ memory: 1, queue: 0 })
    expect(account.admittedBytes).toBe(0)
  })

  it('does not occur for a single write above its share, which would wait for the uploads behind it', () => {
    const { admission, budget } = new World()
    budget.add('partial', 512 * mib)
    budget.addRequest('produce', 500 * mib)
    expect(admission.admit(new Account('large'), 500 * mib)).toBeUndefined()
  })

  it('is not caused by reads, uploads or other requests while the writes are within their share', () => {
    const { admission, budget } = new World()
    for (const kind of ['output', 'reserved', 'partial'] as const) budget.add(kind, 1024 * mib)
    budget.addRequest('fetch', 1024 * mib)
    budget.addRequest('produce', 256 * mib)
    expect(admission.admit(new Account('large'), mib)).toBeUndefined()
    budget.addRequest('produce', 1)
    expect(admission.admit(new Account('large'), mib)?.code).toBe('THROTTLED')
    expect(admission.admit(new Account('small'), write)).toBeUndefined()
  })
})

it.each([
  [0, mib / write],
  [72 * mib, (36 * mib) / write],
])(
  'after a light load on a loglet that %i bytes saturate, admits a burst of %i',
  (bytes, burst) => {
    const world = new World()
    world.admission.saturatingBytes = () => bytes
    const account = new Account('a')
    // A write is always in flight, as on a store with a high latency.
    while (world.now < 3000)
      world.tick(mib / 2, () => {
        while (world.admission.admittedBytes < 2 * write) world.offer(account)
      })
    while (world.offer(account));
    expect(world.admission.admittedBytes / write).toBe(burst)
  },
)
