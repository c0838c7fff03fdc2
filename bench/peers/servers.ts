// Starts the compared brokers on free ports, with their data in a benchmark directory.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { packageVersion } from '../../broker/core/host/package-version.ts'
import { startBroker } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { freePort, freePorts } from '../free-port.ts'
import { jarsOf, kafkaVersionOf, startKafka } from '../kafka/kafka-server.ts'
import { startProgram } from '../processes.ts'
import { NotRunError } from '../scenario.ts'
import type { PeerKind } from './peer-client.ts'

/** `sync`: synced before the ack. `later`: written before the ack and synced afterwards. */
export type Durability = 'sync' | 'later'

export interface PeerServer {
  readonly url: string
  /** Program and version. */
  readonly version: string
  /** Describes its durability settings. */
  readonly durability: string
}

type Starter = (context: BenchContext, durability: Durability) => Promise<PeerServer>

const startTimeoutMs = 15_000
const {
  NATS_SERVER = 'nats-server',
  REDIS_SERVER = 'redis-server',
  KAFKA_BOOTSTRAP = '',
  KAFKA_HOME = '',
} = process.env

/** @throws NotRunError if the broker is not installed or does not support the durability */
export const peerServers: Readonly<Record<PeerKind, Starter>> = {
  logloom: async (context, durability) => {
    const loglet = durability === 'sync' ? 'file' : 'file,sync=1000ms'
    const { url } = await startBroker(context, { loglet })
    return { url, version: `logloom ${packageVersion()}`, durability: `loglet \`${loglet}\`` }
  },

  redis: async (context, durability) => {
    const fsync = durability === 'sync' ? 'always' : 'everysec'
    const settings = {
      appendonly: 'yes',
      appendfsync: fsync,
      save: '',
      'auto-aof-rewrite-percentage': '0',
    }
    return {
      ...(await startRedis(context, settings)),
      durability: `\`appendonly yes\`, \`appendfsync ${fsync}\``,
    }
  },

  nats: async (context, durability) => {
    const { urls, version } = await startNats(context, durability, 1)
    const how =
      durability === 'sync' ? '`sync_interval: always`' : 'default (syncs every 2 minutes)'
    return { url: urls[0] as string, version, durability: how }
  },

  kafka: async (context, durability) => {
    const isSync = durability === 'sync'
    const settings = {
      flush: `?flush=${isSync ? 1 : 0}`,
      durability: isSync ? '`flush.messages=1`, `acks=all`' : 'default, `acks=all`',
    }
    if (KAFKA_BOOTSTRAP !== '')
      return {
        url: KAFKA_BOOTSTRAP + settings.flush,
        version: 'Kafka at KAFKA_BOOTSTRAP (possibly on another disk)',
        durability: settings.durability,
      }
    if (KAFKA_HOME === '') throw new NotRunError('neither KAFKA_HOME nor KAFKA_BOOTSTRAP is set')
    const server = await startKafka(jarsOf(KAFKA_HOME), context.directory('kafka'))
    context.defer(() => server.stop())
    return {
      url: server.bootstrap + settings.flush,
      version: `Kafka ${kafkaVersionOf(KAFKA_HOME)}`,
      durability: settings.durability,
    }
  },
}

/** Starts Redis with its defaults, except for `settings`. @throws NotRunError */
export async function startRedis(
  context: BenchContext,
  settings: Readonly<Record<string, string>>,
): Promise<Omit<PeerServer, 'durability'>> {
  const version = versionOf(REDIS_SERVER, /v=([\d.]+)/)
  const port = await freePort()
  const options = {
    port: String(port),
    bind: '127.0.0.1',
    dir: context.directory('redis'),
    ...settings,
  }
  const flags = Object.entries(options).flatMap(([name, value]) => [`--${name}`, value])
  await startServer(context, REDIS_SERVER, flags, port)
  return { url: `redis://127.0.0.1:${port}`, version: `redis-server ${version}` }
}

/** Starts NATS with JetStream, as one server or a cluster, by default on new directories. @throws NotRunError */
export async function startNats(
  context: BenchContext,
  durability: Durability,
  nodes: number,
  directories: readonly string[] = [],
): Promise<{ readonly urls: string[]; readonly pids: number[]; readonly version: string }> {
  const version = versionOf(NATS_SERVER, /v([\d.]+)/)
  const [major = 0, minor = 0] = version.split('.').map(Number)
  const isSync = durability === 'sync'
  if (isSync && major < 3 && minor < 10)
    throw new NotRunError(
      `nats-server ${version} cannot sync before an ack: \`sync_interval\` requires 2.10 (set NATS_SERVER)`,
    )
  const ports = [...(await freePorts(2 * nodes))]
  const routes = ports.splice(nodes).map(port => `127.0.0.1:${port}`)
  const routeUrls = JSON.stringify(routes.map(route => `nats://${route}`))
  const pids = await Promise.all(
    ports.map((port, i) => {
      const directory = directories[i] ?? context.directory('nats')
      const file = join(directory, 'nats.conf')
      const lines = [
        `server_name: n${i}`,
        `listen: "127.0.0.1:${port}"`,
        `jetstream { store_dir: "${directory}"${isSync ? ', sync_interval: always' : ''} }`,
        nodes > 1 ? `cluster { name: bench, listen: "${routes[i]}", routes: ${routeUrls} }` : '',
      ]
      writeFileSync(file, `${lines.join('\n')}\n`)
      return startServer(context, NATS_SERVER, ['-c', file], port)
    }),
  )
  const urls = ports.map(port => `nats://127.0.0.1:${port}`)
  return { urls, pids, version: `nats-server ${version}` }
}

/** Starts core NATS with a WebSocket listener. @throws NotRunError */
export async function startNatsWebSocket(
  context: BenchContext,
  program = NATS_SERVER,
): Promise<{ readonly url: string; readonly pid: number; readonly version: string }> {
  const version = versionOf(program, /v([\d.]+)/)
  const [port = 0, clientPort] = await freePorts(2)
  const file = join(context.directory('nats'), 'nats.conf')
  const listeners = [
    `listen: "127.0.0.1:${clientPort}"`,
    `websocket { listen: "127.0.0.1:${port}", no_tls: true }`,
  ]
  writeFileSync(file, `${listeners.join('\n')}\n`)
  const pid = await startServer(context, program, ['-c', file], port)
  return { url: `ws://127.0.0.1:${port}`, pid, version: `nats-server ${version}` }
}

/** Starts a program and waits until it listens on `port`. @returns its pid */
export async function startServer(
  context: BenchContext,
  program: string,
  args: readonly string[],
  port: number,
): Promise<number> {
  const server = startProgram(program, args)
  // Its output is not read, and a full pipe would block it.
  server.child.stdout?.resume()
  context.defer(() => server.stop())
  const deadline = performance.now() + startTimeoutMs
  while (!(await accepts(port))) {
    if (performance.now() > deadline || server.child.exitCode !== null)
      throw new Error(`${program} does not listen on port ${port}`)
    await sleep(50)
  }
  return server.pid
}

function accepts(port: number): Promise<boolean> {
  return new Promise(resolve => {
    const socket = connect(port, '127.0.0.1')
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', () => resolve(false))
  })
}

/** @throws NotRunError */
export function versionOf(program: string, pattern: RegExp): string {
  try {
    const output = execFileSync(program, ['--version'], { encoding: 'utf8' })
    return pattern.exec(output)?.[1] ?? 'of an unknown version'
  } catch {
    throw new NotRunError(`${program} is not installed`)
  }
}
