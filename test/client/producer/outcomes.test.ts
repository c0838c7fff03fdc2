// Every call made before a close, abort or deadline has settled by then, with an accurate outcome.

import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { systemClock } from '../../../client/base/clock.ts'
import { type Client, connect, type ResetOffsetsOptions } from '../../../client/index.ts'
import { decodeBatchSync, encodeBatch, LogloomError } from '../../../wire/index.ts'
import { until } from '../../support/until.ts'
import { FakeBroker, type Fault } from '../fake-broker.ts'

let broker: FakeBroker
let client: Client

beforeEach(async () => {
  broker = await FakeBroker.start()
  client = await connect(broker.url, { retryBackoffMs: 1, retryBackoffMaxMs: 20 })
})

afterEach(async () => {
  await client.close({ timeoutMs: 100 })
  await broker.stop()
})

/** Stops responding to one kind of request until the returned function is called. */
function silence(op: string): () => void {
  broker.plan = requested => (requested === op ? 'silent' : 'serve')
  return () => {
    broker.plan = () => 'serve'
  }
}

function stored(name: string): string[] {
  return broker.log
    .partition(name, 0)
    .items.flatMap(item => ('batch' in item ? decodeBatchSync(item.batch) : []))
    .map(({ value }) => new TextDecoder().decode(value ?? undefined))
}

const unit = [{ topic: 'u', value: 'a' }] as const

