// Consumer groups at the protocol level (protocol.md 10), tested with a raw client.

import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Frame, RawClient } from '../../support/broker/gateway/raw-client.ts'
import { metric, scrape } from '../../support/metrics-page.ts'
import { until } from '../../support/until.ts'

let broker: RunningBroker
const clients: RawClient[] = []

beforeEach(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, groupSweepIntervalMs: 20 })
})

afterEach(async () => {
  for (const client of clients.splice(0)) client.ws.terminate()
  await broker.close()
})

async function connect(): Promise<RawClient> {
  const client = await RawClient.connect(broker.url)
  clients.push(client)
  return client
}

const join = (client: RawClient, memberId: string, fields: Frame = {}): Promise<Frame> =>
  client.call('joinGroup', { group: 'g', memberId, topics: ['t'], ...fields })

const partitionIds = (list: unknown): string[] =>
  (list as { topic: string; partition: number }[]).map(p => `${p.topic}${p.partition}`)

/** The latest push to a member that satisfies the condition. */
async function pushed(
  client: RawClient,
  memberId: string,
  condition: (frame: Frame) => boolean,
): Promise<Frame> {
  for (;;) {
    const found = client.pushes.findLast(
      f => f['op'] === 'assignment' && f['memberId'] === memberId && condition(f),
    )
    if (found !== undefined) return found
    await sleep(5)
  }
}

async function commit(
  client: RawClient,
  memberId: string,
  assignment: Frame,
  partition: number,
  offset: number,
): Promise<Frame> {
  const entry = (assignment['assigned'] as Frame[]).find(p => p['partition'] === partition)
  const offsets = [{ topic: 't', partition, offset, generation: entry?.['generation'] ?? 0 }]
  return client.request('commitOffsets', { group: 'g', memberId, offsets })
}

async function withTopic(partitions = 4): Promise<RawClient> {
  const client = await connect()
  await client.call('createTopic', { topic: 't', partitions })
  const records = Array.from({ length: 20 }, (_, i) => ({
    topic: 't',
    partition: i % partitions,
    value: `${i}`,
  }))
  await client.call('publish', { records })
  return client
}

