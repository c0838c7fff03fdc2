// The SDK's readers, consumers, queues and workers.

import type { Client, ReadOptions, ReadRecord } from '../../../../client/index.ts'
import { checkError, collect, readStream, readTopic, settle } from '../oracle/checks.ts'
import type { Reader, Sink, Source } from '../oracle/reader.ts'
import { allScenarios, connectClient, connectOptions } from '../oracle/scenarios.ts'

/** Locks must not expire from load: the SDK isolates such records, which delays all queues of the process. */
const recordLockDurationMs = 30_000
/** It outlasts the time for which the test keeps a consumer away from a running broker. */
const sessionTimeoutMs = 300_000
const earliest = { autoOffsetReset: 'earliest' } as const

export const streamSource: Source = {
  append: async (client, name, values) => {
    const stream = client.stream(name, { as: 'json' })
    await stream.create({ ifNotExists: true })
    await Promise.all(values.map(value => stream.append(value)))
  },
  read: async (client, name) => parseAll(await readStream(client, name)),
}

const jobSource: Source = {
  append: async (client, name, values) => {
    const jobs = client.jobs(name)
    await client.transaction(tx => {
      for (const value of values) tx.add(jobs, value, { id: value })
    })
  },
  read: async (client, name) => parseAll(await readTopic(client, name)),
}

export const readers: readonly Reader[] = [
  {
    name: 'read',
    scenarios: allScenarios,
    kind: 'SDK',
    covers: ['Client.read'],
    run: read(() => ({ from: 'beginning' })),
  },
  {
    name: 'read-filter',
    kind: 'SDK',
    run: read(({ onGap }) => ({ from: { last: 2 }, key: 'key', onGap })),
  },
  {
    name: 'read-batches',
    kind: 'SDK',
    covers: ['connectReader', 'Reader.batches.opened'],
    run: async ({ sdk, urls, name, defer }, { handle, onGap }) => {
      const client = await sdk.connectReader(urls, connectOptions)
      defer(() => client.close())
      const reader = client.read(name, { from: { last: 2 }, onGap })
      await reader.opened()
      for await (const { records } of reader.batches()) {
        for (const { value } of records) await handle(value)
      }
    },
  },
  {
    name: 'resume-token',
    isStrict: true,
    kind: 'SDK',
    run: withClient(async (client, name, { handle, onGap }) => {
      for (let from: NonNullable<ReadOptions['from']> = 'beginning'; ; ) {
        const [record]: ReadRecord<unknown>[] = await collect(
          client.read(name, { from, limit: 1, onGap }),
        )
        if (record === undefined) return
        from = record.resumeToken
        await handle(record.value)
      }
    }),
  },
  {
    name: 'stream-read',
    isStrict: true,
    kind: 'SDK',
    covers: ['Stream.read'],
    source: streamSource,
    run: withClient(async (client, name, { handle }) => {
      for await (const { value } of client.stream(name, { as: 'json' }).read()) await handle(value)
    }),
  },
  {
    name: 'stream-readable',
    isStrict: true,
    kind: 'SDK',
    covers: ['Stream.readable'],
    source: streamSource,
    run: withClient(async (client, name, { handle, onGap }) => {
      for await (const value of client.stream(name, { as: 'json' }).readable({ onGap }))
        await handle(value)
    }),
  },
  {
    name: 'consumer',
    kind: 'SDK',
    covers: ['Client.consumer', 'Consumer.run'],
    isAtLeastOnce: true,
    run: withClient((client, name, { handle }) =>
      client
        .consumer({ groupId: name, topics: name, ...earliest })
        .run(({ value }) => handle(value)),
    ),
  },
  {
    name: 'consumer-commit',
    kind: 'SDK',
    covers: ['Consumer.join.batches.commit'],
    isAtLeastOnce: true,
    run: async (context, { handle, onGap }) => {
      const [client, { name }] = [await connectClient(context), context]
      const options = {
        groupId: name,
        groupInstanceId: name,
        sessionTimeoutMs,
        topics: name,
        autoCommit: false,
        onGap,
      }
      const consumer = client.consumer({ ...options, ...earliest })
      await consumer.join()
      for await (const batch of consumer.batches()) {
        for (const { value } of batch.records) await handle(value)
        const error = await settle(consumer.commit(batch))
        if (error !== undefined && client.currentStatus.type !== 'closed')
          checkError(context, error)
      }
    },
  },
  {
    name: 'consumer-transaction',
    scenarios: allScenarios,
    kind: 'SDK',
    covers: ['Transaction.commit'],
    isAtLeastOnce: true,
    hasOutput: true,
    run: withClient((client, name, { handle }) =>
      client
        .consumer({ groupId: name, topics: name, autoCommit: false, sessionTimeoutMs, ...earliest })
        .run(async record => {
          await client.transaction(async tx => {
            tx.send(`${name}.out`, { value: record.value })
            await handle(record.value)
            tx.commit(record)
          })
        }),
    ),
  },
  {
    name: 'queue',
    kind: 'SDK',
    covers: ['Client.queue', 'Queue.run'],
    isAtLeastOnce: true,
    run: withClient((client, name, { handle }) =>
      client
        .queue({ group: name, topics: name, recordLockDurationMs, ...earliest })
        .run(({ value }) => handle(value)),
    ),
  },
  {
    name: 'queue-transaction',
    scenarios: allScenarios,
    kind: 'SDK',
    covers: ['Transaction.ack'],
    isAtLeastOnce: true,
    hasOutput: true,
    run: withClient((client, name, { handle }) =>
      client
        .queue({ group: name, topics: name, recordLockDurationMs, ...earliest })
        .run(async record => {
          await client.transaction(async tx => {
            tx.send(`${name}.out`, { value: record.value })
            await handle(record.value)
            tx.ack(record)
          })
        }),
    ),
  },
  {
    name: 'worker',
    kind: 'SDK',
    covers: ['Jobs.work'],
    source: jobSource,
    isAtLeastOnce: true,
    hasOutput: true,
    run: withClient((client, name, { handle }) =>
      client.jobs<string>(name).work(
        async job => {
          await handle(job.value)
          await job.progress(1)
          await client.transaction(tx => {
            tx.send(`${name}.out`, { value: job.value })
            tx.ack(job)
          })
        },
        { recordLockDurationMs },
      ),
    ),
  },
]

function withClient(
  run: (client: Client, name: string, sink: Sink) => Promise<unknown>,
): Reader['run'] {
  return async (context, sink) => run(await connectClient(context), context.name, sink)
}

function read(options: (sink: Sink) => Pick<ReadOptions, 'from' | 'key' | 'onGap'>): Reader['run'] {
  return withClient(async (client, name, sink) => {
    for await (const { value } of client.read(name, options(sink))) await sink.handle(value)
  })
}

function parseAll(texts: readonly string[]): readonly string[] {
  return texts.map(text => JSON.parse(text) as string)
}
