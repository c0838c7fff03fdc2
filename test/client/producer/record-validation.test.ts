// Mistakes in untyped JavaScript: bare data instead of records, misspelled options, and values that JSON would lose.

import { describe, expect, it } from 'vitest'
import { type Client, ce, type OutgoingRecord, topic as typed } from '../../../client/index.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client } = useMemoryBroker()

const loose = (record: unknown): OutgoingRecord<never> => record as OutgoingRecord<never>

async function stored(one: Client, topic = 't') {
  const found = []
  for await (const { key, value } of one.read(topic, { from: 'beginning', until: 'end' }))
    found.push([key, value])
  return found
}

describe('a record', () => {
  it.each([
    [
      'data',
      { customer: 'Ana', total: 42 },
      /customer, total/,
      /\{ value: \{ customer, total \} \}/,
    ],
    ['data with a position field', { topic: 'sports' }, /topic/, /value/],
    ['a misspelt value', { key: 'a', Value: 'x' }, /Value/, /write value instead of Value/],
    ['a value that is undefined', { key: 'a', value: undefined }, /undefined/, /value: null/],
    ['text', 'hello', /String/, /\{ value: … \}/],
    ['a list', [1, 2], /0, 1|Array/, /value/],
    ['a Map', new Map(), /Map/, /\{ value: … \}/],
    ['a promise', Promise.resolve({ value: 1 }), /Promise/, /await/],
    ['nothing', undefined, /Undefined/, /await/],
    ['null', null, /null/, /tombstone/],
  ])('that is %s is rejected, and nothing is stored', async (_what, record, message, hint) => {
    const one = await client()
    await one.admin().createTopic('t')
    const producer = one.producer()
    const rejection = { code: 'INVALID_REQUEST', message: expect.stringMatching(message) as string }
    const hinted = { ...rejection, hint: expect.stringMatching(hint) as string }
    await expect(producer.send('t', loose(record))).rejects.toMatchObject(hinted)
    await expect(producer.enqueue('t', loose(record)).acked).rejects.toMatchObject(rejection)
    await expect(one.transaction(tx => tx.send('t', loose(record)))).rejects.toMatchObject(
      rejection,
    )
    expect(await stored(one)).toEqual([])
  })

  it('in a batch, atomic or not, is validated like a single record', async () => {
    const one = await client()
    await one.admin().createTopic('t')
    const producer = one.producer()
    for (const atomic of [false, true]) {
      const entries = [{ topic: 't', customer: 'Ana' }]
      await expect(producer.sendBatch(entries as never, { atomic })).rejects.toMatchObject({
        code: 'INVALID_REQUEST',
        message: expect.stringContaining('customer') as string,
      })
    }
    expect(await stored(one)).toEqual([])
  })

  it('that was read can be forwarded unchanged by every send method', async () => {
    const one = await client()
    await one.admin().createTopic({ topic: 't', partitions: 3 })
    const producer = one.producer()
    await producer.send('t', { key: 'a', value: 'x', headers: { h: '1' } })
    await producer.send('t', { key: 'a', value: null })
    for await (const record of one.read('t', { from: 'beginning', until: 'end' })) {
      await producer.send('u', record)
      await producer.sendBatch([Object.assign({}, record, { topic: 'u', partition: 0 })])
    }
    const consumer = one.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'earliest' })
    let left = 2
    for await (const record of consumer) {
      await producer.send('u', record)
      // The destination has one partition, but the record may come from a different one.
      await one.transaction(tx => tx.send('u', record))
      if (--left === 0) break
    }
    const once = [
      ['a', 'x'],
      ['a', 'x'],
      ['a', null],
      ['a', null],
    ]
    expect(await stored(one, 'u')).toEqual([...once, ...once])
  })

  it.each([
    ['a number as key', { key: 42, value: 1 }, /key: .* got 42/, /'42'/],
    [
      'headers as a Map',
      { value: 1, headers: new Map([['a', 'b']]) },
      /headers/,
      /\[\.\.\.headers\]/,
    ],
    ['headers as objects', { value: 1, headers: [{ name: 'a' }] }, /headers/, /headers/],
    ['headers as text', { value: 1, headers: 'a' }, /headers/, /headers/],
    ['a number in a header', { value: 1, headers: { a: 1 } }, /header a/, /String/],
    ['a Date as timestamp', { value: 1, timestamp: new Date() }, /timestamp/, /getTime/],
  ])('with %s is rejected with a hint', async (_what, record, message, hint) => {
    const producer = (await client()).producer()
    await expect(producer.send('t', loose(record))).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
      message: expect.stringMatching(message) as string,
      hint: expect.stringMatching(hint) as string,
    })
  })

  it.each([undefined, null, 7, {}])('for the topic %s is rejected', async given => {
    const topic = given as never as string
    const one = await client()
    const producer = one.producer()
    const sent = producer.send(topic, { value: 1 })
    await expect(sent).rejects.toMatchObject({ code: 'INVALID_TOPIC_NAME' })
    await expect(producer.enqueue(topic, { value: 1 }).acked).rejects.toMatchObject({
      code: 'INVALID_TOPIC_NAME',
    })
    expect(() => typed(topic)).toThrow(/a topic must be a name/)
  })
})

