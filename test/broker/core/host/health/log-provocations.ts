// Provokes the findings about the broker and its log.

import { expect, onTestFinished } from 'vitest'
import { heapWeights } from '../../../../../broker/core/state/heap-size.ts'
import { withPreviousLevel } from '../../../../compatibility/upgrade/releases.ts'
import { lowerLimits } from '../../../../simulation/lowered-limits.ts'
import { DiskError } from '../../../../simulation/sim-disk.ts'
import {
  send,
  storageBrokers,
  withClient,
} from '../../../../support/broker/cluster/storage-brokers.ts'
import { FakeTieredStorage } from '../../../../support/broker/core/maintenance/tiering/tiered-storage.ts'
import { cliPath } from '../../../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../../../support/cluster.ts'
import { overHttp, type Provocations } from './provocation.ts'
import { firstNode, prepareNodes, startStandalone } from './real-brokers.ts'
import { onStandalone } from './sim-standalone.ts'
import { corrupt } from './simulated.ts'

export const logProvocations = {
  BROKER_FAILED: onStandalone(setup => {
    setup.onCommit = () => {
      throw new DiskError('EIO', 'the state store')
    }
  }),

  SHUTTING_DOWN: onStandalone(({ broker }) => broker.close()),

  BROKER_STALLED: onStandalone(setup => {
    setup.diskLatencyMs = 3_600_000
    return setup.write()
  }),

  TASK_FAILING: onStandalone(async setup => {
    await setup.broker.switchLog('memory')
    await setup.write()
    await setup.broker.switchLog(setup.bucket.spec)
    setup.disk.onOperation = (_, path) => {
      throw new DiskError('EACCES', path)
    }
  }),

  STATE_NEAR_LIMIT: overHttp(async () => {
    onTestFinished(lowerLimits({ 'streams.ids': 2 }))
    const running = await startStandalone()
    for (const name of ['a', 'b'])
      await withClient(running, client => client.admin().createTopic(name))
    return running
  }),

  STATE_MEMORY_LOW: overHttp(async () => {
    const running = await startStandalone({ memoryLimitBytes: 64 << 20 })
    const partitions = Math.floor(
      (0.1 * running.broker.heapGate.limit.bytes) / heapWeights.partition,
    )
    for (let i = 0; i < 9; i++)
      await withClient(running, client => client.admin().createTopic(`t${i}`, { partitions }))
    return running
  }),

  UPGRADE_PENDING: overHttp(async () => {
    const { root } = await storageBrokers()
    const cluster = await withPreviousLevel(({ cli }) => ClusterOfProcesses.start(root, 3, { cli }))
    onTestFinished(() => cluster.close())
    await cluster.kill(0, 'SIGTERM')
    await cluster.startNode(0, cliPath)
    return { url: cluster.urls[0] as string }
  }),

  GROUP_RECORDS_EXPIRED: onStandalone(async setup => {
    const { broker } = setup
    await setup.write()
    await broker.propose({ type: 'resetOffsets', group: 'billing', offsets: [[1, 0, 0]] })
    await broker.propose({ type: 'deleteRecords', topicId: 1, partition: 0, before: 1 })
  }),

  TRANSACTION_BLOCKING: onStandalone(async ({ broker }) => {
    const transactionalId = 'abandoned'
    const decision = await broker.propose({
      type: 'initTransactions',
      transactionalId,
      timeoutMs: 600_000,
    })
    const { producerId, producerEpoch } = (decision.ok && decision.result) || expect.unreachable()
    const producer = {
      transactionalId,
      producerId: Number(producerId),
      producerEpoch: Number(producerEpoch),
    }
    await broker.propose({
      type: 'addToTransaction',
      ...producer,
      partitions: [[1, 0]],
      groups: [],
    })
  }),

  LOG_UNAVAILABLE: overHttp(async () => {
    const nodes = await prepareNodes()
    await nodes.startAll()
    await Promise.all([nodes.stop('n2'), nodes.stop('n3')])
    return firstNode(nodes)
  }),

  LOGLET_MODULE_MISSING: onStandalone(async setup => {
    await setup.broker.switchLog(setup.bucket.spec)
    const other = await setup.openLog(new FakeTieredStorage().provider)
    await other.reconfigure(1, 'cheap://store', 'another broker')
    await expect(setup.log.refresh()).rejects.toThrow('cheap')
  }),

  DURABILITY_REDUCED: onStandalone(({ broker }) => broker.switchLog('file,sync=100ms')),

  LOG_VOLATILE: onStandalone(({ broker }) => broker.switchLog('memory')),

  SEGMENT_LOST: overHttp(async () => {
    const first = await startStandalone()
    await send(first, 'kept')
    await first.broker.switchLog('memory')
    await send(first, 'lost')
    await first.close()
    return startStandalone({ data: first.data })
  }),

  LOG_CORRUPT: onStandalone(async setup => {
    await setup.write('a damaged record')
    corrupt(setup.disk, 'a damaged record')
    await setup.broker.verifyLog()
  }),

  CHAIN_NEAR_LIMIT: onStandalone(async setup => {
    onTestFinished(lowerLimits({ 'chain.segments': 4 }))
    await setup.write()
    await setup.broker.sealLog()
    await setup.broker.sealLog()
  }),
} satisfies Provocations
