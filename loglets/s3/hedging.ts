// Hedged requests (Dean and Barroso, "The Tail at Scale"): a request that makes no progress for several times the
// usual latency is sent again, and the first usable response wins.
//
// The delay follows the store's latency and the size of the upload. A token bucket limits the hedges to a tenth of the
// requests, so they cannot overload a store that has become slow.

import { sleepUnless } from '../../wire/async/abortable.ts'
import type { Clock } from '../ports/ports.ts'

export interface AttemptContext {
  /** Aborted once another attempt has won. */
  readonly signal: AbortSignal
  readonly isHedge: boolean
  /** Call it when part of the response arrives. */
  readonly onProgress: () => void
}

export interface HedgedRequest<T> {
  readonly uploadBytes: number
  readonly signal: AbortSignal
  readonly attempt: (context: AttemptContext) => Promise<T>
  /** Whether the result makes the other attempts needless. */
  readonly isFinal: (result: T) => boolean
}

const delayMsMin = 300
const latencyFactor = 3
const latencyWeight = 0.2
/** An upload is expected to reach 4 MB/s. */
const uploadBytesPerMs = 4000
/** After a stall of the event loop, timers fire before the responses that are waiting are read. */
const pollMs = 10
const hedgesPerRequestMax = 2
const tokensMax = 10
const tokensPerRequest = 0.1

export class Hedger {
  private readonly clock: Clock
  /** A moving average of the time to the first byte, beyond the expected time of the upload. */
  private latencyMs = 0
  private tokens = tokensMax

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** Resolves with the first final result, or else with the last one. */
  async run<T>({ uploadBytes, signal, attempt, isFinal }: HedgedRequest<T>): Promise<T> {
    const { clock } = this
    signal.throwIfAborted()
    this.tokens = Math.min(tokensMax, this.tokens + tokensPerRequest)
    const uploadMs = uploadBytes / uploadBytesPerMs
    const done = new AbortController()
    const abort = (): void => done.abort(signal.reason)
    signal.addEventListener('abort', abort)
    let progressAt = clock.now()
    let inFlight = 0
    try {
      return await new Promise<T>((resolve, reject) => {
        const start = async (isHedge: boolean): Promise<void> => {
          const sentAt = clock.now()
          let firstByteAt: number | undefined
          const onProgress = (): void => {
            progressAt = clock.now()
            firstByteAt ??= progressAt
          }
          inFlight++
          const result = await attempt({ signal: done.signal, isHedge, onProgress })
          if (isFinal(result)) this.observe((firstByteAt ?? clock.now()) - sentAt - uploadMs)
          if (--inFlight === 0 || isFinal(result)) resolve(result)
        }
        start(false).catch(reject)
        this.hedge(
          uploadMs,
          () => progressAt,
          () => void start(true).catch(reject),
          done.signal,
        ).catch(reject)
      })
    } finally {
      signal.removeEventListener('abort', abort)
      done.abort(superseded)
    }
  }

  private async hedge(
    uploadMs: number,
    progressAt: () => number,
    send: () => void,
    done: AbortSignal,
  ): Promise<void> {
    const { clock } = this
    for (let hedges = 0; hedges < hedgesPerRequestMax; ) {
      const delayMs = Math.max(delayMsMin, latencyFactor * this.latencyMs) + uploadMs
      await sleepUnless(clock, delayMs * 2 ** hedges, done)
      await sleepUnless(clock, pollMs, done)
      if (done.aborted) return
      if (clock.now() - progressAt() < delayMs || this.tokens < 1) continue
      this.tokens--
      hedges++
      send()
    }
  }

  private observe(ms: number): void {
    // One outlier must not delay the next hedges much.
    const sample = Math.min(Math.max(0, ms), delayMsMin + latencyFactor * this.latencyMs)
    this.latencyMs += latencyWeight * (sample - this.latencyMs)
  }
}

/** Shared, because each request ends with it. */
const superseded = new Error('another attempt was faster')
