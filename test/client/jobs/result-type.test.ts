// The result type of a queue. `tsc` checks the types.
//
// Areas: broker/applications/jobs

import { expect, expectTypeOf, it } from 'vitest'
import type { Job, JobHandler, Jobs, Transaction } from '../../../client/index.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client: connect } = useMemoryBroker()

it('types the result of a handler, a transaction, result and get', async () => {
  const client = await connect()
  const jobs = client.jobs<string, string, number>('lengths')
  void jobs.work(async job => {
    if (job.id === 'returned') return job.value.length
    await client.transaction(tx => {
      // @ts-expect-error The result is a number.
      expectTypeOf(() => tx.ack(job, { result: 'five' })).toBeFunction()
      tx.ack(job, { result: 5 })
    })
    return undefined
  })
  await jobs.add('atlas', { id: 'returned' })
  await client.transaction(tx => tx.add(jobs, 'atlas', { id: 'acknowledged' }))
  const results = [await jobs.result('returned'), await jobs.result('acknowledged')]
  expectTypeOf(results).toEqualTypeOf<number[]>()
  expect(results).toEqual([5, 5])
  expectTypeOf((await jobs.get('returned'))?.result).toEqualTypeOf<number | undefined>()
  // @ts-expect-error The expected type must not override the queue's.
  const wrong: string = await jobs.result('returned')
  expect(wrong).toBe(5)

  type Handler = Parameters<typeof jobs.work>[0]
  expectTypeOf<() => string>().not.toExtend<Handler>()
  expectTypeOf<() => Promise<string>>().not.toExtend<Handler>()
  expectTypeOf<() => ReturnType<Job<string>['reject']>>().toExtend<Handler>()
  expectTypeOf<() => ReturnType<typeof client.transaction>>().toExtend<Handler>()
})

it('accepts any result without a result type', async () => {
  const jobs = (await connect()).jobs<string, number>('untyped')
  expectTypeOf(jobs.add.bind(jobs)).parameter(0).toEqualTypeOf<number>()
  expectTypeOf(() => jobs.result('a')).returns.resolves.toBeUnknown()
  expectTypeOf(() => jobs.result<Date>('a')).returns.resolves.toEqualTypeOf<Date>()
  expectTypeOf<JobHandler<string>>().returns.toBeUnknown()
  expectTypeOf<Jobs<string, string, number>>().toExtend<Jobs<string>>()
  const acknowledge = <T extends object>(tx: Transaction, job: Job<string>, record: T): T => {
    tx.ack(job, { result: 1 })
    tx.ack(record, { result: 'any' })
    return record
  }
  expectTypeOf(acknowledge).toBeFunction()
})
