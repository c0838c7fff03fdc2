// Waiting for topics that do not exist yet or were deleted, and what is read once they appear.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { systemClock } from '../../../client/base/clock.ts'
import { Connection } from '../../../client/connection/connection.ts'
import { type Client, connect } from '../../../client/index.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client } = useMemoryBroker()

async function produce(topic: string, ...values: readonly string[]): Promise<void> {
  const one = await client()
  await one.producer().sendBatch(
    values.map(value => ({ topic, value })),
    { atomic: true },
  )
}

/** The topics in the client's `waiting` statuses, in order. */
function waitedFor(one: Client): readonly string[] {
  const topics: string[] = []
  const listen = async (): Promise<void> => {
    for await (const status of one.status())
      if (status.type === 'waiting') topics.push(status.topic)
  }
  void listen()
  return topics
}

/** Each function consumes the topics and collects the values. By default they would start at the end. */
const ways: Readonly<
  Record<string, (one: Client, topics: readonly string[], found: unknown[]) => Promise<void>>
> = {
  queue: (one, topics, found) =>
    one.queue({ group: 'q', topics }).run(({ value }) => found.push(value)),
  consumer: (one, topics, found) =>
    one.consumer({ groupId: 'g', topics }).run(({ value }) => found.push(value)),
  reader: async (one, topics, found) => {
    for await (const { value } of one.read(topics)) found.push(value)
  },
  'reader of one partition': async (one, topics, found) => {
    await Promise.all(
      topics.map(async topic => {
        for await (const { value } of one.read(topic, { partition: 0 })) found.push(value)
      }),
    )
  },
}

function endsWithClient(error: { readonly code: string }): void {
  if (error.code !== 'CONNECTION_CLOSED') throw error
}

it('the status is open again once the last waiting reader is closed', async () => {
  const one = await client()
  const statuses = one.status()
  await statuses.next()
  const readers = [one.read('a'), one.read('b')]
  for (const reader of readers) {
    void reader.batches().next()
    await statuses.next()
  }
  await readers[1]?.close()
  expect((await statuses.next()).value).toMatchObject({ type: 'waiting', topic: 'a' })
  await readers[0]?.close()
  expect((await statuses.next()).value).toMatchObject({ type: 'open' })
})

describe.each(Object.entries(ways))('a %s', (_, run) => {
  it('ends the waiting status when the topic is created', async () => {
    const one = await client()
    const statuses = one.status()
    await statuses.next()
    const running = run(one, ['later'], []).catch(endsWithClient)
    expect((await statuses.next()).value).toMatchObject({ type: 'waiting' })
    await one.admin().createTopic('later')
    expect((await statuses.next()).value).toMatchObject({ type: 'open' })
    await one.close()
    await running
  })

  it('waits for a missing topic, reports it, and misses none of its records', async () => {
    const one = await client()
    await one.admin().createTopic('there')
    const reported = waitedFor(one)
    const found: unknown[] = []
    const running = run(one, ['there', 'later'], found).catch(endsWithClient)
    await until(() => reported.length > 0)
    // Existing topics are read in the meantime.
    await until(async () => {
      await produce('there', 'a')
      return found.length > 0
    })
    await produce('later', '1', '2', '3')
    await until(() => found.includes('3'))
    expect(found.filter(value => value !== 'a')).toEqual(['1', '2', '3'])
    expect(reported).toEqual(['later'])
    await one.close()
    await running
  })
})

describe.each(['queue', 'consumer'])('a %s', name => {
  it('reads all new records after its topic is deleted and recreated', async () => {
    const one = await client()
    await one.admin().createTopic('t')
    const found: unknown[] = []
    const running = (ways[name] as (typeof ways)[string])(one, ['t'], found).catch(endsWithClient)
    await until(async () => {
      await produce('t', 'old')
      return found.length > 0
    })
    for (const round of ['1', '2']) {
      await one.admin().deleteTopic('t')
      await produce('t', `${round}a`, `${round}b`)
      await until(() => found.includes(`${round}b`))
    }
    expect(found.filter(value => value !== 'old')).toEqual(['1a', '1b', '2a', '2b'])
    await one.close()
    await running
  })
})

describe('a reader', () => {
  it('does not wait with opened(), an end or a start offset', async () => {
    const one = await client()
    const missing = { code: 'UNKNOWN_TOPIC' }
    await expect(one.read('t').opened()).rejects.toMatchObject(missing)
    await expect(one.read('t', { partition: 0 }).opened()).rejects.toMatchObject(missing)
    for (const o of [{ until: 'end' }, { from: 3 }, { from: 'lr1~t:0=3' }] as const)
      await expect(one.read('t', o).batches().next()).rejects.toMatchObject(missing)
  })

  it('does not mistake a recreated topic for the one that it was reading', async () => {
    await produce('t', '1', '2')
    const proxy = await TcpProxy.start(Number(new URL(broker().url).port))
    const offline = await connect(proxy.url, { retryBackoffMaxMs: 10 })
    const found: unknown[] = []
    const reading = (async () => {
      for await (const { value } of offline.read('t', { from: 'beginning' })) found.push(value)
    })()
    reading.catch(() => {})
    await until(() => found.length === 2)
    proxy.cut()
    await (await client()).admin().deleteTopic('t')
    await produce('t', 'a', 'b', 'c')
    proxy.restore()
    await expect(reading).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
    expect(found).toEqual(['1', '2'])
    await offline.close()
    await proxy.close()
  })
})

it('warns when a topic is still missing after a few seconds', async () => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  let speed = 1
  const schedule = (ms: number, run: () => void) => systemClock.schedule(ms / speed, run)
  const hurried = await connect(broker().url, { clock: { ...systemClock, schedule } })
  // Only now, or the client might warn of a slow connection first.
  speed = 20
  const reading = (async () => {
    for await (const _ of hurried.read('ordres'));
  })()
  await until(() => warned.mock.calls.length > 0)
  expect(warned.mock.calls[0]?.[0]).toBe(
    'topic ordres does not exist yet, so there is nothing to read',
  )
  await hurried.close()
  await reading
})

it('reads a topic that is created while the metadata of another one is still loading', async () => {
  const one = await client()
  await one.admin().createTopic('slow')
  const reported = waitedFor(one)
  const { call } = Connection.prototype as { call: Connection['call'] }
  let isFound = false
  const spy = vi.spyOn(Connection.prototype, 'call').mockImplementation(async function (
    this: Connection,
    op,
    fields,
    o,
  ) {
    if (fields?.['topic'] === 'slow') await until(() => isFound)
    const response = await call.call(this, op, fields, o)
    isFound = true
    return response
  })
  onTestFinished(() => spy.mockRestore())
  const first = one.read(['slow', 'later'])[Symbol.asyncIterator]().next()
  await until(() => reported.length > 0)
  await produce('later', '1')
  const { value } = await first
  expect(value).toMatchObject({ topic: 'later', value: '1' })
  expect(value.resumeToken).toContain('slow')
})
