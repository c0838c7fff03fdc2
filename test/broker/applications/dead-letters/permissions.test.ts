// Replays under ACLs, and to members that cannot receive them.

import { afterEach, beforeEach, expect, it } from 'vitest'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import type { Client } from '../../../../client/index.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { caughtUp, earliest, failAll, pending } from './helpers.ts'

const denied = { code: 'AUTHORIZATION_FAILED' }
let broker: SecureBroker
let admin: Client

beforeEach(async () => {
  broker = await SecureBroker.start({ drainMs: 100 })
  admin = await broker.connect()
  await admin.producer().send('orders', { key: 'ann', value: 'tea' })
})

afterEach(() => broker.close())

type Permission = readonly [resource: 'topic' | 'group', name: string, operation: 'read' | 'write']

let users = 0
async function tokenOf(...permissions: Permission[]): Promise<string> {
  const principal = `User:u${users++}`
  await admin
    .admin()
    .createAcls(
      permissions.map(([resource, name, operation]) => ({ principal, resource, name, operation })),
    )
  return (await admin.admin().createToken({ principal })).token
}

it.each(['group', 'queue'] as const)(
  'a %s needs no new permission, and a replay needs three',
  async kind => {
    await failAll(admin, kind, 'g', 1)
    const needed: Permission[] = [
      ['topic', 'dlq', 'read'],
      ['topic', 'orders', 'write'],
      ['group', 'g', 'read'],
    ]
    for (const missing of needed) {
      const client = await broker.connect(await tokenOf(...needed.filter(each => each !== missing)))
      await expect(client.admin().replayDeadLetters('dlq')).rejects.toMatchObject(denied)
    }
    const operator = await broker.connect(await tokenOf(...needed))
    expect(await operator.admin().replayDeadLetters('dlq')).toMatchObject({ replayed: 1 })
    const app = await broker.connect(
      await tokenOf(['topic', 'orders', 'read'], ['group', 'g', 'read']),
    )
    await expect(pending(app)).rejects.toMatchObject(denied)
    const seen: unknown[] = []
    const handler = ({ value }: { readonly value: unknown }) => seen.push(value)
    if (kind === 'group')
      void app.consumer({ groupId: 'g', topics: 'orders', autoCommitIntervalMs: 10 }).run(handler)
    else void app.queue({ group: 'g', topics: 'orders' }).run(handler)
    await caughtUp(admin, 'g')
    expect(seen).toEqual(['tea'])
  },
)

it('keeps a replay topic from other readers, writers and groups', async () => {
  await failAll(admin, 'group', 'g', 1)
  await admin.admin().replayDeadLetters('dlq')
  const topic = 'orders/replay.3'
  const place = { topic, partition: 0 }
  const subscription = { ...place, from: 0, credit: 1000 }
  const stranger = await openConnection(broker.url, {
    token: await tokenOf(['topic', 'dlq', 'read']),
  })
  const root = await openConnection(broker.url, { token: broker.adminToken })
  await root.call('subscribe', subscription)
  await expect(stranger.call('subscribe', subscription)).rejects.toMatchObject(denied)
  await expect(root.call('publish', { records: [{ topic, value: 'x' }] })).rejects.toMatchObject({
    code: 'INVALID_TOPIC_NAME',
  })
  const commit = { group: 'other', offsets: [{ ...place, offset: 1 }] }
  await expect(root.call('commitOffsets', commit)).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
  await Promise.all([stranger.close(), root.close()])
})

it('warns of members that do not take replays, and keeps the records for those that do', async () => {
  await failAll(admin, 'group', 'g', 1)
  await failAll(admin, 'queue', 'q', 1)
  const old = await openConnection(broker.url, { token: broker.adminToken })
  const member = { memberId: 'old', topics: ['orders'] }
  await old.call('joinGroup', { group: 'g', ...member })
  const { warnings } = await admin.admin().replayDeadLetters('dlq')
  expect(warnings).toEqual([
    expect.stringContaining('1 of the 1 members of group g may not take replays'),
    expect.stringContaining('queue q has no connected worker'),
  ])
  expect(await old.call('joinGroup', { group: 'g', ...member })).toMatchObject({
    assigned: [{ topic: 'orders' }],
  })
  expect(await old.call('shareFetch', { group: 'q', memberId: 'old', maxWaitMs: 0 })).toMatchObject(
    { records: [] },
  )
  await old.call('leaveGroup', { group: 'g', memberId: 'old' })
  await old.close()
  for await (const { value } of admin.consumer({ groupId: 'g', topics: 'orders', ...earliest })) {
    expect(value).toBe('tea')
    break
  }
})
