// Queues with real handlers: slow, throwing, crashing or never returning.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import type { QueueErrorInfo, QueueOptions, QueueRecord, ReadGap } from '../../../client/index.ts'
import { isolationTimeoutMs } from '../../../client/queue/isolation.ts'
import { pausedConfigKey } from '../../../wire/jobs.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { collectWarnings } from '../warnings.ts'
import { never, startWorkerProcess } from './worker-process.ts'

const { broker, client } = useMemoryBroker()

const options = (more: Partial<QueueOptions> = {}): QueueOptions => ({
  group: 'g',
  topics: 't',
  autoOffsetReset: 'earliest',
  ...more,
})
const share = () => broker().broker.shareGroup('g')?.partitions.get('1/0')
const repeat = (value: string, count: number): string[] => Array<string>(count).fill(value)

async function produce(values: readonly string[], topic = 't'): Promise<void> {
  const producer = (await client()).producer()
  for (const value of values) producer.enqueue(topic, { value })
  await producer.close()
}

function deferred() {
  let resolve = (): void => {}
  const promise = new Promise<void>(done => {
    resolve = done
  })
  return { promise, resolve }
}

/** Makes suspects of the next records, as workers do that crash after they have prefetched them. */
async function crashWith(count: number, crashes = 3): Promise<void> {
  const state = broker().broker
  const rules = { deliveryCountLimit: 5, keepsDead: false, keepsRules: true } as const
  await state.propose({
    type: 'openShareGroup',
    group: 'g',
    topics: [1],
    reset: 'earliest',
    ...rules,
  })
  const lease = {
    maxRecords: count,
    maxBytes: 1 << 20,
    lockMs: 1,
    isolation: 'skipSuspects',
    suspectLocksMin: crashes,
  } as const
  for (let i = 0; i < crashes; i++) {
    await until(() => share()?.held === 0 || (share()?.due ?? 0) < state.now)
    await state.propose({
      type: 'acquireRecords',
      group: 'g',
      memberId: 'gone',
      partitions: [[1, 0]],
      ...lease,
    })
  }
}

describe('a worker', () => {
  it('holds one record per slow handler, also above 100', async () => {
    await produce(repeat('job', 400))
    const { promise, resolve } = deferred()
    let started = 0
    const queue = (await client()).queue(options())
    const running = queue.run(() => (started++, promise), { concurrency: 150 })
    await until(() => started === 150)
    expect([queue.held, share()?.held]).toEqual([150, 150])
    resolve()
    await until(() => share()?.acknowledged === 400)
    await queue.close()
    await running
  })

  it('releases prefetched records when a handler hangs', async () => {
    await produce([...repeat('fast', 200), 'hang', ...repeat('fast', 200)])
    const { promise, resolve } = deferred()
    const queue = (await client()).queue(options({ deliveryCountLimit: 1 }))
    const running = queue.run(({ value }) => value === 'hang' && promise)
    await until(() => share()?.acknowledged === 200 && share()?.held === 1)
    expect(share()?.end).toBeGreaterThan(201)
    resolve()
    await until(() => share()?.acknowledged === 401)
    expect(share()?.redelivered).toBe(0)
    await queue.close()
    await running
  })

  it('lets a loop collect records before it acknowledges them', async () => {
    await produce(repeat('job', 100))
    const batch: QueueRecord<string>[] = []
    for await (const record of (await client()).queue(options())) {
      if (batch.push(record) < 100) continue
      await Promise.all(batch.map(each => each.ack()))
      break
    }
    expect(share()?.acknowledged).toBe(100)
  })

  it('fails a handler that never returns, and frees its slot', async () => {
    await produce(['hang', 'next'])
    const signals: AbortSignal[] = []
    const onError = vi.fn()
    const queue = (await client()).queue(
      options({ maxProcessingMs: 300, deadLetter: 'dead', onError }),
    )
    const handler = ({ value, signal }: QueueRecord<string>) =>
      value === 'hang' && (signals.push(signal), never())
    const running = queue.run(handler, { retry: { attempts: 2, backoffMs: 1 } })
    await until(() => onError.mock.calls.length === 2 && share()?.acknowledged === 1)
    const timeout = { code: 'TIMEOUT', message: expect.stringContaining('maxProcessingMs') }
    expect(signals.map(({ reason }) => reason as unknown)).toMatchObject([timeout, timeout])
    expect(onError.mock.calls).toMatchObject([
      [timeout, { topic: 't', partition: 0, offset: 0, deliveryCount: 1, outcome: 'retry' }],
      [timeout, { deliveryCount: 2, outcome: 'deadLetter' }],
    ])
    await queue.close()
    await running
  })

  it('rejects attempts that contradict deliveryCountLimit', async () => {
    const queue = (await client()).queue(options({ deliveryCountLimit: 3 }))
    await expect(queue.run(() => {}, { retry: { attempts: 2 } })).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
    })
  })
})

