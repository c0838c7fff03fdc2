// Producers write to many partitions between this build and 0.9.1, which has no `produceMany`.
//
// Areas: client/producer, broker/gateway

import { expect, it } from 'vitest'
import * as current from '../../../client/index.ts'
import { cliPath } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { withRelease } from './releases.ts'

const partitions = 20

it('writes each record once and in order, while brokers are replaced under old and new producers', () =>
  withRelease('0.9.1', release =>
    withDirectory(async directory => {
      const cluster = await ClusterOfProcesses.start(directory, 3, release)
      const clients = await Promise.all(
        [release.client, current].map(({ connect }) => connect(cluster.urls)),
      )
      let isUpgraded = false
      const write = async (client: current.Client, topic: string): Promise<void> => {
        await client.admin().createTopic(topic, { partitions })
        const producer = client.producer()
        for (let offset = 0, last = 10; last > 0; offset++) {
          if (isUpgraded) last--
          const entries = Array.from({ length: partitions }, (_, partition) => ({
            topic,
            partition,
            value: 'v',
          }))
          const acks = await producer.sendBatch(entries)
          expect(acks.map(ack => ack.offset)).toEqual(entries.map(() => offset))
        }
      }
      const upgrade = async (): Promise<void> => {
        // The second round kills brokers that have `produceMany` requests in flight.
        for (const node of [0, 1, 2, 0, 1, 2]) {
          await cluster.kill(node, 'SIGKILL')
          await cluster.startNode(node, cliPath)
          await clients[1]?.producer().send('progress', { value: 'v' })
        }
        isUpgraded = true
      }
      try {
        await Promise.all([upgrade(), ...clients.map((client, i) => write(client, `t${i}`))])
      } finally {
        await Promise.all(clients.map(client => client.close({ timeoutMs: 0 })))
        await cluster.close()
      }
    }),
  ))
