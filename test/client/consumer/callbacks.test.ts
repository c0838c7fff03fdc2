// No option or callback of a consumer is silently without effect.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import type { Client, ConsumerErrorInfo, RunOptions } from '../../../client/index.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { never } from '../queue/worker-process.ts'
import { collectWarnings } from '../warnings.ts'

const { client } = useMemoryBroker()

const group = { groupId: 'g', topics: 't', autoOffsetReset: 'earliest' } as const

/** Each partition gets the records, which have no key. */
async function topicWith(records: number, partitions = 1): Promise<Client> {
  const sdk = await client()
  await sdk.admin().createTopic('t', { partitions })
  const producer = sdk.producer()
  for (let i = 0; i < records * partitions; i++)
    producer.enqueue('t', { value: 'v' }, { partition: i % partitions })
  await producer.close()
  return sdk
}

describe('rebalance listeners', () => {
  it('read a partition only once `assigned` has finished, from where it has sought', async () => {
    const consumer = (await topicWith(10)).consumer(group)
    const events: unknown[] = []
    consumer.on('assigned', async () => {
      await sleep(50)
      consumer.seek('t', 0, 8)
      await sleep(50)
      events.push('loaded')
    })
    void consumer.run(({ offset }) => events.push(offset))
    await until(() => events.includes(9))
    expect(events).toEqual(['loaded', 8, 9])
  })

  it.each(['continues', 'closes'])(
    'release a partition only after `revoked` if the member %s',
    async way => {
      const sdk = await topicWith(1, 2)
      const [first, second] = [sdk.consumer(group), sdk.consumer(group)]
      const events: string[] = []
      first.on('revoked', async () => {
        if (way === 'closes') void first.close()
        await sleep(100)
        events.push('saved')
      })
      second.on('assigned', () => events.push('taken over'))
      await first.join()
      await second.join()
      await until(() => events.includes('saved') && events.includes('taken over'))
      expect(events[0]).toBe('saved')
    },
  )

  it('run one after another', async () => {
    const sdk = await topicWith(1, 2)
    const first = sdk.consumer(group)
    const events: string[] = []
    first.on('assigned', async () => {
      await sdk.consumer(group).join()
      await sleep(50)
      events.push('assigned')
    })
    first.on('revoked', () => events.push('revoked'))
    await first.join()
    await until(() => events.length === 2)
    expect(events).toEqual(['assigned', 'revoked'])
  })

  it('are left behind with a warning after the timeout', async () => {
    const warnings = collectWarnings()
    const consumer = (await topicWith(1)).consumer({ ...group, rebalanceTimeoutMs: 100 })
    consumer.on('assigned', never)
    await consumer.run(() => consumer.close())
    expect(warnings).toEqual([expect.stringContaining('assigned has not finished within 90 ms')])
  })

  it('stop the consumer before any record if `assigned` rejects', async () => {
    collectWarnings()
    const consumer = (await topicWith(1)).consumer(group)
    consumer.on('assigned', () => Promise.reject(new Error('no stored offset')))
    await expect(consumer.run(() => expect.unreachable())).rejects.toThrow('no stored offset')
  })

  it('may await the close', async () => {
    const consumer = (await topicWith(1)).consumer(group)
    consumer.on('assigned', async () => {
      await sleep(1)
      await consumer.close()
    })
    await expect(consumer.run(() => expect.unreachable())).resolves.toBeUndefined()
  })
})

describe('a pause', () => {
  async function failOnce(sdk: Client) {
    const consumer = sdk.consumer({ ...group, onError: () => {} })
    const calls: number[] = []
    const handler = ({ offset }: { readonly offset: number }): void => {
      if (calls.push(offset) > 1) return
      consumer.pause('t')
      throw new Error('the database is down')
    }
    const running = consumer.run(handler, { retry: { maxRetries: 1, backoffMs: 0 } })
    await until(() => calls.length > 0)
    await sleep(50)
    expect(calls).toEqual([0])
    return { consumer, calls, running }
  }

  it('holds back a retry until the resume', async () => {
    const { consumer, calls } = await failOnce(await topicWith(2))
    consumer.resume('t')
    await until(() => calls.length === 3)
    expect(calls).toEqual([0, 0, 1])
  })

  it('leaves a retry to the next owner at a close', async () => {
    const sdk = await topicWith(2)
    const { consumer, calls, running } = await failOnce(sdk)
    await Promise.all([consumer.close({ timeoutMs: 3_600_000 }), running])
    expect(calls).toEqual([0])
    expect((await sdk.admin().fetchOffsets('g')).offsets).toMatchObject([{ offset: 0 }])
  })

  it('applies to a topic that is not assigned yet', async () => {
    const consumer = (await topicWith(1)).consumer(group)
    let calls = 0
    consumer.pause('t')
    void consumer.run(() => calls++)
    await consumer.join()
    await sleep(50)
    expect(calls).toBe(0)
    consumer.resume('t')
    await until(() => calls === 1)
  })
})

