// A connection serves requests only while its session's lease is certain to outlast the client's belief in it.

import { expect, it } from 'vitest'
import { SessionLease } from '../../../../broker/applications/zookeeper/session-lease.ts'

function leaseOf() {
  const pending: (() => void)[] = []
  const lease = new SessionLease({
    timeoutMs: 6000,
    renewedAt: 0,
    renew: () => new Promise<void>(resolve => void pending.push(resolve)),
    onRenewed: () => {},
    onError: error => expect.unreachable(String(error)),
  })
  const apply = async (): Promise<void> => pending.shift()?.()
  return { lease, pending, apply }
}

it('renews a busy session ahead of time, and counts from when the renewal was proposed', async () => {
  const { lease, pending, apply } = leaseOf()
  lease.heartbeat()
  expect([lease.admits(999), pending.length]).toEqual([true, 0])
  expect([lease.admits(1000), pending.length]).toEqual([true, 1])
  expect([lease.admits(2001), pending.length]).toEqual([false, 1])
  await apply()
  expect([lease.admits(3000), lease.admits(3001)]).toEqual([true, false])
})

it('renews for a last heartbeat later, and never without one', async () => {
  const { lease, pending, apply } = leaseOf()
  lease.renewIfDue(1500)
  expect(pending).toHaveLength(0)
  lease.heartbeat()
  lease.renewIfDue(1600)
  expect(pending).toHaveLength(1)
  await apply()
  lease.renewIfDue(5000)
  expect(pending).toHaveLength(0)
})

it('is stalled when the log has not applied a renewal for half the timeout', () => {
  const { lease } = leaseOf()
  expect(lease.admits(2500)).toBe(false)
  expect([lease.isStalled(5500), lease.isStalled(5501)]).toEqual([false, true])
})
