// One node of Kafka 2.8 with a ZooKeeper: the oldest source of `logloom import`.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePort } from '../../harness/free-port.ts'
import { backendProgram } from '../../harness/installed.ts'
import {
  jarsOf,
  type KafkaProperties,
  launchKafka,
  quickStartOptions,
} from '../../harness/kafka.ts'
import { createDirectory, removeDirectorySync } from '../temp-directory.ts'
import { startZooKeeper } from './zookeeper-server.ts'

export interface OldKafka {
  readonly hosts: readonly string[]
  close(): Promise<void>
}

/** @throws if it is not installed: see `backendProgram` */
export async function startOldKafka(properties: KafkaProperties): Promise<OldKafka> {
  const program = backendProgram('kafka-2.8')
  if ('skip' in program) throw new Error(program.skip)
  const zookeeper = await startZooKeeper()
  const root = createDirectory()
  const host = `127.0.0.1:${await freePort()}`
  const settings = {
    'zookeeper.connect': zookeeper.hosts.join(),
    listeners: `PLAINTEXT://${host}`,
    'log.dirs': join(root, 'data'),
    'offsets.topic.replication.factor': '1',
    'transaction.state.log.replication.factor': '1',
    'transaction.state.log.min.isr': '1',
    'group.initial.rebalance.delay.ms': '0',
    'log.cleaner.dedupe.buffer.size': `${2 << 20}`,
    ...properties,
  }
  const lines = Object.entries(settings).map(([key, value]) => `${key}=${value}\n`)
  writeFileSync(join(root, 'server.properties'), lines.join(''))
  const server = launchKafka(jarsOf(program.path), root, quickStartOptions)
  const close = async (): Promise<void> => {
    await server.stop('SIGKILL')
    await zookeeper.close()
    removeDirectorySync(root)
  }
  await server.ready.catch((error: unknown) => close().then(() => Promise.reject(error)))
  return { hosts: [host], close }
}
