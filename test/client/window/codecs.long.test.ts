// `aggregate` on a cluster, with asynchronous codecs for its input, its lookup and its output.

import { expect, it, onTestFinished } from 'vitest'
import { aggregate, topic } from '../../../client/index.ts'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'

it('is exact through an outage of each codec, and the loss of its broker', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll()
  await using client = await nodes.connect()
  const failed = new Set<string>()
  const failOnce = (name: string): void => {
    if (failed.size < failed.add(name).size) throw Object.assign(new Error(name), { status: 503 })
  }
  const typed = <T>(name: string, failing: 'serialize' | 'deserialize') =>
    topic<T>(name, {
      serialize: async value => (failing === 'serialize' && failOnce(name), JSON.stringify(value)),
      deserialize: async bytes => (
        failing === 'deserialize' && failOnce(name), JSON.parse(String(bytes))
      ),
    })
  const input = typed<number>('in', 'deserialize')
  const output = typed<{ readonly start: number; readonly value: number }>('out', 'serialize')
  const factors = client.table(typed<number>('factors', 'deserialize'))
  await client.admin().createTable('factors')
  await client.admin().createTopics(['in', 'out'])
  await factors.put('k', 10)
  const send = (timestamp: number) =>
    client.producer().send(input, { key: 'k', value: timestamp, timestamp })
  for (const time of [1, 2, 11]) await send(time)
  const stop = new AbortController()
  const running = aggregate(client, {
    groupId: 'g',
    topics: input,
    window: { type: 'tumbling', sizeMs: 10 },
    graceMs: 0,
    lookup: { table: factors, key: ({ key }) => key },
    initial: () => 0,
    reduce: (sum, { value }, factor = 0) => sum + value * factor,
    output,
    signal: stop.signal,
  })
  const results: unknown[] = []
  const read = async (): Promise<void> => {
    for await (const { value } of client.read(output, { from: 'beginning' })) {
      if (results.push([value?.start, value?.value]) === 2) return stop.abort()
      await nodes.stop('n1')
      for (const time of [12, 21]) await send(time)
    }
  }
  await Promise.all([running, read()])
  expect(results).toEqual([
    [0, 30],
    [10, 230],
  ])
  expect([...failed].sort()).toEqual(['factors', 'in', 'out'])
})
