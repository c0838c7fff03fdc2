// Handles that are created for one request and never closed take no lasting memory, in the client or the broker.
//
// Areas: client/jobs, client/table, client/stream

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it, onTestFinished, vi } from 'vitest'
import { type Client, connectWriter, type Producer } from '../../../client/index.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client: newClient } = useMemoryBroker()
const requests = 300
/** The registry keeps 32 producers. */
const retainedMax = 40

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

/** Serves the requests, and waits until few of their handles are left. */
async function expectCollected<T extends object>(
  create: (index: number) => T,
  use: (handle: T) => unknown,
  concurrency = 1,
): Promise<void> {
  const handles: WeakRef<T>[] = []
  const serve = async (): Promise<void> => {
    const handle = create(handles.length)
    handles.push(new WeakRef(handle))
    await use(handle)
  }
  while (handles.length < requests) await Promise.all(Array.from({ length: concurrency }, serve))
  await until(() => {
    collect()
    return handles.filter(handle => handle.deref() !== undefined).length <= retainedMax
  })
}

const send = (producer: Producer) => producer.send('t', { value: 'v' })
const sendAtomic = (producer: Producer) =>
  producer.sendBatch([{ topic: 't', value: 'v' }], { atomic: true })
const sendAndClose = (producer: Producer) => send(producer).then(() => producer.close())

function releaseIdleProducers(client: Client): void {
  for (let i = 0; i < 2 * retainedMax; i++) client.producer()
}

function storedRecords(): number | undefined {
  return broker()
    .broker.topicByName('t')
    ?.partitions.reduce((sum, { next }) => sum + next, 0)
}

it.each([
  ['send', send],
  ['an atomic batch', sendAtomic],
  ['send and close', sendAndClose],
])('releases producers after %s, and reuses their IDs', async (_, use) => {
  const client = await newClient()
  const propose = vi.spyOn(broker().broker, 'propose')
  await expectCollected(() => client.producer(), use)
  expect(storedRecords()).toBe(requests)
  const ids = propose.mock.calls.filter(([{ type }]) => type === 'initProducer')
  expect(ids.length).toBeLessThanOrEqual(retainedMax)
})

it('releases the producers of a burst, those with a transactional ID, and those of a write client', async () => {
  const client = await newClient()
  const writer = await connectWriter(broker().url)
  onTestFinished(() => writer.close())
  await expectCollected(() => client.producer(), send, requests)
  await expectCollected(i => client.producer({ transactionalId: `id-${i}` }), sendAtomic, 10)
  await expectCollected(() => writer.producer(), send, 10)
  expect(storedRecords()).toBe(3 * requests)
})

it('keeps no handle of jobs, tables or streams', async () => {
  const client = await newClient()
  await client.admin().createTable('rows')
  await client.stream('s').create()
  await expectCollected(
    () => client.jobs('mail'),
    jobs => jobs.add('v'),
    10,
  )
  await expectCollected(
    () => client.table('rows'),
    table => table.put('k', 'v'),
    10,
  )
  await expectCollected(
    () => client.stream('s'),
    stream => stream.append('v'),
    10,
  )
})

it.each([{}, { transactionalId: 'kept' }])(
  'writes each record once with a kept producer that was released, with %o',
  async options => {
    const client = await newClient()
    const kept = client.producer(options)
    for (let i = 0; i < 3; i++) {
      await send(kept)
      await sendAtomic(kept)
      releaseIdleProducers(client)
      await send(client.producer())
    }
    expect(storedRecords()).toBe(9)
  },
)

it('flushes all producers when the client closes, and closes the released ones', async () => {
  const client = await newClient()
  const [reused, unused] = [client.producer({ lingerMs: 50_000 }), client.producer()]
  releaseIdleProducers(client)
  const others = Array.from({ length: 100 }, () => client.producer({ lingerMs: 50_000 }))
  const acks = [reused, ...others].map(send)
  releaseIdleProducers(client)
  await client.close()
  expect(await Promise.all(acks)).toHaveLength(101)
  await expect(send(unused)).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' })
})
