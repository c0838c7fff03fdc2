// A principal's quota is shared by all its connections and survives a reconnect.

import { describe, expect, it } from 'vitest'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { controlByteRateMax, controlRateMax } from '../../../../broker/core/load/account.ts'
import {
  Accounts,
  type QuotaSource,
  subjectsPerMinterMax,
} from '../../../../broker/core/load/accounts.ts'
import { SubscriptionLimiter } from '../../../../broker/core/load/subscription-limiter.ts'
import { anonymous, type Principal } from '../../../../broker/core/security/principal.ts'
import type { Quota } from '../../../../broker/core/security/quota.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'

const principal = (name: string): Principal => ({
  name: `User:${name}`,
  mechanism: 'api-key',
  superUser: false,
})

class Quotas implements QuotaSource {
  version = 0
  readonly of = new Map<string, Quota>()

  set(name: string, quota: Quota): void {
    this.of.set(`User:${name}`, quota)
    this.version++
  }

  quota(name: string): Quota | undefined {
    return { ...this.of.get('User:*'), ...this.of.get(name) }
  }

  ownQuota(name: string): Quota | undefined {
    return this.of.get(name)
  }
}

function accountsWith(quotas: Quotas, flags: Record<string, number> = {}): Accounts {
  return new Accounts(resolveSettings({ flags }), quotas, nodeClock)
}

describe("a principal's account", () => {
  it('is shared by all its connections and limits their number', () => {
    const quotas = new Quotas()
    quotas.set('alice', { connections: 2 })
    const accounts = accountsWith(quotas)
    const alice = accounts.connect(principal('alice'))
    expect(accounts.connect(principal('alice'))).toBe(alice)
    expect(() => accounts.connect(principal('alice'))).toThrow(
      expect.objectContaining({
        code: 'QUOTA_EXCEEDED',
        retriable: true,
        details: { quota: 'connections', principal: 'User:alice', limit: 2, actual: 3 },
      }),
    )
    expect(accounts.connect(principal('bob'))).not.toBe(alice)
    accounts.disconnect(alice)
    expect(accounts.connect(principal('alice'))).toBe(alice)
  })

  it('picks up quota changes while connected, with each kind overriding the default setting', () => {
    const quotas = new Quotas()
    const accounts = accountsWith(quotas, { quotaRequestRate: 5, quotaInFlightBytes: 100 })
    const alice = accounts.connect(principal('alice'))
    expect(alice.quota).toEqual({ requestRate: 5, inFlightBytes: 100 })
    quotas.set('alice', { requestRate: 1 })
    accounts.refresh(alice)
    expect(alice.quota).toEqual({ requestRate: 1, inFlightBytes: 100 })
    alice.inFlightBytes = 100
    expect(alice.isFull).toBe(true)
  })

  it('keeps its debt across a reconnect until it is repaid', () => {
    const quotas = new Quotas()
    quotas.set('alice', { producerByteRate: 1000 })
    const accounts = accountsWith(quotas)
    const alice = accounts.connect(principal('alice'))
    alice.charge('produce', 5000, performance.now())
    accounts.disconnect(alice)
    expect(accounts.connect(principal('alice'))).toBe(alice)
    accounts.disconnect(alice)
    accounts.sweep(performance.now())
    expect([...accounts.all()]).toEqual([alice])
    accounts.sweep(performance.now() + 5000)
    expect([...accounts.all()]).toEqual([])
  })

  it('is per connection when authentication is off', () => {
    const accounts = accountsWith(new Quotas(), { quotaConnections: 1 })
    expect(accounts.connect(anonymous)).not.toBe(accounts.connect(anonymous))
    expect([...accounts.all()]).toEqual([])
  })

  it('wakes paused connections when capacity is available', () => {
    const quotas = new Quotas()
    quotas.set('alice', { inFlightBytes: 10 })
    const alice = accountsWith(quotas).connect(principal('alice'))
    let woken = 0
    const wake = (): void => {
      woken++
    }
    alice.inFlightBytes = 25
    alice.onceAvailable(wake)
    alice.onceAvailable(wake)
    alice.release(10)
    expect(woken).toBe(0)
    alice.release(10)
    expect(woken).toBe(1)
  })
})

