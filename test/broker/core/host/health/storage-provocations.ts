// Provokes the findings about disks, storage backends and tiering.

import { cpSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import {
  incrementalAlterConfigs,
  resourceTypes,
} from '../../../../../wire/kafka/messages/configs.ts'
import { checkpointsDir } from '../../../../simulation/sim-broker.ts'
import { DiskError } from '../../../../simulation/sim-disk.ts'
import { KafkaServers } from '../../../../support/backends/kafka-server.ts'
import {
  readAll,
  send,
  storageBrokers,
} from '../../../../support/broker/cluster/storage-brokers.ts'
import { overHttp, type Provocations } from './provocation.ts'
import { startStandalone } from './real-brokers.ts'
import { onNodes } from './sim-nodes.ts'
import { onStandalone, type SimStandalone } from './sim-standalone.ts'

const tiered = { tierTo: 'blocks://bucket', tierAfterMs: 1000 }

export const storageProvocations = {
  STORAGE_FULL: onStandalone(fillLog),

  HISTORY_SHORTENED: onStandalone(async setup => {
    await setup.broker.undo.setWindow({ windowMs: 3_600_000 }, { kind: 'setWindow' })
    await fillLog(setup)
    await setup.broker.propose({ type: 'deleteTopic', topicId: 1 })
  }),

  STORAGE_LOW: onNodes(nodes => {
    const { disk } = nodes.machine('n3')
    disk.otherBytes += disk.freeBytes
  }),

  CHECKPOINT_MISSING: onStandalone(async setup => {
    setup.disk.onOperation = (name, path) => {
      if (name === 'write' && path.startsWith(checkpointsDir)) throw new DiskError('ENOSPC', path)
    }
    await fillLog(setup)
    await setup.broker.propose({ type: 'deleteTopic', topicId: 1 })
  }),

  LOG_DIR_FAILING: overHttp(async () => {
    const { root, start } = await storageBrokers()
    const running = await start({
      storage: '',
      loglet: 'memory',
      logDirs: [join(root, 'a'), join(root, 'b')],
    })
    renameSync(join(root, 'b/loglets'), join(root, 'b/elsewhere'))
    return running
  }),

  LOG_NOT_OWNED: overHttp(async () => {
    const { root, spec, start } = await storageBrokers()
    const original = await start({ storage: '', loglet: spec() })
    await send(original, 'a')
    await original.broker.switchLog('file')
    await original.close()
    cpSync(original.data, join(root, 'copy'), { recursive: true })
    return start({ storage: '', data: join(root, 'copy') })
  }),

  READ_ONLY: overHttp(async () => {
    const { start } = await storageBrokers()
    await send(await start(), 'a')
    return start({ readOnly: true })
  }),

  READ_ONLY_OUTDATED: overHttp(async () => {
    const { s3, start } = await storageBrokers()
    const writer = await start()
    await send(writer, 'a')
    await writer.broker.storeCheckpoint()
    const reader = await start({ readOnly: true, tierCacheBytes: 0 })
    const ids = writer.broker.describeLog().segments.map(({ id }) => id)
    const { opened } = await writer.broker.sealLog()
    await writer.broker.trimLog(opened.start, true)
    // The writer would delete these objects after a grace period.
    for (const key of s3.objects.keys())
      if (ids.some(id => key.includes(id))) s3.objects.delete(key)
    await expect(readAll(reader)).rejects.toMatchObject({ code: 'LOG_LOST' })
    return reader
  }),

  BACKEND_UNRESPONSIVE: overHttp(async () => {
    const { s3, start } = await storageBrokers()
    const running = await start()
    s3.before = () => 'drop'
    const sending = send(running, 'a')
    onTestFinished(async () => {
      s3.before = () => undefined
      await sending
    })
    return running
  }),

  BACKEND_MISCONFIGURED: overHttp(async () => {
    const kafka = await KafkaServers.start()
    onTestFinished(() => kafka.close())
    const first = await startStandalone({ loglet: `kafka://${kafka.hosts[0]}/log?replicas=1` })
    await first.close()
    const configs = [{ name: 'retention.ms', operation: 0, value: '86400000' }]
    const resources = [...(await kafka.partitions()).keys()].map(resourceName => ({
      resourceType: resourceTypes.topic,
      resourceName,
      configs,
    }))
    await kafka.request(0, incrementalAlterConfigs, 1, { resources, validateOnly: false })
    // A start checks the settings at once.
    return startStandalone({ data: first.data })
  }),

  TIERING_DELAYED: onStandalone(writeDuringOutage, tiered),

  TIERING_FAILING: onStandalone(writeDuringOutage, tiered),

  TIERING_LAGGING: onStandalone(
    async setup => {
      for (;;) {
        await setup.write('x'.repeat(100_000))
        await setup.broker.sealLog()
        await setup.clock.sleep(300_000)
      }
    },
    { ...tiered, logCleanerIoMaxBytesPerSecond: 50 },
    4 * 3_600_000,
  ),
} satisfies Provocations

async function writeDuringOutage(setup: SimStandalone): Promise<void> {
  setup.bucket.faults.refused = 1
  await setup.write('x'.repeat(10_000))
  await setup.broker.sealLog()
}

async function fillLog(setup: SimStandalone): Promise<void> {
  const fill = async (): Promise<void> => {
    for (;;) await setup.write('x'.repeat(100_000))
  }
  await expect(fill()).rejects.toMatchObject({ code: 'STORAGE_FULL' })
}
