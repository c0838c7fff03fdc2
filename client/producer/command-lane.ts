// A lane for idempotent commands: atomic publishes and topic changes (protocol.md 5, "command lane").
//
// Commands take effect in order and at most once, however often they are resent. Each producer and admin client has its
// own lane.

import { type Frame, type LogloomError, onAbort } from '../../wire/index.ts'
import type { Connection } from '../connection/connection.ts'
import { findOutdatedError } from '../connection/divergence.ts'
import type { Route } from '../connection/link.ts'
import type { MetadataCache } from '../connection/metadata-cache.ts'
import { Lane, type LaneItem, type Stamp } from './lane.ts'
import type { ProducerIdSource } from './producer-id.ts'

export interface CommandOptions {
  readonly signal?: AbortSignal | undefined
  /** Timeout in ms, including retries. */
  readonly timeoutMs: number
  /** The connection's divergence when the request was made, if it has waited since. */
  readonly since?: Pick<Connection, 'divergence'> | undefined
  /** Rebuilds the request after STALE_PARTITIONS. @throws if it cannot be rebuilt */
  readonly renew?: (error: LogloomError) => Frame
}

export class CommandLane {
  readonly #connection: Connection
  readonly #lane: Lane
  readonly #route: Route | undefined
  #stopListening: (() => void) | undefined
  #isClosed = false

  /** Without `ids`, commands carry no producer ID and are retried safely only if each `isIdempotent` itself. */
  constructor(
    connection: Connection,
    ids: ProducerIdSource | undefined,
    name: string,
    metadata?: MetadataCache,
    isIdempotent = false,
  ) {
    this.#connection = connection
    this.#route = ids?.route
    this.#lane = new Lane(connection, ids, name, metadata, isIdempotent)
  }

  get isIdle(): boolean {
    return this.#lane.idle
  }

  /** Runs one command. Aborting cancels it only if it has not been sent; otherwise it may still take effect. */
  run(op: string, fields: Frame, o: CommandOptions): Promise<Frame> {
    const { clock, requestTimeoutMs } = this.#connection
    const { renew, since = { divergence: this.#connection.divergence } } = o
    let current = fields
    if (o.signal?.aborted) return Promise.reject(o.signal.reason as Error)
    this.#listen()
    return new Promise((resolve, reject) => {
      const done = (): void => {
        cancelTimer()
        o.signal?.removeEventListener('abort', abort)
      }
      const abort = (): void => {
        // A command that was sent stays in the lane, because later commands depend on its outcome.
        if (this.#lane.recall(other => other === item).length > 0) done()
        reject(o.signal?.reason as Error)
      }
      onAbort(o.signal, abort)
      const deadlineMs = clock.nowMs() + o.timeoutMs
      // Add a millisecond, because timers may round down.
      const cancelTimer = clock.schedule(o.timeoutMs + 1, () => this.#lane.expire(clock.nowMs()))
      const item: LaneItem = {
        count: 1,
        deadlineMs,
        ready: true,
        transmit: (link, stamp) => {
          const { divergence } = this.#connection
          const outdated =
            divergence && divergence !== since.divergence && findOutdatedError(current, divergence)
          return outdated
            ? Promise.reject(outdated)
            : send(this.#route?.(link) ?? link.channel, op, current, stamp, requestTimeoutMs)
        },
        ...(renew && {
          renew: error => {
            current = renew(error)
          },
        }),
        succeed: response => (done(), resolve(response)),
        fail: error => (done(), reject(error)),
      }
      this.#lane.push(item)
    })
  }

  /** Until the next command, the connection does not refer to this lane. It must be idle. */
  suspend(): void {
    this.#stopListening?.()
    this.#stopListening = undefined
  }

  close(error: LogloomError): void {
    this.#isClosed = true
    this.suspend()
    this.#lane.close(error)
  }

  #listen(): void {
    const connection = this.#connection
    if (connection.closedBy) this.close(connection.closedBy)
    if (this.#isClosed) return
    this.#stopListening ??= connection.onLink(link => {
      if (link) this.#lane.pump()
      else this.close(connection.closedBy as LogloomError)
    })
  }
}

function send(
  channel: ReturnType<Route>,
  op: string,
  fields: Frame,
  stamp: Stamp | undefined,
  timeoutMs: number,
): Promise<Frame> {
  if (!stamp) return channel.request(op, fields, { timeoutMs })
  const producer = { id: stamp.producerId, epoch: stamp.producerEpoch, sequence: stamp.sequence }
  return channel.request(op, { producer, ...fields }, { timeoutMs })
}
