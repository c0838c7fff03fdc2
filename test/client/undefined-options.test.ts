// Options are often filled from values that may be undefined, such as `process.env.TOKEN`. They then have their default,
// and compile with `exactOptionalPropertyTypes`. Selectors and conditions do not, because undefined would widen them.

import { expect, expectTypeOf, it, onTestFinished } from 'vitest'
import { settingsTable } from '../../broker/applications/settings.ts'
import { type StartBrokerOptions, startBroker } from '../../broker/index.ts'
import { connectOptions } from '../../client/connection/open-connection.ts'
import { consumerOptions } from '../../client/consumer/consumer-options.ts'
import type * as sdk from '../../client/index.ts'
import { connect } from '../../client/index.ts'
import { addOptions, workOptions } from '../../client/jobs/job-options.ts'
import { producerOptions } from '../../client/producer/producer-options.ts'
import { queueOptions } from '../../client/queue/queue-options.ts'

/** The optional properties that do not accept undefined. */
type Exact<T> = {
  [K in keyof T]-?: object extends Pick<T, K>
    ? Record<K, undefined> extends Pick<T, K>
      ? never
      : K
    : never
}[keyof T]

const allUndefined = <K extends string>(names: Readonly<Record<K, unknown>>) =>
  Object.fromEntries(Object.keys(names).map(name => [name, undefined])) as Record<K, undefined>

it('options accept undefined, except for selectors and conditions', () => {
  expectTypeOf<Exact<sdk.ClientOptions>>().toBeNever()
  expectTypeOf<Exact<sdk.AdminOptions>>().toBeNever()
  expectTypeOf<Exact<sdk.TopicSettings>>().toBeNever()
  expectTypeOf<Exact<sdk.NewToken>>().toBeNever()
  expectTypeOf<Exact<sdk.ProducerOptions>>().toBeNever()
  expectTypeOf<Exact<sdk.RunOptions>>().toBeNever()
  expectTypeOf<Exact<sdk.QueueRunOptions>>().toBeNever()
  expectTypeOf<Exact<sdk.AddJobOptions>>().toBeNever()
  expectTypeOf<Exact<sdk.WorkOptions>>().toBeNever()
  expectTypeOf<Exact<sdk.TransactionOptions>>().toBeNever()
  expectTypeOf<Exact<sdk.LeaseOptions>>().toBeNever()
  expectTypeOf<Exact<sdk.CreateStreamOptions>>().toBeNever()
  expectTypeOf<Exact<sdk.CloudEventOptions>>().toBeNever()
  expectTypeOf<Exact<sdk.SqlOptions>>().toBeNever()
  expectTypeOf<Extract<Exact<StartBrokerOptions>, keyof typeof settingsTable>>().toBeNever()
  expectTypeOf<Exact<sdk.ReadFilter>>().toEqualTypeOf<'key' | 'keyPrefix' | 'headers'>()
  expectTypeOf<Exact<sdk.NewScopedToken>>().toEqualTypeOf<'subject'>()
  expectTypeOf<Exact<sdk.SendOptions>>().toEqualTypeOf<'expect'>()
})

it('options that are undefined have their defaults', async () => {
  const broker = await startBroker({ ...allUndefined(settingsTable), loglet: 'memory', port: 0 })
  onTestFinished(() => broker.close())
  expect(broker.data).toBe('memory')
  const client = await connect(broker.url, allUndefined(connectOptions.names))
  onTestFinished(() => client.close({ timeoutMs: undefined }))
  const none = undefined
  const call = { signal: none, timeoutMs: none }
  await client
    .admin()
    .createTopic('t', { ...call, partitions: none, config: none, ifNotExists: none })
  const record = { value: 'v', key: none, headers: none, timestamp: none }
  await client.producer(allUndefined(producerOptions.names)).send('t', record, { partition: none })
  const values: unknown[] = []
  const read = {
    from: 'beginning',
    until: 'end',
    limit: none,
    maxBytes: none,
    signal: none,
  } as const
  for await (const { value } of client.read('t', read)) values.push(value)
  const source = { topics: 't', autoOffsetReset: 'earliest', as: 'text', keyAs: 'text' } as const
  const run = { concurrency: none, retry: none }
  const consumer = client.consumer({
    ...allUndefined(consumerOptions.names),
    ...source,
    groupId: 'g',
  } as never)
  const queue = client.queue({
    ...allUndefined(queueOptions.names),
    ...source,
    group: 'q',
  } as never)
  values.push(
    await new Promise(
      (resolve, reject) => void consumer.run(({ value }) => resolve(value), run).catch(reject),
    ),
  )
  values.push(
    await new Promise(
      (resolve, reject) => void queue.run(({ value }) => resolve(value), run).catch(reject),
    ),
  )
  expect(values).toEqual(['v', 'v', 'v'])
  const jobs = client.jobs('jobs')
  await jobs.add({}, { ...allUndefined(addOptions.names), id: 'a' })
  const working = jobs.work(() => 'done', allUndefined(workOptions.names))
  expect(await Promise.race([working, jobs.result('a', { signal: none })])).toBe('done')
})