describe('group members', () => {
  it.each(['UNKNOWN_MEMBER', 'MEMBER_FENCED'])(
    'get %s for a change between their join and its response',
    async code => {
      const client = await withTopic()
      const propose = broker.broker.propose.bind(broker.broker)
      const leave = { type: 'leaveGroup', group: 'g', memberId: 'a' } as const
      vi.spyOn(broker.broker, 'propose').mockImplementation(async command => {
        const decision = await propose(command)
        if (command.type === 'joinGroup') await propose(code === 'UNKNOWN_MEMBER' ? leave : command)
        return decision
      })
      expect(await join(client, 'a')).toMatchObject({ revoking: [] })
      expect(await pushed(client, 'a', frame => 'error' in frame)).toMatchObject({
        error: { code },
      })
    },
  )

  it('share the partitions, and only those that move are revoked', async () => {
    const a = await withTopic()
    const first = await join(a, 'a')
    expect(partitionIds(first['assigned'])).toEqual(['t0', 't1', 't2', 't3'])
    const b = await connect()
    expect(await join(b, 'b')).toMatchObject({ assigned: [], revoking: [] })
    const requested = await pushed(a, 'a', f => (f['revoking'] as unknown[]).length > 0)
    expect(partitionIds(requested['assigned'])).toHaveLength(2)
    expect(requested['assigned']).toEqual(
      (first['assigned'] as Frame[]).filter(p =>
        partitionIds(requested['assigned']).includes(`t${String(p['partition'])}`),
      ),
    )
    const partitions = requested['revoking']
    await a.call('releasePartitions', { group: 'g', memberId: 'a', partitions })
    const given = await pushed(b, 'b', f => (f['assigned'] as unknown[]).length === 2)
    expect(partitionIds(given['assigned'])).toEqual(partitionIds(partitions))
  })

  it('receive deltas if they opt in', async () => {
    const a = await withTopic()
    const first = await join(a, 'a', { steps: true })
    expect(partitionIds(first['assigned'])).toEqual(['t0', 't1', 't2', 't3'])
    const b = await connect()
    await join(b, 'b', { steps: true })
    const requested = await pushed(a, 'a', f => (f['revoking'] as unknown[]).length > 0)
    expect(requested).toMatchObject({ assigned: [], gone: [], after: first['revision'] })
    const partitions = requested['revoking'] as Frame[]
    expect(partitions).toHaveLength(2)
    await a.call('releasePartitions', { group: 'g', memberId: 'a', partitions })
    const rest = await pushed(a, 'a', f => (f['gone'] as unknown[]).length > 0)
    expect(rest).toMatchObject({ assigned: [], revoking: [], after: requested['revision'] })
    expect(partitionIds(rest['gone'])).toEqual(partitionIds(partitions))
    // A deleted topic has no name for a delta, so the full assignment is sent.
    await a.call('createTopic', { topic: 'u', partitions: 1 })
    await a.call('deleteTopic', { topic: 't' })
    const whole = await pushed(a, 'a', f => f['after'] === undefined)
    expect(whole).toMatchObject({ assigned: [], revoking: [] })
  })

  it('can commit only the partitions that they own', async () => {
    const a = await withTopic()
    const first = await join(a, 'a')
    expect((await commit(a, 'a', first, 3, 2))['error']).toBeUndefined()
    const b = await connect()
    await join(b, 'b')
    const requested = await pushed(a, 'a', f => (f['revoking'] as unknown[]).length > 0)
    const [moved] = requested['revoking'] as Frame[]
    const partition = moved?.['partition'] as number
    // The member owns the partition until it releases it.
    expect((await commit(a, 'a', first, partition, 1))['error']).toBeUndefined()
    await a.call('releasePartitions', {
      group: 'g',
      memberId: 'a',
      partitions: requested['revoking'],
    })
    const given = await pushed(b, 'b', f => (f['assigned'] as unknown[]).length === 2)
    expect((given['assigned'] as Frame[]).find(p => p['partition'] === partition)?.['offset']).toBe(
      1,
    )
    expect((await commit(a, 'a', first, partition, 5))['error']).toMatchObject({
      code: 'STALE_GENERATION',
      topic: 't',
      partition,
      retriable: false,
    })
    const { offsets } = await a.call('fetchOffsets', { group: 'g' })
    expect((offsets as Frame[]).find(o => o['partition'] === partition)?.['offset']).toBe(1)
  })

  it('keep their partitions if they reconnect within the session timeout, and lose them otherwise', async () => {
    const a = await withTopic()
    const first = await join(a, 'a', { sessionTimeoutMs: 60_000 })
    a.ws.terminate()
    await a.closed
    const again = await connect()
    const second = await join(again, 'a', { sessionTimeoutMs: 60_000 })
    expect(second['assigned']).toEqual(first['assigned'])
    expect(second['generation']).toBe(first['generation'])
    // With a session timeout of 0, the next member gets everything. Rejoining on the same connection does not fence.
    await join(again, 'a', { sessionTimeoutMs: 0 })
    expect(again.pushes.filter(f => f['error'] !== undefined)).toEqual([])
    again.ws.terminate()
    const b = await connect()
    // The join response may already contain the full assignment.
    const isAll = (f: Frame): boolean => (f['assigned'] as unknown[]).length === 4
    if (!isAll(await join(b, 'b'))) await pushed(b, 'b', isAll)
    expect((await commit(b, 'a', first, 0, 1))['error']).toMatchObject({ code: 'UNKNOWN_MEMBER' })
  })

  it('are fenced immediately by a restart with the same instance id', async () => {
    const a = await withTopic()
    const first = await join(a, 'a', { groupInstanceId: 'i' })
    const b = await connect()
    const second = await join(b, 'b', { groupInstanceId: 'i' })
    expect(second['assigned']).toEqual(first['assigned'])
    expect(second['generation']).toBe(first['generation'])
    const notified = await pushed(a, 'a', f => f['error'] !== undefined)
    expect(notified['error']).toMatchObject({ code: 'MEMBER_FENCED' })
    expect((await commit(a, 'a', first, 0, 1))['error']).toMatchObject({ code: 'MEMBER_FENCED' })
    expect((await commit(b, 'b', second, 0, 1))['error']).toBeUndefined()
  })

  it('get the topics that match their pattern, including later ones', async () => {
    const a = await withTopic(1)
    const first = await join(a, 'a', { topics: [], pattern: 't|u.*' })
    expect(partitionIds(first['assigned'])).toEqual(['t0'])
    await a.call('createTopic', { topic: 'users', partitions: 2 })
    const more = await pushed(a, 'a', f => (f['assigned'] as unknown[]).length === 3)
    expect(partitionIds(more['assigned'])).toEqual(['t0', 'users0', 'users1'])
    await a.call('deleteTopic', { topic: 'users' })
    await pushed(a, 'a', f => (f['assigned'] as unknown[]).length === 1 && f !== more)
  })

  it('are not stalled by a pathological pattern, and non-RE2 patterns are rejected', async () => {
    const a = await withTopic(1)
    const name = 'a'.repeat(200)
    await a.call('createTopic', { topic: name })
    expect(await join(a, 'a', { topics: [], pattern: '(a+)+b' })).toMatchObject({ assigned: [] })
    expect(
      await a.request('joinGroup', { group: 'g', memberId: 'b', pattern: '(a)\\1' }),
    ).toMatchObject({
      error: { code: 'INVALID_REQUEST', field: 'pattern' },
    })
    // Linear time is not enough if each character costs a thousand steps.
    const large = { group: 'g', memberId: 'b', pattern: '(a?){999}b' }
    expect(await a.request('joinGroup', large)).toMatchObject({ error: { limit: 400 } })
    const long = { group: 'g', memberId: 'b', pattern: 'x'.repeat(8193) }
    expect(await a.request('joinGroup', long)).toMatchObject({
      error: { limit: 8192, actual: 8193 },
    })
  })
})

