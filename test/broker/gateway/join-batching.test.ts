// When many members start together, their joins are batched into one rebalance.

import { afterEach, beforeEach, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import type { MemberCaller } from '../../../broker/service/caller.ts'
import type { ServiceContext } from '../../../broker/service/context.ts'
import { joinGroup } from '../../../broker/service/groups/groups.ts'
import { JoinBatcher } from '../../../broker/service/groups/join-batcher.ts'
import { Memberships } from '../../../broker/service/groups/memberships.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { type Frame, RawClient } from '../../support/broker/gateway/raw-client.ts'

let broker: RunningBroker
const clients: RawClient[] = []

beforeEach(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
})
afterEach(async () => {
  for (const client of clients.splice(0)) client.ws.terminate()
  await broker.close()
})

const join = (client: RawClient, memberId: string): Promise<Frame> =>
  client.request('joinGroup', { group: 'g', memberId, topics: ['t'] })

async function connect(): Promise<RawClient> {
  const client = await RawClient.connect(broker.url)
  clients.push(client)
  return client
}

it('is rebalanced once or twice, not for each member', async () => {
  const first = await connect()
  await first.call('createTopic', { topic: 't', partitions: 60 })
  await Promise.all(Array.from({ length: 29 }, connect))
  const replies = await Promise.all(clients.map((client, i) => join(client, `m${i}`)))
  expect(replies.filter(({ error }) => error !== undefined)).toEqual([])
  const { generation } = await first.call('describeGroup', { group: 'g' })
  // The first join may have been proposed alone.
  expect(generation).toBeLessThanOrEqual(3)
})

it('is proposed together, and a single join is not delayed for long', async () => {
  const joins = new JoinBatcher(nodeClock)
  const going: string[] = []
  const come = (name: string): Promise<unknown> =>
    joins.waitForBatch('g').then(() => going.push(name))
  const alone = come('alone')
  await alone
  expect(going).toEqual(['alone'])
  const together = [come('a'), come('b')]
  await new Promise(resolve => setImmediate(resolve))
  together.push(come('c'))
  await together[0]
  await Promise.resolve()
  expect(going).toEqual(['alone', 'a', 'b', 'c'])
  await Promise.all(together)
})

it('does not add a member that has already left', async () => {
  const client = await connect()
  await client.call('createTopic', { topic: 't', partitions: 4 })
  await join(client, 'there')
  // A join that follows another one waits for a batch.
  const joining = join(client, 'gone')
  await client.request('leaveGroup', { group: 'g', memberId: 'gone' })
  expect(await joining).toMatchObject({ error: { code: 'UNKNOWN_MEMBER' } })
  const { members } = await client.call('describeGroup', { group: 'g' })
  expect(members).toMatchObject([{ memberId: 'there' }])
})

it('does not add a member whose connection closes, or whose broker shuts down, during the wait', async () => {
  const caller = {
    name: 'test',
    address: '127.0.0.1',
    isClosing: false,
    memberships: new Memberships(),
  }
  const waitForBatch = async (): Promise<void> => {
    caller.isClosing = true
  }
  const broker = {
    clock: nodeClock,
    levels: { has: () => true },
    propose: () => Promise.reject(new Error('it was proposed')),
  }
  const context = { broker, joins: { waitForBatch } } as unknown as ServiceContext
  const request = { group: 'g', memberId: 'gone', topics: ['t'] }
  await expect(
    joinGroup(context, request, caller as unknown as MemberCaller),
  ).rejects.toMatchObject({ code: 'SHUTTING_DOWN', retriable: true })
})

it('gets some responses immediately, and the others paced', async () => {
  const joins = new JoinBatcher(nodeClock)
  const waits = Array.from({ length: 100 }, () => joins.paceResponse(1))
  const immediate = waits.filter(wait => wait === undefined).length
  expect(immediate).toBeGreaterThan(0)
  expect(immediate).toBeLessThan(50)
  for (const wait of waits) await wait
})
