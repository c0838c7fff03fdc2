// Consumers and readers move between this build and 0.9.1, which has no `subscribeMany`.
//
// Areas: client/reader, broker/gateway

import { expect, it } from 'vitest'
import * as current from '../../../client/index.ts'
import { cliPath } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { withRelease } from './releases.ts'

const partitions = 20
const topic = 't'

it('reads each record once and in order, while old and new SDKs fail over between old and new brokers', () =>
  withRelease('0.9.1', release =>
    withDirectory(async directory => {
      const cluster = await ClusterOfProcesses.start(directory, 3, release)
      const writer = await current.connect(cluster.urls, { balance: false })
      await writer.admin().createTopic(topic, { partitions })
      const clients = await Promise.all(
        [release.client, current].map(({ connect }) => connect(cluster.urls)),
      )
      const seen = clients.flatMap(() => [[], []] as { partition: number; offset: number }[][])
      const reading = clients.flatMap((client, i) => [
        client
          .consumer({ groupId: `g${i}`, topics: topic, autoOffsetReset: 'earliest' })
          .run(record => seen[2 * i]?.push(record)),
        (async () => {
          for await (const record of client.read(topic, { from: 'beginning' }))
            seen[2 * i + 1]?.push(record)
        })(),
      ])
      const producer = writer.producer()
      const entries = Array.from({ length: partitions }, (_, partition) => ({
        topic,
        partition,
        value: 'v',
      }))
      let count = 0
      const write = async (): Promise<void> => {
        for (let i = 0; i < 20; i++, count++) await producer.sendBatch(entries)
      }
      try {
        for (const program of [cliPath, release.cli, cliPath]) {
          await write()
          for (const node of [0, 1, 2]) {
            await cluster.kill(node, 'SIGKILL')
            // The last node stays on 0.9.1, so the feature level allows the others to go back.
            await cluster.startNode(node, node === 2 ? release.cli : program)
            await write()
          }
          await until(() => seen.every(records => records.length >= count * partitions))
        }
        for (const records of seen) {
          const nexts = entries.map(() => 0)
          for (const { partition, offset } of records) {
            expect(offset).toBe(nexts[partition])
            nexts[partition] = offset + 1
          }
          expect(nexts).toEqual(entries.map(() => count))
        }
      } finally {
        await Promise.all([writer, ...clients].map(client => client.close({ timeoutMs: 1000 })))
        await Promise.all(reading)
        await cluster.close()
      }
    }),
  ))
