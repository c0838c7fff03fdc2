// Overlapping replays of a queue's dead letters during faults, and a backup in their midst. Each letter must reach the
// queue once, and in the backup it must be either replayed or pending.

import type { RunResult } from '../log-scenario.ts'
import { checkEqual } from './checks.ts'
import { FailingWorker } from './failing-worker.ts'
import { repeat, ServiceClient } from './service-client.ts'
import { type ServiceCluster, simulateServices } from './service-cluster.ts'
import { restoreSnapshot, takeSnapshot } from './snapshot-client.ts'

const count = 60
const all = { topic: 'dlq', partition: 0, from: 0, to: count }
const worker = { group: 'workers', memberId: 'worker' }
const offsets = [...Array(count).keys()]

export function replaysScenario(seed: number): Promise<RunResult> {
  return simulateServices(seed, {
    hasLaggingBroker: seed % 4 < 2,
    workload: cluster => {
      const client = new ServiceClient(cluster)
      const { rng } = cluster
      const replay = (): Promise<void> => {
        const own = new ServiceClient(cluster)
        return repeat(cluster, 300, async () => {
          const from = rng.int(count)
          await own.write('replayDeadLetters', { ...all, from, to: from + rng.int(8) })
        })
      }
      const backUp = async (): Promise<void> => {
        await cluster.clock.latency(1500)
        await restoreSnapshot(cluster, await takeSnapshot(cluster), 'restored')
      }
      const failing = new FailingWorker(cluster)
      return {
        setUp: () => writeLetters(client).then(() => failing.setUp()),
        clients: [replay, replay, backUp, () => repeat(cluster, 300, () => failing.failSome())],
        faults: () => cluster.injectFaults(),
        verify: () => verify(cluster, client).then(() => failing.verify()),
      }
    },
  })
}

async function writeLetters(client: ServiceClient): Promise<void> {
  for (const topic of ['orders', 'dlq'])
    await client.write('createTopic', { topic, partitions: 1, ifNotExists: true })
  await client.write('openShareGroup', { ...worker, topics: ['orders'] })
  const records = offsets.map(offset => {
    const origin = { topic: 'orders', partition: 0, offset, group: worker.group }
    const headers = Object.entries(origin).map(([name, text]) => [
      `__dlq.errors.${name}`,
      `${text}`,
    ])
    return { topic: 'dlq', value: `${offset}`, headers: Object.fromEntries(headers) }
  })
  await client.command('publish', { records })
}

async function verify(cluster: ServiceCluster, client: ServiceClient): Promise<void> {
  await client.write('replayDeadLetters', all)
  checkEqual('the replayed records', await receive(client, 'orders'), offsets)
  const { letters } = await client.read('listDeadLetters', { ...all, topic: 'restored.dlq' })
  const replayed = await receive(client, 'restored.orders')
  if (letters.length > 0 && replayed.length > 0) cluster.count('restored a partial replay')
  const restored = [...letters.map(({ offset }) => offset), ...replayed].sort((a, b) => a - b)
  checkEqual('the letters of the backup', restored, offsets)
}

/** The values of the replays of this topic, in ascending order. */
async function receive(client: ServiceClient, topic: string): Promise<readonly number[]> {
  const values: number[] = []
  const fields = { ...worker, topics: [topic], replays: true, format: 'records', maxWaitMs: 500 }
  for (;;) {
    const { records } = await client.write('shareFetch', fields)
    if (records.length === 0) return values.sort((a, b) => a - b)
    for (const item of records.flatMap(({ items }) => items))
      if ('value' in item) values.push(Number(Buffer.from(item.value)))
  }
}
