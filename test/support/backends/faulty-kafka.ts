// A three-node Kafka cluster whose partition leaders fail, under a cluster of three brokers.

import { connect } from '../../../client/index.ts'
import type { BackendFault, FaultTarget, FaultyBackend } from './faulty-backend.ts'
import { KafkaServers } from './kafka-server.ts'

const switchAttemptsMax = 5

export async function faultyKafka(): Promise<FaultyBackend> {
  const servers = await KafkaServers.start({ nodes: 3 })
  const all = [...servers.hosts.keys()]
  const prefixOf = (path: string): string => path.replaceAll('/', '-')
  const specOf = (path: string): string => `kafka://${servers.hosts.join()}/${prefixOf(path)}`
  let struck = 0
  let rounds = 0

  /** Strikes the leader of another stripe each time. The fault ends once all replicas are in sync again. */
  const leaderFault = (
    name: string,
    strike: (leader: number, target: FaultTarget) => Promise<void> | void,
    repair: (leader: number) => Promise<void> | void,
  ): BackendFault => ({
    name,
    ms: 1000,
    isReported: false,
    isTolerated: true,
    begin: async target => {
      const topics = [...(await servers.partitions()).keys()]
      // Loglet ids start with their index in the chain, so the open segment's topic sorts last.
      const segments = topics.filter(topic => /\.\d+-\w+$/.test(topic))
      const open = segments
        .filter(topic => topic.startsWith(`${prefixOf(target.path)}.`))
        .sort()
        .at(-1)
      if (open === undefined) throw new Error(`the log has no topic among ${topics.join()}`)
      // Load alone can shrink the ISR, and a failover needs another replica in it.
      await servers.inSync()
      struck = await servers.leader(open, rounds++ % all.length)
      await strike(struck, target)
      // Wait for the election, so that the old leader is deposed.
      for (const stripe of all) await servers.leader(open, stripe)
    },
    end: async () => {
      await repair(struck)
      await servers.inSync()
    },
  })

  /** Seals the segment and creates the next one while the node is isolated. Attempts that reach that node time out. */
  const isolateAndSwitch = async (leader: number, { path, url }: FaultTarget): Promise<void> => {
    const client = await connect(url)
    try {
      servers.isolate(leader)
      for (let attempt = 1; ; attempt++)
        try {
          return void (await client.admin().switchLog(specOf(path)))
        } catch (error) {
          process.stderr.write(`switch attempt ${attempt} failed: ${(error as Error).message}\n`)
          if (attempt === switchAttemptsMax) throw error
        }
    } finally {
      await client.close()
    }
  }

  return {
    specOf,
    isForCluster: true,
    faults: [
      leaderFault(
        'leader killed',
        i => servers.kill(i),
        i => servers.restart(i),
      ),
      leaderFault(
        'leader paused',
        i => servers.pause(i),
        i => servers.resume(i),
      ),
      leaderFault(
        'leader isolated',
        i => servers.isolate(i),
        () => servers.heal(),
      ),
      {
        ...leaderFault('leader isolated during a switch', isolateAndSwitch, () => servers.heal()),
        isLongOnly: true,
      },
      {
        name: 'connections refused',
        ms: 8000,
        isReported: true,
        isLongOnly: true,
        begin: async () => void (await Promise.all(all.map(i => servers.kill(i)))),
        end: async () => {
          await Promise.all(all.map(i => servers.restart(i)))
          await servers.inSync()
        },
      },
    ],
    close: () => servers.close(),
  }
}
