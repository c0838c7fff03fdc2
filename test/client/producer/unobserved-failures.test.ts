// Each record that `enqueue` loses has a receiver: its ticket, `onRejected`, or else `flush` or `close`.

import { describe, expect, it } from 'vitest'
import { freePort } from '../../../bench/free-port.ts'
import { connect, connectWriter, type Producer, type Ticket } from '../../../client/index.ts'
import { useMemoryBroker } from '../memory-broker.ts'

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
