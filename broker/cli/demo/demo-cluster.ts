// The demo's cluster: three node processes, each with four emulated disks.

import { randomBytes } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { LogloomError } from '../../../wire/errors.ts'
import { resolveSettings } from '../../applications/settings.ts'
import type { Settings } from '../../core/config/settings.ts'
import { nodeFlags } from '../start/node-flags.ts'
import { probePorts } from '../start/probe-ports.ts'
import { DemoProcess } from './demo-process.ts'
import type { NodeRequest } from './node-main.ts'

export interface ListenerOptions {
  /** The first node's port. The others take the next ports, or free ones if those are in use. */
  readonly port?: number
  readonly host: string
  readonly insecurePublic?: true
  readonly allowedHosts?: string
}

export const nodeNames = ['n1', 'n2', 'n3'] as const
export type NodeName = (typeof nodeNames)[number]
export const initialSpec = 'native'
export const disksPerNode = 4
/** So low that the disks limit the load, even if all processes share two cores. */
export const diskMegabytesPerSecond = 1

const demoSettings = {
  loglet: initialSpec,
  reclaimBytesMin: 16 << 20,
  retentionCheckIntervalMs: 5000,
  tailCacheBytes: 16 << 20,
  // For the Grafana dashboards.
  canaryIntervalMs: 1000,
  metricsPerPartition: true,
} as const

export class DemoCluster {
  private readonly crash = new AbortController()
  /** Aborts with an error when a node exits, unless the demo has killed it. */
  readonly crashed: AbortSignal = this.crash.signal
  private readonly processes = new Map<NodeName, DemoProcess<NodeRequest, string>>()
  private readonly settings = new Map<NodeName, NodeRequest['settings']>()

  /** @returns the nodes' URLs @throws PORT_IN_USE, INSECURE_PUBLIC_BIND, INVALID_CONFIG */
  async start(data: string, options: ListenerOptions): Promise<readonly string[]> {
    const { port, host, insecurePublic, allowedHosts } = resolveListener(options)
    const preferred = nodeNames.map((_, i) => (port === 0 ? 0 : port + i))
    const ports = await choosePorts([...preferred, ...nodeNames.map(() => 0)])
    const peers = nodeNames.map(
      (node, i) => `${node}=ws://127.0.0.1:${ports[nodeNames.length + i]}`,
    )
    const clusterSecret = randomBytes(24).toString('base64url')
    for (const [i, node] of nodeNames.entries()) {
      const logDirs = Array.from({ length: disksPerNode }, (_, n) =>
        join(data, node, `disk${n + 1}`),
      )
      for (const path of logDirs) mkdirSync(path, { recursive: true })
      this.settings.set(node, {
        ...demoSettings,
        host,
        insecurePublic,
        allowedHosts,
        // An explicit port is never replaced, so that its error is reported.
        port: (i === 0 && options.port) || (ports[i] ?? 0),
        data: join(data, node, 'data'),
        logDirs,
        node,
        peers,
        clusterSecret,
      })
    }
    return Promise.all(nodeNames.map(node => this.startNode(node)))
  }

  /** Starts a node, or restarts it on its data. @returns its URL */
  startNode(node: NodeName): Promise<string> {
    const main = new URL('./node-main.js', import.meta.url)
    const child = new DemoProcess<NodeRequest, string>(`node ${node}`, main, nodeFlags)
    child.crashed.addEventListener('abort', () => this.crash.abort(child.crashed.reason))
    this.processes.set(node, child)
    const settings = this.settings.get(node) as NodeRequest['settings']
    return child.call({ settings, diskMegabytesPerSecond })
  }

  async kill(node: NodeName): Promise<void> {
    await this.processes.get(node)?.kill()
  }

  async close(): Promise<void> {
    await Promise.all(nodeNames.map(node => this.kill(node)))
  }
}

/** Parses and validates the options as `logloom start` does. */
function resolveListener({ port, host, insecurePublic, allowedHosts }: ListenerOptions): Settings {
  return resolveSettings({ flags: { port, host, insecurePublic, allowedHosts } })
}

/** Replaces each port that is 0 or in use with a free one. */
async function choosePorts(preferred: readonly number[]): Promise<readonly number[]> {
  const usable: number[] = []
  for (const port of preferred) usable.push((await probePorts([port])) === undefined ? 0 : port)
  const ports = await probePorts(usable)
  if (ports !== undefined) return ports
  throw new LogloomError('PORT_IN_USE', "another program has just taken one of the demo's ports")
}
