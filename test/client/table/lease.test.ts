// Areas: broker/applications/tables

import { describe, expect, it, onTestFinished } from 'vitest'
import { proposeLeaseCommand } from '../../../broker/applications/leases/propose.ts'
import { leaseState } from '../../../broker/applications/leases/state/lease-machine.ts'
import { connectForTest, errorWith, keysOf, numbers } from '../../support/client/table/setup.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { JumpingClock } from './jumping-clock.ts'

const { broker, client } = useMemoryBroker()
const ttlMs = 3_600_000
const stored = (id: string) => broker().broker.machineOf(leaseState).get(id)

async function remoteLease() {
  const proxy = await TcpProxy.start(broker().port)
  onTestFinished(() => proxy.close())
  const clock = new JumpingClock()
  const remote = await connectForTest(proxy.url, { clock, retryBackoffMaxMs: 5 })
  return { proxy, clock, remote, lease: await remote.lease({ ttlMs }) }
}

describe('a lease', () => {
  it('takes its rows with it when it is ended or disposed, or the client closes', async () => {
    const [one, observed] = [await client(), await numbers(await client())]
    const table = await numbers(one)
    const [a, b, c] = [
      await one.lease({ ttlMs }),
      await one.lease({ ttlMs }),
      await one.lease({ ttlMs }),
    ]
    for (const [key, lease] of Object.entries({ a, b, c })) await table.put(key, 1, { lease })
    await a.end()
    await b[Symbol.asyncDispose]()
    expect(await keysOf(observed.list())).toEqual(['c'])
    await expect(table.put('a', 1, { lease: a })).rejects.toMatchObject({ code: 'LEASE_EXPIRED' })
    await one.close()
    expect(await keysOf(observed.list())).toEqual([])
    expect([a, b, c].map(({ signal }) => signal.aborted)).toEqual([true, true, true])
  })

  it('renews itself after a reconnect, and counts from when it sent the renewal', async () => {
    const { proxy, clock, remote, lease } = await remoteLease()
    proxy.cut()
    clock.advance(0.4 * ttlMs)
    clock.advance(0.2 * ttlMs)
    proxy.restore()
    await until(() => (stored(lease.id)?.renewals ?? 0) > 0)
    // Responses are in order, so the client has handled the renewal's.
    await remote.snapshot()
    proxy.cut()
    clock.advance(0.7 * ttlMs)
    expect(lease.signal.aborted).toBe(false)
    const { signal } = lease
    clock.advance(0.1 * ttlMs)
    expect(signal.reason).toMatchObject(errorWith('LEASE_EXPIRED', 'not renewed within'))
    // The broker's timer has an hour left.
    proxy.restore()
    await until(() => stored(lease.id) === undefined)
  })

  it.each(['nowMs', 'wallMs'] as const)('is over before any timer runs if %s jumps', async name => {
    const { clock, lease } = await remoteLease()
    clock.ahead[name] += ttlMs
    expect(lease.signal.aborted).toBe(true)
  })

  it('aborts when a renewal finds that it has ended', async () => {
    const { clock, lease } = await remoteLease()
    await proposeLeaseCommand(broker().broker, { type: 'endLease', id: lease.id })
    clock.advance(ttlMs / 2)
    await until(() => lease.signal.aborted)
    expect(lease.signal.reason).toMatchObject(errorWith('LEASE_EXPIRED', 'has ended'))
  })

  it('does not delay the close of a disconnected client', async () => {
    const { proxy, remote, lease } = await remoteLease()
    proxy.cut()
    await until(() => remote.currentStatus.type !== 'open')
    await remote.close({ timeoutMs: ttlMs })
    expect(lease.signal.aborted).toBe(true)
  })

  it('names the range of its TTL', async () => {
    await expect((await client()).lease({ ttlMs: 10 })).rejects.toMatchObject(
      errorWith('INVALID_REQUEST', 'from 2000 to 3600000'),
    )
  })
})
