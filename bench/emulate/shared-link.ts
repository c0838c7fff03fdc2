// One direction of a network link: transfers that run at the same time get equal shares of its bandwidth.

interface Transfer {
  bytesLeft: number
  readonly done: () => void
}

/** An idle link saves this much time, as socket buffers keep a real one busy while the process is not running. */
const burstMs = 25
/** Shorter timers would cost more CPU time than the server's own work. */
const timerMsMin = 5

export class SharedLink {
  /** Bytes transferred so far. */
  bytes = 0
  private readonly bytesPerMs: number
  /** Sorted by `bytesLeft`. */
  private readonly transfers: Transfer[] = []
  /** Bytes that the elapsed time has paid for, and that no transfer has used yet. */
  private credit = 0
  private servedAt = performance.now()
  private timer: NodeJS.Timeout | undefined

  /** `mbPerSecond` may be Infinity, which only counts. */
  constructor(mbPerSecond: number) {
    this.bytesPerMs = mbPerSecond * 1000
  }

  /** Calls `done` when the bytes have passed; immediately if the link has capacity to spare. */
  transfer(bytes: number, done: () => void): void {
    const counted = (): void => {
      this.bytes += bytes
      done()
    }
    if (this.bytesPerMs === Number.POSITIVE_INFINITY) counted()
    else this.serve({ bytesLeft: bytes, done: counted })
  }

  private serve(added?: Transfer): void {
    const { transfers, bytesPerMs } = this
    const now = performance.now()
    this.credit += (now - this.servedAt) * bytesPerMs
    this.servedAt = now
    const finished = this.spendCredit()
    this.credit = Math.min(this.credit, burstMs * bytesPerMs)
    if (added !== undefined) {
      transfers.push(added)
      transfers.sort((a, b) => a.bytesLeft - b.bytesLeft)
      finished.push(...this.spendCredit())
    }
    clearTimeout(this.timer)
    const [first] = transfers
    if (first !== undefined) {
      const waitMs = (first.bytesLeft * transfers.length) / bytesPerMs
      this.timer = setTimeout(() => this.serve(), Math.max(timerMsMin, waitMs))
    }
    for (const { done } of finished) done()
  }

  /** Divides the credit evenly, and returns the transfers that it completes. */
  private spendCredit(): Transfer[] {
    const { transfers } = this
    const finished: Transfer[] = []
    for (let first = transfers[0]; first !== undefined; first = transfers[0]) {
      const share = Math.min(first.bytesLeft, this.credit / transfers.length)
      this.credit -= share * transfers.length
      for (const transfer of transfers) transfer.bytesLeft -= share
      if (first.bytesLeft > 0) break
      finished.push(first)
      transfers.shift()
    }
    return finished
  }
}
