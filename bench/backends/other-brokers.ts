// Starts the compared brokers on free ports, with their data in a benchmark directory.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { freePort, freePorts } from '../../test/harness/free-port.ts'
import { NotRunError } from '../../test/harness/not-run-error.ts'
import { type LaunchedProcess, startProgram } from '../../test/harness/processes.ts'
import type { BenchContext } from '../context.ts'

export interface OtherServer {
  readonly url: string
  readonly pid: number
  /** Program and version. */
  readonly version: string
}

const { NATS_SERVER = 'nats-server', REDIS_SERVER = 'redis-server' } = process.env

/** Starts Redis with its defaults, except for `settings`. @throws NotRunError */
export async function startRedis(
  context: BenchContext,
  settings: Readonly<Record<string, string>>,
): Promise<OtherServer> {
  const version = versionOf(REDIS_SERVER, /v=([\d.]+)/)
  const port = await freePort()
  const options = {
    port: String(port),
    bind: '127.0.0.1',
    dir: context.directory('redis'),
    ...settings,
  }
  const flags = Object.entries(options).flatMap(([name, value]) => [`--${name}`, value])
  const { pid } = await startServer(context, REDIS_SERVER, flags, port)
  return { url: `redis://127.0.0.1:${port}`, pid, version: `redis-server ${version}` }
}

/** Starts core NATS with a WebSocket listener. @throws NotRunError */
export async function startNatsWebSocket(
  context: BenchContext,
  program = NATS_SERVER,
): Promise<OtherServer> {
  const version = versionOf(program, /v([\d.]+)/)
  const [port = 0, clientPort] = await freePorts(2)
  const file = join(context.directory('nats'), 'nats.conf')
  const listeners = [
    `listen: "127.0.0.1:${clientPort}"`,
    `websocket { listen: "127.0.0.1:${port}", no_tls: true }`,
  ]
  writeFileSync(file, `${listeners.join('\n')}\n`)
  const { pid } = await startServer(context, program, ['-c', file], port)
  return { url: `ws://127.0.0.1:${port}`, pid, version: `nats-server ${version}` }
}

/** Configures NATS with JetStream, which syncs each write if its version has that setting. @throws NotRunError */
export function prepareJetStream(
  context: BenchContext,
  port: number,
): { readonly version: string; readonly start: () => Promise<LaunchedProcess> } {
  const version = versionOf(NATS_SERVER, /v([\d.]+)/)
  const canSync = version.localeCompare('2.10', 'en', { numeric: true }) >= 0
  const directory = context.directory('nats')
  const file = join(directory, 'nats.conf')
  const storage = `store_dir: "${directory}"${canSync ? ', sync_interval: always' : ''}`
  writeFileSync(file, `listen: "127.0.0.1:${port}"\njetstream { ${storage} }\n`)
  return {
    version: `nats-server ${version}${canSync ? '' : ' (which cannot sync each write)'}`,
    start: () => startServer(context, NATS_SERVER, ['-c', file], port),
  }
}

/** Starts a program and waits until it listens on `port`. It polls often, so that a start can be timed. */
async function startServer(
  context: BenchContext,
  program: string,
  args: readonly string[],
  port: number,
): Promise<LaunchedProcess> {
  const server = startProgram(program, args)
  context.defer(() => server.stop())
  await server.untilReady(() => accepts(port), 1)
  return server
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
export function versionOf(program: string, pattern: RegExp, flag = '--version'): string {
  try {
    const output = execFileSync(program, [flag], { encoding: 'utf8' })
    return pattern.exec(output)?.[1] ?? 'of an unknown version'
  } catch {
    throw new NotRunError(`${program} is not installed`)
  }
}
