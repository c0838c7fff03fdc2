// An application's Jest tests, which package.long.test.ts runs against the installed package.

const { startBroker } = require('logloom')
const sdk = require('logloom-client')

const given = JSON.parse(process.env.GIVEN)
const clone = require('node:vm').runInThisContext('structuredClone')
let broker
let client

jest.setTimeout(60_000)

describe('the SDK', () => {
  beforeAll(async () => {
    broker = await startBroker({ loglet: 'memory', port: 0 })
    client = await sdk.connect(broker.url)
  })

  afterAll(async () => {
    await client.close()
    await broker.close()
  })

  test('has all exports', () => {
    expect(new Set(Object.keys(sdk))).toEqual(new Set(given.sdk))
    expect(new Set(Object.keys(require('logloom-client/react')))).toEqual(new Set(given.hooks))
  })

  test('writes a compressed batch, and reads it after Kafka batches', async () => {
    const other = await sdk.connect(given.url)
    const value = 'x'.repeat(3000)
    await other
      .producer({ compressionType: 'gzip' })
      .send(given.topic, { value: Buffer.from(value) })
    const values = []
    for await (const record of other.read(given.topic, { from: 'beginning', until: 'end' }))
      values.push(record.value)
    await other.close()
    expect(values).toEqual(['value 0', 'value 0', 'value 0', value])
  })

  test('works a job', async () => {
    const jobs = client.jobs('sums')
    const stop = new AbortController()
    const working = jobs.work(({ value }) => ({ sum: value.a + 1 }), { signal: stop.signal })
    await jobs.add({ a: 1 }, { id: 'one' })
    expect(await jobs.result('one')).toEqual({ sum: 2 })
    stop.abort()
    await working
  })

  test('accepts a date that Node has created outside the sandbox', async () => {
    const time = require('node:fs').statSync(__filename).mtime
    await client.producer().send('events', sdk.ce('created', '/files', 1, { time }))
    const offsets = []
    for await (const { offset } of client.read('events', { from: time, until: 'end' }))
      offsets.push(offset)
    expect(offsets).toEqual([0])
  })

  test('consumes a backlog under fake timers', async () => {
    // The clone belongs to another realm.
    await client.admin().createTopic('t', clone({ config: { 'retention.ms': '600000' } }))
    await client
      .producer()
      .sendBatch(Array.from({ length: 50 }, (_, value) => ({ topic: 't', value })))
    const consumer = client.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'earliest' })
    let handled = 0
    await consumer.run(() => {
      if (handled === 0) jest.useFakeTimers()
      jest.advanceTimersByTime(10)
      if (++handled < 50) return
      jest.useRealTimers()
      void consumer.close()
    })
    expect(handled).toBe(50)
  })
})
