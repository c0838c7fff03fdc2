// Logloom in a trial: SDK producers with default settings write to one partition.

import type { Client } from '../../../client/index.ts'
import { decodePlacement } from '../../../loglets/native/placement.ts'
import { startLabCluster } from '../../harness/lab/lab-cluster.ts'
import type { LabNetwork } from '../../harness/lab/lab-network.ts'
import type { StoredRecord, Write } from '../../harness/load/writer.ts'
import type { LaunchedProcess } from '../../harness/processes.ts'

export interface Leadership {
  /** The index of the open segment. */
  readonly epoch: number
  /** The nodes with a sequencer. */
  readonly leaders: readonly string[]
}

/** Each method uses a client that starts at `node`. */
export interface System {
  readonly processes: ReadonlyMap<string, LaunchedProcess>
  openWriter(node: string): Promise<Write>
  leadership(node: string): Promise<Leadership>
  isAvailable(node: string): Promise<boolean>
  readAll(node: string): Promise<readonly StoredRecord[]>
}

const topic = 'trial'

export async function startLogloom(
  network: LabNetwork,
  spec: string,
  checkouts: readonly string[],
): Promise<System> {
  const cluster = await startLabCluster(network, checkouts)
  const withClient = async <T>(node: string, use: (client: Client) => Promise<T>): Promise<T> => {
    const client = await cluster.connect(node)
    try {
      return await use(client)
    } finally {
      await client.close()
    }
  }
  await cluster.untilHealthy()
  await withClient('n1', async client => {
    await client.admin().switchLog(spec)
    await client.admin().createTopic(topic, { partitions: 1 })
  })
  await cluster.untilHealthy()
  return {
    processes: cluster.processes,
    openWriter: async node => {
      const producer = (await cluster.connect(node)).producer()
      return async (key, value) => (await producer.send(topic, { key, value })).offset
    },
    leadership: node => withClient(node, describeLeadership),
    isAvailable: async node => ['ok', 'degraded'].includes((await cluster.health(node)).status),
    readAll: node => withClient(node, readAll),
  }
}

async function describeLeadership(client: Client): Promise<Leadership> {
  const { segments } = await client.admin().describeLog()
  const { index = 0, placement = [] } = segments.at(-1) ?? {}
  return { epoch: index, leaders: placement.map(leaf => decodePlacement(leaf).sequencer.node) }
}

async function readAll(client: Client): Promise<readonly StoredRecord[]> {
  const records: StoredRecord[] = []
  const options = { from: 'beginning', until: 'end', as: 'bytes', keyAs: 'text' } as const
  for await (const { key, offset } of client.read(topic, options)) {
    records.push({ key: key ?? '', position: offset })
  }
  return records
}