it.each<[RunOptions['keyless'], number, number]>([
  [undefined, 1, 1],
  ['ordered', 1, 0],
  ['parallel', 4, 0],
])(
  'with keyless: %s runs %i keyless records at a time',
  async (keyless, expected, warningCount) => {
    const warnings = collectWarnings()
    const sdk = await topicWith(12)
    const consumer = sdk.consumer(group)
    let [running, most, done] = [0, 0, 0]
    const handler = async (): Promise<void> => {
      most = Math.max(most, ++running)
      await sleep(5)
      running--
      done++
    }
    void consumer.run(handler, { concurrency: 4, keyless })
    await until(() => done === 12)
    await consumer.close()
    expect(most).toBe(expected)
    expect(warnings).toEqual(
      Array(warningCount).fill(expect.stringContaining("keyless: 'parallel'")),
    )
    expect((await sdk.admin().fetchOffsets('g')).offsets).toMatchObject([{ offset: 12 }])
  },
)

it('passes each outcome to onError instead of warning', async () => {
  const warnings = collectWarnings()
  const infos: ConsumerErrorInfo[] = []
  const consumer = (await topicWith(2)).consumer({
    ...group,
    onError: (_, info) => infos.push(info),
  })
  const options: RunOptions = {
    retry: { maxRetries: 1, backoffMs: 0 },
    deadLetter: ({ offset }) => (offset === 0 ? undefined : Promise.reject(new Error('no letter'))),
  }
  await expect(consumer.run(() => Promise.reject(new Error('bad')), options)).rejects.toThrow(
    'no letter',
  )
  expect(
    infos.map(({ offset, deliveryCount, outcome }) => `${offset} ${deliveryCount} ${outcome}`),
  ).toEqual(['0 1 retry', '0 2 deadLetter', '1 1 retry', '1 2 stopped'])
  expect(warnings).toEqual([])
})

it('warns of calls and options that have no effect, and of a listener that throws', async () => {
  const warnings = collectWarnings()
  const consumer = (await topicWith(1)).consumer(group)
  consumer.on('crash' as 'lost', () => {})
  consumer.on('assigned', () => {
    throw new Error('a typo')
  })
  consumer.pause('other')
  consumer.pause('t', 0)
  await consumer.run(() => consumer.close(), { retry: { backoffMs: 5 }, keyless: 'parallel' })
  expect(warnings.map(each => each.split('\n')[0])).toEqual([
    'a consumer has no event crash: its events are assigned, revoked, lost, lag, stalled',
    'pause has no effect, because this member is not assigned other',
    'pause has no effect, because this member is not assigned t[0]',
    "consumer.run: keyless: 'parallel' has no effect without concurrency",
    'consumer.run: retry has no effect without retry.maxRetries',
    'group g: a listener of assigned threw Error: a typo',
  ])
})

it('names the records that a group has lost, and the command that resolves it', async () => {
  collectWarnings()
  const sdk = await topicWith(5, 2)
  const admin = sdk.admin()
  await admin.resetOffsets('g', { topics: ['t'], to: 1 })
  await admin.deleteRecords('t', 1, 4)
  const expired = async () => (await admin.describeGroup('g')).partitions.map(each => each.expired)
  const findings = async () =>
    (await admin.health()).findings?.filter(each => each.code.startsWith('GROUP'))
  const command = 'logloom group reset g --to shift:0'
  expect(await expired()).toEqual([0, 3])
  expect(await findings()).toMatchObject([
    { level: 'note', text: expect.stringContaining(command) },
  ])
  await expect(sdk.consumer({ ...group, autoCommit: false }).run(() => {})).rejects.toMatchObject({
    code: 'OFFSET_TRIMMED',
    message: expect.stringContaining('t[1] 1 was deleted'),
    hint: expect.stringContaining(command),
    details: { topic: 't', partition: 1, start: 4 },
  })
  const { offsets } = await admin.resetOffsets('g', { to: { shift: 0 } })
  expect(offsets.map(({ to }) => to)).toEqual([1, 4])
  expect([await expired(), await findings()]).toEqual([[0, 0], []])
})