describe('group offsets', () => {
  it('are committed atomically, and never beyond the end', async () => {
    const a = await withTopic()
    await join(a, 'a')
    const { assigned } = await join(a, 'a')
    const generation = (assigned as Frame[])[0]?.['generation']
    const offsets = [
      { topic: 't', partition: 0, offset: 3, generation },
      { topic: 't', partition: 1, offset: 6, generation },
    ]
    expect(await a.request('commitOffsets', { group: 'g', memberId: 'a', offsets })).toMatchObject({
      error: { code: 'OFFSET_OUT_OF_RANGE', partition: 1, end: 5, actual: 6 },
    })
    expect(await a.call('fetchOffsets', { group: 'g' })).toMatchObject({ offsets: [] })
  })

  it('are not moved back by a delayed duplicate of an older commit', async () => {
    const a = await withTopic()
    const { assigned } = await join(a, 'a')
    const generation = (assigned as Frame[])[0]?.['generation']
    const put = (sequence: number, offset: number): Promise<Frame> =>
      a.call('commitOffsets', {
        group: 'g',
        memberId: 'a',
        sequence,
        offsets: [{ topic: 't', partition: 0, offset, generation }],
      })
    await put(1, 2)
    await put(2, 4)
    await put(1, 2)
    expect(await a.call('fetchOffsets', { group: 'g' })).toMatchObject({
      offsets: [{ partition: 0, offset: 4 }],
    })
  })

  it('are committed atomically with the records of a publish', async () => {
    const a = await withTopic()
    const { assigned } = await join(a, 'a')
    const generation = (assigned as Frame[])[0]?.['generation'] as number
    const publish = (by: number): Promise<Frame> =>
      a.request('publish', {
        records: [{ topic: 'out', value: 'made' }],
        commit: {
          group: 'g',
          memberId: 'a',
          offsets: [{ topic: 't', partition: 0, offset: 5, generation: by }],
        },
      })
    const offsets = [{ topic: 't', partition: 0, offset: 5 }]
    expect(await a.errorOf('commitOffsets', { group: 'g', memberId: 'a', offsets })).toMatchObject({
      code: 'STALE_GENERATION',
      message: 'the commit for t[0] has a memberId, but no generation',
    })
    expect(await publish(generation + 7)).toMatchObject({ error: { code: 'STALE_GENERATION' } })
    expect(await a.call('listOffsets', { topic: 'out', at: 'end' })).toMatchObject({
      offsets: [{ offset: 0 }],
    })
    expect((await publish(generation))['error']).toBeUndefined()
    expect(await a.call('listOffsets', { topic: 'out', at: 'end' })).toMatchObject({
      offsets: [{ offset: 1 }],
    })
    expect(await a.call('fetchOffsets', { group: 'g' })).toMatchObject({
      offsets: [{ partition: 0, offset: 5 }],
    })
  })

  it('are described with their lag in records and in time', async () => {
    const a = await withTopic()
    const joined = await join(a, 'a')
    await commit(a, 'a', joined, 0, 2)
    await commit(a, 'a', joined, 1, 5)
    const { partitions, state, members } = await a.call('describeGroup', { group: 'g' })
    expect(state).toBe('stable')
    expect(members).toMatchObject([{ memberId: 'a', attached: true, partitions: 4 }])
    const [p0, p1, p2] = partitions as Frame[]
    expect(p0).toMatchObject({ offset: 2, endOffset: 5, lag: 3, memberId: 'a' })
    expect(p0?.['lagMs']).toBeGreaterThanOrEqual(0)
    expect(p1).toMatchObject({ lag: 0, lagMs: 0 })
    expect(p2).toMatchObject({ offset: null, lag: null, lagMs: null })
    const { groups } = await a.call('listGroups', {})
    expect(groups).toMatchObject([{ group: 'g', members: 1, lag: 3, state: 'stable' }])
  })

  it('are listed by topic, with the lag on that topic only', async () => {
    const a = await withTopic()
    await a.call('createTopic', { topic: 'other' })
    await a.call('createTopic', { topic: 'unread' })
    await a.call('resetOffsets', { group: 'both', topics: ['t', 'other'], to: 'beginning' })
    await a.call('openShareGroup', {
      group: 'queue',
      topics: ['t', 'other'],
      autoOffsetReset: 'earliest',
    })
    await a.call('joinGroup', { group: 'uncommitted', memberId: 'a', topics: ['other'] })
    const lags = async (topic: string): Promise<readonly string[]> => {
      const { groups } = await a.call('listGroups', { topic })
      return (groups as Frame[]).map(({ group, lag }) => [group, Number(lag) > 0].join(' '))
    }
    expect(await lags('t')).toEqual(['both true', 'queue true'])
    expect(await lags('other')).toEqual(['both false', 'queue false', 'uncommitted false'])
    expect(await lags('unread')).toEqual([])
    await expect(lags('missing')).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
  })

  it('can be reset to any position, but only while the group is empty', async () => {
    const a = await withTopic()
    const joined = await join(a, 'a')
    await commit(a, 'a', joined, 0, 2)
    const reset = (to: unknown, more: Frame = {}): Promise<Frame> =>
      a.request('resetOffsets', { group: 'g', to, ...more })
    expect(await reset('end')).toMatchObject({ error: { code: 'GROUP_NOT_EMPTY', actual: 1 } })
    await a.call('leaveGroup', { group: 'g', memberId: 'a' })
    expect(await reset({ shift: -1 }, { dryRun: true })).toMatchObject({
      offsets: [{ topic: 't', partition: 0, from: 2, to: 1 }],
    })
    expect(await reset({ shift: 1 })).toMatchObject({ offsets: [{ from: 2, to: 3 }] })
    expect(await reset('end', { topics: ['t'] })).toMatchObject({
      offsets: [{ from: 3, to: 5 }, { from: null, to: 5 }, { to: 5 }, { to: 5 }],
    })
    expect(await reset({ shift: -100 })).toMatchObject({ offsets: [{ to: 0 }, {}, {}, {}] })
    const some = [{ topic: 't', partitions: [2, 0, 2] }]
    expect((await reset(4, { topics: some }))['offsets']).toEqual([
      { topic: 't', partition: 2, from: 0, to: 4 },
      { topic: 't', partition: 0, from: 0, to: 4 },
    ])
    const { offsets } = await a.call('fetchOffsets', { group: 'g' })
    expect((offsets as Frame[]).map(({ offset }) => offset)).toEqual([4, 0, 4, 0])
    for (const [partitions, code] of [
      [[4], 'UNKNOWN_PARTITION'],
      [['0'], 'INVALID_REQUEST'],
    ])
      expect(await reset(0, { topics: [{ topic: 't', partitions }] })).toMatchObject({
        error: { code },
      })
    await a.call('deleteGroup', { group: 'g' })
    expect(await a.request('describeGroup', { group: 'g' })).toMatchObject({
      error: { code: 'UNKNOWN_GROUP' },
    })
  })
})

