// A simulated client that speaks Kafka's wire protocol. Each request lists the errors that it may get, and any other
// error code anywhere in the response fails the seed. Until the faults stop, connections also break at random.

import { KafkaAdapter } from '../../../broker/kafka/adapter.ts'
import { kafkaError } from '../../../broker/kafka/errors.ts'
import { type Api, readResponse, writeRequest } from '../../../wire/kafka/codec/api.ts'
import { findCoordinator } from '../../../wire/kafka/messages/cluster.ts'
import { InvariantError } from '../log-model.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import type { ServiceNode } from '../service/service-node.ts'
import { SimConnection } from './sim-connection.ts'

export type ErrorName = keyof typeof kafkaError
type ClientApi<S, R> = Api<unknown, never, S, R>

export interface Reply<R> {
  readonly body: R
  /** The first error in the response. */
  readonly error: ErrorName | undefined
}

/** What clients retry, by the role of the broker. */
export const leaderErrors = ['notLeaderOrFollower', 'requestTimedOut'] as const
export const writeErrors = [...leaderErrors, 'kafkaStorageError'] as const
export const transactionErrors = ['coordinatorNotAvailable'] as const
export const groupErrors = [...transactionErrors, 'notCoordinator'] as const

const retriable: ReadonlySet<ErrorName> = new Set([...writeErrors, ...groupErrors])
const errorNames = new Map<unknown, ErrorName>(
  Object.entries(kafkaError).map(([name, code]) => [code, name as ErrorName]),
)
const requestTimeoutMs = 2500
const backoffMsMax = 300
const disconnectRate = 0.02
const adapters = new WeakMap<ServiceNode, KafkaAdapter>()

/** Starts the broker's Kafka adapter, unless it is running. */
export function openAdapter(node: ServiceNode): KafkaAdapter {
  const adapter = adapters.get(node) ?? new KafkaAdapter(node.context)
  adapters.set(node, adapter)
  return adapter
}

/** @throws InvariantError */
export function check(holds: boolean, message: string): asserts holds {
  if (!holds) throw new InvariantError(message)
}

export class KafkaClient {
  /** Requests without a final response. They may still take effect later. */
  unknownOutcomes = 0
  private readonly cluster: ServiceCluster
  private readonly group: string | undefined
  private connection: SimConnection | undefined
  private nextCorrelationId = 0

  /** With a group, it connects to that group's coordinator, and otherwise to any broker. */
  constructor(cluster: ServiceCluster, group?: string) {
    this.cluster = cluster
    this.group = group
  }

  /** Sends the request once. @returns undefined, after a backoff, for a lost connection or a retriable error */
  async send<S, R>(
    api: ClientApi<S, R>,
    version: number,
    request: NoInfer<S>,
    errors: readonly ErrorName[],
  ): Promise<Reply<R> | undefined> {
    const { clock, strict } = this.cluster
    const connection = await this.connect()
    const correlationId = this.nextCorrelationId++
    const chunks = writeRequest(api, { version, correlationId, clientId: 'simulation' }, request)
    const bytes = await this.exchange(connection, Buffer.concat(chunks))
    if (bytes !== undefined) {
      check(bytes.readInt32BE() === correlationId, `${api.name}: a response is out of order`)
      const body = readResponse(api, version, bytes)
      const found = errorsIn(body)
      for (const code of found)
        strict.expect(api.name, errors, { code, message: JSON.stringify(body) })
      if (!found.some(code => retriable.has(code))) return { body, error: found[0] }
    }
    this.unknownOutcomes++
    connection.close()
    await clock.latency(backoffMsMax)
    return undefined
  }

  /** Sends the request until it gets a final response. */
  async call<S, R>(
    api: ClientApi<S, R>,
    version: number,
    request: NoInfer<S>,
    errors: readonly ErrorName[],
  ): Promise<Reply<R>> {
    for (;;) {
      const reply = await this.send(api, version, request, errors)
      if (reply !== undefined) return reply
    }
  }

  /** Call it before concurrent requests, so that they are pipelined on one connection. */
  async connect(): Promise<SimConnection> {
    if (this.connection?.isClosed === false) return this.connection
    const { cluster, group } = this
    const node = await (group === undefined ? cluster.pick() : this.findCoordinator(group))
    this.connection = new SimConnection(cluster.world, node, openAdapter(node))
    return this.connection
  }

  /** The next request opens a new connection. */
  disconnect(): void {
    this.connection?.close()
  }

  private async exchange(connection: SimConnection, request: Buffer): Promise<Buffer | undefined> {
    const { isHealed, rng, world } = this.cluster
    let isPending = true
    const breaks = !isHealed && rng.chance(disconnectRate)
    world.at(breaks ? rng.next() * 5 : requestTimeoutMs, () => {
      if (isPending) connection.close()
    })
    const response = await connection.exchange(request)
    isPending = false
    return response
  }

  private async findCoordinator(key: string): Promise<ServiceNode> {
    const bootstrap = new KafkaClient(this.cluster)
    for (;;) {
      const { body } = await bootstrap.call(findCoordinator, 3, { key }, transactionErrors)
      bootstrap.disconnect()
      const node = this.cluster.nodes.find(({ name }) => name === body.host)
      if (node !== undefined) return node
    }
  }
}

/** The error codes anywhere in a response. */
export function errorsIn(value: unknown): ErrorName[] {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return []
  return Object.entries(value).flatMap(([key, field]) => {
    if (key !== 'errorCode' && key !== 'acknowledgeErrorCode') return errorsIn(field)
    return field === 0 ? [] : [errorNames.get(field) ?? 'unknownServerError']
  })
}
