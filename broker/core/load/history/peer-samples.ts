// Fetches the samples of the other brokers. Each broker polls the others in its heartbeats, so a request for the
// history needs no fan-out, and a broker's share outlives it. A broker that was unreachable is asked for the seconds
// that were missed.

import { type Message, type Net, type NodeId, RemoteError } from '../../../../loglets/ports/net.ts'
import type { PeerPoller } from '../peer-poller.ts'
import type { Sample } from './sample.ts'

const samplesVerb = 'load.samples'
const timeoutMs = 2000
/** More samples, after an outage, use the data connection. */
const heartbeatSamplesMax = 10
/** The clock offset is rounded to seconds. It changes only beyond this error, so that it does not flap at 0.5. */
const offsetErrorSecondsMax = 0.75
/** A slower round trip says too little about the peer's clock. */
const roundTripMsMax = 400

/** A broker's latest samples. The last one is for the second before `end`. Times are on its own clock. */
export type SampleReport = {
  readonly nowMs: number
  readonly end: number
  readonly samples: readonly Sample[]
}

/** Serves this broker's last `count` samples. Returns a function that stops serving them. */
export function serveSamples(net: Net, report: (count: number) => SampleReport): () => void {
  return net.handle(samplesVerb, async (_, { count }) => report(Number(count)))
}

/** Why a node has not reported. */
export function describePollError(error: unknown): string {
  return error instanceof RemoteError && error.code === 'UNKNOWN_OP'
    ? 'it is starting'
    : (error as Error).message
}

/** One other broker. Seconds are on this broker's clock. */
export class PeerSamples {
  /** The first second that has not been fetched. */
  end: number
  /** Why the last request failed. */
  problem: string | undefined
  /** Whether any request has succeeded. */
  hasResponded = false
  /** Its newest sample, unless the last request failed. */
  latest: Sample | undefined
  private readonly polls: PeerPoller
  private readonly node: NodeId
  private readonly now: () => number
  private offsetSeconds: number | undefined
  private isFetching = false

  constructor(polls: PeerPoller, node: NodeId, now: () => number, from: number) {
    this.polls = polls
    this.node = node
    this.now = now
    this.end = from
  }

  /** Passes the new samples to `add`, and possibly some that it has seen. Never rejects. */
  async fetch(add: (second: number, sample: Sample) => void): Promise<void> {
    if (this.isFetching) return
    this.isFetching = true
    try {
      let sentMs = this.now()
      const count = (): number => Math.ceil(sentMs / 1000) - this.end + 1
      const request = (): Message => {
        sentMs = this.now()
        return { count: count() }
      }
      const isLarge = count() > heartbeatSamplesMax
      const options = { timeoutMs, ...(isLarge && { expedite: AbortSignal.abort() }) }
      const response = await this.polls.poll(this.node, samplesVerb, request, options)
      const { nowMs, end, samples } = response as SampleReport
      this.end = end + this.offsetOf(nowMs, sentMs)
      for (const [i, sample] of samples.entries()) add(this.end - samples.length + i, sample)
      this.latest = samples.at(-1)
      this.problem = undefined
      this.hasResponded = true
    } catch (error) {
      this.latest = undefined
      this.problem = describePollError(error)
    } finally {
      this.isFetching = false
    }
  }

  private offsetOf(peerMs: number, sentMs: number): number {
    const roundTripMs = this.now() - sentMs
    const offset = (sentMs + roundTripMs / 2 - peerMs) / 1000
    const known = this.offsetSeconds
    if (roundTripMs > roundTripMsMax)
      return known ?? (Math.abs(offset) * 1000 < roundTripMs ? 0 : Math.round(offset))
    if (known !== undefined && Math.abs(offset - known) <= offsetErrorSecondsMax) return known
    this.offsetSeconds = Math.round(offset)
    return this.offsetSeconds
  }
}
