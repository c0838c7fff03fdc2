import { setTimeout as sleep } from 'node:timers/promises'
import kafkajs from 'kafkajs'
import snappy from 'kafkajs-snappy'

const { Kafka, CompressionCodecs, CompressionTypes } = kafkajs
CompressionCodecs[CompressionTypes.Snappy] = snappy
const codecs = ['None', 'GZIP', 'Snappy']
try {
  const { default: LZ4 } = await import('kafkajs-lz4')
  CompressionCodecs[CompressionTypes.LZ4] = new LZ4().codec
  codecs.push('LZ4')
} catch {} // its native module may be missing

const [bootstrap, topic, groupId] = process.argv.slice(2)
const kafka = new Kafka({
  clientId: 'test',
  brokers: bootstrap.split(','),
  logLevel: kafkajs.logLevel.ERROR,
})

const admin = kafka.admin()
await admin.connect()
await admin.createTopics({ topics: [{ topic, numPartitions: 4 }] })
await admin.disconnect()

const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
await producer.connect()
const message = i => ({
  key: `k${i % 20}`,
  value: `${Math.floor(i / 20)} ${'some words '.repeat(10)}`,
  headers: { from: 'test' },
})
const send = (from, to, compression) =>
  producer.send({
    topic,
    compression,
    messages: Array.from({ length: to - from }, (_, i) => message(from + i)),
  })

async function read(round, count) {
  const seen = new Set()
  const members = await Promise.all(
    ['a', 'b'].map(async member => {
      const consumer = kafka.consumer({ groupId })
      await consumer.connect()
      await consumer.subscribe({ topics: [topic], fromBeginning: true })
      await consumer.run({
        eachMessage: async ({ partition, message: { offset, key, value, headers } }) => {
          const n = String(value).split(' ')[0]
          seen.add(`${String(key)} ${n}`)
          console.log(
            round,
            member,
            partition,
            offset,
            String(key),
            n,
            Object.entries(headers)
              .map(([k, v]) => `${k}=${String(v)}`)
              .join(),
          )
        },
      })
      return consumer
    }),
  )
  while (seen.size < count) await sleep(50)
  await Promise.all(members.map(member => member.disconnect()))
}

for (const [i, codec] of codecs.entries()) {
  await send((1000 / codecs.length) * i, (1000 / codecs.length) * (i + 1), CompressionTypes[codec])
  console.log('codec', codec.toLowerCase())
}
await read(1, 1000)
await send(1000, 1020)
await read(2, 20)
await producer.disconnect()
