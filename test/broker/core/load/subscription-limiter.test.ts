// Subscriptions are limited in total, and a principal with many must leave capacity for others.

import { expect, it } from 'vitest'
import { Account } from '../../../../broker/core/load/account.ts'
import { SubscriptionLimiter } from '../../../../broker/core/load/subscription-limiter.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'

const kib = 1024

/** Adds subscriptions until one is rejected. @returns how many the account holds */
function fill(limiter: SubscriptionLimiter, account: Account): number {
  expect(() => {
    for (let i = 0; i <= limiter.limit; i++) limiter.add(account)
  }).toThrow(expect.objectContaining({ code: 'THROTTLED', retriable: true }))
  return account.subscriptions
}

it('a greedy principal leaves half, and later ones get a share while any is left', () => {
  const limiter = new SubscriptionLimiter(2000 * kib)
  expect(limiter.limit).toBe(1000)
  const names = Array.from({ length: 12 }, (_, i) => new Account(`User:u${i}`))
  const taken = names.map(account => fill(limiter, account))
  expect(taken.slice(0, 3)).toEqual([500, 250, 125])
  expect(Math.min(...taken.slice(0, 9))).toBeGreaterThanOrEqual(1)
  expect(limiter.open).toBe(taken.reduce((sum, each) => sum + each, 0))
  expect(limiter.open).toBeLessThanOrEqual(limiter.limit)
})

it('principals that alternate get equal shares', () => {
  const limiter = new SubscriptionLimiter(600 * kib)
  const [one, other] = [new Account('User:one'), new Account('User:other')]
  for (let i = 0; i < 100; i++) for (const each of [one, other]) limiter.add(each)
  expect([fill(limiter, one), fill(limiter, other)]).toEqual([100, 100])
})

it('ending subscriptions frees capacity', () => {
  const limiter = new SubscriptionLimiter(20 * kib)
  const [one, other] = [new Account('User:one'), new Account('User:other')]
  expect([fill(limiter, one), fill(limiter, other)]).toEqual([5, 3])
  limiter.remove(one, 5)
  expect(fill(limiter, other)).toBe(5)
  expect(limiter.open).toBe(5)
})

it("a principal's connections share one allowance, others are still admitted, and metrics report it", async () => {
  const broker = await SecureBroker.start({ memoryBudgetBytes: 8192 * kib })
  const admin = (await broker.connect()).admin()
  await admin.createTopic('t')
  for (const principal of ['User:greedy', 'User:modest'])
    await admin.createAcls([{ principal, resource: 'topic', name: 't', operation: 'read' }])
  const [greedy, modest] = await Promise.all(
    ['User:greedy', 'User:modest'].map(principal => admin.createToken({ principal })),
  )
  const dial = async (token = ''): Promise<RawClient> => {
    const raw = await RawClient.dial(broker.url)
    await raw.call('hello', { protocol: 1, client: 'raw', auth: { token } })
    return raw
  }
  const metric = async (name: string): Promise<number> => {
    const headers = { authorization: `Bearer ${broker.adminToken}` }
    const page = await (await fetch(`${broker.httpUrl}/metrics`, { headers })).text()
    return Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(page)?.[1])
  }
  const fields = { topic: 't', partition: 0, from: 'end', credit: 1000 }
  const [first, second] = [await dial(greedy?.token), await dial(greedy?.token)]
  const open = (raw: RawClient): Promise<unknown> =>
    Promise.all(Array.from({ length: 1024 }, () => raw.call('subscribe', fields)))
  await Promise.all([open(first), open(second)])
  for (const each of [first, second])
    expect(await each.errorOf('subscribe', fields)).toMatchObject({
      code: 'THROTTLED',
      retriable: true,
      limit: 2048,
      actual: 2048,
      message: expect.stringContaining('User:greedy has 2048 subscriptions open'),
    })
  const other = await dial(modest?.token)
  await open(other)
  expect(await metric('logloom_subscriptions')).toBe(3072)
  expect(await metric('logloom_subscriptions_limit')).toBe(4096)
  first.ws.terminate()
  await expect.poll(() => metric('logloom_subscriptions')).toBe(2048)
  for (const each of [second, other]) each.ws.terminate()
  await expect.poll(() => metric('logloom_subscriptions')).toBe(0)
  await broker.close()
})
