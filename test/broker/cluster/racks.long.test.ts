// Nine processes in three racks lose one rack under load.

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { type Admin, type Client, connect } from '../../../client/index.ts'
import { nativePlacements } from '../../../loglets/native/placement.ts'
import { quorumShortfall } from '../../support/broker/cluster/rack-model.ts'
import { runCli } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'

/** Neighbors by name share a rack, so a placement by name would put a majority into one. */
const rackOf = (i: number): string => 'abc'.charAt(Math.floor(i / 3))
const rackA = [0, 1, 2]
const writers = 8

/** The segments that the loss of one rack would leave without a quorum. */
async function segmentsAtRisk(admin: Admin): Promise<readonly number[]> {
  const locate = ({ node }: { node: string }) => ({ node, rack: rackOf(Number(node.slice(1)) - 1) })
  const { segments } = await admin.describeLog()
  return segments
    .filter(segment =>
      nativePlacements(segment).some(({ servers }) => quorumShortfall(servers.map(locate)) > 0),
    )
    .map(({ index }) => index)
}

function startLoad(client: Client) {
  const producer = client.producer()
  const acked = new Map<number, string>()
  const stopping = new AbortController()
  const write = async (writer: number): Promise<void> => {
    for (let serial = 0; !stopping.signal.aborted; serial++) {
      const value = `${writer}-${serial}`
      acked.set((await producer.send('t', { value })).offset, value)
    }
  }
  const done = Promise.all(Array.from({ length: writers }, (_, i) => write(i)))
  return {
    acked,
    async untilMore(count: number): Promise<void> {
      const target = acked.size + count
      await Promise.race([done, until(() => acked.size >= target)])
    },
    async stop(): Promise<void> {
      stopping.abort()
      await done
    },
  }
}

it.each(['striped:auto:native,replicas=5', 'native,replicas=3'])(
  'nine nodes on %s continue without a rack, lose no acked record, and spread again when it returns',
  spec =>
    withDirectory(async directory => {
      const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 9, {
        // Reads go to the replicas.
        args: ['--loglet', spec, '--tail-cache-bytes', '0'],
        nodeArgs: i => ['--rack', rackOf(i)],
      })
      const client = await connect(cluster.urls)
      const admin = client.admin()
      const untilHealthy = async (): Promise<void> => {
        const health = await runCli(['health', '--wait', '120', '--url', cluster.urls.join()])
        expect(health.code, health.stdout).toBe(0)
      }
      try {
        await admin.createTopic('t', { partitions: 1 })
        await untilHealthy()
        expect(await segmentsAtRisk(admin)).toEqual([])
        const load = startLoad(client)
        await load.untilMore(300)
        await admin.sealLog()
        await load.untilMore(300)

        await Promise.all(rackA.map(i => cluster.kill(i, 'SIGKILL')))
        await load.untilMore(300)
        await admin.sealLog()
        await load.untilMore(300)
        await load.stop()
        const read = new Map<number, unknown>()
        for await (const { offset, value } of client.read('t', {
          from: 0,
          until: 'end',
          as: 'text',
        }))
          read.set(offset, value)
        expect(read).toEqual(load.acked)
        // Five replicas keep one in the absent rack. Three must all be up, to survive the failure of another node.
        expect((await segmentsAtRisk(admin)).length > 0).toBe(spec.endsWith('replicas=3'))

        await Promise.all(rackA.map(i => cluster.startNode(i)))
        await untilHealthy()
        expect(await segmentsAtRisk(admin)).toEqual([])
      } finally {
        await client.close()
        await cluster.close()
      }
    }),
  400_000,
)
