// Which client quota applies, who shares it, and the bound on its buckets.

import { expect, it } from 'vitest'
import { ClientThrottle, clientBucketsMax } from '../../../../broker/core/load/client-throttle.ts'
import { SecurityRegistry } from '../../../../broker/core/state/security/security-registry.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { QuotaEntity } from '../../../../wire/responses/security.ts'

const kind = 'producerByteRate'

function throttleOf(quotas: readonly (readonly [QuotaEntity, number])[]): ClientThrottle {
  const registry = new SecurityRegistry(new MemoryStore())
  for (const [entity, rate] of quotas)
    if (entity.clientId === undefined) registry.setQuota(entity.principal ?? '', { [kind]: rate })
    else registry.setClientQuota(entity, { [kind]: rate })
  return new ClientThrottle(registry)
}

it("applies the most specific quota, in Kafka's order", () => {
  const order: readonly QuotaEntity[] = [
    ...['User:a', 'User:*'].flatMap(principal => [
      { principal, clientId: 'c' },
      { principal, clientId: null },
      { principal },
    ]),
    { clientId: 'c' },
    { clientId: null },
  ]
  // Each quota has its own rate, so a delay shows which one was applied.
  const quotas = order.map((entity, i) => [entity, 1000 * 2 ** i] as const)
  const bytes = 256_000
  const delays = quotas.map((_, i) =>
    throttleOf(quotas.slice(i)).charge('User:a', 'c', kind, bytes, 0),
  )
  const expected = quotas.map(([{ clientId }, rate]) => {
    // The principal's account enforces a quota without a client id.
    if (clientId === undefined) return 0
    // A new bucket holds one second of its rate, and the client waits until it has repaid the rest.
    return (1000 * (bytes - rate)) / rate
  })
  expect(delays).toEqual(expected)
})

it('shares a quota among users only if it names no user, and never among client ids', () => {
  for (const [entity, otherUserMs] of [
    [{ clientId: null }, 1000],
    [{ principal: 'User:*', clientId: null }, 0],
  ] as const) {
    const throttle = throttleOf([[entity, 1000]])
    expect(throttle.charge('User:a', 'c', kind, 1000, 0)).toBe(0)
    expect(throttle.charge('User:a', 'd', kind, 1000, 0)).toBe(0)
    expect(throttle.charge('User:b', 'c', kind, 1000, 0)).toBe(otherUserMs)
    expect(throttle.charge('User:a', 'c', 'consumerByteRate', 9000, 0)).toBe(0)
  }
})

it('still throttles a client that invents ids, with bounded memory', () => {
  const throttle = throttleOf([[{ clientId: null }, 1000]])
  let delay = 0
  for (let i = 0; i < clientBucketsMax + 5; i++)
    delay = throttle.charge('User:a', `c${i}`, kind, 1000, 0)
  expect([delay, throttle.bucketCount]).toEqual([4000, clientBucketsMax + 1])
  expect(throttle.charge('User:b', 'new', kind, 1000, 0)).toBe(0)
  throttle.sweep(5000)
  expect(throttle.bucketCount).toBe(0)
})
