// Memory use when an application sends faster than the broker accepts: small per record, bounded with backpressure, and
// an error instead of an out-of-memory crash without it.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { systemClock } from '../../../client/base/clock.ts'
import { closedError } from '../../../client/base/failures.ts'
import { type Client, connect } from '../../../client/index.ts'
import { HeapGuard } from '../../../client/producer/heap-guard.ts'
import { SendWindow } from '../../../client/producer/send-window.ts'
import { FakeBroker } from '../fake-broker.ts'

const ignore = (): void => {}

describe('a producer with an unresponsive broker', () => {
  let broker: FakeBroker
  let client: Client

  beforeEach(async () => {
    broker = await FakeBroker.start()
    broker.log.create('t')
    client = await connect(broker.url)
    broker.plan = op => (op === 'produce' ? 'silent' : 'serve')
  })

  afterEach(async () => {
    await client.close({ timeoutMs: 10 })
    await broker.stop()
  })

  it('counts per-record overhead, so that ready also bounds small records', async () => {
    const maxInflightBytes = 1 << 20
    const producer = client.producer({ maxInflightBytes, maxBlockMs: 50 })
    let sent = 0
    for (let isReady = true; isReady; ) {
      isReady = await producer.ready().then(
        () => true,
        () => false,
      )
      if (!isReady) break
      producer.send('t', { value: 'v' }).catch(ignore)
      sent++
    }
    expect(sent).toBeGreaterThan(100)
    expect(sent).toBeLessThan(maxInflightBytes / 200)
  })

  it('has little overhead for records that wait for buffer space', async () => {
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc') as () => void
    const producer = client.producer({ maxInflightBytes: 1000 })
    const valueBytes = 100
    const send = (count: number): void => {
      for (let i = 0; i < count; i++)
        producer.send('t', { value: String(i).padStart(valueBytes) }).catch(ignore)
    }
    send(1000)
    collect()
    const before = process.memoryUsage().heapUsed
    const count = 30_000
    send(count)
    collect()
    const each = (process.memoryUsage().heapUsed - before) / count
    expect(each / valueBytes).toBeLessThan(12)
  })
})

describe('records waiting for buffer space', () => {
  const waiter = (heldBytes: number, fail: (error: Error) => void = ignore) => ({
    run: ignore,
    fail,
    heldBytes,
  })

  it('are rejected while the heap is nearly exhausted, and accepted again once some have left', async () => {
    const heap = { used: 0, max: 1000 }
    const window = new SendWindow(1, 60_000, systemClock, ignore, new HeapGuard(() => heap))
    window.reserve(1)
    expect(window.wait(waiter(300))).toBeUndefined()
    heap.used = 900
    const rejection = window.wait(waiter(300))
    await expect(rejection).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED', retriable: true })
    // The rejection is shared, since a million separate ones would not fit either.
    expect(window.wait(waiter(1))).toBe(rejection)
    window.release(1)
    heap.used = 100
    expect(window.wait(waiter(1))).toBeUndefined()
    window.close(closedError('producer'))
  })

  it('time out in FIFO order', async () => {
    const failed: number[] = []
    const window = new SendWindow(1, 30, systemClock, ignore)
    window.reserve(1)
    const gone = Array.from(
      { length: 3 },
      (_, i) =>
        new Promise<Error>(resolve => {
          setTimeout(
            () => void window.wait(waiter(1, error => (failed.push(i), resolve(error)))),
            i * 10,
          )
        }),
    )
    // A waiter with its own timeout is queued among them.
    const longWait = window.admit(() => 'admitted', undefined, 60_000)
    const errors = await Promise.all(gone)
    expect(failed).toEqual([0, 1, 2])
    expect(errors).toEqual(errors.map(() => expect.objectContaining({ code: 'TIMEOUT' })))
    window.release(1)
    expect(await longWait).toBe('admitted')
  })
})
