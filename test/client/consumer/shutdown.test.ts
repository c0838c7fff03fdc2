// Consumers and queues that end by close, failure or return, or lose their broker. Finished work is committed, and
// nothing hangs.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Client, connect, connectReader, type QueueRecord } from '../../../client/index.ts'
import { SubscriptionSet } from '../../../client/reader/subscription-set.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client } = useMemoryBroker()

/** Only a close commits. */
const group = {
  groupId: 'g',
  topics: 't',
  autoOffsetReset: 'earliest',
  autoCommitIntervalMs: 60_000,
} as const
const share = { group: 'q', topics: 't', autoOffsetReset: 'earliest' } as const

async function topic(partitions = 1): Promise<Client> {
  const one = await client()
  await one.admin().createTopic({ topic: 't', partitions })
  await one.admin().createTopic('dead')
  return one
}

async function produce(values: readonly string[], partition = 0): Promise<void> {
  const producer = (await client()).producer()
  for (const value of values) producer.enqueue('t', { value }, { partition })
  await producer.close()
}

async function committed(one: Client): Promise<Record<number, number>> {
  const { offsets } = await one.admin().fetchOffsets('g')
  return Object.fromEntries(offsets.map(({ partition, offset }) => [partition, offset]))
}

async function values(one: Client, name: string): Promise<unknown[]> {
  const found: unknown[] = []
  for await (const { value } of one.read(name, { from: 'beginning', until: 'end' }))
    found.push(value)
  return found
}

/** A gate that handlers wait at. */
function gate() {
  let open = (): void => {}
  const opened = new Promise<void>(resolve => {
    open = resolve
  })
  return { opened, open: () => open() }
}

/** Runs `work` and returns the unhandled rejections that occurred during it. */
async function unhandledIn(work: () => Promise<void>): Promise<unknown[]> {
  const found: unknown[] = []
  const count = (error: unknown): unknown => found.push(error)
  process.on('unhandledRejection', count)
  try {
    await work()
    await new Promise(resolve => setImmediate(resolve))
  } finally {
    process.off('unhandledRejection', count)
  }
  return found
}