it('a group has lag and member metrics until it is deleted', async () => {
  const a = await withTopic()
  const joined = await join(a, 'a')
  await commit(a, 'a', joined, 0, 2)
  const of = (name: string, labels: string): Promise<number> =>
    metric(broker, `logloom_consumer_group_${name}{${labels}}`)
  expect(await of('lag_records', 'group="g",topic="t"')).toBe(3)
  expect(await of('lag_seconds', 'group="g",topic="t"')).toBeGreaterThanOrEqual(0)
  expect(await of('members', 'group="g"')).toBe(1)
  expect(await of('commits_total', 'group="g"')).toBe(1)
  await a.call('leaveGroup', { group: 'g', memberId: 'a' })
  await a.call('deleteGroup', { group: 'g' })
  expect(await scrape(broker)).not.toContain('logloom_consumer_group_members{group="g"}')
})

it('a group that never committed leaves no state', async () => {
  const a = await withTopic()
  await join(a, 'a')
  await a.call('leaveGroup', { group: 'g', memberId: 'a' })
  expect(await a.call('listGroups', {})).toMatchObject({ groups: [] })
})

it('a transactional id keeps its producer id and fences the previous producer', async () => {
  const a = await withTopic()
  const first = await a.call('initProducer', { transactionalId: 'x' })
  const second = await a.call('initProducer', { transactionalId: 'x' })
  expect(second['producerId']).toBe(first['producerId'])
  expect(second['producerEpoch']).toBe((first['producerEpoch'] as number) + 1)
  const producer = { id: first['producerId'], epoch: first['producerEpoch'], sequence: 0 }
  const records = [{ topic: 't', value: 'v' }]
  expect(await a.request('publish', { records, producer })).toMatchObject({
    error: { code: 'PRODUCER_FENCED' },
  })
})

