// When a batch is sent: at once while the producer is idle, and otherwise after `lingerMs`. The producer's clock moves
// only when a test advances it.

import { setImmediate as nextIteration } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Connection } from '../../../client/connection/connection.ts'
import { type ClientClock, connect, type ProducerOptions } from '../../../client/index.ts'
import { until } from '../../support/until.ts'
import { FakeBroker } from '../fake-broker.ts'

class ManualClock implements ClientClock {
  #nowMs = 0
  readonly #timers = new Set<{ readonly dueMs: number; readonly run: () => void }>()
  readonly wallMs = (): number => Date.now()
  readonly nowMs = (): number => this.#nowMs
  readonly random = (): number => 0

  schedule(delayMs: number, run: () => void): () => void {
    const timer = { dueMs: this.#nowMs + delayMs, run }
    this.#timers.add(timer)
    return () => this.#timers.delete(timer)
  }

  advance(ms: number): void {
    this.#nowMs += ms
    for (const timer of this.#timers)
      if (timer.dueMs <= this.#nowMs && this.#timers.delete(timer)) timer.run()
  }
}

async function start(options: ProducerOptions = {}) {
  const broker = await FakeBroker.start()
  broker.log.create('t')
  const clock = new ManualClock()
  const client = await connect(broker.url, { clock })
  onTestFinished(async () => {
    const ticking = setInterval(() => clock.advance(100), 1)
    await client.close({ timeoutMs: 0 })
    clearInterval(ticking)
    await broker.stop()
  })
  const producer = client.producer({ onRejected: () => {}, ...options })
  const send = () => producer.send('t', { value: 'v' })
  /** The number of batches that the producer has sent by the end of this iteration. */
  const batchesSent = async (): Promise<number> => {
    await nextIteration()
    await nextIteration()
    await client.admin().describeTopic('t')
    return broker.count('produce')
  }
  /** Sends a record whose ack takes `latencyMs`. */
  const roundTrip = async (latencyMs: number): Promise<void> => {
    broker.plan = op => (op === 'produce' && clock.advance(latencyMs), 'serve')
    await Promise.all([send(), producer.flush()])
    broker.plan = () => 'serve'
  }
  return { broker, clock, client, producer, send, batchesSent, roundTrip }
}

describe('a producer without lingerMs', () => {
  it.each(['compression', 'a quota'])(
    'with %s, lingers in a steady stream, but not in a loop',
    async cause => {
      const { broker, clock, send, batchesSent } = await start(
        cause === 'compression' ? { compressionType: 'gzip' } : {},
      )
      if (cause === 'a quota') {
        const spy = vi.spyOn(Connection.prototype, 'wasThrottled', 'get').mockReturnValue(true)
        onTestFinished(() => spy.mockRestore())
      }
      for (let i = 0; i < 3; i++) await send()
      await batchesSent()
      const stream = [send()]
      expect(await batchesSent()).toBe(3)
      stream.push(send())
      clock.advance(5)
      await Promise.all(stream)
      await batchesSent()
      clock.advance(5)
      await send()
      expect(broker.count('produce')).toBe(5)
    },
  )

  it('needs no timer for sends, batches and transactions', async () => {
    const { client, producer, send } = await start()
    const entries = [{ topic: 't', value: 'v' }]
    await send()
    await producer.enqueue('t', { value: 'v' }).acked
    await producer.sendBatch(entries)
    await producer.sendBatch(entries, { atomic: true })
    expect(await client.transaction(tx => tx.send('t', { value: 'v' }))).toMatchObject([
      { offset: 4 },
    ])
  })

  it('batches the records of one event loop iteration, even across awaits', async () => {
    const { producer, send, batchesSent } = await start()
    await send()
    for (let i = 0; i < 100; i++) {
      await producer.ready()
      producer.enqueue('t', { value: 'v' })
    }
    expect(await batchesSent()).toBe(2)
  })

  it('sends the records that arrived during a request when its response arrives', async () => {
    const { broker, send } = await start()
    const later: Promise<unknown>[] = []
    broker.plan = op => {
      if (op === 'produce' && later.length === 0) later.push(send(), send())
      return 'serve'
    }
    await send()
    await Promise.all(later)
    expect(broker.count('produce')).toBe(2)
  })

  it('waits at most 5 ms for a request in flight', async () => {
    const { broker, clock, producer, batchesSent } = await start()
    broker.plan = op => (op === 'produce' ? 'silent' : 'serve')
    producer.enqueue('t', { value: 'first' })
    await until(() => broker.count('produce') === 1)
    producer.enqueue('t', { value: 'second' })
    expect(await batchesSent()).toBe(1)
    clock.advance(5)
    expect(await batchesSent()).toBe(2)
  })

  it('lingers while acks are slow, and stops when they are fast again', async () => {
    const { clock, send, batchesSent, roundTrip } = await start()
    await roundTrip(100)
    const sent = send()
    expect(await batchesSent()).toBe(1)
    clock.advance(5)
    await sent
    for (let i = 0; i < 4; i++) await roundTrip(1)
    await send()
  })

  it('does not linger after a single slow ack', async () => {
    const { send, roundTrip } = await start()
    await roundTrip(1)
    await roundTrip(500)
    await send()
  })
})

describe('a producer', () => {
  it.each([{ lingerMs: 5 }, { acks: 0 }] as const)('with %j lingers while idle', async options => {
    const { clock, send, batchesSent, roundTrip } = await start(options)
    await roundTrip(0)
    const sent = send()
    clock.advance(3)
    expect(await batchesSent()).toBe(1)
    clock.advance(2)
    await sent
  })

  it('releases the batches of one synchronous run together, however long it took', async () => {
    const { broker, clock, producer } = await start({ lingerMs: 5 })
    broker.log.create('wide', 2)
    const send = (partition: number) => producer.send('wide', { value: 'v' }, { partition })
    const first = send(0)
    clock.advance(3)
    const second = send(1)
    await nextIteration()
    clock.advance(2)
    expect(await Promise.all([first, second])).toMatchObject([{ partition: 0 }, { partition: 1 }])
  })
})
