// The response timeout of requests that may wait for a large upload. Socket buffers and proxies hide an upload's
// progress, so a fixed timeout would fail every attempt on a slow link. Like TCP's retransmission timeout, this one
// follows the measured durations, and doubles when it expires.

/** Less than this keeps the minimum, so that a server that is down is detected as quickly on any link. */
const uploadBytesMin = 32 << 10
const timeoutMsMax = 600_000
const decay = 7 / 8

export class UploadTimeout {
  private readonly timeoutMsMin: number
  private timeoutMs: number

  constructor(timeoutMsMin: number) {
    this.timeoutMsMin = timeoutMsMin
    this.timeoutMs = timeoutMsMin
  }

  /** `bytes` is the size of the request, and of those that it may have to wait for. */
  msFor(bytes: number): number {
    return bytes < uploadBytesMin ? this.timeoutMsMin : this.timeoutMs
  }

  /** Call it when a request has got its response, or has timed out. */
  observe(bytes: number, elapsedMs: number): void {
    if (bytes < uploadBytesMin) return
    const ms = Math.max(this.timeoutMsMin, 2 * elapsedMs, decay * this.timeoutMs)
    this.timeoutMs = Math.floor(Math.min(timeoutMsMax, ms))
  }
}
