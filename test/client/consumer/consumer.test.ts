// The group consumer against a real broker: rebalances, restarts, and handlers that fail or hang.

import { describe, expect, it } from 'vitest'
import type { Client, Consumer, ConsumerOptions, GroupRecord } from '../../../client/index.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client } = useMemoryBroker()

const options = (more: Partial<ConsumerOptions> = {}): ConsumerOptions => ({
  groupId: 'g',
  topics: 't',
  autoOffsetReset: 'earliest',
  autoCommitIntervalMs: 20,
  ...more,
})

/** Values `first..first+count`, over `keys` keys. */
async function produce(count: number, keys = 8, first = 0): Promise<void> {
  const one = await client()
  const producer = one.producer()
  for (let i = first; i < first + count; i++)
    producer.enqueue('t', { key: `k${i % keys}`, value: `${i}` })
  await producer.close()
}

async function topic(partitions: number): Promise<Client> {
  const one = await client()
  await one.admin().createTopic({ topic: 't', partitions })
  return one
}

/** The group's committed offset in the first partition. */
async function committedIn(one: Client): Promise<number | undefined> {
  const { offsets } = await one.admin().fetchOffsets('g')
  return offsets.find(({ topic: of, partition }) => of === 't' && partition === 0)?.offset
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`)
const byNumber = (a: string, b: string): number => Number(a) - Number(b)

describe('a consumer', () => {
  it('reads from the beginning, auto-commits, and resumes there after a restart', async () => {
    const one = await topic(3)
    await produce(60)
    const seen: string[] = []
    for await (const { value } of one.consumer(options())) {
      seen.push(value as string)
      if (seen.length === 40) break
    }
    const rest: string[] = []
    const consumer = one.consumer(options())
    for await (const { value } of consumer) {
      rest.push(value as string)
      if (rest.length === 21) break
    }
    // The last record delivered before the break does not count as processed.
    const all = [...seen, ...rest]
    expect([...new Set(all)].sort(byNumber)).toEqual(numbers(60))
    expect(all).toHaveLength(61)
  })

  it.each([{ concurrency: 1 }, { concurrency: 2 }])(
    'runs $concurrency handlers at a time, in partition order if there is only one',
    async ({ concurrency }) => {
      const one = await topic(1)
      const producer = one.producer()
      for (const [i, key] of 'aabcabcdabcdea'.split('').entries())
        producer.enqueue('t', { key, value: `${i}` })
      await producer.close()
      const seen: string[] = []
      let running = 0
      const consumer = one.consumer(options())
      const run = consumer.run(
        async ({ value }) => {
          expect(++running).toBeLessThanOrEqual(concurrency)
          seen.push(value as string)
          await new Promise(resolve => setImmediate(resolve))
          running--
        },
        { concurrency },
      )
      // A failure ends the run before all records are seen.
      await Promise.race([run, until(() => seen.length === 14)])
      await consumer.close()
      await run
      if (concurrency === 1) expect(seen).toEqual(numbers(14))
    },
  )

  it('shares partitions with a second member that then leaves, without losses or duplicates', async () => {
    const one = await topic(6)
    const two = await client()
    const seen: { by: string; record: GroupRecord<string> }[] = []
    const collect = (by: string) => (record: GroupRecord<string>) => {
      seen.push({ by, record })
    }
    const a = one.consumer(options())
    const runA = a.run(collect('a'), { concurrency: 4 })
    await produce(200)
    await until(() => seen.length > 50)
    const b = two.consumer(options())
    const runB = b.run(collect('b'), { concurrency: 4 })
    await until(() => b.assignment.length === 3 && a.assignment.length === 3)
    await produce(400, 8, 200)
    await until(() => seen.filter(({ by }) => by === 'b').length > 50)
    await b.close()
    await runB
    await until(() => a.assignment.length === 6)
    await produce(200, 8, 600)
    await until(() => new Set(seen.map(({ record }) => record.value)).size === 800)
    await a.close()
    await runA
    const values = seen.map(({ record }) => record.value as string)
    expect(values.sort(byNumber)).toEqual(numbers(800))
    // Per-key order holds across members.
    for (let key = 0; key < 8; key++) {
      const offsets = seen.filter(({ record }) => record.key === `k${key}`)
      const order = offsets.map(({ record }) => record.offset as number)
      expect(order).toEqual([...order].sort((x, y) => x - y))
    }
  })

  it('does not pause partitions that do not move', async () => {
    const one = await topic(4)
    const a = one.consumer(options())
    const heard: string[] = []
    a.on('assigned', partitions => heard.push(`+${partitions.length}`))
    a.on('revoked', partitions => heard.push(`-${partitions.length}`))
    a.on('lost', () => heard.push('lost'))
    const running = a.run(() => {})
    await until(() => a.assignment.length === 4)
    const before = a.assignment
    const b = (await client()).consumer(options())
    const other = b.run(() => {})
    await until(() => b.assignment.length === 2)
    expect(heard).toEqual(['+4', '-2'])
    expect(before).toEqual(expect.arrayContaining([...a.assignment]))
    await Promise.all([a.close(), b.close()])
    await Promise.all([running, other])
  })

  it('lets a handler finish on a revoked partition, and commits before the next owner starts', async () => {
    const one = await topic(1)
    await produce(3)
    let release: () => void = () => {}
    const held = new Promise<void>(resolve => {
      release = resolve
    })
    const aborted: boolean[] = []
    const done: string[] = []
    const a = one.consumer(options({ assignor: 'range' }))
    const runA = a.run(async ({ value, signal }) => {
      if (value === '0') {
        signal.addEventListener('abort', () => aborted.push(true))
        await held
      }
      done.push(`a${value}`)
    })
    await until(() => a.assignment.length === 1)
    // Range gives the only partition to the member whose id sorts first, so join until one of the others has it.
    const others = await Promise.all(
      [1, 2, 3, 4, 5, 6].map(async () => (await client()).consumer(options({ assignor: 'range' }))),
    )
    const runs = others.map(consumer =>
      consumer.run(({ value }) => {
        done.push(`b${value}`)
      }),
    )
    const isMoved = (): boolean => aborted.length > 0
    await Promise.race([
      until(isMoved),
      until(() => others.every(({ assignment }) => assignment.length === 0)),
    ])
    release()
    await until(() => done.length === 3)
    expect(done.map(each => each.slice(1))).toEqual(['0', '1', '2'])
    expect(done[0]).toBe('a0')
    await Promise.all([a.close(), ...others.map(each => each.close())])
    await Promise.all([runA, ...runs])
  })

  it('resumes a partition that is reassigned to it while being revoked', async () => {
    const one = await topic(2)
    await produce(20)
    let release: () => void = () => {}
    const held = new Promise<void>(resolve => {
      release = resolve
    })
    const done: string[] = []
    const a = one.consumer(options())
    let requested = 0
    a.on('revoked', partitions => {
      requested += partitions.length
    })
    const run = a.run(
      async ({ value }) => {
        await held
        done.push(value as string)
      },
      { concurrency: 2, order: 'partition' },
    )
    await until(() => a.assignment.length === 2)
    const b = (await client()).consumer(options())
    await b.join()
    await until(() => requested === 1)
    await b.close()
    await until(async () => {
      const { partitions } = await one.admin().describeGroup('g')
      return partitions.every(({ revoking }) => !revoking)
    })
    release()
    await until(() => new Set(done).size === 20)
    expect([...new Set(done)].sort(byNumber)).toEqual(numbers(20))
    await a.close()
    await run
  })

  it('rejoins after a session timeout, and reports its partitions as lost', async () => {
    const one = await topic(2)
    await produce(10)
    const a = one.consumer(options({ sessionTimeoutMs: 60_000 }))
    const lost: number[] = []
    a.on('lost', partitions => lost.push(partitions.length))
    const seen: string[] = []
    const running = a.run(({ value }) => {
      seen.push(value as string)
    })
    await until(() => seen.length === 10)
    // Simulate a session timeout while the member was unreachable.
    const members = (): string[] => [...(broker().broker.group('g')?.members.keys() ?? [])]
    const [memberId = ''] = members()
    await broker().broker.propose({ type: 'leaveGroup', group: 'g', memberId })
    await until(() => lost.length === 1 && a.assignment.length === 2)
    expect(members()).not.toContain(memberId)
    await produce(10, 8, 10)
    await until(() => new Set(seen).size === 20)
    await a.close()
    await running
  })

  it('with an instance ID rejoins without a rebalance, and fences the previous instance', async () => {
    const one = await topic(4)
    const rest = { groupInstanceId: 'i', sessionTimeoutMs: 60_000 }
    const a = one.consumer(options(rest))
    const running = a.run(() => {})
    await until(() => a.assignment.length === 4)
    await a.close()
    await running
    const generation = broker().broker.group('g')?.generation
    const b = (await client()).consumer(options(rest))
    const second = b.run(() => {})
    await until(() => b.assignment.length === 4)
    expect(broker().broker.group('g')?.generation).toBe(generation)
    const c = (await client()).consumer(options(rest))
    const third = c.run(() => {})
    await expect(second).rejects.toMatchObject({ code: 'MEMBER_FENCED' })
    await until(() => c.assignment.length === 4)
    await c.close()
    await third
  })

  it.each([{}, { groupInstanceId: 'one' }])(
    'keeps its partitions when a stalled broker applies its earlier join late (%j)',
    async more => {
      const a = (await topic(4)).consumer(options(more))
      const seen: unknown[] = []
      const running = a.run(({ value }) => void seen.push(value))
      await until(() => a.assignment.length === 4)
      const member = () => [...(broker().broker.group('g')?.members.values() ?? [])][0]
      await connected(broker().url, async connection => {
        await connection.call('joinGroup', {
          group: 'g',
          memberId: member()?.id,
          topics: ['t'],
          ...more,
        })
      })
      await produce(10)
      await Promise.race([running, until(() => seen.length === 10)])
      expect(a.assignment).toHaveLength(4)
      await a.close()
      await running
    },
  )

  it('retries a record, then dead-letters it', async () => {
    const one = await topic(1)
    await produce(4, 1)
    const tries: string[] = []
    const dead: unknown[] = []
    const a = one.consumer(options())
    const running = a.run(
      ({ value }) => {
        tries.push(value as string)
        if (value === '1') throw new Error('no')
      },
      {
        retry: { attempts: 2, backoffMs: 1 },
        deadLetter: ({ value }, error) => {
          dead.push([value, (error as Error).message])
        },
      },
    )
    await until(() => tries.includes('3'))
    expect(tries).toEqual(['0', '1', '1', '1', '2', '3'])
    expect(dead).toEqual([['1', 'no']])
    await a.close()
    await running
  })

  describe('with a dead-letter topic', () => {
    const letters = async (one: Client) => {
      const found = []
      const reader = one.read('dead', { as: 'bytes', from: 'beginning', until: 'end' })
      for await (const { key, value, headers } of reader) {
        const text = (bytes: Uint8Array | null): string =>
          new TextDecoder().decode(bytes ?? new Uint8Array())
        found.push([text(key), text(value), headers.map(([name, of]) => `${name}=${text(of)}`)])
      }
      return found
    }
    const origin = (offset: number, message: string): readonly string[] => [
      '__dlq.errors.topic=t',
      '__dlq.errors.partition=0',
      `__dlq.errors.offset=${offset}`,
      '__dlq.errors.group=g',
      expect.stringMatching(/^__dlq\.errors\.timestamp=\d+$/),
      `__dlq.errors.message=${message}`,
      expect.stringMatching(/^__dlq\.errors\.stack=\w*Error: .*\n +at /),
    ]

    it('copies a failed record unchanged with its origin, and commits it', async () => {
      const one = await topic(1)
      await one.admin().createTopic({ topic: 'dead' })
      const producer = one.producer()
      await producer.send('t', { key: 'k', value: '{"n": 0}', headers: { a: 'b' } })
      await producer.send('t', { key: 'k', value: '{"n":1 }', headers: { a: 'b' } })
      const a = one.consumer(options({ as: 'json' }))
      const seen: unknown[] = []
      const running = a.run(
        ({ value }) => {
          seen.push(value)
          if (seen.length === 1) throw new Error('no')
        },
        { deadLetter: 'dead' },
      )
      await until(() => seen.length === 2)
      await a.close()
      await running
      expect(await letters(one)).toEqual([['k', '{"n": 0}', ['a=b', ...origin(0, 'no')]]])
      const { offsets } = await one.admin().fetchOffsets('g')
      expect(offsets).toMatchObject([{ topic: 't', partition: 0, offset: 2 }])
    })

    it('dead-letters undecodable records', async () => {
      const one = await topic(1)
      await one.admin().createTopic({ topic: 'dead' })
      const producer = one.producer()
      for (const value of ['1', 'not json', '3']) await producer.send('t', { key: 'k', value })
      const seen: unknown[] = []
      const a = one.consumer(options({ as: 'json', onInvalid: { deadLetter: 'dead' } }))
      for await (const { value } of a) if (seen.push(value) === 2) break
      expect(seen).toEqual([1, 3])
      expect(await letters(one)).toEqual([
        ['k', 'not json', origin(1, 'the value of t-0@1 cannot be decoded')],
      ])
    })

    it.each([1, 4])(
      'dead-letters undecodable records like failed ones, and handles the rest: %i at a time',
      async concurrency => {
        const one = await topic(1)
        await one.admin().createTopic({ topic: 'dead' })
        const values = ['1', 'not json', '3', '{"a":', '5']
        const producer = one.producer()
        await Promise.all(values.map(value => producer.send('t', { key: 'k', value })))
        const seen: unknown[] = []
        const a = one.consumer(options({ as: 'json' }))
        // Reading starts before the dead-letter destination is known.
        await a.join()
        const running = a.run(({ value }) => seen.push(value), { deadLetter: 'dead', concurrency })
        await until(() => seen.length === 3)
        await a.close()
        await running
        expect(seen).toEqual([1, 3, 5])
        expect((await letters(one)).map(([, value]) => value)).toEqual(['not json', '{"a":'])
        const { offsets } = await one.admin().fetchOffsets('g')
        expect(offsets).toMatchObject([{ offset: 5 }])
      },
    )

    it('passes undecodable records to a function as bytes, unless onInvalid is set', async () => {
      const one = await topic(1)
      for (const value of ['1', 'x', '3']) await one.producer().send('t', { key: 'k', value })
      for (const onInvalid of [undefined, 'skip'] as const) {
        const seen: unknown[] = []
        const dead: unknown[] = []
        const a = one.consumer(
          options({ groupId: `g-${onInvalid}`, as: 'json', ...(onInvalid && { onInvalid }) }),
        )
        const running = a.run(({ value }) => seen.push(value), {
          deadLetter: ({ key, value, offset }) => dead.push([key, value, offset]),
        })
        await until(() => seen.length === 2)
        await a.close()
        await running
        const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
        expect(dead).toEqual(onInvalid === 'skip' ? [] : [[bytes('k'), bytes('x'), 1]])
      }
    })

    it('does not consume its own dead-letter topic, even if the pattern matches', async () => {
      const one = await topic(1)
      await one.admin().createTopic({ topic: 't.dead' })
      const producer = one.producer()
      await producer.send('t.dead', { value: 'earlier' })
      for (const value of ['0', '1', '2']) await producer.send('t', { value })
      const { topics: _topics, ...rest } = options()
      const seen: unknown[] = []
      const a = one.consumer({ ...rest, pattern: 't.*' })
      await a.join()
      const running = a.run(
        ({ topic: from, value }) => {
          seen.push([from, value])
          throw new Error('no')
        },
        { deadLetter: 't.dead' },
      )
      await until(() => seen.length === 3)
      await producer.send('t', { value: '3' })
      await until(() => seen.length === 4)
      await a.close()
      await running
      expect(seen).toEqual(['0', '1', '2', '3'].map(value => ['t', value]))
    })

    it('stops without committing if the dead letter cannot be written', async () => {
      const one = await topic(1)
      await one.admin().createTopic({ topic: 'dead', config: { 'cleanup.policy': 'compact' } })
      await one.producer().send('t', { value: 'no key' })
      const running = one.consumer(options()).run(
        () => {
          throw new Error('no')
        },
        { deadLetter: 'dead' },
      )
      await expect(running).rejects.toMatchObject({ code: 'INVALID_RECORD' })
      const { offsets } = await one.admin().fetchOffsets('g')
      expect(offsets.filter(({ offset }) => offset > 0)).toEqual([])
    })

    it('rejects a consumed topic or an invalid name', async () => {
      const one = await topic(1)
      await produce(1, 1)
      const refused = { code: 'INVALID_REQUEST', details: { field: 'deadLetter' } }
      const options1 = options({ onInvalid: { deadLetter: 't' } })
      expect(() => one.consumer(options1)).toThrow(expect.objectContaining(refused))
      const named = one.consumer(options()).run(() => {}, { deadLetter: 't' })
      await expect(named).rejects.toMatchObject(refused)
      const misnamed = one.consumer(options()).run(() => {}, { deadLetter: 'a letter' })
      await expect(misnamed).rejects.toMatchObject({ code: 'INVALID_TOPIC_NAME' })
    })
  })

  it.each([1, 4])(
    'handles the records before an undecodable one, and stops there: %i at a time',
    async concurrency => {
      const one = await topic(1)
      const values = ['1', '2', 'x', '4']
      const producer = one.producer()
      await Promise.all(values.map(value => producer.send('t', { value })))
      const seen: unknown[] = []
      const rejection = { code: 'INVALID_REQUEST', details: { offset: 2 } }
      const running = one
        .consumer(options({ as: 'json' }))
        .run(({ value }) => seen.push(value), { concurrency })
      await expect(running).rejects.toMatchObject(rejection)
      expect(seen).toEqual([1, 2])
      const { offsets } = await one.admin().fetchOffsets('g')
      expect(offsets).toMatchObject([{ offset: 2 }])
      const iterating = async (): Promise<void> => {
        const again = one.consumer(options({ groupId: 'h', as: 'json' }))
        for await (const { value } of again) seen.push(value)
      }
      await expect(iterating()).rejects.toMatchObject(rejection)
      expect(seen).toEqual([1, 2, 1, 2])
    },
  )

  it('commits a given record, batch or offset', async () => {
    const one = await topic(1)
    await produce(6, 1)
    const a = one.consumer(options({ autoCommit: false }))
    const committed = async () => (await one.admin().fetchOffsets('g')).offsets[0]?.offset
    for await (const record of a) {
      if (record.offset === 1) {
        await a.commit(record)
        expect(await committed()).toBe(2)
        await a.commit([record])
        expect(await committed()).toBe(2)
        await a.commit({ topic: 't', partition: 0, offset: 4 })
        expect(await committed()).toBe(4)
        await expect(a.commit('all' as never)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
        break
      }
    }
    const b = one.consumer(options({ autoCommit: false }))
    for await (const batch of b.batches()) {
      await b.commit(batch)
      expect(await committed()).toBe(batch.next)
      break
    }
  })

  it('stops at a record whose handler fails, and does not commit it', async () => {
    const one = await topic(1)
    await produce(4, 1)
    const a = one.consumer(options())
    const running = a.run(({ value }) => {
      if (value === '2') throw new Error('no')
    })
    await expect(running).rejects.toThrow('no')
    const { offsets } = await one.admin().fetchOffsets('g')
    expect(offsets).toMatchObject([{ topic: 't', partition: 0, offset: 2 }])
  })

  it('pauses, resumes and seeks', async () => {
    const one = await topic(1)
    await produce(5, 1)
    const a = one.consumer(options({ autoCommit: false }))
    const seen: string[] = []
    const running = a.run(({ value }) => {
      seen.push(value as string)
    })
    await until(() => seen.length === 5)
    const wrong = expect.objectContaining({ code: 'INVALID_REQUEST' })
    for (const each of [-1, 0.5, '0' as unknown as number]) {
      expect(() => a.pause('t', each)).toThrow(wrong)
      expect(() => a.seek('t', 0, each)).toThrow(wrong)
    }
    a.pause('t')
    await produce(5, 1, 5)
    a.seek('t', 0, 8)
    a.resume('t')
    await until(() => seen.length === 7)
    expect(seen).toEqual([...numbers(5), '8', '9'])
    await a.commit([{ topic: 't', partition: 0, offset: 9 }])
    await expect(a.commit([{ topic: 't', partition: 0, offset: 11 }])).rejects.toMatchObject({
      code: 'OFFSET_OUT_OF_RANGE',
    })
    await a.close()
    await running
  })

  const ways = {
    'a loop': async (consumer: Consumer, handler: (record: GroupRecord<string>) => void) => {
      for await (const record of consumer) handler(record)
    },
    'a handler': (consumer: Consumer, handler: (record: GroupRecord<string>) => void) =>
      consumer.run(handler),
    'handlers by key': (consumer: Consumer, handler: (record: GroupRecord<string>) => void) =>
      consumer.run(handler, { concurrency: 3 }),
    'handlers by partition': (consumer: Consumer, handler: (record: GroupRecord<string>) => void) =>
      consumer.run(handler, { concurrency: 3, order: 'partition' }),
  }

  it.each(Object.entries(ways))(
    'paused in %s delivers no more of the batch, and resumes with the next record',
    async (_, run) => {
      const one = await topic(1)
      await produce(100, 1)
      await one.admin().createTopic('other')
      const consumer = one.consumer(options({ topics: ['t', 'other'] }))
      const seen: string[] = []
      const running = run(consumer, ({ topic: from, value }) => {
        seen.push(value as string)
        if (from === 't' && Number(value) % 40 === 2) consumer.pause('t')
      })
      for (const count of [3, 43, 83]) {
        await until(() => seen.length === count)
        // Another topic is still read, but nothing from this one.
        await one.producer().send('other', { value: 'x' })
        await until(() => seen.at(-1) === 'x')
        seen.pop()
        expect(seen).toEqual(numbers(count))
        await until(async () => (await committedIn(one)) === count)
        consumer.resume('t')
      }
      await until(() => seen.length === 100)
      expect(seen).toEqual(numbers(100))
      await consumer.close()
      await running
      expect(await committedIn(one)).toBe(100)
    },
  )

  it.each(Object.entries(ways))(
    'that seeks in %s delivers the next record from there',
    async (_, run) => {
      const one = await topic(1)
      await produce(20, 1)
      const consumer = one.consumer(options())
      const seen: string[] = []
      const running = run(consumer, ({ value }) => {
        seen.push(value as string)
        if (seen.length === 3) consumer.seek('t', 0, 1)
        if (seen.length === 5) {
          consumer.pause('t')
          consumer.seek('t', 0, 18)
          consumer.resume('t')
        }
      })
      await until(() => seen.length === 7)
      expect(seen).toEqual(['0', '1', '2', '1', '2', '18', '19'])
      await until(async () => (await committedIn(one)) === 20)
      await consumer.close()
      await running
    },
  )

  it('resumes at the seek offset however early the seek, and leaks no subscription', async () => {
    const one = await topic(2)
    const two = await client()
    await one.producer().send('t', { value: '0' }, { partition: 0 })
    await one.producer().send('t', { value: '1' }, { partition: 0 })
    const subscriptions = async (): Promise<number> => {
      const { connections } = await one.admin().listConnections()
      return connections.reduce((sum, each) => sum + each.subscriptions, 0)
    }
    for (const when of ['assigned', 'joined', 'closing'] as const) {
      const consumer = two.consumer(options({ groupId: when }))
      if (when === 'assigned') consumer.on(when, () => consumer.seek('t', 0, 1))
      await consumer.join()
      if (when === 'joined') for (let i = 0; i < 3; i++) consumer.seek('t', 0, 1)
      for await (const { value } of consumer) {
        expect(value).toBe(when === 'closing' ? '0' : '1')
        break
      }
      if (when === 'closing') {
        const late = two.consumer(options({ groupId: 'late' }))
        await late.join()
        const closed = late.close()
        late.seek('t', 0, 1)
        await closed
      }
      await until(async () => (await subscriptions()) === 0)
    }
  })

  it('seeks, pauses and loses a partition in the middle of a large delivery', async () => {
    const one = await topic(1)
    const count = 300
    const producer = one.producer()
    for (let i = 0; i < count; i++)
      producer.enqueue('t', { key: 'k', value: `${i} `.padEnd(5000, 'x') })
    await producer.close()
    const numberOf = (value: unknown): number => Number.parseInt(value as string, 10)
    const consumer = one.consumer(options())
    const seen: number[] = []
    for await (const { offset, value } of consumer) {
      expect(numberOf(value)).toBe(offset)
      seen.push(offset)
      if (seen.length === 50) consumer.seek('t', 0, 20)
      if (seen.length === 90) {
        consumer.pause('t')
        setTimeout(() => consumer.resume('t'), 20)
      }
      if (seen.length === 100) break
    }
    const from = (first: number, next: number): number[] =>
      Array.from({ length: next - first }, (_, i) => first + i)
    expect(seen).toEqual([...from(0, 50), ...from(20, 70)])
    // The last record was not processed, so the partition's next owner starts with it.
    await consumer.close()
    const rest: number[] = []
    for await (const { offset } of (await client()).consumer(options())) {
      rest.push(offset)
      if (offset === count - 1) break
    }
    expect(rest).toEqual(from(69, count))
  })

  it('fails without an offset under autoOffsetReset error, and when retention has passed its offset', async () => {
    const one = await topic(1)
    await produce(5, 1)
    const a = one.consumer(options({ autoOffsetReset: 'error' }))
    await expect(a.run(() => {})).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
    await one.admin().resetOffsets('g', { to: 1, topics: ['t'] })
    await one.admin().deleteRecords('t', 0, 3)
    await expect(one.consumer(options()).run(() => {})).rejects.toMatchObject({
      code: 'OFFSET_TRIMMED',
    })
    const gaps: string[] = []
    const seen: string[] = []
    const onGap = (gap: { type: string; next: number }): void => {
      gaps.push(`${gap.type} to ${gap.next}`)
    }
    for await (const { value } of one.consumer(options({ onTrimmed: 'skip', onGap }))) {
      seen.push(value as string)
      if (value === '4') break
    }
    expect(seen).toEqual(['3', '4'])
    expect(gaps).toEqual(['trimmed to 3'])
  })

  it('subscribes by pattern, as a string or a RegExp', async () => {
    const one = await topic(1)
    const a = one.consumer({ groupId: 'g', pattern: /t|u\..+/, autoOffsetReset: 'earliest' })
    const seen: string[] = []
    const running = a.run(({ topic: name, value }) => {
      seen.push(`${name}=${value}`)
    })
    await produce(1, 1)
    await until(() => seen.length === 1)
    const producer = one.producer()
    await producer.send('u.late', { value: 'x' })
    await until(() => seen.length === 2)
    expect(seen).toEqual(['t=0', 'u.late=x'])
    await a.close()
    await running
  })
})
