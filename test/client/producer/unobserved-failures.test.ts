// Each record that `enqueue` loses has a receiver: its ticket, `onRejected`, or else `flush` or `close`.

import { describe, expect, it } from 'vitest'
import { connect, connectWriter, type Producer, type Ticket } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { collectWarnings } from '../warnings.ts'

const { broker, client } = useMemoryBroker()

const failures: Readonly<Record<string, (producer: Producer) => Ticket>> = {
  INVALID_REQUEST: producer => producer.enqueue('t', { key: 1 as never, value: 'v' }),
  MESSAGE_TOO_LARGE: producer => producer.enqueue('t', { value: 'x'.repeat(2e6) }),
  OFFSET_CONFLICT: producer =>
    producer.enqueue('t', { value: 'v' }, { partition: 0, expect: { offset: 9 } }),
  UNKNOWN_PARTITION: producer =>
    producer.enqueue('t', { value: 'v' }, { partition: 7, idempotencyKey: 'k' }),
}

describe.each(Object.entries(failures))('a record that fails with %s', (code, fail) => {
  const rejection = {
    code: 'RECORDS_REJECTED',
    details: { count: 1, codes: { [code]: 1 } },
    cause: { code },
  }

  it.each(['flush', 'close'] as const)('rejects one call of %s', async method => {
    const producer = (await client()).producer()
    const written = producer.enqueue('t', { value: 'v' })
    fail(producer)
    await expect(producer[method]()).rejects.toMatchObject(rejection)
    await producer[method]()
    expect(await written.acked).toMatchObject({ offset: 0 })
  })

  it.each([connect, connectWriter])(
    "rejects the client's close, which still closes",
    async open => {
      const one = await open(broker().url)
      fail(one.producer())
      await expect(one.close()).rejects.toMatchObject(rejection)
      expect(one.currentStatus.type).toBe('closed')
      await one.close()
    },
  )

  it('is not reported again if its ticket or onRejected has seen it', async () => {
    const one = await client()
    const codes: string[] = []
    const [plain, listening] = [
      one.producer(),
      one.producer({ onRejected: error => codes.push(error.code) }),
    ]
    const late = fail(plain)
    await expect(fail(plain).acked).rejects.toMatchObject({ code })
    await expect(late.acked).rejects.toMatchObject({ code })
    fail(listening)
    await Promise.all([plain.flush(), listening.flush()])
    expect(codes).toEqual([code])
  })

  it('is reported if onRejected throws', async () => {
    const producer = (await client()).producer({
      onRejected: error => {
        throw error
      },
    })
    fail(producer)
    await expect(producer.flush()).rejects.toMatchObject(rejection)
  })
})

it('counts the records of a batch that nobody has observed, also at the timeout of close', async () => {
  const one = await connect(`127.0.0.1:${await freePort()}`, { lazy: true })
  const producer = one.producer()
  const [observed] = Array.from({ length: 3 }, () =>
    producer.enqueue('t', { value: 'v' }, { partition: 0 }),
  )
  const acked = observed?.acked
  await expect(one.close({ timeoutMs: 0 })).rejects.toMatchObject({ details: { count: 2 } })
  await expect(acked).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' })
})

it('reports the failures of producers that the client has released', async () => {
  const one = await client()
  for (let i = 0; i < 100; i++) failures['INVALID_REQUEST']?.(one.producer())
  await expect(one.close()).rejects.toMatchObject({ details: { count: 100 } })
})

describe.each(Object.entries(failures))("a handler's enqueue that fails with %s", (code, fail) => {
  const input = { topics: 'input', autoOffsetReset: 'earliest' } as const

  async function prepare() {
    collectWarnings()
    const one = await client()
    for (const value of ['lost', 'later']) await one.producer().send('input', { value })
    return { one, producer: one.producer() }
  }

  it('stops a consumer before that record', async () => {
    const { one, producer } = await prepare()
    const running = one
      .consumer({ groupId: 'g', ...input })
      .run(({ offset }) => offset === 0 && void fail(producer))
    await expect(running).rejects.toMatchObject({ code })
    expect((await one.admin().fetchOffsets('g')).offsets).toMatchObject([{ offset: 0 }])
  })

  it("fails a queue's attempt", async () => {
    const { one, producer } = await prepare()
    const { promise, resolve } = Promise.withResolvers<unknown>()
    const queue = one.queue({
      group: 'g',
      ...input,
      deliveryCountLimit: 1,
      onError: (...all) => resolve(all),
    })
    void queue.run(({ offset }) => offset === 0 && void fail(producer))
    expect(await promise).toMatchObject([{ code }, { offset: 0, outcome: 'deadLetter' }])
  })

  it.each(['ticket', 'flush'])(
    'does not fail the record if the handler sees it by its %s',
    async way => {
      const { one, producer } = await prepare()
      const consumer = one.consumer({ groupId: 'g', ...input })
      await consumer.run(async ({ offset }) => {
        const ticket = fail(producer)
        await (way === 'ticket' ? ticket.acked : producer.flush()).catch(() => {})
        if (offset === 1) void consumer.close()
      })
      await consumer.whenClosed()
      expect((await one.admin().fetchOffsets('g')).offsets).toMatchObject([{ offset: 2 }])
    },
  )
})
