// What a switch costs on full links, in virtual time: whole nodes on the TCP model of ../network/, where neither the
// CPU nor packet headers take anything. Each broker has a producer, whose batches share the node's link with its peers.

import type { LinkCase, StageCosts } from '../../harness/append-costs.ts'
import type { LinkQueue } from '../network/sim-links.ts'
import { SimDeployment } from '../operator/sim-deployment.ts'
import { runServices } from '../service/service-cluster.ts'
import { World } from '../world.ts'

const topic = 'bulk'
const batchBytes = 64_000
const batchesInFlight = 8
const bandwidth = { bytesPerMs: 1000, queueMs: 50 }
const warmUpMs = 4000
/** A write to a simulated file copies all of it. */
const smallFiles = ',segment.bytes=262144'

export async function measureLinks({
  nodes,
  specs,
  stageSeconds,
}: LinkCase): Promise<StageCosts[]> {
  const world = new World(1)
  const deployment = new SimDeployment(world, nodes, {
    specs: [specs[0] + smallFiles],
    topologyOf: () => ({}),
    flags: {},
    diskBytes: 200 << 20,
  })
  const { clock, operator, peers, request } = deployment
  const stages: StageCosts[] = []
  await runServices(world, async () => {
    await operator.startCluster()
    await request('n1', 'createTopic', { topic, partitions: 6 })
    const ackTimes: number[] = []
    for (const node of operator.nodes) {
      peers.links.impairBoth(node, [...operator.nodes, 'client'], { bandwidth })
      produce(deployment, node, ackTimes).catch(error => world.fail(error))
    }
    for (const spec of specs) {
      const startedAt = world.now
      if (stages.length > 0) await request('n1', 'switchLog', { spec: spec + smallFiles })
      const switchMs = world.now - startedAt
      await clock.sleep(warmUpMs)
      const [steadyFrom, acked] = [world.now, ackTimes.length]
      await clock.sleep(1000 * stageSeconds)
      stages.push({
        spec,
        switchMs,
        megabytesPerSecond: ((ackTimes.length - acked) * batchBytes) / stageSeconds / 1e6,
        gapMs: longestGap(ackTimes, startedAt, steadyFrom),
        steadyGapMs: longestGap(ackTimes, steadyFrom, world.now),
      })
    }
  })
  return stages
}

async function produce(deployment: SimDeployment, node: string, ackTimes: number[]): Promise<void> {
  const { clock, peers, world } = deployment
  const connection = await deployment.connect(node)
  const link = peers.links.path('client', node).queues[0] as LinkQueue
  const records = [{ topic, value: new Uint8Array(batchBytes) }]
  const upload = async (): Promise<void> => {
    for (let left = batchBytes; left > 0; ) {
      const bytes = Math.min(left, link.window(world.now))
      left -= bytes
      await clock.sleep(link.add(connection, bytes, world.now) - world.now)
    }
  }
  let uploaded = Promise.resolve()
  const loop = async (): Promise<void> => {
    for (;;) {
      uploaded = uploaded.then(upload)
      await uploaded
      await connection.request('publish', { records })
      ackTimes.push(world.now)
    }
  }
  await Promise.all(Array.from({ length: batchesInFlight }, loop))
}

function longestGap(ackTimes: readonly number[], from: number, to: number): number {
  const times = [from, ...ackTimes.filter(at => at > from && at < to), to]
  return Math.max(...times.slice(1).map((at, i) => at - (times[i] as number)))
}
