// Starts the compared servers, which both sync before they acknowledge a write.

import { readdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { packageVersion } from '../../broker/core/host/package-version.ts'
import { installedZooKeeper, startEnsemble } from '../backends/zookeeper.ts'
import { startBroker, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { freePorts } from '../free-port.ts'
import type { ServerKind } from './result.ts'

export interface Servers {
  readonly version: string
  /** The client port of each node, on the loopback address. */
  readonly ports: readonly number[]
  readonly pids: readonly number[]
}

/** @throws NotRunError if ZooKeeper is not installed */
export const startServers: Readonly<
  Record<ServerKind, (context: BenchContext, nodes: number) => Promise<Servers>>
> = {
  logloom: async (context, nodes) => {
    const ports = await freePorts(nodes)
    const options = ports.map(port => ({ args: ['--zookeeper-port', String(port)] }))
    const pids =
      nodes > 1
        ? (await startCluster(context, 'native', options)).pids
        : [(await startBroker(context, { ...options[0], gauges: false })).process.pid]
    return { version: `Logloom ${packageVersion()}`, ports, pids }
  },

  zookeeper: async (context, nodes) => {
    const jars = installedZooKeeper()
    const version = /^zookeeper-([\d.]+)\.jar$/m.exec(readdirSync(dirname(jars)).join('\n'))?.[1]
    const { ports, pids } = await startEnsemble(context, jars, { servers: nodes, javaFlags: [] })
    return { version: `ZooKeeper ${version ?? 'of unknown version'}`, ports, pids }
  },
}
