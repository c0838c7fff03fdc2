// Proposals from timers and disconnects, for Kafka and SDK clients, while the log rejects or delays writes.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { silentLogger } from '../../../broker/core/host/logger.ts'
import type { Command } from '../../../broker/core/state/commands.ts'
import type { StartBrokerOptions } from '../../../broker/index.ts'
import { kafkaError } from '../../../broker/kafka/errors.ts'
import { type ErrorCode, LogloomError } from '../../../wire/errors.ts'
import {
  deleteGroups,
  leaveGroup,
  listGroups,
  syncGroup,
} from '../../../wire/kafka/messages/groups.ts'
import { offsetCommit } from '../../../wire/kafka/messages/offsets.ts'
import { produce } from '../../../wire/kafka/messages/records.ts'
import { initProducerId } from '../../../wire/kafka/messages/transactions.ts'
import {
  ClassicMember,
  ConsumerMember,
  memberTypes,
} from '../../compatibility/kafka/compare/cases/migration.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import {
  acquiredIn,
  RawShareConsumer,
} from '../../support/broker/kafka/share/raw-share-consumer.ts'
import { requestOnce, sideOf } from '../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import { makeTopic } from '../../support/kafka/steps.ts'
import { until } from '../../support/until.ts'
import { startKafkaBroker } from './start-kafka-broker.ts'

const group = 'test-group'

async function start(options: StartBrokerOptions = {}) {
  const warnings: object[] = []
  const logger = { ...silentLogger, warn: (fields: object) => void warnings.push(fields) }
  const server = await startKafkaBroker({ groupInitialRebalanceDelayMs: 0, logger, ...options })
  const { broker, url } = server.broker
  const admin = sideOf(server)
  const topic = await makeTopic(admin, 'full', 4)
  const side = sideOf(server, { full: topic })
  onTestFinished(async () => {
    admin.close()
    side.close()
    await server.close()
  })
  const propose = broker.propose.bind(broker)
  const spy = vi.spyOn(broker, 'propose')
  const configure = (config: Record<string, string>) =>
    propose({ type: 'alterGroupConfig', group, config, remove: [] })
  return {
    broker,
    url,
    side,
    topic,
    warnings,
    configure,
    propose,
    members: () => broker.group(group)?.members.size ?? 0,
    classicMembers: () => broker.group(group)?.classic?.members.size,
    setSessionTimeout: (ms: number) => configure({ 'consumer.session.timeout.ms': String(ms) }),
    /** Rejects the next proposals of a type, and resolves after the last one. */
    reject: (type: Command['type'], code: ErrorCode, times = 2): Promise<void> =>
      new Promise(resolve => {
        let remaining = times
        spy.mockImplementation(command => {
          if (command.type !== type || remaining === 0) return propose(command)
          if (--remaining === 0) resolve()
          return Promise.reject(new LogloomError(code, 'injected'))
        })
      }),
    /** Holds back the proposals of a type. Resolves at the first, with a function that applies them in order. */
    hold: (type: Command['type']): Promise<() => Promise<void>> =>
      new Promise(resolve => {
        const held: (() => void)[] = []
        const release = async (): Promise<void> => {
          spy.mockImplementation(propose)
          for (const send of held) send()
          // The second round trip covers the proposals that follow from the results.
          await configure({})
          await configure({})
        }
        spy.mockImplementation(command => {
          if (command.type !== type) return propose(command)
          resolve(release)
          return new Promise(settle => held.push(() => settle(propose(command))))
        })
      }),
  }
}

