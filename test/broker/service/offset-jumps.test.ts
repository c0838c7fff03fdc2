// Whatever counts records skips offset jumps. offset-jumps.long.test.ts has more histories.

import { expect, it } from 'vitest'
import type { Client } from '../../../client/index.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { cutPower, type StoredBroker, storedBroker } from '../../support/broker/data-copies.ts'
import { checkHistory, restore } from './jump-histories.ts'

it('counts records across jumps of any size: history 0', () => checkHistory(0))

it('a restore with a jump skips the offsets of a later topic, if the source had jumped', async () => {
  const send = async (broker: StoredBroker, topic: string): Promise<number> =>
    (await withClient(broker, client => client.producer().send(topic, { value: 'v' }))).offset
  const first = await storedBroker()
  await send(first, 't')
  const source = await storedBroker({ data: await cutPower(first) })
  const firstOffset = await send(source, 'later')
  await withClient(source, client => client.admin().deleteTopic('later'))
  expect(await send(await restore(source, 1000), 'later')).toBeGreaterThanOrEqual(
    firstOffset + 1000,
  )
})

it.each([5, 2 ** 32])(
  'a queue does not count a trimmed jump of %i as expired records',
  async offsetJump => {
    const first = await storedBroker()
    const takeOne = async (client: Client): Promise<void> => {
      const queue = client.queue({ topics: ['t'], group: 'q', autoOffsetReset: 'earliest' })
      for await (const message of queue) {
        await message.ack()
        break
      }
      await queue.close()
    }
    await withClient(first, async client => {
      await client.producer().send('t', { value: 'done' })
      await takeOne(client)
      await client.producer().send('t', { value: 'expired' })
    })
    const second = await storedBroker({ data: await cutPower(first), settings: { offsetJump } })
    await withClient(second, async client => {
      const admin = client.admin()
      const { offset } = await client.producer().send('t', { value: 'kept' })
      await admin.deleteRecords('t', 0, offset)
      expect(await admin.describeShareGroup('q')).toMatchObject({ partitions: [{ expired: 1 }] })
      await takeOne(client)
      expect(await admin.describeShareGroup('q')).toMatchObject({ partitions: [{ expired: 1 }] })
    })
  },
)
