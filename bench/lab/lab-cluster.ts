// A Logloom node on each host of a lab, with TLS and authentication as in docs/guides/cluster.md.

import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { nodeEnv } from '../../broker/cli/start/node-flags.ts'
import type * as Sdk from '../../client/index.ts'
import { launchBroker } from '../launch/broker.ts'
import type { BenchProcess } from '../processes.ts'
import { issueCertificates } from './certificates.ts'
import { hostName, type LabNetwork } from './lab-network.ts'
import { requestJson } from './request-json.ts'

export interface LabCluster {
  readonly processes: ReadonlyMap<string, BenchProcess>
  /** A client with default settings, which starts at this node and discovers the others. */
  connect(node: string): Promise<Sdk.Client>
  health(node: string): Promise<{ readonly status: string; readonly problems?: readonly string[] }>
  /** Resolves once the health of all nodes is `ok`. */
  untilHealthy(): Promise<void>
}

export const clientPort = 5640
export const peerPort = 5740

/** `checkouts` are built checkouts, which the nodes use in turn. The first also supplies the SDK. */
export async function startLabCluster(
  network: LabNetwork,
  checkouts: readonly string[],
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
      env: nodeEnv,
      port: clientPort,
      args: flagsFor(node, network),
      wrapper: network.wrapper(node),
    })
    return [node, broker] as const
  })
  const processes = new Map(await Promise.all(launches))
  const headers = { authorization: `Bearer ${token}` }
  const health: LabCluster['health'] = node =>
    requestJson(`https://${clientAddress(node)}/health`, { ca, headers, agent: false })
  return {
    processes,
    health,
    connect: node => sdk.connect(`wss://${clientAddress(node)}`, { token, tls: { ca } }),
    untilHealthy: async () => {
      for (const [node, broker] of processes) {
        await broker.untilReady(async () => (await health(node)).status === 'ok')
      }
    },
  }
}

export function clientAddress(node: string): string {
  return `${hostName(node, 'client')}:${clientPort}`
}

function flagsFor(node: string, network: LabNetwork): readonly string[] {
  return Object.entries({
    node,
    peers: network.hosts.map(host => `${host}=wss://${hostName(host, 'peer')}:${peerPort}`).join(),
    host: network.address(node, 'client'),
    'peer-host': network.address(node, 'peer'),
    'allowed-hosts': hostName(node, 'client'),
    'advertised-url': `wss://${clientAddress(node)}`,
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
