import { setTimeout as sleep } from 'node:timers/promises'
import {
  Admin,
  Consumer,
  compressionsAlgorithms,
  Producer,
  stringDeserializers,
  stringSerializers,
} from '@platformatic/kafka'

const [bootstrap, topic, groupId] = process.argv.slice(2)
const base = { clientId: 'test', bootstrapBrokers: bootstrap.split(',') }
const codecs = Object.keys(compressionsAlgorithms).filter(
  name => compressionsAlgorithms[name].available,
)

const admin = new Admin(base)
await admin.createTopics({ topics: [topic], partitions: 4, replicas: 1 })
await admin.close()

const producer = new Producer({ ...base, serializers: stringSerializers, idempotent: true }) // otherwise a slow response duplicates a batch, on Kafka too
const message = i => ({
  topic,
  key: `k${i % 20}`,
  value: `${Math.floor(i / 20)} ${'some words '.repeat(10)}`,
  headers: { from: 'test' },
})
const send = (from, to, compression) =>
  producer.send({
    compression,
    messages: Array.from({ length: to - from }, (_, i) => message(from + i)),
  })

async function read(round, count) {
  const seen = new Set()
  const members = await Promise.all(
    ['a', 'b'].map(async member => {
      const consumer = new Consumer({
        ...base,
        groupId,
        groupProtocol: process.env.GROUP_PROTOCOL,
        deserializers: stringDeserializers,
      })
      const stream = await consumer.consume({
        topics: [topic],
        mode: 'committed',
        fallbackMode: 'earliest',
        autocommit: true,
      })
      stream.on('data', r => {
        const n = r.value.split(' ')[0]
        seen.add(`${r.key} ${n}`)
        console.log(
          round,
          member,
          r.partition,
          Number(r.offset),
          r.key,
          n,
          [...r.headers].map(h => h.join('=')).join(),
        )
      })
      return { consumer, stream }
    }),
  )
  while (seen.size < count) await sleep(50)
  for (const { consumer, stream } of members) {
    await stream.close()
    await consumer.close()
  }
}

for (const [i, codec] of codecs.entries()) {
  await send((1000 / codecs.length) * i, (1000 / codecs.length) * (i + 1), codec)
  console.log('codec', codec)
}
await read(1, 1000)
await send(1000, 1020)
await read(2, 20)
await producer.close()
