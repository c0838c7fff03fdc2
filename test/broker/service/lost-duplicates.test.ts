// A retry is acknowledged as a duplicate only if the log still has the original's records. The recovery test has
// Kafka's clients, and other causes of the loss.

import { describe, expect, it } from 'vitest'
import { BatchBuilder } from '../../../wire/batches/batch-builder.ts'
import { uint } from '../../../wire/frames/fields.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { corrupt, storedBroker } from '../../support/broker/data-copies.ts'

interface Write {
  readonly url: string
  readonly producer: { readonly id: number; readonly epoch: number; readonly sequence: number }
  readonly value: string
}

async function post(
  { url, value }: Write,
  path: string,
  headers: Readonly<Record<string, string>>,
): Promise<void> {
  const response = await fetch(new URL(path, url.replace('ws', 'http')), {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify({ value }),
  })
  const text = await response.text()
  if (!response.ok) throw new Error(text)
}

const paths: Readonly<Record<string, (write: Write) => Promise<unknown>>> = {
  publish: ({ url, producer, value }) =>
    connected(url, connection =>
      connection.call('publish', { records: [{ topic: 't', value }], producer }),
    ),
  produce: ({ url, producer: { id, epoch, sequence }, value }) => {
    const builder = new BatchBuilder({ bytesMax: 1024, now: Date.now() })
    builder.tryAppend({ value: Buffer.from(value) })
    const batch = builder.build({ producerId: id, producerEpoch: epoch, baseSequence: sequence })
    return connected(url, connection =>
      connection.call('produce', { topic: 't', partition: 0, batch }),
    )
  },
  'Idempotency-Key': write => post(write, '/topics/t/records', { 'idempotency-key': write.value }),
}

describe.each(Object.entries(paths))('a retry with %s', (_, send) => {
  it.each(['running', 'restarted'])(
    'fails on a %s broker only if its batch is lost',
    async mode => {
      let broker = await storedBroker({ loglet: 'file' })
      const issued = await connected(broker.url, connection => connection.call('initProducer', {}))
      const [id, epoch] = [uint(issued, 'producerId'), uint(issued, 'producerEpoch')]
      const write = (sequence: number): Promise<unknown> =>
        send({ url: broker.url, producer: { id, epoch, sequence }, value: `value-${sequence}` })
      for (const sequence of [0, 1, 2]) await write(sequence)
      await withClient(broker, client => client.admin().sealLog())
      corrupt(broker.data, 'value-1')
      if (mode === 'restarted') {
        await broker.close()
        broker = await storedBroker({ data: broker.data, loglet: 'file' })
      }

      await expect(write(1)).rejects.toThrow(/was applied, but .* lost/)
      for (const sequence of [0, 2, 3]) await write(sequence)
      expect(broker.broker.topicByName('t')?.partitions[0]?.next).toBe(4)
    },
  )
})
