// Tells a slow link from a dead one (protocol.md 1.6). Any input counts as progress, including a message's fragments
// and the heartbeats that the broker sends while it receives.
//
//   a ping is pending, and   the link is   so
//   input arrives            congested     the timeouts of requests pause, since they may be queued too
//   nothing arrives          dead          it is dropped after `brokerTimeoutMs`

import { wireLimits } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import type { Link } from './link.ts'

export interface KeepAliveOptions {
  /** Fail over if the broker sends nothing for this long while requests are pending. */
  readonly brokerTimeoutMs: number
  readonly keepAliveMs: number
  readonly clock: ClientClock
}

/** A larger request may take most of a check interval to arrive, before the broker can send a heartbeat. */
const smallRequestBytes = 8192
/** Each drop doubles the timeout for a broker without an alternative, until there has been none for this long. */
const dropMemoryMs = 120_000
const timeoutFactorMax = 16

export class KeepAlive {
  readonly #options: KeepAliveOptions
  #timeoutFactor = 1
  #droppedMs = 0

  constructor(options: KeepAliveOptions) {
    this.#options = options
  }

  /**
   * Sends pings and heartbeats on the link, and drops it if the broker does not respond in time.
   * @param isThrottled whether the broker has stopped reading to enforce a quota
   * @returns a function that stops it
   */
  watch(link: Link, isOnlyBroker: () => boolean, isThrottled: () => boolean): () => void {
    const { keepAliveMs, brokerTimeoutMs, clock } = this.#options
    const { channel } = link
    const checkMs = Math.min(keepAliveMs, brokerTimeoutMs / 2)
    let cancel: () => void
    let seen = -1
    let acknowledged = 0
    let quietMs = 0
    /** The requests below this id have waited since the previous check. */
    let firstNewId = 0
    let isPinging = false
    const onPong = (): void => {
      isPinging = false
      firstNewId = 0
    }
    const check = (): void => {
      const { received, inFlight, oldestId, nextId } = channel
      const hasInput = received !== seen
      const isOverdue = oldestId < firstNewId
      seen = received
      firstNewId = nextId
      quietMs = hasInput || isThrottled() ? 0 : quietMs + checkMs
      // The broker's own pings are queued behind its output, so it needs another sign of life.
      if (received - acknowledged >= wireLimits.heartbeatBytes) {
        acknowledged = received
        channel.send({ op: 'heartbeat' })
      }
      if (!isPinging) {
        const awaitsResponse =
          quietMs > 0 && inFlight > 0 && !channel.pendingBytes(smallRequestBytes)
        isPinging = (isOverdue && !isThrottled()) || awaitsResponse || quietMs >= keepAliveMs
        // An error response proves as much as a pong, and a closed link has its own handler.
        if (isPinging) channel.request('ping').then(onPong, onPong)
      } else if (hasInput) channel.extendTimeouts(checkMs)
      else {
        if (!isOnlyBroker() || clock.nowMs() - this.#droppedMs > dropMemoryMs)
          this.#timeoutFactor = 1
        // The broker may not read a request above `frameBytesMax` at once, so it gets `brokerTimeoutMs` per MiB.
        const uploadMs =
          (brokerTimeoutMs * channel.pendingBytes(wireLimits.frameBytesMax)) / 2 ** 20
        const timeoutMs = 2 * (inFlight > 1 ? checkMs * this.#timeoutFactor : keepAliveMs)
        if (quietMs >= Math.max(timeoutMs, uploadMs)) {
          this.#timeoutFactor = Math.min(2 * this.#timeoutFactor, timeoutFactorMax)
          this.#droppedMs = clock.nowMs()
          channel.abandon(`nothing received from the broker for ${Math.round(quietMs)} ms`)
          return
        }
      }
      arm()
    }
    const arm = (): void => {
      // If the event loop was blocked, the pong may be waiting in the socket. A second timer lets it be read first.
      const read = (): void => {
        cancel = clock.schedule(
          checkMs / 4 + (quietMs > 0 && isPinging ? link.roundTripMs : 0),
          check,
        )
      }
      cancel = isPinging ? clock.schedule(checkMs * 0.75, read) : clock.schedule(checkMs, check)
    }
    arm()
    return () => cancel()
  }
}