describe('a value', () => {
  const bytes = Uint8Array.from([0, 1, 2, 250])
  const shared = new SharedArrayBuffer(4)
  new Uint8Array(shared).set(bytes)

  it.each([
    ['ArrayBuffer', bytes.buffer],
    ['SharedArrayBuffer', shared],
    ['DataView of a part', new DataView(Uint8Array.from([9, ...bytes, 9]).buffer, 1, 4)],
    ['Uint16Array', new Uint16Array(bytes.buffer)],
    ['Buffer', Buffer.from(bytes)],
  ])(
    'that is bytes in a %s is stored as bytes, and so are key and headers',
    async (_kind, value) => {
      const one = await client()
      const record = { key: value, value, headers: { h: value } }
      await one.producer().send('t', loose(record))
      await one.transaction(tx => tx.send('t', loose(record)))
      const event = ce('made', '/shop', value)
      await one.producer().send('t', event)
      const values = []
      for await (const each of one.read('t', { from: 'beginning', until: 'end', as: 'bytes' })) {
        values.push(each.value)
        if (each.key !== null) expect([each.key, each.headers[0]?.[1]]).toEqual([bytes, bytes])
      }
      expect(values).toEqual([bytes, bytes, bytes])
    },
  )

  class Secret {
    readonly #hidden = 1
    get hidden(): number {
      return this.#hidden
    }
  }
  const circle: { self?: unknown } = {}
  circle.self = circle

  it.each([
    ['Map', new Map([['a', 1]])],
    ['Set', new Set([1])],
    ['Blob', new Blob(['x'])],
    ['function', () => 1],
    ['symbol', Symbol('x')],
    ['BigInt', 1n],
    ['circle', circle],
    ['NaN', Number.NaN],
    ['Infinity', Number.POSITIVE_INFINITY],
    ['RegExp', /x/],
    ['Error', Object.assign(new Error('x'), { code: 'E' })],
    ['Promise', Promise.resolve(1)],
    ['object with private fields', new Secret()],
    ['invalid Date', new Date(Number.NaN)],
  ])(
    'that contains a %s is rejected at any depth, for typed and untyped topics',
    async (_kind, value) => {
      const one = await client()
      await one.admin().createTopic('t')
      const producer = one.producer()
      const rejection = {
        code: 'INVALID_REQUEST',
        message: expect.stringContaining('value') as string,
      }
      const inside = { order: { items: [{ id: 1 }, { id: value }] } }
      for (const each of [value, inside]) {
        await expect(producer.send('t', loose({ value: each }))).rejects.toMatchObject(rejection)
        await expect(producer.send(typed('t'), { value: each })).rejects.toMatchObject(rejection)
        expect(() => ce('made', '/shop', each)).toThrow()
      }
      expect(await stored(one)).toEqual([])
    },
  )

  it('is rejected with the path of the invalid part', async () => {
    const producer = (await client()).producer()
    const value = { order: { items: [{ id: 1 }, { tags: new Set(['a']) }] } }
    await expect(producer.send('t', { value })).rejects.toMatchObject({
      message: expect.stringContaining('value.order.items[1].tags: a Set') as string,
      hint: expect.stringContaining('[...set]') as string,
    })
  })

  it('follows the JSON rules where they lose nothing', async () => {
    const one = await client()
    const at = new Date(0)
    const value = {
      at,
      gone: undefined,
      list: [undefined, null],
      url: new URL('http://a/b'),
      plain: Object.assign(Object.create(null) as object, { a: 1 }),
      own: { toJSON: () => 'own' },
      buffer: Buffer.from('x'),
      fields: new (class Point {
        x = 1
      })(),
    }
    await one.producer().send('t', { value })
    const [[, text] = []] = await stored(one)
    expect(text).toBe(JSON.stringify(value))
  })
})