describe('a producer', () => {
  it('settles every record and frees its buffer even if onRejected throws', async () => {
    broker.log.create('t')
    silence('produce')
    let calls = 0
    const producer = client.producer({
      deliveryTimeoutMs: 100,
      batchSize: 1,
      onRejected: () => {
        calls++
        throw new Error('mine')
      },
    })
    const sent = Array.from({ length: 10 }, (_, i) => producer.enqueue('t', { value: `${i}` }))
    const outcomes = await Promise.allSettled(sent.map(({ acked }) => acked))
    expect(outcomes.map(({ status }) => status)).toEqual(Array(10).fill('rejected'))
    expect(calls).toBe(10)
    expect(producer.inflightBytes).toBe(0)
    await expect(producer.close()).rejects.toMatchObject({ details: { count: 10 } })
  })

  it.each([
    { errors: 1, outcome: { value: { offset: 0 } } },
    { errors: 2, outcome: { reason: { code: 'OUTCOME_UNKNOWN', cause: { code: 'INTERNAL' } } } },
  ])(
    'stores the next record after $errors INTERNAL errors for a stored one',
    async ({ errors, outcome }) => {
      broker.log.create('t')
      let left = errors
      broker.plan = op => (op === 'produce' && left-- > 0 ? 'internal' : 'serve')
      const producer = client.producer()
      const outcomes = await Promise.allSettled([producer.send('t', { value: 'a' })])
      await producer.send('t', { value: 'b' })
      expect(stored('t')).toEqual(['a', 'b'])
      expect(outcomes).toMatchObject([outcome])
    },
  )

  it('resends a batch that reaches the broker before the first batch of its epoch', async () => {
    broker.log.create('t')
    const previous = client.producer()
    await previous.send('t', { value: '0' })
    await previous.close()
    const throttled = new LogloomError('THROTTLED', 'busy')
    const faults: Fault[] = [throttled, 'dropBefore', throttled]
    broker.plan = op => (op === 'produce' && faults.shift()) || 'serve'
    const producer = client.producer({ batchSize: 1 })
    await Promise.all(['a', 'b'].map(value => producer.send('t', { value })))
    expect(stored('t')).toEqual(['0', 'a', 'b'])
  })

  it('supports infinite timeouts', async () => {
    broker.log.create('t')
    const producer = client.producer({
      maxInflightBytes: 100,
      lingerMs: 0,
      maxBlockMs: Number.MAX_SAFE_INTEGER,
      deliveryTimeoutMs: Number.POSITIVE_INFINITY,
    })
    await producer.send('t', { value: 'first' })
    let respond = (): void => {}
    broker.plan = op => (op === 'produce' ? 'dropBefore' : 'serve')
    respond = () => {
      broker.plan = () => 'serve'
    }
    const full = producer.send('t', { value: 'x'.repeat(200) })
    const waiting = producer.send('t', { value: 'y' })
    const closed = producer.close()
    await until(() => broker.count('produce') > 3)
    respond()
    await closed
    expect([(await full).offset, (await waiting).offset]).toEqual([1, 2])
  })

  it('rejects an atomic batch on close, abort or deadline, even during the partition lookup', async () => {
    silence('describeTopic')
    const closing = client.producer()
    const left = closing.sendBatch(unit, { atomic: true })
    left.catch(() => {})
    await closing.close({ timeoutMs: 20 })
    await expect(left).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' })

    const abort = new AbortController()
    const aborted = client.producer().sendBatch(unit, { atomic: true, signal: abort.signal })
    abort.abort(new Error('enough'))
    await expect(aborted).rejects.toThrow('enough')

    // Callers with longer timeouts have already started the lookup.
    const late = client.producer({ deliveryTimeoutMs: 20 }).sendBatch(unit, { atomic: true })
    await expect(late).rejects.toMatchObject({
      code: 'TIMEOUT',
      details: { outcome: 'not-written' },
    })
  })

  it("bounds an atomic batch's wait for buffer space by its delivery timeout", async () => {
    broker.log.create('t')
    broker.log.create('u')
    const o = { maxInflightBytes: 100, lingerMs: 0, deliveryTimeoutMs: 200 }
    const producer = client.producer(o)
    await producer.send('t', { value: 'first' })
    silence('produce')
    // Each record in sequence takes the buffer space and holds it for a whole delivery timeout.
    for (let i = 0; i < 10; i++) producer.send('t', { value: 'x'.repeat(200) }).catch(() => {})
    await expect(producer.sendBatch(unit, { atomic: true })).rejects.toMatchObject({
      code: 'TIMEOUT',
    })
    expect(broker.count('publish')).toBe(0)
  })

  it('writes a record that gets buffer space when another times out', async () => {
    broker.log.create('t')
    const o = { maxInflightBytes: 100, lingerMs: 0, deliveryTimeoutMs: 100 }
    const producer = client.producer(o)
    await producer.send('t', { value: 'first' })
    let produced = 0
    broker.plan = op => (op === 'produce' && produced++ === 0 ? 'silent' : 'serve')
    const full = producer.send('t', { value: 'x'.repeat(200) })
    // Sent without lingering, since other records are waiting for its buffer space.
    const next = producer.send('t', { value: 'y'.repeat(200) })
    const last = producer.send('t', { value: 'last' })
    await expect(full).rejects.toMatchObject({ code: 'TIMEOUT' })
    await Promise.all([next, last])
    expect(
      stored('t')
        .map(value => value.charAt(0))
        .join(''),
    ).toBe('fxyl')
  })

  it('writes a record that gets buffer space when an in-doubt record is rejected', async () => {
    await client.close()
    client = await connect(broker.url, { requestTimeoutMs: 50, retryBackoffMs: 1 })
    broker.log.create('t')
    const producer = client.producer({ maxInflightBytes: 100, lingerMs: 0 })
    await producer.send('t', { value: 'first' })
    const refused = new LogloomError('INVALID_REQUEST', 'not this one')
    const plans = ['silent', refused] as const
    let produced = 0
    broker.plan = op => (op === 'produce' ? (plans[produced++] ?? 'serve') : 'serve')
    const full = producer.send('t', { value: 'x'.repeat(200) })
    // Sent without lingering, since other records are waiting for its buffer space.
    const next = producer.send('t', { value: 'y'.repeat(200) })
    const last = producer.send('t', { value: 'last' })
    await expect(full).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    await Promise.all([next, last])
    expect(
      stored('t')
        .map(value => value.charAt(0))
        .join(''),
    ).toBe('fxyl')
  })

  it("does not fail records because another producer's lookup had a shorter timeout", async () => {
    broker.log.create('t')
    const speak = silence('describeTopic')
    const short = client.producer({ deliveryTimeoutMs: 50 }).send('t', { value: 'short' })
    const long = client.producer().send('t', { value: 'long' })
    await expect(short).rejects.toMatchObject({ code: 'TIMEOUT' })
    speak()
    // The second lookup would wait for the whole request timeout, so force a retry by reconnecting.
    broker.disconnect()
    expect((await long).offset).toBe(0)
  })

  it('does not fail records because earlier ones timed out', async () => {
    broker.log.create('t')
    const speak = silence('describeTopic')
    // Timers are real, but the clock never reaches the later record's deadline.
    let nowMs = 0
    await client.close()
    client = await connect(broker.url, { clock: { ...systemClock, nowMs: () => nowMs } })
    const producer = client.producer({ deliveryTimeoutMs: 400 })
    const early = producer.send('t', { value: 'early' })
    early.catch(() => {})
    await until(() => broker.count('describeTopic') > 0)
    nowMs = 200
    const late = producer.send('t', { value: 'late' })
    const isRetried = broker.count('describeTopic')
    nowMs = 400
    await expect(early).rejects.toMatchObject({ code: 'TIMEOUT' })
    await until(() => broker.count('describeTopic') > isRetried)
    speak()
    broker.disconnect()
    expect((await late).offset).toBe(0)
  })

  it('flushes records that are waiting for topic metadata', async () => {
    broker.log.create('t')
    const speak = silence('describeTopic')
    const producer = client.producer({ lingerMs: 60_000 })
    const ticket = producer.enqueue('t', { value: 'v' })
    let isFlushed = false
    const flushed = Promise.all([producer.flush(), producer.flush()]).then(() => {
      isFlushed = true
    })
    await until(() => broker.count('describeTopic') > 0)
    expect(isFlushed).toBe(false)
    speak()
    broker.disconnect()
    await flushed
    expect(stored('t')).toEqual(['v'])
    await ticket.acked
  })

  it('writes records as they were at send time, even if they had to wait', async () => {
    broker.log.create('t')
    broker.log.create('bytes')
    const producer = client.producer({ maxInflightBytes: 300, lingerMs: 0 })
    const state = { n: 0 }
    const sent: Promise<unknown>[] = []
    for (; state.n < 12; state.n++) sent.push(producer.send('t', { value: state }))
    await Promise.all(sent)
    expect(stored('t')).toEqual(Array.from({ length: 12 }, (_, n) => `{"n":${n}}`))
    const bytes = Buffer.alloc(8)
    const tickets = ['A', 'B', 'C'].map(letter => {
      bytes.fill(letter)
      return client.producer().enqueue('bytes', { value: bytes, headers: { h: bytes } })
    })
    await Promise.all(tickets.map(({ acked }) => acked))
    expect(stored('bytes').sort()).toEqual(['AAAAAAAA', 'BBBBBBBB', 'CCCCCCCC'])
  })

  it('does not modify a pre-encoded batch, even a Buffer', async () => {
    broker.log.create('t')
    const batch = Buffer.from(encodeBatch([{ value: 'v' }], { now: 0 }))
    const before = Buffer.from(batch)
    await client.producer().sendEncoded('t', 0, batch)
    expect(batch.equals(before)).toBe(true)
  })

  it('closes within the timeout of the latest close call', async () => {
    broker.log.create('t')
    silence('produce')
    const producer = client.producer()
    const sent = producer.send('t', { value: 'v' })
    sent.catch(() => {})
    const closed = producer.close()
    await until(() => broker.count('produce') > 0)
    await client.close({ timeoutMs: 20 })
    await closed
    await expect(sent).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  })
})

