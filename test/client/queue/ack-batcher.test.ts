// When a queue sends its acknowledgments. The clock stands still, and lingers end only when a test ends them.

import { setImmediate as nextIteration } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { systemClock } from '../../../client/base/clock.ts'
import { connect, type QueueOptions, type QueueRecord } from '../../../client/index.ts'
import { RequestChannel } from '../../../wire/transport/channel.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client: otherClient } = useMemoryBroker()
const count = 4
const lingerMs = 2

/** A queue with `count` records. Each request advances the clock by `link.roundTripMs`. */
async function setUp(options: Partial<QueueOptions> = {}) {
  const records = Array.from({ length: count }, (_, value) => ({ topic: 't', value }))
  await (await otherClient()).producer().sendBatch(records)
  const lingers = new Set<() => void>()
  const link = { roundTripMs: 0, ackRequests: 0 }
  let nowMs = 0
  const schedule = (delayMs: number, run: () => void): (() => void) => {
    if (delayMs !== lingerMs) return systemClock.schedule(delayMs, run)
    lingers.add(run)
    return () => lingers.delete(run)
  }
  const client = await connect(broker().url, {
    clock: { ...systemClock, nowMs: () => nowMs, schedule },
  })
  const request = Reflect.get(RequestChannel.prototype, 'request')
  const spy = vi.spyOn(RequestChannel.prototype, 'request')
  spy.mockImplementation(function (this: RequestChannel, op, ...rest) {
    if (op === 'shareAcknowledge') link.ackRequests++
    nowMs += link.roundTripMs
    return request.call(this, op, ...rest)
  })
  onTestFinished(async () => {
    spy.mockRestore()
    await client.close({ timeoutMs: 0 })
  })
  const queue = client.queue({
    group: 'g',
    topics: 't',
    autoOffsetReset: 'earliest',
    ...options,
    maxRecords: 100,
  })
  const jobs = queue[Symbol.asyncIterator]()
  const take = async () => (await jobs.next()).value as QueueRecord<string>
  /** Checks that `acked` is sent only when the linger ends. */
  const expectLinger = async (acked: Promise<void>): Promise<void> => {
    const before = link.ackRequests
    await nextIteration()
    expect([link.ackRequests, lingers.size]).toEqual([before, 1])
    for (const end of lingers) end()
    await acked
  }
  return { queue, take, link, lingers, expectLinger }
}

it('sends acknowledgments without a linger while idle, those of one iteration together', async () => {
  const { take, link } = await setUp()
  await (await take()).ack()
  // The queue may yield to the event loop before it delivers a record.
  const [second, third] = [await take(), await take()]
  await Promise.all([second.ack(), third.nack()])
  expect(link.ackRequests).toBe(2)
})

it('sends acknowledgments that wait for a request in flight with its response', async () => {
  const { take, link, lingers } = await setUp()
  const [first, second] = [await take(), await take()]
  const acked = first.ack()
  await nextIteration()
  const waiting = second.ack()
  expect(lingers.size).toBe(1)
  await Promise.all([acked, waiting])
  expect([link.ackRequests, lingers.size]).toEqual([2, 0])
})

it('keeps an explicit ackLingerMs while idle', async () => {
  const { take, expectLinger } = await setUp({ ackLingerMs: lingerMs })
  await expectLinger((await take()).ack())
})

it('lingers from the first acknowledgment on a slow link, until the link is fast again', async () => {
  const { take, link, expectLinger } = await setUp()
  link.roundTripMs = 2000
  await expectLinger((await take()).ack())
  link.roundTripMs = 0
  await expectLinger((await take()).ack())
  await (await take()).ack()
})

it('run lingers while it holds more records, but not after the last one', async () => {
  const { queue, link } = await setUp()
  const running = queue.run(() => nextIteration())
  await until(() => broker().broker.shareGroup('g')?.partitions.get('1/0')?.acknowledged === count)
  expect(link.ackRequests).toBe(1)
  await queue.close()
  await running
})
