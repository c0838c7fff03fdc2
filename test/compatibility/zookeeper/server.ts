// The server under test, as a child process on the loopback address: Logloom, or ZooKeeper itself as the baseline.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { launchBroker } from '../../harness/broker.ts'
import { quickStartOptions } from '../../harness/kafka.ts'
import type { LaunchedProcess } from '../../harness/processes.ts'
import { launchZooKeeper } from '../../harness/zookeeper.ts'
import { type Issued, writeCertificate } from '../../support/broker/core/security/certificates.ts'
import { runCli } from '../../support/broker-process.ts'
import { makeDirectory } from './program.ts'

export const serverKinds = ['logloom', 'zookeeper'] as const

export interface Environment {
  readonly kind: (typeof serverKinds)[number]
  /** The directory of setup.sh. */
  readonly tools: string
  /** The path of Logloom's CLI. */
  readonly cli: string
}

export interface ServerOptions {
  readonly port: number
  /** By default a new one. */
  readonly directory?: string
  readonly containerCheckMs?: number
  /** Serves TLS on `port`. `ca` has signed the certificate. */
  readonly tls?: Issued & { readonly ca: string }
}

export interface Server {
  /** SIGKILL. The data is kept. */
  kill(): Promise<void>
  /** Runs `logloom log switch`; only for Logloom. */
  switchLog(spec: string): Promise<void>
}

const zookeeperConfig = [
  'tickTime=500',
  // The same range as Logloom's.
  'minSessionTimeout=2000',
  'maxSessionTimeout=40000',
  'maxClientCnxns=0',
  '4lw.commands.whitelist=*',
]

/** Resolves once the server accepts sessions. */
export async function startServer(env: Environment, options: ServerOptions): Promise<Server> {
  const { port, tls, directory = makeDirectory(), containerCheckMs = 60_000 } = options
  mkdirSync(directory, { recursive: true })
  if (env.kind === 'zookeeper') {
    const javaFlags = [
      ...quickStartOptions,
      `-Dznode.container.checkIntervalMs=${containerCheckMs}`,
    ]
    const settings = { servers: 1, javaFlags, config: zookeeperConfig, port, tls }
    const { group } = await launchZooKeeper(join(env.tools, 'curator/*'), directory, settings)
    return {
      kill: () => kill(group.process(0)),
      switchLog: () => Promise.reject(new Error('ZooKeeper has no log to switch')),
    }
  }
  const files = tls && writeCertificate(directory, 'server', tls)
  const args = Object.entries({
    'zookeeper-port': port,
    'zookeeper-container-check-ms': containerCheckMs,
    'log-level': 'warn',
    ...(files && { 'tls-cert-file': files.certFile, 'tls-key-file': files.keyFile }),
  }).flatMap(([name, value]) => [`--${name}`, String(value)])
  const broker = await launchBroker({ cli: env.cli, data: join(directory, 'logloom'), args })
  return {
    kill: () => kill(broker),
    switchLog: async spec => {
      const { code, stderr } = await runCli(['log', 'switch', spec, '--url', broker.url])
      if (code !== 0) throw new Error(`logloom log switch ${spec} exited with ${code}: ${stderr}`)
    },
  }
}

/** @throws if the server had exited by itself */
async function kill(server: LaunchedProcess): Promise<void> {
  await server.stop('SIGKILL')
  const status = await server.exited
  if (status !== 'SIGKILL') throw new Error(`the server exited with ${status}: ${server.stderr()}`)
}
