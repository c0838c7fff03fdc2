// A failed automatic commit, and a `deadLetter` function that stores nothing, reach the application.

import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../../client/index.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { collectWarnings } from '../warnings.ts'

const { broker, client } = useMemoryBroker()
const options = { groupId: 'g', topics: 't', autoOffsetReset: 'earliest' } as const
/** A commit fails after the longer of the two. */
const timeouts = { deliveryTimeoutMs: 200, requestTimeoutMs: 5000 }

/** A consumer whose broker becomes unreachable while it handles the only record. */
async function cutOff(more: object) {
  await (await client()).producer().send('t', { value: 'v' })
  const proxy = await TcpProxy.start(broker().port)
  const one = await connect(`ws://127.0.0.1:${proxy.port}`, timeouts)
  onTestFinished(() => one.close({ timeoutMs: 0 }))
  const consumer = one.consumer({ ...options, ...more })
  void consumer.run(() => proxy.close())
  await until(() => consumer.position('t', 0) === 1)
  return consumer
}

it('onError gets a periodic commit that has failed', async () => {
  collectWarnings()
  const { promise, resolve } = Promise.withResolvers<unknown>()
  await cutOff({ autoCommitIntervalMs: 20, onError: (_: unknown, info: unknown) => resolve(info) })
  expect(await promise).toMatchObject({
    topic: 't',
    partition: 0,
    offset: 1,
    outcome: 'uncommitted',
  })
})

it('a close that cannot commit causes a warning', async () => {
  const warnings = collectWarnings()
  const consumer = await cutOff({})
  await consumer.close({ timeoutMs: 1000 })
  expect(warnings).toContainEqual(expect.stringContaining('cannot commit t[0] 1'))
})

it('a deadLetter function that returns the name of a topic stops the consumer', async () => {
  collectWarnings()
  const one = await client()
  await one.producer().send('t', { value: 'v' })
  const running = one
    .consumer(options)
    .run(() => Promise.reject(new Error('down')), { deadLetter: ({ topic }) => `${topic}.dlq` })
  await expect(running).rejects.toMatchObject({ details: { field: 'deadLetter' } })
  expect((await one.admin().fetchOffsets('g')).offsets).toMatchObject([{ offset: 0 }])
})
