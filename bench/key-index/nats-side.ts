// JetStream's side of the key index scenario: one stream, with a subject for each user.

import { setTimeout as sleep } from 'node:timers/promises'
import { jetstream, jetstreamManager } from '@nats-io/jetstream'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import { type BenchContext, withContext } from '../context.ts'
import { startNats } from '../peers/servers.ts'
import { settleMs } from './logloom-side.ts'
import { keyOf, last, measureReads, type Params, type ReadRow, topic, value } from './workload.ts'

const unackedMax = 2000
const timeout = 60_000

export async function measureNats(context: BenchContext, p: Params) {
  const data = context.directory('nats')
  const rows: ReadRow[] = []
  let version = ''
  const subjectOf = (index: number): string => `${topic}.${keyOf(index, p)}`
  const withServer = (work: (connection: NatsConnection, pid: number) => Promise<void>) =>
    withContext(context.directory('server'), context.tick, async inner => {
      const server = await startNats(inner, 'later', 1, [data])
      const connection = await connect({ servers: server.urls })
      inner.defer(() => connection.close())
      version = server.version
      await work(connection, server.pids[0] as number)
    })
  let written = 0
  for (const records of [p.records, p.records * p.factor]) {
    context.tick(`JetStream, ${records} records`)
    await withServer(async connection => {
      const { streams } = await jetstreamManager(connection)
      await streams.add({
        name: topic,
        subjects: [`${topic}.*`],
        storage: 'file',
        allow_direct: true,
      })
      while (written < records) {
        const subject = subjectOf(written++)
        if (written % unackedMax > 0 && written < records) connection.publish(subject, value)
        else await jetstream(connection).publish(subject, value, { timeout })
      }
    })
    // In the large stream, a whole subject takes longer than the fixed timeout of the client's batched get.
    for (const isStartKnown of records === p.records ? [false, true] : [true]) {
      await withServer(async (connection, pid) => {
        const { direct } = await jetstreamManager(connection, { timeout })
        await sleep(settleMs)
        // A read of a whole subject takes long.
        const reads = isStartKnown ? p.reads : Math.ceil(p.reads / 20)
        const costs = await measureReads(pid, { ...p, reads }, async user => {
          const batch = isStartKnown ? last : records / p.users
          const request = {
            next_by_subj: subjectOf(user),
            seq: records - batch * p.users + 1,
            batch,
          }
          let count = 0
          for await (const { seq } of await direct.getBatch(topic, request))
            if (seq > records - last * p.users) count++
          return count
        })
        rows.push({
          name: `JetStream, ${isStartKnown ? 'known start' : 'whole subject'}`,
          records,
          ...costs,
        })
      })
    }
  }
  return { rows, version }
}
