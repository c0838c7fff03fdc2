// Provokes the findings about the broker and its log.

import { expect, onTestFinished } from 'vitest'
import { type Command } from '../../../../broker/state/commands.ts'
import { encodeEntry } from '../../../../broker/state/entry/entry.ts'
import { featureLevel } from '../../../../broker/state/feature-level.ts'
import { lowerLimits } from '../../../simulation/lowered-limits.ts'
import { DiskError } from '../../../simulation/sim-disk.ts'
import { send, withClient } from '../../../support/broker/cluster/storage-brokers.ts'
import { FakeTieredStorage } from '../../../support/broker/maintenance/tiering/tiered-storage.ts'
import { overHttp, type Provocations } from './provocation.ts'
import { firstNode, prepareNodes, startStandalone } from './real-brokers.ts'
import { onStandalone } from './sim-standalone.ts'
import { corrupt } from './simulated.ts'

export const logProvocations = {
  BROKER_FAILED: onStandalone(({ log }) => log.append([Buffer.from('not an entry')])),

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

  UPGRADE_PENDING: onStandalone(({ clock, log }) => {
    const older: Command = { type: 'open', node: 'old', incarnation: 'i', level: featureLevel - 1 }
    return log.append(
      encodeEntry({ session: -1, sequence: 0, stamp: Math.floor(clock.wall()) }, [older]).buffers,
    )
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

  LOGLET_MODULE_MISSING: overHttp(async () => {
    const nodes = await prepareNodes()
    const { engines } = new FakeTieredStorage()
    await nodes.startAll(node => (node === 'n1' ? {} : { engines }))
    await nodes.running.get('n2')?.broker.switchLog('cheap://store')
    return firstNode(nodes)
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
