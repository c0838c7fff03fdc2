import { array, assert, nat, property, tuple } from 'fast-check'
import { expect, it } from 'vitest'
import { StreamPosition } from '../../../broker/gateway/http/stream-position.ts'
import { useMemoryBroker } from '../../client/memory-broker.ts'

const { broker, client } = useMemoryBroker()

it('has the offsets of all partitions in its id, in whatever order they advance', async () => {
  const partitions = 23
  await (await client()).admin().createTopic('t', { partitions })
  const { broker: core } = broker()
  const topic = core.topicByName('t')
  expect.assert(topic !== undefined)
  await assert(
    property(array(tuple(nat(partitions - 1), nat(200)), { maxLength: 40 }), moves => {
      const position = new StreamPosition(core, topic, new Map([[0, 0]]), true)
      position.set(0, 0)
      position.addPartitions()
      const offsets = topic.partitions.map(() => 0)
      for (const [partition, next] of moves) {
        offsets[partition] = next
        position.set(partition, next)
        expect(position.id).toBe(offsets.map((offset, each) => `${each}:${offset}`).join())
      }
    }),
    { seed: 123 },
  )
})
