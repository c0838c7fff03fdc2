// A Logloom node on each host of a lab, with TLS and authentication as in docs/operate/cluster.md.

import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { Agent } from 'node:https'
import { join } from 'node:path'
import { nodeEnv } from '../../../broker/cli/start/node-flags.ts'
import type * as Sdk from '../../../client/index.ts'
import { launchBroker } from '../broker.ts'
import { runCommand } from '../command.ts'
import type { LaunchedProcess } from '../processes.ts'
import { issueCertificates } from './certificates.ts'
import { hostName, type LabNetwork, type Subnet, subnets } from './lab-network.ts'
import { requestJson, requestText } from './request-json.ts'

interface Health {
  readonly status: string
  readonly problems?: readonly string[]
}

export interface LabCluster {
  readonly processes: ReadonlyMap<string, LaunchedProcess>
  /** A client with default settings, which starts at this node and discovers the others. */
  connect(node: string): Promise<Sdk.Client>
  /** The status is `unknown` if the node does not respond. */
  health(node: string): Promise<Health>
  /** The node's Prometheus metrics. */
  metrics(node: string): Promise<string>
  /** Runs a `logloom` command against the node. See {@link runCommand}. */
  command(node: string, args: readonly string[]): Promise<string>
  /** Resolves once the health of all nodes is `ok`. */
  untilHealthy(): Promise<void>
}

export const clientPort = 5640
export const peerPort = 5740
const scrapeTimeoutMs = 30_000

/**
 * `checkouts` are built checkouts, which the nodes use in turn. The first also supplies the SDK and the CLI, which
 * connect over `clientSubnet`. Health and metrics always use the client subnet.
 */
export async function startLabCluster(
  network: LabNetwork,
  checkouts: readonly string[],
  clientSubnet: Subnet = 'client',
): Promise<LabCluster> {
  const pathIn = (index: number, path: string): string =>
    join(checkouts[index % checkouts.length] as string, path)
  const ca = issueCertificates(network)
  const token = `lla_${randomBytes(32).toString('base64url')}`
  writeFileSync('token', token, { mode: 0o600 })
  writeFileSync('secret', randomBytes(32).toString('base64'), { mode: 0o600 })
  const sdk = (await import(pathIn(0, 'dist/client/index.js'))) as typeof Sdk
  const launches = network.hosts.map(async (node, index) => {
    const broker = await launchBroker({
      cli: pathIn(index, 'broker/cli/logloom.cjs'),
      data: node,
      env: { ...nodeEnv, LOGLOOM_LOG_LEVEL: 'info' },
      port: clientPort,
      args: flagsFor(node, network, clientSubnet),
      wrapper: network.wrapper(node),
    })
    return [node, broker] as const
  })
  const processes = new Map(await Promise.all(launches))
  const headers = { authorization: `Bearer ${token}` }
  // It closes idle connections before the broker does.
  const agent = new Agent({ keepAlive: true, timeout: 3000 })
  const health: LabCluster['health'] = node =>
    requestJson<Health>(`https://${clientAddress(node)}/health`, {
      ca,
      headers,
      agent,
    }).catch((error: Error) => ({ status: 'unknown', problems: [`${node}: ${error.message}`] }))
  const url = (node: string): string => `wss://${clientAddress(node, clientSubnet)}`
  const credentials = ['--token-file', 'token', '--ca-file', 'ca.crt']
  return {
    processes,
    health,
    metrics: node =>
      requestText(`https://${clientAddress(node)}/metrics`, {
        ca,
        headers,
        agent,
        signal: AbortSignal.timeout(scrapeTimeoutMs),
      }),
    command: (node, args) =>
      runCommand(pathIn(0, 'broker/cli/logloom.cjs'), [
        ...args,
        '--url',
        url(node),
        ...credentials,
      ]),
    connect: node => sdk.connect(url(node), { token, tls: { ca } }),
    untilHealthy: async () => {
      for (const [node, broker] of processes) {
        await broker.untilReady(async () => (await health(node)).status === 'ok')
      }
    },
  }
}

export function clientAddress(node: string, subnet: Subnet = 'client'): string {
  return `${hostName(node, subnet)}:${clientPort}`
}

function flagsFor(node: string, network: LabNetwork, clientSubnet: Subnet): readonly string[] {
  return Object.entries({
    node,
    peers: network.hosts.map(host => `${host}=wss://${hostName(host, 'peer')}:${peerPort}`).join(),
    host: '0.0.0.0',
    'peer-host': network.address(node, 'peer'),
    'allowed-hosts': subnets.map(subnet => hostName(node, subnet)).join(),
    'advertised-url': `wss://${clientAddress(node, clientSubnet)}`,
    authentication: 'required',
    'admin-token-file': 'token',
    'cluster-secret-file': 'secret',
    'tls-cert-file': `${node}.crt`,
    'tls-key-file': `${node}.key`,
    'peer-tls-cert-file': `${node}.crt`,
    'peer-tls-key-file': `${node}.key`,
    'peer-tls-ca-file': 'ca.crt',
  }).flatMap(([name, value]) => [`--${name}`, value])
}
