// Starts the servers and the client processes of the `everyday` scenario, each when a row first needs it.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { launchBroker } from '../../test/harness/broker.ts'
import { freePort } from '../../test/harness/free-port.ts'
import {
  type LaunchedProcess,
  scriptOf,
  startProcess,
  thisCheckout,
} from '../../test/harness/processes.ts'
import { prepareJetStream, startRedis, versionOf } from '../backends/other-brokers.ts'
import { launchOptionsOf } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { type Remote, startRemote } from '../load/remote-calls.ts'
import type { Endpoint } from './client/operation.ts'
import type { Session } from './client/session.ts'
import type { SideName } from './result.ts'

export interface Server {
  readonly port: number
  readonly pid: number
  readonly version?: string
  /** Shuts down gracefully. @returns a function that starts the server again, with the same port and data */
  stop?(): Promise<() => Promise<void>>
}

export interface Side {
  readonly name: SideName
  readonly server: Server
  readonly client: Remote<Session>
  readonly versions: readonly string[]
}

/** Snapshots and rewrites are off, because they would run during the rounds of other sides. */
const syncedRedis = {
  appendonly: 'yes',
  appendfsync: 'always',
  save: '',
  'auto-aof-rewrite-percentage': '0',
}
/** Node would parse these certificates at each start. */
const env = { NODE_EXTRA_CA_CERTS: '' }

export class Sides {
  readonly #context: BenchContext
  readonly #baseline: string | undefined
  readonly #brokerArgs: readonly string[]
  readonly #sides = new Map<SideName, Promise<Side>>()

  /** The processes end with `context`. */
  constructor(context: BenchContext, baseline: string | undefined, brokerArgs: readonly string[]) {
    this.#context = context
    this.#baseline = baseline
    this.#brokerArgs = brokerArgs
  }

  /** @throws NotRunError if the side is not installed */
  get(name: SideName): Promise<Side> {
    const side = this.#sides.get(name) ?? this.#start(name)
    this.#sides.set(name, side)
    return side
  }

  async #start(name: SideName): Promise<Side> {
    const clientVersion = clientVersionOf(name)
    const server = await this.#startServer(name)
    const checkout = (name === 'baseline' && this.#baseline) || thisCheckout
    const endpoint: Endpoint = { side: name, port: server.port, checkout }
    // Without the benchmark's usual flags, as an application would run.
    const options = { flags: [], env }
    const client = await startRemote<Session>('bench/everyday/client/main.js', endpoint, options)
    this.#context.defer(() => client.stop())
    return { name, server, client, versions: [server.version, clientVersion].flatMap(v => v ?? []) }
  }

  async #startServer(name: SideName): Promise<Server> {
    const context = this.#context
    switch (name) {
      case 'logloom':
        return this.#startLogloom(undefined)
      case 'baseline':
        return this.#startLogloom(this.#baseline)
      case 'kcat':
      case 'sdk':
        return (await this.get('logloom')).server
      case 'redis':
      case 'bullmq':
      case 'bullmq-unsynced': {
        const redis = await startRedis(context, name === 'bullmq-unsynced' ? {} : syncedRedis)
        return { ...redis, port: Number(new URL(redis.url).port) }
      }
      case 'floor': {
        const floor = startProcess(scriptOf('bench/everyday/floor.js'), [context.directory(name)])
        context.defer(() => floor.stop())
        return { port: Number(await floor.line()), pid: floor.pid }
      }
      case 'nats': {
        const port = await freePort()
        const { version, start } = prepareJetStream(context, port)
        return startRestartable(port, version, start)
      }
    }
  }

  async #startLogloom(checkout: string | undefined): Promise<Server> {
    const launch = launchOptionsOf(checkout, env)
    const [port, data] = [await freePort(), this.#context.directory('broker')]
    const title = checkout === undefined ? 'Logloom' : 'a baseline of Logloom'
    return startRestartable(port, `${title} ${versionIn(checkout ?? thisCheckout)}`, async () => {
      // A preloaded module would add to the time of a start and to the CPU time of an idle broker.
      const options = { ...launch, preload: [], port, data, args: this.#brokerArgs }
      const broker = await launchBroker(options)
      this.#context.defer(() => broker.stop())
      return broker
    })
  }
}

async function startRestartable(
  port: number,
  version: string,
  start: () => Promise<LaunchedProcess>,
): Promise<Server> {
  let running = await start()
  return {
    port,
    version,
    get pid() {
      return running.pid
    },
    stop: async () => {
      await running.stop()
      return async () => {
        running = await start()
      }
    },
  }
}

/** @throws NotRunError */
function clientVersionOf(name: SideName): string | undefined {
  const library = (each: string): string => versionIn(join(thisCheckout, 'node_modules', each))
  if (name === 'kcat') return `kcat ${versionOf('kcat', /Version ([\d.]+)/, '-V')}`
  if (name === 'redis') return `ioredis ${library('ioredis')}`
  return name === 'bullmq' ? `BullMQ ${library('bullmq')}` : undefined
}

function versionIn(directory: string): string {
  const manifest = readFileSync(join(directory, 'package.json'), 'utf8')
  return (JSON.parse(manifest) as { readonly version: string }).version
}