it('a join that takes effect after its connection has closed leaves no member', async () => {
  const [admin, gone] = [await withTopic(), await connect()]
  const core = broker.broker
  const propose = core.propose.bind(core)
  let hasJoined = false
  vi.spyOn(core, 'propose').mockImplementation(async command => {
    if (command.type !== 'joinGroup') return propose(command)
    gone.ws.terminate()
    await until(
      async () =>
        ((await admin.call('listConnections', {}))['connections'] as Frame[]).length === 1,
    )
    const decision = await propose(command)
    hasJoined = decision.ok
    return decision
  })
  void Promise.allSettled([join(gone, 'a', { sessionTimeoutMs: 0 })])
  await until(() => hasJoined)
  await until(() => core.memberView('g', 'a') === undefined)
})

describe('after partitions were added', () => {
  async function grown(): Promise<RawClient> {
    const client = await withTopic(1)
    expect((await join(client, 'a'))['assigned']).toMatchObject([{ partitions: 1 }])
    await client.call('alterTopic', { topic: 't', partitions: 2 })
    return client
  }

  it('a read reports the new count, and a member that rejoins gets the limit for its reads', async () => {
    await grown()
    const client = await connect()
    const read = await client.call('fetch', { topic: 't', partition: 0, from: 0 })
    expect(read).toMatchObject({ partitions: 2 })
    expect((await join(client, 'a'))['assigned']).toMatchObject([{ partitions: 2, until: 20 }])
  })

  it('trimmed records need no commit before the new partitions are assigned', async () => {
    const client = await grown()
    await client.call('deleteRecords', { topic: 't', partition: 0, before: 20 })
    const { assigned } = await join(client, 'b', { group: 'other' })
    expect(partitionIds(assigned)).toEqual(['t0', 't1'])
  })
})
