// Areas: broker/core/engine

import { expect, it } from 'vitest'
import { collect, range } from '../../support/client/table/setup.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client } = useMemoryBroker()

it("keeps each key's order in a replay of small batches from before and after partitions were added", async () => {
  const one = await client()
  const [admin, producer] = [one.admin(), one.producer()]
  await admin.createTopic('t', { partitions: 2 })
  const keys = range(20).map(i => `k${i}`)
  for (const [round, partitions] of [2, 3, 5].entries()) {
    if (round > 0) await admin.createPartitions('t', partitions)
    for (const key of keys) await producer.send('t', { key, value: String(round) })
  }
  const records = await collect(one.read('t', { from: 'beginning', until: 'end' }))
  expect(records.map(({ value }) => value).join('')).toBe(
    ['0', '1', '2'].map(round => round.repeat(keys.length)).join(''),
  )
})
