// The interface between the loglet and one Kafka node. `connection.ts` implements it on a socket, and tests in memory.

import type { Api } from '../../wire/kafka/codec/api.ts'
import type { KafkaEndpoint } from './address.ts'

export type ClientApi<Request, Response> = Api<unknown, never, Request, Response>
export type Received<A> = A extends Api<unknown, never, never, infer Response> ? Response : never

export interface Connection {
  /** False once it is closed, or its SASL session is about to expire. Requests in flight still settle. */
  readonly isUsable: boolean
  /**
   * Makes one attempt. Kafka executes the requests of a connection one at a time, in the order of these calls.
   * @throws {KafkaError} with the outcome `refused` if the request was never sent
   */
  send<Request, Response>(api: ClientApi<Request, Response>, request: Request): Promise<Response>
  /** Rejects the requests in flight. Idempotent. */
  close(): void
}

/** Returns at once; requests wait for the handshake. `host` is `HOST:PORT`. */
export type Connect = (host: string, address: KafkaEndpoint) => Connection