describe('a consumer', () => {
  it('does not subscribe to a partition that it is assigned while it closes', async () => {
    const one = await topic(2)
    const [closing, other] = [one.consumer(group), one.consumer(group)]
    await Promise.all([closing.join(), other.join()])
    await until(() => closing.assignment.length === 1 && other.assignment.length === 1)
    await produce(['a'], closing.assignment[0]?.partition)
    const batches = closing.batches()
    await batches.next()
    // The close waits for the loop's body.
    const closed = closing.close({ timeoutMs: 60_000 })
    const added = vi.spyOn(SubscriptionSet.prototype, 'add')
    onTestFinished(() => added.mockRestore())
    await other.close()
    await until(() => closing.assignment.length === 2)
    await Promise.all([batches.next(), closed])
    expect(added.mock.calls.map(([member]) => member.label)).toEqual([])
  })

  it('commits a whole batch even if the loop has emptied its list of records', async () => {
    const one = await topic()
    await produce(['a', 'b', 'c'])
    const consumer = one.consumer(group)
    let count = 0
    for await (const { records } of consumer.batches()) {
      count += (records as unknown[]).splice(0).length
      if (count === 3) void consumer.close()
    }
    expect(await committed(one)).toEqual({ 0: 3 })
  })

  it('lets the other handlers finish when one fails, and commits their work', async () => {
    const one = await topic(2)
    await produce(['a'], 0)
    await produce(['b'], 1)
    let atWork = 0
    let isOver = false
    const { opened, open } = gate()
    const running = one.consumer(group).run(
      async ({ partition }) => {
        atWork++
        if (partition === 1) return opened
        await until(() => atWork === 2)
        throw new Error('no')
      },
      { concurrency: 2, order: 'partition' },
    )
    const over = running.catch((error: Error) => {
      isOver = true
      return error.message
    })
    await until(() => atWork === 2)
    await one.admin().ping()
    expect(isOver).toBe(false)
    open()
    expect(await over).toBe('no')
    expect((await committed(one))[1]).toBe(1)
  })

  it('commits its other partitions when one cannot be read', async () => {
    const one = await topic(2)
    await produce(['1', '2', '3'], 0)
    let done = 0
    const running = one.consumer({ ...group, as: 'json' }).run(() => {
      done++
    })
    running.catch(() => {})
    await until(() => done === 3)
    await produce(['{no json'], 1)
    await expect(running).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
    expect((await committed(one))[0]).toBe(3)
  })

  it('commits the processed part of a very large batch', async () => {
    const one = await topic()
    const producer = one.producer({ batchSize: 1 << 20, compressionType: 'gzip' })
    for (let i = 0; i < 200_000; i++) producer.enqueue('t', { value: '' })
    await producer.close()
    let done = 0
    for await (const _ of one.consumer(group)) if (++done > 100) break
    expect((await committed(one))[0]).toBe(100)
  })

  it("does not undo a concurrent transaction's commit", async () => {
    const one = await topic()
    await produce(['a', 'b', 'c'])
    const consumer = one.consumer(group)
    let seen = 0
    for await (const record of consumer) {
      if (++seen < 3) continue
      let completed: Promise<unknown> = Promise.resolve()
      // The transaction commits all three records, and is in flight when the close finds only two processed.
      await new Promise<void>(resolve => {
        completed = one.transaction(tx => {
          tx.send('dead', { value: 'x' })
          tx.commit(record)
          setImmediate(resolve)
        })
      })
      await consumer.commit()
      await completed
      break
    }
    expect((await committed(one))[0]).toBe(3)
  })

  it('can still dead-letter records and complete transactions while its client closes', async () => {
    const one = await topic(2)
    await produce(['bad'], 0)
    await produce(['good'], 1)
    const leaving = await connect(broker().url)
    let atWork = 0
    const { opened, open } = gate()
    const running = leaving.consumer(group).run(
      async ({ value }) => {
        atWork++
        await opened
        if (value === 'bad') throw new Error('no')
        await leaving.transaction(tx => tx.send('dead', { value: 'made' }))
      },
      { concurrency: 2, deadLetter: 'dead' },
    )
    await until(() => atWork === 2)
    const closed = leaving.close()
    expect(() => leaving.producer()).toThrow(expect.objectContaining({ code: 'CONNECTION_CLOSED' }))
    open()
    await Promise.all([running, closed])
    expect((await values(one, 'dead')).map(String).sort((a, b) => a.localeCompare(b))).toEqual([
      'bad',
      'made',
    ])
    expect(await committed(one)).toEqual({ 0: 1, 1: 1 })
    await expect(leaving.transaction(() => {})).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' })
  })

  it('reports a handler that fails during close', async () => {
    const one = await topic()
    await produce(['a'])
    let isAtWork = false
    const { opened, open } = gate()
    const consumer = one.consumer(group)
    const running = consumer.run(async () => {
      isAtWork = true
      await opened
      throw new Error('no')
    })
    running.catch(() => {})
    await until(() => isAtWork)
    const closed = consumer.close()
    open()
    await closed
    await expect(running).rejects.toThrow('no')
    expect((await committed(one))[0]).toBe(0)
  })

  it('commits exactly the finished records when closed while its loop body runs', async () => {
    const one = await topic()
    await produce(['a', 'b', 'c'])
    for (const isWhole of [false, true]) {
      const consumer = one.consumer({ ...group, groupId: `g-${isWhole}` })
      const { opened, open } = gate()
      const seen: unknown[] = []
      const looping = (async () => {
        for await (const found of isWhole ? consumer.batches() : consumer) {
          seen.push(found)
          if (seen.length === (isWhole ? 1 : 2)) {
            void consumer.close()
            await one.admin().ping()
            open()
          }
        }
      })()
      await opened
      await looping
      const { offsets } = await one.admin().fetchOffsets(`g-${isWhole}`)
      expect(offsets.map(({ offset }) => offset)).toEqual([isWhole ? 3 : 2])
    }
  })

  it('can be closed and awaited from its own loop body', async () => {
    const one = await topic()
    await produce(['a', 'b'])
    let seen = 0
    const consumer = one.consumer(group)
    for await (const _ of consumer) {
      seen++
      await consumer.close()
    }
    expect(seen).toBe(1)
    expect(await committed(one)).toEqual({ 0: 1 })
  })

  it('can be closed and awaited from its own handler, while other callers wait for handlers', async () => {
    const one = await topic()
    await produce(['a', 'b'])
    const { opened, open } = gate()
    const busy = one.consumer({ ...group, groupId: 'busy' })
    let isAtWork = false
    let isClosed = false
    const working = busy.run(() => {
      isAtWork = true
      return opened
    })
    await until(() => isAtWork)
    const closed = busy.close().then(() => {
      isClosed = true
    })
    const leaving = await connect(broker().url)
    const consumers = [one.consumer(group), leaving.consumer({ ...group, groupId: 'h' })] as const
    const queue = one.queue(share)
    const seen: unknown[] = []
    /** Resolves only once nothing is waiting for the handler anymore. */
    const closing = (last: { close(): Promise<void> }) => async (record: QueueRecord<string>) => {
      await one.admin().ping()
      await last.close()
      seen.push([record.value, record.signal.aborted])
    }
    await Promise.all([
      consumers[0].run(closing(consumers[0]) as never),
      consumers[1].run(closing(leaving) as never),
      queue.run(async record => {
        await queue.close()
        seen.push([record.value, false])
      }),
    ])
    expect(seen).toEqual([
      ['a', false],
      ['a', false],
      ['a', false],
    ])
    expect(await committed(one)).toEqual({ 0: 1 })
    expect(isClosed).toBe(false)
    open()
    await Promise.all([closed, working])
    await leaving.close()
  })

  it('can be closed from a callback that its handler waits for', async () => {
    const one = await topic()
    await produce(['a', 'b'])
    const consumer = one.consumer(group)
    const aborted: boolean[] = []
    await consumer.run(async ({ signal }) => {
      // The timer's stack trace does not include the handler.
      await new Promise(resolve => setTimeout(() => resolve(consumer.close())))
      aborted.push(signal.aborted)
    })
    expect(aborted).toEqual([false])
    expect(await committed(one)).toEqual({ 0: 1 })
  })

  it('can be returned from while it waits for a record', async () => {
    const one = await topic()
    for (const left of [
      one.consumer(group)[Symbol.asyncIterator](),
      one.consumer(group).batches(),
      one.queue(share)[Symbol.asyncIterator](),
    ]) {
      const next = left.next()
      await one.admin().ping()
      await left.return()
      expect((await next).done).toBe(true)
    }
  })
})

