// Queues against a real broker: members that share work, fail, hang and crash, and dead letters.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import {
  delayedRecordsMax,
  unfinishedRecordsMax,
} from '../../../broker/core/state/share/share-partition.ts'
import type { Client, QueueOptions, QueueRecord } from '../../../client/index.ts'
import { topic as typed } from '../../../client/index.ts'
import { openChannel } from '../../support/measure.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client } = useMemoryBroker()

const options = (more: Partial<QueueOptions> = {}): QueueOptions => ({
  group: 'g',
  topics: 't',
  autoOffsetReset: 'earliest',
  onError: () => {},
  ...more,
})

async function topic(partitions = 1): Promise<Client> {
  const one = await client()
  await one.admin().createTopic({ topic: 't', partitions })
  await one.admin().createTopic({ topic: 'dead' })
  return one
}

async function produce(...values: readonly string[]): Promise<void> {
  const producer = (await client()).producer()
  for (const value of values) producer.enqueue('t', { key: 'k', value })
  await producer.close()
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`)

/** Value and headers of all dead letters. */
async function letters(one: Client): Promise<(readonly [string, Record<string, string>])[]> {
  const found: (readonly [string, Record<string, string>])[] = []
  for await (const { value, headers } of one.read('dead', { from: 'beginning', until: 'end' })) {
    const texts = headers.map(([name, bytes]) => [name, new TextDecoder().decode(bytes)] as const)
    found.push([value as string, Object.fromEntries(texts)])
  }
  return found
}

const share = (group = 'g') => broker().broker.shareGroup(group)?.partitions.get('1/0')
const isDone = (acknowledged: number, deadLettered = 0): boolean =>
  share()?.acknowledged === acknowledged &&
  share()?.deadLettered === deadLettered &&
  share()?.records.size === 0

/** Simulates a member that acquires records and then crashes. */
async function takeAndDie(lockMs: number): Promise<number> {
  const channel = await openChannel(broker().url)
  const reply = await channel.request('shareFetch', {
    group: 'g',
    memberId: crypto.randomUUID(),
    maxWaitMs: 5000,
    recordLockDurationMs: lockMs,
  })
  channel.close()
  return (reply['records'] as { acquired: [number, number, number][] }[])[0]?.acquired[0]?.[2] ?? 0
}

describe('a queue', () => {
  it('delivers each record of a partition to exactly one of many members', async () => {
    await topic()
    const seen: string[] = []
    const by = new Set<number>()
    const clients = await Promise.all(Array.from({ length: 16 }, () => client()))
    const queues = clients.map(each => each.queue(options({ maxRecords: 10 })))
    const running = queues.map((queue, i) =>
      queue.run(
        async ({ value }) => {
          await new Promise(resolve => setImmediate(resolve))
          seen.push(value as string)
          by.add(i)
        },
        { concurrency: 2 },
      ),
    )
    await produce(...numbers(2000))
    await until(() => isDone(2000))
    await Promise.all(queues.map(queue => queue.close()))
    await Promise.all(running)
    expect([...seen].sort((a, b) => Number(a) - Number(b))).toEqual(numbers(2000))
    expect(by.size).toBeGreaterThan(8)
    expect(share()).toMatchObject({ delivered: 2000 + (share()?.redelivered ?? 0), archived: 0 })
  })

  it('wakes only one waiting member per record', async () => {
    await topic()
    const clients = await Promise.all(Array.from({ length: 12 }, () => client()))
    const queues = clients.map(each => each.queue(options({ recordLockDurationMs: 60_000 })))
    let taken = 0
    const running = queues.map(queue => queue.run(() => taken++))
    await produce('first')
    await until(() => isDone(1))
    // Let all members start waiting again.
    await sleep(100)
    const target = broker().broker
    const propose = vi.spyOn(target, 'propose')
    for (let i = 0; i < 10; i++) {
      await produce(`${i}`)
      await until(() => isDone(2 + i))
    }
    const fetches = propose.mock.calls.filter(([{ type }]) => type === 'acquireRecords')
    expect(taken).toBe(11)
    // Occasionally two, when a member polls while the record is being acquired.
    expect(fetches.length).toBeGreaterThanOrEqual(10)
    expect(fetches.length).toBeLessThanOrEqual(25)
    propose.mockRestore()
    await Promise.all(queues.map(queue => queue.close()))
    await Promise.all(running)
  })

  it('redelivers a released record after the delay', async () => {
    const one = await topic()
    await produce('a', 'b')
    const seen: (readonly [string | null, number])[] = []
    for await (const record of one.queue(options({ maxRecords: 1 }))) {
      seen.push([record.value, record.deliveryCount])
      if (record.value === 'a' && record.deliveryCount === 1) await record.nack({ delayMs: 50 })
      else if (record.value === 'a' && record.deliveryCount === 2) await record.nack()
      else await record.ack()
      if (isDone(2)) break
    }
    expect(seen.filter(([value]) => value === 'a')).toEqual([
      ['a', 1],
      ['a', 2],
      ['a', 3],
    ])
    // A delayed record does not block later ones.
    expect(seen[1]).toEqual(['b', 1])
  })

  it('dead-letters a record once when it reaches the delivery limit', async () => {
    const one = await topic()
    await produce('0', 'bad', '2')
    const tries: (string | null)[] = []
    const queue = one.queue(options({ deliveryCountLimit: 3, deadLetter: 'dead' }))
    const running = queue.run(
      ({ value }) => {
        tries.push(value)
        if (value === 'bad') throw new Error('no')
      },
      { retry: { backoffMs: 1 } },
    )
    await until(() => isDone(2, 1))
    await queue.close()
    await running
    expect(tries.filter(value => value === 'bad')).toHaveLength(3)
    expect(await letters(one)).toEqual([
      [
        'bad',
        {
          '__dlq.errors.topic': 't',
          '__dlq.errors.timestamp': expect.stringMatching(/^\d+$/),
          '__dlq.errors.partition': '0',
          '__dlq.errors.offset': '1',
          '__dlq.errors.group': 'g',
          '__dlq.errors.delivery.count': '3',
          '__dlq.errors.message': 'no',
          '__dlq.errors.stack': expect.stringContaining('queue.test.ts'),
        },
      ],
    ])
  })

  it('archives it with deadLetter: false', async () => {
    const one = await topic()
    await produce('bad')
    const queue = one.queue(options({ deliveryCountLimit: 2, deadLetter: false }))
    const running = queue.run(
      () => {
        throw new Error('no')
      },
      { retry: { backoffMs: 1 } },
    )
    await until(() => share()?.archived === 1)
    await queue.close()
    await running
    expect(share()).toMatchObject({ delivered: 2, acknowledged: 0 })
    expect(share()?.records.size).toBe(0)
  })

  it('dead-letters a record that crashes its members without processing it again', async () => {
    const one = await topic()
    await produce('poison')
    const group = { group: 'g', topics: ['t'], autoOffsetReset: 'earliest' }
    const channel = await openChannel(broker().url)
    await channel.request('openShareGroup', { ...group, deliveryCountLimit: 2, keepsDead: true })
    expect(await takeAndDie(100)).toBe(1)
    expect(await takeAndDie(100)).toBe(2)
    expect(await takeAndDie(100)).toBe(3)
    const queue = one.queue(options({ deliveryCountLimit: 2, deadLetter: 'dead' }))
    const seen: unknown[] = []
    const running = queue.run(record => seen.push(record))
    await until(() => isDone(0, 1))
    await queue.close()
    await running
    channel.close()
    expect(seen).toEqual([])
    expect(await letters(one)).toMatchObject([['poison', { '__dlq.errors.delivery.count': '3' }]])
  })

  it("redelivers a crashed member's records only after their locks expire", async () => {
    const one = await topic()
    await produce('a')
    const begun = performance.now()
    const channel = await openChannel(broker().url)
    const group = { group: 'g', topics: ['t'], autoOffsetReset: 'earliest' }
    await channel.request('openShareGroup', group)
    await takeAndDie(300)
    for await (const record of one.queue(options())) {
      expect(record.deliveryCount).toBe(2)
      await record.ack()
      break
    }
    channel.close()
    expect(performance.now() - begun).toBeGreaterThanOrEqual(295)
  })

  it("renews a record's lock while its handler runs, up to maxProcessingMs", async () => {
    const one = await topic()
    await produce('slow', 'stuck')
    // Locks are renewed in real time, so one must outlast any stall of the machine.
    const lockMs = 2500
    const seen: (readonly [string | null, number])[] = []
    let lost: QueueRecord<string> | undefined
    const queue = one.queue(options({ recordLockDurationMs: lockMs, maxProcessingMs: 2 * lockMs }))
    const running = queue.run(
      async record => {
        seen.push([record.value, record.deliveryCount])
        if (record.value === 'slow') await sleep(1.2 * lockMs)
        else if (record.deliveryCount === 1) {
          lost = record
          await new Promise(resolve => record.signal.addEventListener('abort', resolve))
        }
      },
      { concurrency: 2 },
    )
    await until(() => isDone(2))
    await expect(lost?.ack()).rejects.toMatchObject({ code: 'INVALID_RECORD_STATE' })
    await queue.close()
    await running
    expect(seen).toEqual([
      ['slow', 1],
      ['stuck', 1],
      ['stuck', 2],
    ])
  })

  it('acknowledges atomically with a transaction', async () => {
    const one = await topic()
    await one.admin().createTopic({ topic: 'out' })
    await produce('1', '2')
    let failed = false
    for await (const record of one.queue(options({ maxRecords: 1 }))) {
      const work = one.transaction(tx => {
        tx.send('out', { value: `${record.value} done` })
        tx.ack(record)
        if (record.value === '1' && !failed) throw new Error('no')
      })
      if (failed || record.value !== '1') await work
      else {
        await expect(work).rejects.toThrow('no')
        failed = true
        await record.nack()
      }
      if (isDone(2)) break
    }
    const out: unknown[] = []
    for await (const { value } of one.read('out', { from: 'beginning', until: 'end' }))
      out.push(value)
    expect(new Set(out)).toEqual(new Set(['1 done', '2 done']))
    expect(out).toHaveLength(2)
  })

  it('rejects an invalid duration without affecting concurrent acknowledgments', async () => {
    const one = await topic()
    await produce(...numbers(9))
    const queue = one.queue(options({ recordLockDurationMs: 30_000.4 }))
    const taken: QueueRecord<string>[] = []
    for await (const record of queue) {
      taken.push(record)
      if (taken.length < 9) continue
      const [rounded, ...others] = taken
      const wrong = [2 * 86_400_000, -1, Number.NaN, '5' as unknown as number]
      const said = await Promise.allSettled([
        rounded?.nack({ delayMs: 20_000.2 }),
        rounded?.extend(0.2),
        ...wrong.map((delayMs, i) => others[i]?.nack({ delayMs })),
        ...wrong.map((ms, i) => others[i]?.extend(ms)),
        ...others.map(each => each.ack()),
      ])
      const codes = said.map(each =>
        each.status === 'rejected' ? (each.reason as { code: string }).code : 'ok',
      )
      expect(codes).toEqual([
        'ok',
        ...Array<string>(9).fill('INVALID_REQUEST'),
        ...Array<string>(8).fill('ok'),
      ])
      expect(said[2]).toMatchObject({
        reason: {
          message: expect.stringMatching(/86400000.*172800000/),
          details: { limit: 86_400_000 },
        },
      })
      break
    }
    expect(share()?.acknowledged).toBe(8)
    expect(() => one.queue(options({ recordLockDurationMs: 86_400_000 }))).toThrow(/3600000/)
  })

  it('releases prefetched records on close', async () => {
    const one = await topic()
    await produce(...numbers(50))
    for await (const record of one.queue(options({ maxRecords: 50 }))) {
      await record.ack()
      break
    }
    const waiting = [...(share()?.records.values() ?? [])]
    expect(waiting.filter(({ holder }) => holder !== undefined)).toEqual([])
    expect(share()?.acknowledged).toBe(1)
    // They do not count as delivered.
    expect(new Set(waiting.map(({ count }) => count))).toEqual(new Set([0]))
  })

  it('continues after its group is deleted or partitions are added', async () => {
    const one = await topic()
    const seen: (string | null)[] = []
    const queue = one.queue(options())
    const running = queue.run(({ value }) => seen.push(value))
    await produce('1')
    await until(() => isDone(1))
    await one.admin().createPartitions('t', 3)
    const producer = one.producer()
    await producer.send('t', { value: '2' }, { partition: 2 })
    await until(() => seen.length === 2)
    await until(() => broker().broker.shareGroup('g')?.partitions.get('1/2')?.records.size === 0)
    await one.admin().deleteGroup('g')
    await producer.send('t', { value: '3' }, { partition: 0 })
    await until(() => seen.includes('3'))
    await queue.close()
    await running
  })

  it('dead-letters undecodable records, and decodes typed topics', async () => {
    const one = await topic()
    const numbersOnly = typed<number>('t', {
      serialize: value => String(value),
      deserialize: bytes => {
        const value = Number(new TextDecoder().decode(bytes))
        if (Number.isNaN(value)) throw new Error('not a number')
        return value
      },
    })
    await produce('1', 'x', '3')
    const seen: number[] = []
    const queue = one.queue({
      ...options(),
      topics: numbersOnly,
      deliveryCountLimit: 2,
      deadLetter: 'dead',
    })
    const running = queue.run(
      ({ value }) => {
        seen.push(value ?? 0)
      },
      { retry: { backoffMs: 1 } },
    )
    await until(() => isDone(2, 1))
    await queue.close()
    await running
    expect(seen).toEqual([1, 3])
    expect((await letters(one)).map(([value]) => value)).toEqual(['x'])
  })

  it.each(['run', 'iterated'])(
    'dead-letters an undecodable record immediately, and continues: %s',
    async how => {
      const one = await topic()
      await produce('1', 'not json', '3')
      const queue = one.queue({ ...options(), as: 'json', deadLetter: 'dead' })
      const seen: unknown[] = []
      if (how === 'run') {
        const running = queue.run(({ value }) => seen.push(value))
        await until(() => isDone(2, 1))
        await queue.close()
        await running
      } else
        for await (const record of queue) {
          await record.ack()
          if (seen.push(record.value) === 2) break
        }
      expect(seen).toEqual([1, 3])
      const [[value, headers] = []] = await letters(one)
      expect([value, headers?.['__dlq.errors.delivery.count']]).toEqual(['not json', '1'])
    },
  )

  it.each([
    ['no group', { group: '' }, 'INVALID_REQUEST'],
    ['no topics', { topics: [] }, 'INVALID_REQUEST'],
    ['a lock of nothing', { recordLockDurationMs: 0 }, 'INVALID_REQUEST'],
    ['dead letters where it reads', { deadLetter: 't' }, 'INVALID_REQUEST'],
    ['a misnamed topic', { topics: 'a topic' }, 'INVALID_TOPIC_NAME'],
  ])('rejects %s', async (_, wrong, code) => {
    const one = await topic()
    expect(() => one.queue(options(wrong))).toThrow(expect.objectContaining({ code }))
  })

  it("fails with the broker's error if the group is a consumer group", async () => {
    const one = await topic()
    const consumer = one.consumer({ groupId: 'g', topics: 't' })
    await consumer.join()
    await expect(one.queue(options()).run(() => {})).rejects.toMatchObject({
      code: 'INCONSISTENT_GROUP_PROTOCOL',
    })
    await consumer.close()
    const queue = one.queue(options({ group: 'q' }))
    const running = queue.run(() => {})
    await until(() => broker().broker.shareGroup('q') !== undefined)
    await expect(one.consumer({ groupId: 'q', topics: 't' }).join()).rejects.toMatchObject({
      code: 'INCONSISTENT_GROUP_PROTOCOL',
    })
    await queue.close()
    await running
  })

  it('reports too many delayed records, and can still release without a delay', async () => {
    const one = await topic()
    const producer = one.producer()
    for (let i = 0; i < delayedRecordsMax + 10; i++) producer.enqueue('t', { value: 'v' })
    await producer.close()
    const queue = one.queue(options({ maxRecords: 1 }))
    const taken = queue[Symbol.asyncIterator]()
    const { value: first } = (await taken.next()) as { value: QueueRecord<string> }
    await delayAll()
    const rejection = await first.nack({ delayMs: 1000 }).catch((error: unknown) => error)
    expect(rejection).toMatchObject({ code: 'LIMIT_EXCEEDED', retriable: false })
    expect((rejection as Error).message).toContain('t[0]')
    expect((rejection as Error).message).toContain('delayedRecordsMax')
    expect(new Proxy(first, {}).signal.aborted).toBe(false)
    await first.nack()
    for await (const record of { [Symbol.asyncIterator]: () => taken }) {
      await record.ack()
      if (record.offset === first.offset) break
    }
    expect(share()?.records.has(first.offset)).toBe(false)
    await queue.close()
  })
})

describe('a worker', () => {
  it('delays its jobs beyond the limit on delayed records, instead of losing their locks', async () => {
    const one = await client()
    const jobs = one.jobs<number>('t')
    const retry = { backoffMs: 3_600_000, maxBackoffMs: 3_600_000, onError() {} }
    await jobs.add(0)
    await jobs.work(() => jobs.close())
    const producer = one.producer()
    for (let i = 0; i < unfinishedRecordsMax + 10; i++) producer.enqueue('t', { value: `${i % 2}` })
    await producer.close()
    await delayAll('t.workers')
    void jobs.work(
      job => (job.value === 0 ? job.retryLater(3_600_000) : Promise.reject(job)),
      retry,
    )
    await until(() => share('t.workers')?.delayed === unfinishedRecordsMax)
    expect(await jobs.counts()).toMatchObject({ running: 0, failed: 0 })
  })
})

/** Another member fills the limit on delayed records. */
async function delayAll(group = 'g'): Promise<void> {
  const { broker: state } = broker()
  const who = { group, memberId: 'slow' }
  const lease = { maxRecords: 1999, maxBytes: 1 << 30, lockMs: 60_000 }
  const { unfinishedMax } = state
  for (;;) {
    const left = delayedRecordsMax - (share(group)?.delayed ?? 0)
    if (left === 0) return
    const fetches = { ...lease, maxRecords: Math.min(left, lease.maxRecords), unfinishedMax }
    const partitions = [[1, 0]] as const
    const got = await state.propose({ type: 'acquireRecords', ...who, partitions, ...fetches })
    const runs = (got.ok ? got.result?.['taken'] : []) as [number, number, number, number][]
    const acks = runs.map(([t, p, at, count]) => [t, p, at, count, 2, 3_600_000] as const)
    await state.propose({ type: 'acknowledgeRecords', ...who, acks })
  }
}

describe('a queue record', () => {
  it('can be spread, and has an aborted signal even if that is first read after the close', async () => {
    const one = await topic()
    await produce('a', 'b')
    const queue = one.queue(options())
    const jobs = queue[Symbol.asyncIterator]()
    const first = (await jobs.next()).value as QueueRecord<string>
    const second = (await jobs.next()).value as QueueRecord<string>
    const copy = { ...first }
    await copy.ack()
    await jobs.return()
    expect(copy).toMatchObject({ value: 'a', signal: first.signal })
    expect(new Proxy(first, {}).signal.aborted).toBe(false)
    expect(second.signal.reason).toMatchObject({ code: 'CONNECTION_CLOSED' })
  })
})

it('rejects a filter, instead of handling the records of all keys', async () => {
  const one = await client()
  expect(() => one.queue({ ...options(), key: 'ann' } as QueueOptions)).toThrow(
    'queue has no option key: skip the other records in your code, or use client.read',
  )
})
