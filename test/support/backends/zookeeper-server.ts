// A real ZooKeeper server or three-server ensemble for tests.

import { backendProgram } from '../../harness/installed.ts'
import { jarsOf, quickStartOptions } from '../../harness/kafka.ts'
import { launchZooKeeper, queryMode } from '../../harness/zookeeper.ts'
import { until } from '../until.ts'
import { launchWithFaults, type ServerFaults } from './server-faults.ts'

export interface ZooKeeperServerOptions {
  /** One by default. */
  readonly servers?: 1 | 3
  /** PEM strings. Opens a second, TLS port on each server. */
  readonly tls?: { readonly cert: string; readonly key: string }
  /** Sets `zookeeper.enforceQuota=true`. */
  readonly enforceQuota?: boolean
}

export interface ZooKeeperServers extends ServerFaults {
  /** `127.0.0.1:PORT` of each server. */
  readonly hosts: readonly string[]
  /** The ports with TLS; empty without `tls`. */
  readonly tlsHosts: readonly string[]
  /** The index of the leader, once one is elected. An ensemble needs two running servers. */
  leader(): Promise<number>
}

/** Allows one-second sessions, so that a test can wait for one to expire. */
const config = [
  'tickTime=500',
  'minSessionTimeout=1000',
  'maxSessionTimeout=40000',
  'initLimit=40',
  'syncLimit=10',
]

/** Starts the servers and waits until all serve clients. @throws if ZooKeeper is not installed: see `backendProgram` */
export async function startZooKeeper(
  options: ZooKeeperServerOptions = {},
): Promise<ZooKeeperServers> {
  const { servers = 1, tls, enforceQuota = false } = options
  const program = backendProgram('zookeeper')
  if ('skip' in program) throw new Error(program.skip)
  const javaFlags = [
    '-Xmx256m',
    ...quickStartOptions,
    // Tests kill processes, not the machine, so fsync is unnecessary.
    '-Dzookeeper.forceSync=no',
    `-Dzookeeper.enforceQuota=${enforceQuota}`,
  ]
  const { ports, tlsPorts, ...faults } = await launchWithFaults(directory =>
    launchZooKeeper(jarsOf(program.path), directory, { servers, javaFlags, config, tls }),
  )
  return {
    ...faults,
    hosts: ports.map(port => `127.0.0.1:${port}`),
    tlsHosts: tlsPorts.map(port => `127.0.0.1:${port}`),
    leader: () =>
      until(async () => {
        const modes = await Promise.all(ports.map(queryMode))
        const index = modes.findIndex(mode => mode === 'leader' || mode === 'standalone')
        return index >= 0 && index
      }),
  }
}
