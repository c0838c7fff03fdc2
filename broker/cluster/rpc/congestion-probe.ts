// Tells whether the path of a connection is congested, from the round trips of small echo requests (protocol.md 9.4).
//
// As in CoDel, the path is congested if no round trip in an interval has come close to the shortest one. That ignores a
// short pause of either process. Only one request is in flight, and TCP takes longer than the interval to retransmit
// it, so a lost packet counts too.

/** The queueing delay that a prompt response may have. */
const targetMs = 20
const intervalMs = 150
/** Occasional requests find the shortest round trip, even if the first one was delayed. */
const baselineIntervalMs = 30_000

export class CongestionProbe {
  private readonly sendRequest: () => void
  private shortestMs = Infinity
  private sentAt = -Infinity
  private isInFlight = false
  private promptAt: number | undefined

  constructor(sendRequest: () => void) {
    this.sendRequest = sendRequest
  }

  /** Sends a request if one is due, which is at each tick while `isMeasuring`. */
  tick(now: number, isMeasuring: boolean): void {
    if (this.isInFlight || (!isMeasuring && now - this.sentAt < baselineIntervalMs)) return
    this.isInFlight = true
    this.sentAt = now
    this.sendRequest()
  }

  onResponse(now: number): void {
    if (!this.isInFlight) return
    this.isInFlight = false
    const roundTripMs = now - this.sentAt
    this.shortestMs = Math.min(this.shortestMs, roundTripMs)
    if (roundTripMs <= this.shortestMs + targetMs) this.promptAt = now
  }

  /** Also true without a recent measurement. */
  mayBeCongested(now: number): boolean {
    return this.promptAt === undefined || now - this.promptAt > this.shortestMs + intervalMs
  }
}