describe('a close', () => {
  it('releases prefetched records at once, and lets the running job finish', async () => {
    await produce(repeat('job', 10))
    const { promise, resolve } = deferred()
    let signal: AbortSignal | undefined
    const queue = (await client()).queue(options({ maxRecords: 10 }))
    const running = queue.run(record => ((signal = record.signal), promise))
    await until(() => signal)
    const closed = queue.close()
    await until(() => share()?.held === 1)
    resolve()
    await Promise.all([closed, running])
    expect([signal?.aborted, share()?.acknowledged]).toEqual([false, 1])
  })

  it('interrupts a job at the deadline without using up its last attempt', async () => {
    await produce(['job'])
    const queue = (await client()).queue(options({ deliveryCountLimit: 1, deadLetter: 'dead' }))
    let isStarted = false
    const running = queue.run(
      ({ signal }) => ((isStarted = true), sleep(60_000, undefined, { signal })),
    )
    await until(() => isStarted)
    await queue.close({ timeoutMs: 400 })
    await running
    await until(() => share()?.held === 0)
    expect([share()?.records.get(0)?.count, share()?.deadLettered]).toEqual([0, 0])
  })
})

it('retries the records of one crash concurrently', async () => {
  await produce(repeat('job', 4))
  await crashWith(4, 1)
  const { promise, resolve } = deferred()
  let started = 0
  const queue = (await client()).queue(options())
  const running = queue.run(() => (started++, promise), { concurrency: 4 })
  await until(() => started > 0)
  expect(share()?.held).toBe(4)
  resolve()
  await queue.close()
  await running
})

describe('a suspect', () => {
  it('of two crashes runs beside other records, but beside no other suspect', async () => {
    await produce(repeat('suspect', 2))
    await crashWith(2, 2)
    const { promise, resolve } = deferred()
    let suspects = 0
    const queue = (await client()).queue(options())
    const running = queue.run(({ value }) => value === 'suspect' && (suspects++, promise), {
      concurrency: 4,
    })
    await until(() => suspects > 0)
    await produce(repeat('other', 20))
    await until(() => share()?.acknowledged === 20)
    expect(suspects).toBe(1)
    resolve()
    await until(() => share()?.acknowledged === 22)
    await queue.close()
    await running
  })

  it('waits for the handlers of all queues in the process, and then runs alone', async () => {
    await produce(repeat('suspect', 3))
    await produce(repeat('other', 200), 'u')
    await crashWith(3)
    const worker = await startWorkerProcess(broker().port)
    let active = 0
    const others: number[] = []
    const handler = async ({ value }: QueueRecord<string>): Promise<void> => {
      const before = active++
      await sleep(30)
      if (value === 'suspect') others.push(before, active - 1)
      active--
    }
    const running = [
      worker.client.queue(options({ group: 'h', topics: 'u' })).run(handler, { concurrency: 4 }),
    ]
    await until(() => active > 0 && share()?.held === 0)
    running.push(worker.client.queue(options()).run(handler, { concurrency: 4 }))
    await until(() => share()?.acknowledged === 3)
    expect(others).toEqual([0, 0, 0, 0, 0, 0])
    await worker.client.close()
    await Promise.all(running)
  })

  it('that waits for the job of another queue stops running alone after a timeout', async () => {
    await produce(['suspect'])
    await crashWith(1)
    const worker = await startWorkerProcess(broker().port)
    const { promise, resolve } = deferred()
    let isStarted = false
    const running = [worker.client.queue(options()).run(() => ((isStarted = true), promise))]
    await until(() => isStarted)
    await produce(['child'], 'u')
    running.push(worker.client.queue(options({ group: 'h', topics: 'u' })).run(resolve))
    await until(() => broker().broker.shareGroup('h'))
    expect(share()?.acknowledged).toBe(0)
    worker.fireTimers(isolationTimeoutMs)
    await until(() => share()?.acknowledged === 1)
    await worker.client.close()
    await Promise.all(running)
  })

  it('stalls a loop that collects records only once', async () => {
    await produce(repeat('suspect', 5))
    await crashWith(5)
    await until(() => share()?.held === 0)
    const worker = await startWorkerProcess(broker().port)
    const batch: QueueRecord<string>[] = []
    for await (const record of worker.client.queue(options())) {
      if (batch.push(record) === 1) setTimeout(() => worker.fireTimers(isolationTimeoutMs))
      if (batch.length < 5) continue
      await Promise.all(batch.map(each => each.ack()))
      break
    }
    expect(share()?.acknowledged).toBe(5)
  })

  it('is reported when it is dropped after crashing its workers', async () => {
    await produce(['poison', 'healthy'])
    const errors: [unknown, QueueErrorInfo][] = []
    let crashes = 0
    while (errors.length === 0) {
      const worker = await startWorkerProcess(broker().port)
      const onError = (error: unknown, info: QueueErrorInfo) => errors.push([error, info])
      const queue = worker.client.queue(
        options({ deliveryCountLimit: 1, deadLetter: false, recordLockDurationMs: 1000, onError }),
      )
      void Promise.allSettled([
        queue.run(({ value }) => value === 'poison' && (crashes++, worker.crash(), never())),
      ])
      await until(() => worker.isCrashed() || errors.length > 0)
    }
    expect(errors).toMatchObject([
      [{ message: expect.stringContaining('crashed') }, { offset: 0, outcome: 'dropped' }],
    ])
    await until(() => share()?.acknowledged === 1)
    expect([crashes, share()?.archived]).toEqual([3, 1])
  })
})

