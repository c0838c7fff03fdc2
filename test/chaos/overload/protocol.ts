// What the overload test needs to know about a protocol: how to connect, and which operations it has.

import type { Connection, Outcome } from './connection.ts'

/** What the broker has assigned to the resources of the fixture. */
export interface FixtureIds {
  /** A log position at which they all exist. */
  readonly lsn: number
  /** Kafka's topic ids, by name. */
  readonly topics: Readonly<Record<string, string>>
  /** The Kafka producer of `transactionalId` (names.ts). */
  readonly producer: { readonly producerId: number; readonly producerEpoch: number }
}

/** A running broker. All ports are on 127.0.0.1. */
export interface Target {
  readonly port: number
  readonly zookeeperPort: number
  /** Only a cluster node listens on it. */
  readonly peerPort: number
  /** Absent while the fixture is being created. */
  readonly ids?: FixtureIds
  readonly requiresToken: boolean
  /** Without a token, a connection stops before it authenticates. */
  readonly token?: string | undefined
}

/** The fields of a request: JSON values and bytes. */
export type Fields = Readonly<Record<string, unknown>>

export interface Operation {
  readonly name: string
  /** A valid request. It names the largest resources of fixture.ts, unless it would damage them. */
  readonly sample: Fields
  /** Values of the right type for the fields that the sample omits. */
  readonly optional?: Fields
  /** Whether it is meant to be sent before authentication. */
  readonly isLogin?: boolean
  /** Whether only its sample is sent, because another operation has the same handler and gets the variants. */
  readonly isAlias?: boolean
  /** Replaces the protocol's. */
  readonly elementsMax?: number
  /** Whether one request can add so much state that the next operation needs a new broker. */
  readonly growsState?: boolean
  /** @returns undefined if the wire format cannot express these values */
  encode(fields: Fields): Uint8Array | undefined
  /** For responses that only the request's schema can decode. */
  inspect?(response: Buffer): Outcome
}

export interface Request {
  /** The operation and the variant, such as `fetch topic`. */
  readonly name: string
  readonly operation: Operation
  readonly bytes: Uint8Array
}

export interface Protocol {
  readonly name: string
  /** Just within its limit on the list elements of a request. */
  readonly elementsMax: number
  /** Whether the fields of a map count toward that limit. */
  readonly countsFields?: boolean
  /** More list lengths to try: above that limit, or within the lower limit of some operations. */
  readonly listLengths: readonly number[]
  /** Request sizes just within each of the protocol's limits, in ascending order. */
  readonly requestBytes: readonly number[]
  /** Whether a limit may close the connection without a response, because the protocol has no error for it. */
  readonly closesSilently: boolean
  /** Default: any number. More requests than that are pipelined. */
  readonly authenticatedConnectionsMax?: number
  /** Connects, and authenticates if the target has a token. @throws if the broker rejects that */
  open(target: Target): Promise<Connection>
  /** Reads the product's own table of operations. */
  operations(target: Target): Promise<readonly Operation[]>
  /** A request of about this size, which is valid if it is within the limits. */
  upload(bytes: number, target: Target): Uint8Array
}
