// Runs an etcd server or cluster on the loopback address, for benchmarks and tests.

import { get } from 'node:http'
import { join } from 'node:path'
import { freePort } from './free-port.ts'
import { startProgram } from './processes.ts'
import { ServerGroup } from './server-group.ts'

export interface EtcdServersOptions {
  readonly servers?: number
  /** More flags, such as `--quota-backend-bytes=16777216`. */
  readonly flags?: readonly string[]
  /** PEM files. The servers then require TLS and, with `caFile`, client certificates signed by that CA. */
  readonly tls?: { readonly certFile: string; readonly keyFile: string; readonly caFile?: string }
}

export interface LaunchedEtcd {
  readonly group: ServerGroup
  /** `HOST:PORT` of each server. */
  readonly hosts: readonly string[]
  /** The leader's index, or -1 while there is none. */
  readonly findLeader: () => Promise<number>
}

/** Resolves once the cluster accepts writes. */
export async function launchEtcd(
  program: string,
  directory: string,
  options: EtcdServersOptions,
): Promise<LaunchedEtcd> {
  const { servers = 1, flags = [], tls } = options
  const ports: { readonly client: number; readonly peer: number; readonly metrics: number }[] = []
  for (let i = 0; i < servers; i++)
    ports.push({
      client: await freePort(),
      peer: await freePort(),
      metrics: await freePort(),
    })
  const cluster = ports.map(({ peer }, i) => `n${i}=http://127.0.0.1:${peer}`).join()
  const scheme = tls === undefined ? 'http' : 'https'
  const tlsFlags = tls && [
    `--cert-file=${tls.certFile}`,
    `--key-file=${tls.keyFile}`,
    ...(tls.caFile === undefined
      ? []
      : [`--trusted-ca-file=${tls.caFile}`, '--client-cert-auth=true']),
  ]
  const specs = ports.map(({ client, peer, metrics }, i) => ({
    isReady: () => hasMetric(metrics, 'has_leader'),
    spawn: () =>
      startProgram(program, [
        `--name=n${i}`,
        `--data-dir=${join(directory, `n${i}`)}`,
        `--listen-client-urls=${scheme}://127.0.0.1:${client}`,
        `--advertise-client-urls=${scheme}://127.0.0.1:${client}`,
        `--listen-peer-urls=http://127.0.0.1:${peer}`,
        `--initial-advertise-peer-urls=http://127.0.0.1:${peer}`,
        `--initial-cluster=${cluster}`,
        `--listen-metrics-urls=http://127.0.0.1:${metrics}`,
        '--logger=zap',
        '--log-level=error',
        ...(tlsFlags ?? []),
        ...flags,
      ]),
  }))
  return {
    group: await ServerGroup.start(specs),
    hosts: ports.map(({ client }) => `127.0.0.1:${client}`),
    findLeader: async () =>
      (await Promise.all(ports.map(({ metrics }) => hasMetric(metrics, 'is_leader')))).indexOf(
        true,
      ),
  }
}

/** Whether `etcd_server_NAME` is 1; false if the server does not respond. */
function hasMetric(port: number, name: string): Promise<boolean> {
  return new Promise(resolve => {
    // `fetch` can hang forever, ignoring its signal, if the server is killed at the wrong moment.
    const request = get({ port, host: '127.0.0.1', path: '/metrics', agent: false }, response => {
      let text = ''
      response.setEncoding('utf8').on('data', (piece: string) => {
        text += piece
      })
      response.on('close', () => resolve(text.includes(`\netcd_server_${name} 1\n`)))
    })
    request.setTimeout(1000, () => request.destroy())
    request.on('error', () => resolve(false))
  })
}
