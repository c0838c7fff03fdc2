// Many topics, or many calls sharing one signal, must not trigger Node's warning about more than ten listeners.

import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { type RunningBroker, startBroker } from '../../broker/index.ts'
import { type Client, connect } from '../../client/index.ts'

const names = Array.from({ length: 20 }, (_, i) => `topic-${i}`)
const warned = vi.fn<(warning: Error) => void>()

let broker: RunningBroker
let client: Client

beforeEach(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  await client.admin().createTopics(names)
  warned.mockClear()
  process.on('warning', warned)
})

afterEach(async () => {
  process.off('warning', warned)
  await client.close()
  await broker.close()
})

const drain = async (reader: AsyncIterable<unknown>): Promise<void> => {
  for await (const _ of reader);
}

const calls: Record<string, (signal: AbortSignal) => Promise<unknown>> = {
  'one read of many topics': () => drain(client.read(names, { from: 'beginning', until: 'end' })),
  'many reads': signal =>
    Promise.all(names.map(name => drain(client.read(name, { until: 'end', signal })))),
  'many sends': signal => {
    const producer = client.producer()
    return Promise.all(names.map(name => producer.send(name, { value: 'x' }, { signal })))
  },
  'many questions': signal =>
    Promise.all(names.map(name => client.admin().describeTopic(name, { signal }))),
  'many commands': signal =>
    Promise.all(names.map(name => client.admin().deleteTopic(name, { signal }))),
}

it.each(Object.keys(calls))('%s', async name => {
  await calls[name]?.(new AbortController().signal)
  await new Promise(resolve => setImmediate(resolve))
  expect(warned.mock.calls).toEqual([])
})