describe.each(['STORAGE_FULL', 'THROTTLED'] as const)('after %s', code => {
  it.each(['detachMember', 'leaveGroup'] as const)('retries %s for a dead member', async type => {
    const { members, reject, setSessionTimeout, side } = await start({
      groupSweepIntervalMs: 3_600_000,
    })
    await setSessionTimeout(50)
    const rejected = reject(type, code)
    expect(await new ConsumerMember(side).heartbeat()).toBe(0)
    await rejected
    await until(() => members() === 0)
  })

  it('stores a classic group that has become empty', async () => {
    const { classicMembers, reject, side } = await start()
    const member = new ClassicMember(side)
    await member.rebalance()
    await Promise.all([
      reject('arrangeClassicGroup', code),
      side.prepare(leaveGroup, member.identity, 2),
    ])
    await until(() => classicMembers() === 0)
  })

  it('removes a member that left a classic group before its conversion', async () => {
    const { members, reject, side } = await start()
    const [staying, leaving] = [new ClassicMember(side), new ClassicMember(side.other())]
    await staying.rebalance()
    const joining = leaving.rebalance()
    await expect.poll(() => staying.heartbeat()).toBe(kafkaError.rebalanceInProgress)
    await Promise.all([staying.rebalance(), joining])
    await side.prepare(leaveGroup, leaving.identity, 2)
    await Promise.all([reject('leaveGroup', code), new ConsumerMember(side).heartbeat()])
    await until(() => members() === 2)
    expect(await memberTypes(side)).toEqual([0, 1])
  })

  it('lets an SDK member time out whose leave was refused', async () => {
    const { members, reject, topic, url } = await start()
    await connected(url, async connection => {
      const member = { group, memberId: 'm' }
      await connection.call('joinGroup', { ...member, topics: [topic.name], sessionTimeoutMs: 400 })
      void reject('leaveGroup', code, 1)
      // The channel does not retry.
      await expect(connection.link?.channel.request('leaveGroup', member)).rejects.toMatchObject({
        code,
      })
    })
    await until(() => members() === 0)
  })

  it('attaches an SDK member to a new broker session, and detaches it after a disconnect', async () => {
    const { broker, reject, topic, url } = await start()
    const session = () => broker.group(group)?.members.get('m')?.session
    const { detaching } = await connected(url, async connection => {
      await connection.call('joinGroup', {
        group,
        memberId: 'm',
        topics: [topic.name],
        sessionTimeoutMs: 120_000,
      })
      const before = session() as number
      const attaching = reject('attachMember', code)
      // The expiry takes effect when the session reaches the sequence that it names.
      while (session() === before)
        await broker.propose({ type: 'expire', session: before, next: 30 })
      await attaching
      await until(() => session() !== undefined)
      return { detaching: reject('detachMember', code) }
    })
    await detaching
    await until(() => session() === undefined)
  })

  it('redelivers the records of a closed share session when their locks expire', async () => {
    const { configure, reject, side, topic } = await start()
    await configure({
      'share.auto.offset.reset': 'earliest',
      'share.record.lock.duration.ms': '3000',
    })
    const topics = [{ name: topic.name, partitions: [{ index: 0, records: batchOf() }] }]
    await side.prepare(produce, { transactionalId: null, acks: -1, timeoutMs: 60_000, topics }, 9)
    const [first, second] = [
      new RawShareConsumer(side.other(), group),
      new RawShareConsumer(side, group),
    ]
    await first.heartbeat([topic])
    expect(acquiredIn(await first.fetch())).toEqual(['0:0-0#1'])
    const rejected = reject('acknowledgeRecords', code, 1)
    first.side.close()
    await rejected
    await second.heartbeat([topic])
    expect(acquiredIn(await second.fetch({ maxWaitMs: 30_000 }))).toEqual(['0:0-0#2'])
  })

  it('renews a snapshot hold again', async () => {
    const { broker, reject, url } = await start()
    const captureImage = broker.captureImage.bind(broker)
    vi.spyOn(broker, 'captureImage').mockImplementation(async security => {
      await reject('holdSnapshot', code)
      return captureImage(security)
    })
    const opened = await connected(url, connection =>
      connection.call('openSnapshot', { holdMs: 400 }),
    )
    expect(opened).toHaveProperty('snapshot')
  })

  it('logs why a canary probe failed', async () => {
    const { broker, warnings } = await start({ canaryIntervalMs: 20 })
    vi.spyOn(broker, 'proposeBatches').mockResolvedValue([new LogloomError(code, 'injected')])
    await expect
      .poll(() => warnings)
      .toContainEqual({ operation: 'canary probe', code, error: 'injected' })
  })

  it('gives group members and transactional producers an error that they retry', async () => {
    const { reject, side } = await start()
    const member = new ClassicMember(side)
    await member.rebalance()
    void reject('commitClassicOffsets', code, 1)
    const topics = [{ ...side.found.full, partitions: [{ index: 0, offset: 0, metadata: '' }] }]
    const commit = { ...member.identity, generationOrEpoch: member.generationId, topics }
    const unavailable = { errorCode: kafkaError.coordinatorNotAvailable }
    expect(await requestOnce(side, offsetCommit, commit, 8)).toMatchObject({
      topics: [{ partitions: [unavailable] }],
    })
    void reject('initTransactions', code, 1)
    const init = { transactionalId: 't', transactionTimeoutMs: 1000 }
    expect(await requestOnce(side, initProducerId, init, 4)).toMatchObject(unavailable)
  })
})