describe('an unknown option', () => {
  it('fails the call, with a suggestion', async () => {
    const one = await client()
    const calls: readonly [() => unknown, RegExp][] = [
      [() => one.producer({ compression: 'gzip' } as never), /compression: use compressionType$/],
      [
        () => one.consumer({ groupId: 'g', topics: 't', fromBegining: true } as never),
        /use autoOffsetReset: 'earliest'$/,
      ],
      [() => one.producer().send('t', { value: 1 }, { singal: undefined } as never), /use signal$/],
      [() => one.admin().listTopics({ timeout: 5 } as never), /timeout: use timeoutMs$/],
      [() => one.admin().createTopic('t', { configEntries: [] } as never), /use config$/],
      [() => one.producer().send('t', { value: 1, Key: 'a' } as never), /no field Key: use key$/],
      [() => one.producer().send('t', { value: 1, Key: 'a', offset: 0 } as never), /use key$/],
      [() => one.producer().send('t', { value: 1, user: 'a' } as never), /no field user/],
      [() => one.producer().send('t', { value: 1, partition: 1 } as never), /\{ partition \}\)$/],
    ]
    for (const [call, message] of calls) await expect(async () => call()).rejects.toThrow(message)
    expect(await one.admin().listTopics()).toEqual([])
  })

  it.each(['delayMs', 'delay', 'delay_seconds', 'at', 'runAt', 'deliverAfter', 'scheduledFor'])(
    'fails every kind of write if it is %s',
    async name => {
      const one = await client()
      const producer = one.producer({ onRejected: () => {} })
      const extra = { [name]: 5 } as object
      const record = { value: 1, ...extra }
      const writes = [
        () => producer.send('t', { value: 1 }, extra),
        () => producer.send('t', record),
        async () => producer.enqueue('t', { value: 1 }, extra),
        () => producer.enqueue('t', record).acked,
        () => producer.sendBatch([{ topic: 't', value: 1 }], extra),
        () => producer.sendBatch([{ topic: 't', ...record }]),
        () => producer.sendBatch([{ topic: 't', ...record }], { atomic: true }),
        () => one.transaction(tx => tx.send('t', { value: 1 }, extra)),
        () => one.transaction(tx => tx.send('t', record)),
      ]
      for (const write of writes)
        await expect(write()).rejects.toThrow('client.jobs(topic).add(value, { delayMs })')
      expect(await one.admin().listTopics()).toEqual([])
    },
  )

  it.each([
    [{ keys: ['a'] }, 'use key, keyPrefix or headers'],
    [{ count: 5 }, 'use limit'],
    [{ groupId: 'g' }, 'client.consumer'],
    [{ fromBeginning: true }, "from: 'beginning'"],
    [{ last: 5 }, 'from: { last: N }'],
    [{ form: 'beginning' }, 'use from'],
    [{ partitions: [0] }, 'use partition'],
  ])('fails a read that would return other records: %j', async (options, remedy) => {
    const one = await client()
    expect(() => one.read('t', options as never)).toThrow(remedy)
  })

  it('fails the call if it is a misspelling of a required option', async () => {
    const one = await client()
    expect(() => one.consumer({ groupID: 'x', topics: 't' } as never)).toThrow(/groupID.*groupId/)
    expect(() => one.queue({ groupId: 'x', topics: 't' } as never)).toThrow(/groupId.*group/)
    expect(() => one.consumer(undefined as never)).toThrow(/options must be an object/)
  })

  it('fails the call if ignoring it would be dangerous', async () => {
    const admin = (await client()).admin()
    // These would create a key that never expires, and reset all of a group's topics.
    await expect(admin.createToken({ principal: 'User:a', ttl: 5 } as never)).rejects.toThrow(
      /ttlMs/,
    )
    await expect(admin.resetOffsets('g', { to: 'end', topic: 't' } as never)).rejects.toThrow(
      /topics/,
    )
    await expect(admin.createTopic({ name: 't' } as never)).rejects.toThrow(/name: use topic/)
    await expect(admin.createTopics('abc' as never)).rejects.toThrow(/an array/)
  })

  it.each([
    ['autoOffsetReset', 'start', /"earliest" or .* or "error", not "start"/],
    ['as', 'JSON', /"json"/],
    ['assignor', 'roundRobin', /"roundrobin"/],
    ['autoCommit', 'false', /true or false, not "false"/],
    ['onInvalid', 'ignore', /"skip"/],
  ])('is not the only mistake: %s rejects an invalid value: %s', async (name, value, message) => {
    const one = await client()
    const options = { groupId: 'g', topics: 't', [name]: value }
    expect(() => one.consumer(options as never)).toThrow(message)
  })

  it('is also detected in the retry options', async () => {
    const one = await client()
    const consumer = one.consumer({ groupId: 'g', topics: 't' })
    const running = consumer.run(() => {}, { retry: { retries: 3 } } as never)
    await expect(running).rejects.toThrow('retry has no option retries: use maxRetries')
    const again = one.consumer({ groupId: 'g', topics: 't' })
    await expect(again.run({ eachMessage: () => {} } as never)).rejects.toThrow(
      /expects a function/,
    )
  })
})
