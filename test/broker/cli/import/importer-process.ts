// One run of `logloom import`, connected to the Kafka model and a real broker. Its requests have random latencies, and
// it can be killed at any of them.

import { Migration, type MigrationOptions } from '../../../../broker/cli/import/migration.ts'
import type { Connection } from '../../../../client/connection/connection.ts'
import { KafkaCluster } from '../../../../loglets/kafka/cluster.ts'
import { KafkaError } from '../../../../loglets/kafka/errors.ts'
import type { ClientApi, Connection as KafkaConnection } from '../../../../loglets/kafka/port.ts'
import {
  type Api,
  readRequest,
  readResponse,
  writeRequest,
  writeResponse,
} from '../../../../wire/kafka/codec/api.ts'
import type { ModelCluster } from './model-cluster.ts'
import { ModelNode } from './model-node.ts'
import type { World } from './world.ts'

export class Killed extends Error {}

type Call = Connection['call']

/** The newest of each source, where they are older than ours. */
const oldVersions: Readonly<Record<ModelCluster['version'], Readonly<Record<string, number>>>> = {
  '4': {},
  '2.8': { Metadata: 11, Fetch: 12, ListOffsets: 6, ListGroups: 4, DescribeGroups: 5 },
  '2.7': { Metadata: 7, Fetch: 11, ListOffsets: 4, ListGroups: 3, DescribeGroups: 5 },
  '1.0': {
    Metadata: 5,
    Fetch: 6,
    ListOffsets: 2,
    OffsetFetch: 3,
    ListGroups: 1,
    DescribeGroups: 1,
  },
}

export class ImporterProcess {
  readonly migration: Migration
  /** It is killed at the first request after these. */
  requestsLeft = Infinity
  /** It is killed at one of these broker requests. */
  fatalOperation: string | undefined
  private readonly world: World
  private readonly inFlight = new Set<Promise<unknown>>()

  constructor(world: World, broker: Connection, options: Partial<MigrationOptions> = {}) {
    this.world = world
    const endpoint = { hosts: ['model.invalid:1'], tls: false, sasl: undefined }
    const cluster = new KafkaCluster(endpoint, host => this.connect(host), world.clock)
    const connection = { call: this.wrap(broker) } as Connection
    this.migration = new Migration({ cluster, connection, warn: () => {}, ...options })
  }

  /** Resolves once its last requests have taken effect. @returns the error of the command, if any */
  async run(command: (migration: Migration) => Promise<void>): Promise<unknown> {
    const error = await command(this.migration).catch((error: unknown) => error)
    this.requestsLeft = 0
    await Promise.allSettled(this.inFlight)
    return error
  }

  private wrap(broker: Connection): Call {
    const { random, storedEnds, reach } = this.world
    const send = this.channel()
    const topics = (): readonly string[] => [...this.world.kafka.topics.keys()]
    return (op, fields, options) => {
      if (op === this.fatalOperation && random.oneIn(2)) {
        this.requestsLeft = 0
        reach(`killed at ${op}`)
      }
      return send(async () => {
        const response = await broker.call(op, fields, options)
        if (op === 'restoreBatches') {
          const topic = topics().find(name => String(fields?.['restore']).endsWith(name))
          storedEnds.set(`${topic}[${Number(fields?.['partition'])}]`, Number(response['next']))
          if (response['taken'] === 0) reach('batches of another importer')
        }
        return response
      })
    }
  }

  private connect(host: string): KafkaConnection {
    const { world } = this
    const node = new ModelNode(world, Number(host.split(':')[1]))
    const send = this.channel()
    const connection = {
      isUsable: true,
      close: (): void => {
        connection.isUsable = false
      },
      send: <Q, R>(api: ClientApi<Q, R>, request: Q): Promise<R> =>
        send(() => {
          if (world.hasFaults && world.random.oneIn(150)) connection.close()
          if (connection.isUsable) return this.exchange(node, api, request)
          world.reach('connection error')
          throw new KafkaError(`Kafka at ${host}: ECONNRESET`)
        }),
    }
    return connection
  }

  /** Encodes both messages, so that each has only the fields of its version. */
  private exchange<Q, R>(node: ModelNode, api: ClientApi<Q, R>, request: Q): R {
    const handler = Reflect.get(node, api.name) as ((request: unknown) => unknown) | undefined
    if (handler === undefined) {
      // The importer could catch an error.
      this.world.clock.at(0, () => Promise.reject(new Error(`${api.name} is not a known read`)))
      throw new Killed()
    }
    const old = oldVersions[this.world.kafka.version][api.name]
    const header = { key: api.key, version: old ?? api.versions[1], correlationId: 0, clientId: '' }
    const body = (chunks: readonly Uint8Array[]): Buffer => Buffer.concat(chunks).subarray(4)
    const response = handler(readRequest(api, header, body(writeRequest(api, header, request))))
    const bytes = body(writeResponse(api as Api<unknown, unknown>, header, response))
    return readResponse(api, header.version, bytes)
  }

  /** The requests of a channel execute in order. One that was sent before the kill still does. */
  private channel(): <T>(execute: () => T | Promise<T>) => Promise<T> {
    const { world } = this
    const { clock, random } = world
    const latency = (): number =>
      world.hasFaults && random.oneIn(60) ? random.below(400) : random.below(4)
    let last = 0
    return <T>(execute: () => T | Promise<T>): Promise<T> => {
      if (this.requestsLeft-- <= 0) return Promise.reject(new Killed())
      last = Math.max(last, clock.now() + latency())
      const result = new Promise<T>(resolve =>
        clock.at(last, async () => {
          const outcome = (async () => execute())()
          await outcome.catch(() => {})
          clock.at(clock.now() + latency(), () => resolve(outcome))
        }),
      )
      return this.track(result)
    }
  }

  private track<T>(wait: Promise<T>): Promise<T> {
    const forget = (): boolean => this.inFlight.delete(wait)
    this.inFlight.add(wait)
    wait.then(forget, forget)
    return wait
  }
}
