// Starts the compared key-value stores, which all sync before they acknowledge a write, and their callers.

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { packageVersion } from '../../broker/core/host/package-version.ts'
import { installedProgram } from '../backends/installed.ts'
import { startBroker, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { launchEtcd } from '../launch/etcd.ts'
import { startNats, versionOf } from '../peers/servers.ts'
import { type BenchProcess, scriptOf, startProcess, startProgram } from '../processes.ts'
import type { StoreKind } from './result.ts'

export interface Store {
  readonly version: string
  readonly pids: readonly number[]
  /** `args` are those of callers.ts, without the kind and the URLs. */
  startCallers(args: readonly string[]): BenchProcess
}

const root = fileURLToPath(new URL('../../../', import.meta.url))
const callersScript = scriptOf('tables/callers.js')

/** @throws NotRunError if the store is not installed */
export const stores: Readonly<
  Record<StoreKind, (context: BenchContext, nodes: number) => Promise<Store>>
> = {
  logloom: async (context, nodes) => {
    const { urls, pids } = await startLogloom(context, nodes)
    return {
      version: `Logloom ${packageVersion()}`,
      pids,
      startCallers: args => startProcess(callersScript, ['logloom', ...args, ...urls]),
    }
  },

  etcd: async (context, nodes) => {
    const program = installedProgram('etcd')
    const callers = buildEtcdCallers(context)
    const { group, hosts } = await launchEtcd(program, context.directory('etcd'), {
      servers: nodes,
    })
    context.defer(() => group.stop())
    const { pids } = group
    const urls = hosts.map(host => `http://${host}`)
    return {
      version: `etcd ${versionOf(program, /Version: ([\d.]+)/)}`,
      pids,
      startCallers: args => startProgram(callers, [...args, ...urls]),
    }
  },

  nats: async (context, nodes) => {
    const { urls, pids, version } = await startNats(context, 'sync', nodes)
    return {
      version,
      pids,
      startCallers: args => startProcess(callersScript, ['nats', ...args, ...urls]),
    }
  },
}

async function startLogloom(
  context: BenchContext,
  nodes: number,
): Promise<{ readonly urls: readonly string[]; readonly pids: readonly number[] }> {
  const options = Array.from({ length: nodes }, () => ({}))
  if (nodes > 1) return startCluster(context, 'native', options)
  const { url, process } = await startBroker(context, { gauges: false })
  return { urls: [url], pids: [process.pid] }
}

function buildEtcdCallers(context: BenchContext): string {
  const program = join(context.directory('etcd-callers'), 'callers')
  const source = join(root, 'bench/tables/etcd-callers.go')
  // As in install.sh, whose build cache then has the client.
  execFileSync('go', ['build', '-buildvcs=false', '-o', program, source], {
    cwd: join(root, 'test/support/backends/etcd'),
    env: { ...process.env, CGO_ENABLED: '0' },
  })
  return program
}