it('an account counts small requests that arrive on one connection after another', () => {
  const quotas = new Quotas()
  quotas.set('alice', { requestRate: 2 })
  const now = 0
  const accounts = new Accounts(resolveSettings({}), quotas, { ...nodeClock, now: () => now })
  const throttlesMs = [1, 2, 3].map(() => {
    const account = accounts.connect(principal('alice'))
    const ms = account.charge('request', 1, now)
    accounts.disconnect(account)
    return ms
  })
  expect(throttlesMs).toEqual([0, 0, 500])
})

describe("a subject's account", () => {
  const user = (subject: string, minter = 'app'): Principal => ({
    ...principal(minter),
    mechanism: 'scoped-token',
    subject,
  })

  it("has the default rate, and shares the minter's own with its other subjects", () => {
    const quotas = new Quotas()
    quotas.set('*', { producerByteRate: 100 })
    quotas.set('app', { producerByteRate: 250 })
    const accounts = accountsWith(quotas)
    const [ann, bob] = [accounts.connect(user('ann')), accounts.connect(user('bob'))]
    const others = [accounts.connect(principal('app')), accounts.connect(user('ann', 'other'))]
    const now = nodeClock.now()
    expect(ann.charge('produce', 200, now)).toBe(1000)
    expect(bob.debtMs('produce', now)).toBe(0)
    expect(bob.charge('produce', 100, now)).toBe(200)
    expect(others.map(account => account.debtMs('produce', now))).toEqual([0, 0])
  })

  it("pauses at the minter's limit of in-flight bytes, until another subject's request ends", () => {
    const quotas = new Quotas()
    quotas.set('app', { inFlightBytes: 10 })
    const accounts = accountsWith(quotas)
    const [ann, bob] = [accounts.connect(user('ann')), accounts.connect(user('bob'))]
    ann.acquire(10)
    expect(bob.isFull).toBe(true)
    let isResumed = false
    bob.onceAvailable(() => {
      isResumed = !bob.isFull
    })
    ann.release(10)
    expect(isResumed).toBe(true)
  })

  it('is one of a bounded number, and is forgotten when it is idle', () => {
    const quotas = new Quotas()
    quotas.set('*', { requestRate: 1 })
    const accounts = accountsWith(quotas)
    const now = nodeClock.now() + 3_600_000
    for (let i = 0; i < subjectsPerMinterMax; i++) {
      const account = accounts.connect(user(`${i}`))
      account.charge('request', 1e6, now)
      accounts.disconnect(account)
    }
    expect(() => accounts.connect(user('new'))).toThrow(
      expect.objectContaining({ code: 'LIMIT_EXCEEDED', retriable: true }),
    )
    for (const known of [user('7'), user('new', 'other')])
      accounts.disconnect(accounts.connect(known))
    accounts.sweep(now + 2e9)
    expect([...accounts.all()]).toEqual([])
  })

  it('leaves subscriptions for other subjects, which together leave some for other principals', () => {
    const accounts = accountsWith(new Quotas())
    const limiter = new SubscriptionLimiter(1000 * 2048)
    const fill = (who: Principal): number => {
      const account = accounts.connect(who)
      expect(() => {
        for (;;) limiter.add(account)
      }).toThrow(expect.objectContaining({ code: 'THROTTLED' }))
      return account.subscriptions
    }
    expect(Array.from({ length: 50 }, (_, i) => fill(user(`${i}`))).slice(0, 2)).toEqual([250, 125])
    expect(limiter.open).toBe(500)
    expect(fill(principal('other'))).toBe(250)
  })
})

it.each([
  ['request', { requestRate: 10 }, 1, 10 + controlRateMax],
  ['produce', { producerByteRate: 10_000 }, 1000, 10_000 + controlByteRateMax],
] as const)(
  'renewals and acks exceed a %s quota by a bounded rate, and do not add to its debt',
  (kind, quota, amount, rateMax) => {
    const quotas = new Quotas()
    quotas.set('alice', quota)
    const account = accountsWith(quotas).connect(principal('alice'), true)
    const start = nodeClock.now()
    let [now, served] = [start, 0]
    for (; now < start + 100_000; served += amount) {
      account.chargeControl(kind, amount, now)
      now += account.controlDebtMs(kind, now)
    }
    // The buckets start with one second's worth.
    expect(served / 101 / rateMax).toBeCloseTo(1, 2)
    expect(account.debtMs(kind, now)).toBeLessThanOrEqual(100)
  },
)