it('keeps a member that rejoins before its removal is applied', async () => {
  const { hold, members, setSessionTimeout, side } = await start()
  await setSessionTimeout(50)
  const member = new ConsumerMember(side)
  const [release] = await Promise.all([hold('detachMember'), member.heartbeat()])
  await setSessionTimeout(120_000)
  expect(await member.heartbeat()).toBe(0)
  await release()
  expect(members()).toBe(1)
})

it('stores a classic group as empty if its member leaves while the first assignment is written', async () => {
  const { classicMembers, hold, side } = await start()
  const member = new ClassicMember(side.other())
  const holding = hold('arrangeClassicGroup')
  const syncing = member.rebalance()
  const release = await holding
  await side.prepare(leaveGroup, member.identity, 2)
  await Promise.all([release(), syncing])
  expect(classicMembers()).toBe(0)
})

it('loads a classic group again if its write was fenced by a new term with the same coordinator', async () => {
  const { reject, side } = await start()
  const member = new ClassicMember(side)
  await member.rebalance()
  await Promise.all([
    reject('arrangeClassicGroup', 'NOT_COORDINATOR', 1),
    side.prepare(leaveGroup, member.identity, 2),
  ])
  // The log still lists the member, so it needs a session that can time out.
  expect(await member.heartbeat()).toBe(0)
})

it('unloads a classic group whose generation is behind the log', async () => {
  const { broker, propose, side } = await start()
  const member = new ClassicMember(side)
  await member.join()
  const empty = { protocolType: 'consumer', protocol: 'range', leader: '', members: [] }
  await propose({ type: 'arrangeClassicGroup', group, term: broker.term, generation: 9, ...empty })
  const synced = await requestOnce(side, syncGroup, { ...member.identity, assignments: [] }, 3)
  expect(synced.errorCode).toBe(kafkaError.notCoordinator)
  await new ClassicMember(side).rebalance()
  expect(broker.group(group)?.generation).toBe(10)
})

it('drops the retry for an empty classic group that was stored in another term', async () => {
  const { broker, hold, propose, side } = await start()
  const member = new ClassicMember(side)
  await member.rebalance()
  const [release] = await Promise.all([
    hold('arrangeClassicGroup'),
    side.prepare(leaveGroup, member.identity, 2),
  ])
  const { term } = broker
  const empty = { protocolType: 'consumer', protocol: 'range', leader: '', members: [] }
  await propose({ type: 'arrangeClassicGroup', group, term, generation: 2, ...empty })
  // The first entry of the log opened the session.
  while (broker.term === term) await propose({ type: 'expire', session: 0, next: 30 })
  await side.prepare(deleteGroups, { groupIds: [group] }, 2)
  expect((await side.prepare(listGroups, {}, 3)).groups).toEqual([])
  await release()
  expect(broker.group(group)).toBeUndefined()
})
