// A producer's cached partition count does not fail its sends after the topic was deleted or recreated smaller.

import { describe, expect, it } from 'vitest'
import type { Client, Producer } from '../../../client/index.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client } = useMemoryBroker()
const record = { value: 'v' }

const writes: Record<string, (producer: Producer, client: Client, i: number) => Promise<unknown>> =
  {
    keyless: producer => producer.send('t', record),
    keyed: (producer, _, i) => producer.send('t', { ...record, key: `${i}` }),
    atomic: producer => producer.sendBatch([{ topic: 't', ...record }], { atomic: true }),
    transaction: (_, client) => client.transaction(tx => tx.send('t', record)),
    idempotent: (producer, _, i) => producer.send('t', record, { idempotencyKey: `${i}` }),
  }

describe.each(['recreated', 'deleted'])('a topic that was %s', change => {
  it.each(Object.entries(writes))('accepts each %s write once', async (_, write) => {
    const admin = (await client()).admin()
    // Keyless records start at a random partition, which is rarely the one that remains.
    for (let round = 0; round < 3; round++) {
      await admin.createTopic('t', { partitions: 64 })
      const fresh = await client()
      const own = fresh.producer()
      await write(own, fresh, 10 * round)
      await admin.deleteTopic('t')
      if (change === 'recreated') await admin.createTopic('t', { partitions: 1 })
      await Promise.all([1, 2, 3].map(i => write(own, fresh, 10 * round + i)))
      expect(await own.send('t', record, { partition: 0 })).toMatchObject({ offset: 3 })
      await fresh.close()
      await admin.deleteTopic('t')
    }
  })
})

it('still rejects a partition that the caller chose', async () => {
  const sent = (await client()).producer().send('t', record, { partition: 5 })
  await expect(sent).rejects.toMatchObject({ code: 'UNKNOWN_PARTITION' })
})
