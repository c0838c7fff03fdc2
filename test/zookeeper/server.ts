// The server under test, as a child process on the loopback address: Logloom, or ZooKeeper itself as the baseline.

import { mkdirSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { freePort } from '../../bench/free-port.ts'
import { type Issued, writeCertificate } from '../broker/security/certificates.ts'
import { run } from '../kafka/process.ts'
import { until } from '../until.ts'
import { java, makeDirectory, startProgram } from './program.ts'

export const serverKinds = ['logloom', 'zookeeper'] as const

export interface Environment {
  readonly kind: (typeof serverKinds)[number]
  /** The directory of setup.sh. */
  readonly tools: string
  /** The command that runs Logloom's CLI. */
  readonly logloom: readonly string[]
}

export interface ServerOptions {
  readonly port: number
  /** By default a new one. */
  readonly directory?: string
  readonly containerCheckMs?: number
  /** Serves only TLS. `ca` has signed the certificate. */
  readonly tls?: Issued & { readonly ca: string }
}

export interface Server {
  /** SIGKILL. The data is kept. */
  kill(): Promise<void>
  /** Runs `logloom log switch`; only for Logloom. */
  switchLog(spec: string): Promise<void>
}

const startMsMax = 120_000

/** Resolves once the server accepts sessions. */
export async function startServer(env: Environment, options: ServerOptions): Promise<Server> {
  const { directory = makeDirectory(), containerCheckMs = 60_000 } = options
  mkdirSync(directory, { recursive: true })
  const complete = { ...options, directory, containerCheckMs }
  const mainPort = await freePort()
  const program = startProgram(
    env.kind === 'logloom'
      ? [...env.logloom, 'start', ...logloomFlags(complete, mainPort)]
      : zookeeperCommand(complete, env),
  )
  await until(async () => {
    program.assertRunning()
    return (await isServing(options)) || sleep(50, false)
  }, startMsMax)
  return {
    kill: async () => {
      program.assertRunning()
      await program.kill()
    },
    switchLog: async spec => {
      const url = `ws://127.0.0.1:${mainPort}`
      const { code, err } = await run([...env.logloom, 'log', 'switch', spec, '--url', url])
      if (code !== 0) throw new Error(`logloom log switch ${spec} exited with ${code}: ${err}`)
    },
  }
}

type CompleteOptions = ServerOptions & {
  readonly directory: string
  readonly containerCheckMs: number
}

function logloomFlags(o: CompleteOptions, mainPort: number): readonly string[] {
  const files = o.tls && writeCertificate(o.directory, 'server', o.tls)
  const settings = {
    data: join(o.directory, 'logloom'),
    port: mainPort,
    'zookeeper-port': o.port,
    'zookeeper-container-check-ms': o.containerCheckMs,
    'log-level': 'warn',
    ...(files && { 'tls-cert-file': files.certFile, 'tls-key-file': files.keyFile }),
  }
  return Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)])
}

function zookeeperCommand(o: CompleteOptions, { tools }: Environment): readonly string[] {
  const lines = [
    `dataDir=${join(o.directory, 'zookeeper')}`,
    'tickTime=500',
    // The same range as Logloom's.
    'minSessionTimeout=2000',
    'maxSessionTimeout=40000',
    'maxClientCnxns=0',
    'admin.enableServer=false',
    '4lw.commands.whitelist=*',
  ]
  if (o.tls === undefined) lines.push('clientPortAddress=127.0.0.1', `clientPort=${o.port}`)
  else {
    const keyFile = join(o.directory, 'server.pem')
    writeFileSync(keyFile, `${o.tls.key}${o.tls.cert}`, { mode: 0o600 })
    lines.push(
      'secureClientPortAddress=127.0.0.1',
      `secureClientPort=${o.port}`,
      'serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory',
      `ssl.keyStore.location=${keyFile}`,
      'ssl.keyStore.type=PEM',
      'ssl.clientAuth=none',
    )
  }
  const file = join(o.directory, 'zoo.cfg')
  writeFileSync(file, `${lines.join('\n')}\n`)
  return [
    ...java,
    `-Dznode.container.checkIntervalMs=${o.containerCheckMs}`,
    '-cp',
    join(tools, 'curator/*'),
    'org.apache.zookeeper.server.ZooKeeperServerMain',
    file,
  ]
}

/** Whether the four-letter command `isro` reports a writable server. */
function isServing({ port, tls }: ServerOptions): Promise<boolean> {
  const address = { host: '127.0.0.1', port }
  return new Promise(resolve => {
    const socket = tls === undefined ? connect(address) : connectTls({ ...address, ca: tls.ca })
    socket.write('isro')
    socket.once('data', (response: Buffer) => resolve(response.toString() === 'rw'))
    socket.setTimeout(5000, () => socket.destroy())
    // The server is not listening yet.
    socket.on('error', () => resolve(false))
    socket.on('close', () => resolve(false))
  })
}