describe('a call', () => {
  it('respects its timeout even if the broker requests a longer backoff', async () => {
    const busy = new LogloomError('THROTTLED', 'busy', { retryAfterMs: 60_000 })
    broker.plan = op => (op === 'listTopics' ? busy : 'serve')
    await expect(client.admin().listTopics({ timeoutMs: 50 })).rejects.toMatchObject({
      code: 'THROTTLED',
    })
  })

  it('that shifts offsets is not resent after a lost response, unlike a preview or an absolute reset', async () => {
    const failureOf = (options: ResetOffsetsOptions): Promise<unknown> => {
      const faults: Fault[] = ['dropAfter', new LogloomError('GROUP_NOT_EMPTY', 'it was resent')]
      broker.plan = () => faults.shift() ?? 'serve'
      return client
        .admin()
        .resetOffsets('g', options)
        .catch((error: LogloomError) => error.code)
    }
    expect(await failureOf({ to: { shift: -5 } })).toBe('OUTCOME_UNKNOWN')
    expect(await failureOf({ to: { shift: -5 }, dryRun: true })).toBe('GROUP_NOT_EMPTY')
    expect(await failureOf({ to: 5 })).toBe('GROUP_NOT_EMPTY')
  })

  it('that is aborted before it is sent is never sent', async () => {
    const { port } = broker
    await broker.stop()
    await until(() => client.currentStatus.type !== 'open')
    const abort = new AbortController()
    const made = client.admin().createTopic('aborted', { signal: abort.signal })
    abort.abort(new Error('enough'))
    await expect(made).rejects.toThrow('enough')
    await broker.listen(port)
    await client.admin().createTopic('next')
    expect([...broker.log.topics.keys()]).toEqual(['next'])
  })

  it('can have an infinite timeout', async () => {
    const forever = Number.POSITIVE_INFINITY
    const slow = await connect(broker.url, {
      connectTimeoutMs: forever,
      requestTimeoutMs: forever,
      deliveryTimeoutMs: forever,
      brokerTimeoutMs: forever,
      keepAliveMs: forever,
    })
    expect(
      await slow
        .admin()
        .listTopics()
        .catch(({ code }) => code),
    ).toBe('UNKNOWN_OP')
    await slow.close()
  })
})

describe("the client's status iterator", () => {
  it('can be ended while it waits', async () => {
    const states = client.status()
    await states.next()
    const next = states.next()
    await states.return?.()
    expect((await next).done).toBe(true)
  })
})