describe('a failure', () => {
  it('causes a rate-limited warning with its stack', async () => {
    const warnings = collectWarnings()
    await produce(repeat('job', 10))
    const queue = (await client()).queue(options({ deliveryCountLimit: 1 }))
    const running = queue.run(() => {
      throw new TypeError('a typo')
    })
    await until(() => share()?.deadLettered === 10)
    await queue.close()
    await running
    expect(warnings).toEqual([
      expect.stringMatching(
        /t\[0\] 0 failed on attempt 1 of 1 and was moved to __dlq\.t:.*a typo.*handlers\.test/s,
      ),
      expect.stringContaining('(8 similar suppressed) t[0] 9'),
    ])
  })

  it('of onError, or a thrown value that is no error, does not stop the queue', async () => {
    const warnings = collectWarnings()
    await produce(['bad', 'good'])
    const onError = () => Promise.reject(new Error('logger is down'))
    const queue = (await client()).queue(
      options({ deliveryCountLimit: 1, deadLetter: 'dead', onError }),
    )
    const running = queue.run(({ value }) => value === 'bad' && Promise.reject(Object.create(null)))
    await until(() => share()?.acknowledged === 1 && share()?.deadLettered === 1)
    await queue.close()
    await running
    expect(warnings).toEqual([expect.stringContaining('logger is down')])
  })

  it('keeps its record if the dead letter cannot be written', async () => {
    await produce(['bad'])
    const one = await client()
    await one.admin().createTopic({
      topic: 'dead',
      config: { 'max.message.bytes': '1024', 'cleanup.policy': 'compact' },
    })
    const queue = one.queue(
      options({ deliveryCountLimit: 1, deadLetter: 'dead', onError: () => {} }),
    )
    await expect(queue.run(() => Promise.reject(new Error('no')))).rejects.toHaveProperty('code')
    expect(share()?.records.get(0)).toMatchObject({ count: 0, holder: undefined })
  })
})

it('counts and reports the records that were trimmed before they were finished', async () => {
  await produce(repeat('job', 10))
  const one = await client()
  for await (const record of one.queue(options())) {
    await (record.offset === 0 ? record.nack({ delayMs: 60_000 }) : record.ack())
    if (record.offset === 1) break
  }
  await broker().broker.propose({ type: 'deleteRecords', topicId: 1, partition: 0, before: 6 })
  const described = async () => (await one.admin().describeShareGroup('g')).partitions
  expect(await described()).toMatchObject([{ expired: 5 }])
  const gaps: ReadGap[] = []
  const queue = one.queue(options({ onGap: gap => gaps.push(gap) }))
  const running = queue.run(() => {})
  await until(() => share()?.acknowledged === 5)
  expect(gaps).toEqual([{ topic: 't', partition: 0, type: 'trimmed', offset: 0, next: 6 }])
  expect(await described()).toMatchObject([{ expired: 5, archived: 0, deadLettered: 0, lag: 0 }])
  await queue.close()
  await running
})

it('writes nothing to the log for a paused topic, and resumes', async () => {
  await produce(['job'])
  const state = broker().broker
  await state.propose({ type: 'alterTopic', topicId: 1, config: { [pausedConfigKey]: 'true' } })
  const propose = vi.spyOn(state, 'propose')
  const waiting = vi.spyOn(state, 'onShareGroup')
  const queue = (await client()).queue(options())
  const running = queue.run(() => {})
  await until(() => waiting.mock.calls.length > 0)
  expect(propose.mock.calls.filter(([{ type }]) => type === 'acquireRecords')).toEqual([])
  await state.propose({ type: 'alterTopic', topicId: 1, config: {}, unset: [pausedConfigKey] })
  await until(() => share()?.acknowledged === 1)
  await queue.close()
  await running
})