describe('a queue', () => {
  it('lets the other handlers finish when one fails fatally, and acknowledges their work', async () => {
    const one = await topic()
    await one.admin().alterTopic('dead', { 'cleanup.policy': 'compact' })
    await produce(['bad', 'good'])
    let atWork = 0
    const { opened, open } = gate()
    const queue = one.queue({ ...share, deadLetter: 'dead', deliveryCountLimit: 1 })
    const running = queue.run(
      async ({ value }) => {
        atWork++
        if (value === 'good') return opened
        await until(() => atWork === 2)
        throw new Error('no')
      },
      { concurrency: 2 },
    )
    let isOver = false
    const over = running.catch(({ code }: { code: string }) => {
      isOver = true
      return code
    })
    await until(() => atWork === 2)
    await one.admin().ping()
    expect(isOver).toBe(false)
    open()
    // The dead-letter topic rejects a record without a key.
    expect(await over).toBe('INVALID_RECORD')
    expect(broker().broker.shareGroup('q')?.partitions.get('1/0')?.acknowledged).toBe(1)
  })

  it('settles rejections and transactional acknowledgments before it closes', async () => {
    const one = await topic()
    await produce(['a', 'b'])
    const queue = one.queue({ ...share, deadLetter: 'dead' })
    const said: Promise<unknown>[] = []
    for await (const record of queue) {
      if (record.value === 'a') said.push(record.reject('no'))
      else {
        const work = (tx: Parameters<Parameters<Client['transaction']>[0]>[0]): void => {
          tx.send('dead', { value: 'made' })
          tx.ack(record)
        }
        said.push(one.transaction(work))
        break
      }
    }
    await Promise.all(said)
    expect((await values(one, 'dead')).map(String).sort((a, b) => a.localeCompare(b))).toEqual([
      'a',
      'made',
    ])
    const partition = broker().broker.shareGroup('q')?.partitions.get('1/0')
    expect(partition).toMatchObject({ acknowledged: 1, deadLettered: 1, records: new Map() })
  })

  it('accepts the acknowledgment of a loop body that is running during close', async () => {
    const one = await topic()
    await produce(['a', 'b'])
    const queue = one.queue(share)
    for await (const record of queue) {
      void queue.close()
      await one.admin().ping()
      await record.ack()
    }
    const partition = broker().broker.shareGroup('q')?.partitions.get('1/0')
    expect([partition?.acknowledged, partition?.held]).toEqual([1, 0])
  })

  it('causes no unhandled rejection when an ignored acknowledgment fails', async () => {
    const one = await topic()
    await produce(['a'])
    const unhandled = await unhandledIn(async () => {
      for await (const record of one.queue(share)) {
        void record.ack()
        void record.ack()
        void record.nack()
        void record.reject()
        void record.extend(1000)
        break
      }
    })
    expect(unhandled).toEqual([])
  })

  it('leaves a record unsettled if a transaction cannot acknowledge all of its records', async () => {
    const one = await topic()
    await produce(['a', 'b'])
    const taken: QueueRecord<string>[] = []
    for await (const record of one.queue(share)) {
      taken.push(record)
      if (taken.length < 2) continue
      const [first, second] = taken
      await second?.ack()
      const both = one.transaction(tx => {
        for (const each of taken) tx.ack(each)
      })
      await expect(both).rejects.toMatchObject({ code: 'INVALID_RECORD_STATE' })
      await first?.ack()
      break
    }
    expect(broker().broker.shareGroup('q')?.partitions.get('1/0')?.acknowledged).toBe(2)
  })

  it('survives any outage, including one at startup', async () => {
    await topic()
    const proxy = await TcpProxy.start(Number(new URL(broker().url).port))
    proxy.cut()
    const offline = await connect(proxy.url, {
      lazy: true,
      requestTimeoutMs: 40,
      retryBackoffMaxMs: 10,
    })
    const done: string[] = []
    const running = offline.queue(share).run(({ value }) => {
      done.push(value as string)
    })
    running.catch(() => {})
    for (const value of ['a', 'b']) {
      const refused = proxy.refused
      // Longer than the request timeout.
      const startMs = performance.now()
      await until(() => proxy.refused > refused && performance.now() - startMs > 100)
      await produce([value])
      proxy.restore()
      await until(() => done.includes(value))
      proxy.cut()
    }
    proxy.restore()
    await offline.close()
    await running
    await proxy.close()
  })
})

describe('a reader', () => {
  it('that is tailing or waiting for a topic ends when its client is closed', async () => {
    const one = await topic()
    for (const connected of [connect, connectReader]) {
      const leaving = await connected(broker().url)
      const following = leaving.read('t')
      await following.opened()
      const next = following[Symbol.asyncIterator]().next()
      const waiting = leaving.read('missing')[Symbol.asyncIterator]().next()
      await one.admin().ping()
      await leaving.close()
      expect((await next).done).toBe(true)
      expect((await waiting).done).toBe(true)
    }
  })

  it('that fails to start leaks nothing, and repeats the error on iteration', async () => {
    const one = await topic()
    const { signal } = new AbortController()
    const added = vi.spyOn(signal, 'addEventListener')
    const removed = vi.spyOn(signal, 'removeEventListener')
    const reader = one.read('missing', { signal })
    await expect(reader.opened()).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
    expect(added).toHaveBeenCalled()
    expect(removed).toHaveBeenCalledTimes(added.mock.calls.length)
    await expect(reader[Symbol.asyncIterator]().next()).rejects.toMatchObject({
      code: 'UNKNOWN_TOPIC',
    })
  })
})
