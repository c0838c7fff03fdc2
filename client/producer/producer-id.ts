// Allocates producer IDs (protocol.md 5).
//
// A source requests one shared ID and keeps it across reconnects. A lane whose sequence is broken gets its own new ID,
// so the other lanes are unaffected. Retrying `initProducer` at worst wastes an ID.
//
// The broker keeps an ID long after its last use. So an ID that is no longer needed serves the connection's next
// source, in the next epoch, whose sequence numbers start at 0 again.

import { withoutUndefined } from '../../wire/without-undefined.ts'
import type { Connection } from '../connection/connection.ts'
import type { Route } from '../connection/link.ts'
import { u32Of, uintOf } from '../connection/validate-response.ts'

/** A producer's identity. Sequence numbers restart at 0 for each new one. */
export interface ProducerId {
  readonly producerId: number
  readonly producerEpoch: number
}

/** Enough for the concurrent requests of an application. */
const spareIdsMax = 1000
/** The highest epoch that Kafka's tools can show. */
const epochMax = 2 ** 15 - 1

const spareIds = new WeakMap<
  Connection,
  { id: ProducerId; divergence: Connection['divergence'] }[]
>()

export class ProducerIdSource {
  /** The route of its requests, and of the commands that carry its IDs. */
  readonly route: Route | undefined
  /** Without a transactional ID, a new producer ID fences no other client. */
  readonly isAnonymous: boolean
  readonly #connection: Connection
  readonly #transactionalId: string | undefined
  #shared: Promise<ProducerId> | undefined
  #divergence: Connection['divergence']
  #latest: ProducerId | undefined
  /** The connection's divergence when the newest ID was issued. */
  #issuedAfter: Connection['divergence']

  constructor(connection: Connection, transactionalId?: string, route?: Route) {
    this.route = route
    this.isAnonymous = transactionalId === undefined
    this.#connection = connection
    this.#transactionalId = transactionalId
  }

  /** The ID shared by all of a producer's healthy lanes. @throws if the connection is permanently closed */
  shared(): Promise<ProducerId> {
    this.#dropIfReusable()
    if (!this.#shared) {
      const spare = this.#takeSpare()
      const shared = spare ? Promise.resolve(spare) : this.#request()
      shared.catch(() => {
        if (this.#shared === shared) this.#shared = undefined
      })
      this.#shared = shared
    }
    return this.#shared
  }

  /** Makes {@link shared} request a new ID. Lanes that already have the old one keep it. */
  rotate(): void {
    this.#shared = undefined
  }

  /** Gives up its newest ID for reuse. It must be anonymous, and no lane may use any of its IDs again. */
  recycle(): void {
    const id = this.#latest
    this.#shared = this.#latest = undefined
    const spares = spareIds.get(this.#connection) ?? []
    spareIds.set(this.#connection, spares)
    if (id && id.producerEpoch < epochMax && spares.length < spareIdsMax)
      spares.push({ id, divergence: this.#issuedAfter })
  }

  #takeSpare(): ProducerId | undefined {
    const spare = this.isAnonymous ? spareIds.get(this.#connection)?.pop() : undefined
    // Another log may have issued the ID to another client.
    if (!spare || spare.divergence !== this.#connection.divergence) return undefined
    this.#issuedAfter = spare.divergence
    this.#latest = { ...spare.id, producerEpoch: spare.id.producerEpoch + 1 }
    return this.#latest
  }

  /** A new ID for a lane that cannot use `former` anymore. A transactional ID has one epoch for all its lanes. */
  replace(former: ProducerId): Promise<ProducerId> {
    if (this.isAnonymous) return this.#request()
    if (former === this.#latest) this.#shared = this.#latest = undefined
    return this.shared()
  }

  /** Whether this transactional ID has moved on from that epoch. */
  isSuperseded(id: ProducerId | undefined): boolean {
    this.#dropIfReusable()
    return !this.isAnonymous && id !== undefined && id !== this.#latest
  }

  /** A broker that does not know of its loss has fenced nothing, so it can issue this epoch again. */
  #dropIfReusable(): void {
    const { divergence } = this.#connection
    const event = divergence === this.#divergence ? undefined : divergence?.details['event']
    this.#divergence = divergence
    if (this.#latest && (event === 'unknown' || event === 'promotion'))
      this.#shared = this.#latest = undefined
  }

  async #request(): Promise<ProducerId> {
    const fields = withoutUndefined({ transactionalId: this.#transactionalId })
    const response = await this.#connection.call('initProducer', fields, { route: this.route })
    this.#divergence = this.#issuedAfter = this.#connection.divergence
    this.#latest = {
      producerId: uintOf(response, 'producerId'),
      producerEpoch: u32Of(response, 'producerEpoch'),
    }
    return this.#latest
  }
}
