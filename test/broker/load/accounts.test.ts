// A principal's quota is shared by all its connections and survives a reconnect.

import { describe, expect, it } from 'vitest'
import { resolveSettings } from '../../../broker/config/settings.ts'
import { Accounts, type QuotaSource } from '../../../broker/load/accounts.ts'
import { anonymous, type Principal } from '../../../broker/security/principal.ts'
import type { Quota } from '../../../broker/security/quota.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'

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
