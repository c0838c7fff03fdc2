// Hedged requests (Dean and Barroso, "The Tail at Scale"): a request that makes no progress for several times the
// usual latency is sent again, and the first usable response wins.
//
// The delay follows the store's latency and the measured duration of uploads. A token bucket limits the hedges to a
// tenth of the requests, so they cannot overload a store that has become slow. If the link has become slow instead,
// hedges would slow it further: large uploads are hedged one at a time, and a download that resumes cancels its hedges.

import { sleepUnless } from '../../wire/async/abortable.ts'
import type { Clock } from '../ports/ports.ts'
import { smallUploadBytes, type Upload, UploadTimes } from './upload-times.ts'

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
const uploadFactor = 2
/** The limit on the uploads of all hedges in flight, unless there is only one. */
const hedgedBytesMax = 256 << 10
/** After a stall of the event loop, timers fire before the responses that are waiting are read. */
const pollMs = 10
const recheckMs = 50
const hedgesPerRequestMax = 2
const tokensMax = 10
const tokensPerRequest = 0.1

export class Hedger {
  private readonly clock: Clock
  /** A moving average of a request's longest wait for response bytes, without large uploads. */
  private latencyMs = 0
  private tokens = tokensMax
  private hedgedBytes = 0
  private readonly uploads = new UploadTimes()

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** Resolves with the first final result, or else with the last one. */
  async run<T>({ uploadBytes, signal, attempt, isFinal }: HedgedRequest<T>): Promise<T> {
    const { clock } = this
    signal.throwIfAborted()
    this.tokens = Math.min(tokensMax, this.tokens + tokensPerRequest)
    const upload = this.uploads.begin(uploadBytes)
    const done = new AbortController()
    /** One for each hedge that was sent. */
    const hedges: AbortController[] = []
    const cancelHedges = (reason: unknown): void => {
      for (const hedge of hedges) hedge.abort(reason)
    }
    const abort = (): void => {
      done.abort(signal.reason)
      cancelHedges(signal.reason)
    }
    signal.addEventListener('abort', abort)
    let progressAt = clock.now()
    const inFlight = new Set<AbortSignal>()
    try {
      return await new Promise<T>((resolve, reject) => {
        const start = async (own: AbortSignal, isHedge: boolean): Promise<void> => {
          let heardAt = clock.now()
          let waitMs = 0
          const onProgress = (): void => {
            progressAt = clock.now()
            waitMs = Math.max(waitMs, progressAt - heardAt)
            heardAt = progressAt
            if (!isHedge && uploadBytes === 0) cancelHedges(superseded)
          }
          inFlight.add(own)
          const result = await attempt({ signal: own, isHedge, onProgress })
          inFlight.delete(own)
          if (isFinal(result)) this.observe(upload, Math.max(waitMs, clock.now() - heardAt))
          if (isFinal(result) || [...inFlight].every(({ aborted }) => aborted)) resolve(result)
        }
        const sendHedge = (): void => {
          const hedge = new AbortController()
          hedges.push(hedge)
          progressAt = clock.now()
          this.hedgedBytes += uploadBytes
          start(hedge.signal, true)
            .finally(() => {
              this.hedgedBytes -= uploadBytes
            })
            .catch(error => {
              if (hedge.signal.reason !== superseded) reject(error)
            })
        }
        start(done.signal, false).catch(reject)
        this.hedge(upload, () => progressAt, sendHedge, done.signal).catch(reject)
      })
    } finally {
      this.uploads.end(upload)
      signal.removeEventListener('abort', abort)
      done.abort(superseded)
      cancelHedges(superseded)
    }
  }

  private async hedge(
    upload: Upload,
    progressAt: () => number,
    send: () => void,
    done: AbortSignal,
  ): Promise<void> {
    const { clock } = this
    for (let hedges = 0; hedges < hedgesPerRequestMax; ) {
      // Other requests change the delay meanwhile.
      const remainingMs = (): number =>
        progressAt() + this.delayMs(upload) * 2 ** hedges - clock.now()
      await sleepUnless(clock, Math.min(delayMsMin, Math.max(recheckMs, remainingMs())), done)
      await sleepUnless(clock, pollMs, done)
      if (done.aborted) return
      if (remainingMs() > 0 || !this.mayHedge(upload)) continue
      this.tokens--
      hedges++
      send()
    }
  }

  private delayMs(upload: Upload): number {
    const uploadMs = uploadFactor * this.uploads.expectedMs(upload)
    return Math.max(delayMsMin, latencyFactor * this.latencyMs, this.latencyMs + uploadMs)
  }

  private mayHedge({ bytes }: Upload): boolean {
    const { hedgedBytes, tokens } = this
    const fits =
      bytes <= smallUploadBytes || hedgedBytes === 0 || hedgedBytes + bytes <= hedgedBytesMax
    return fits && tokens >= 1
  }

  private observe(upload: Upload, ms: number): void {
    this.uploads.observe(upload, ms)
    if (upload.bytes > smallUploadBytes) return
    // One outlier must not delay the next hedges much.
    const sample = Math.min(ms, delayMsMin + latencyFactor * this.latencyMs)
    this.latencyMs += latencyWeight * (sample - this.latencyMs)
  }
}

/** Shared, because each request ends with it. */
const superseded = new Error('another attempt was faster')
