// One producer with default settings, whose buffer is kept full, so that only the broker limits its throughput.

import type { Client } from '../../client/index.ts'

export interface LoadOptions {
  readonly topic: string
  readonly recordBytes: number
  readonly isKeyed: boolean
}

const keyCount = 10_007

export class FullBufferLoad {
  sent = 0
  errors = 0
  lastAckMs = 0
  /** Bytes acked in each millisecond. */
  private readonly acked = new Map<number, number>()
  private readonly startedMs = performance.now()
  private isStopping = false
  private readonly done: Promise<void>

  constructor(client: Client, options: LoadOptions) {
    this.done = this.run(client, options)
  }

  get elapsedMs(): number {
    return performance.now() - this.startedMs
  }

  /** Over the acks in `(fromMs, toMs]`. */
  megabytesPerSecond(fromMs: number, toMs: number): number {
    let total = 0
    for (const [ms, bytes] of this.acked) if (ms > fromMs && ms <= toMs) total += bytes
    return total / 1000 / Math.max(1, toMs - fromMs)
  }

  /** Waits for the outcome of all records. */
  stop(): Promise<void> {
    this.isStopping = true
    return this.done
  }

  private async run(client: Client, { topic, recordBytes, isKeyed }: LoadOptions): Promise<void> {
    const producer = client.producer()
    const value = new Uint8Array(recordBytes).fill(120)
    const onAck = (): void => {
      const ms = Math.ceil(this.elapsedMs)
      this.acked.set(ms, (this.acked.get(ms) ?? 0) + recordBytes)
      this.lastAckMs = ms
    }
    const onError = (): void => void this.errors++
    for (; !this.isStopping; this.sent++) {
      await producer.ready()
      const record = isKeyed ? { key: String(this.sent % keyCount), value } : { value }
      producer.send(topic, record).then(onAck, onError)
    }
    await producer.close()
  }
}
