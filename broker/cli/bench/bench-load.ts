// Load generators for `logloom bench` and the repository's benchmarks.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, Producer } from '../../../client/index.ts'

export interface Sample {
  /** The record's scheduled send time, in ms since the load started. */
  readonly at: number
  /** Latency from the scheduled time to the ack. */
  readonly ms: number
}

export interface LoadOptions {
  readonly topic: string
  /** Value size. */
  readonly bytes: number
}

/** A running load. */
export interface Load {
  readonly samples: readonly Sample[]
  readonly recordsPerSample: number
  /** Counts of records. */
  readonly sent: number
  readonly acked: number
  readonly errors: number
  /** Seconds since the load started. */
  readonly second: number
  /** Stops sending, and waits for all acks. */
  stop(): Promise<void>
}

/** Number of distinct keys, so that every partition gets records. */
const keyCount = 97
/** In flight on each client of a {@link SaturatingLoad}. Four clients fill a broker's eight appends of 1 MiB. */
const saturatingBytes = 2 << 20
/** Smaller records count as this large, which bounds the number in flight. */
const recordBytesMin = 250
const errorPauseMs = 100

/**
 * Open-loop load: sends at a fixed rate regardless of how the broker responds. Latency is measured from each record's
 * scheduled send time to avoid coordinated omission.
 */
export class OpenLoad implements Load {
  readonly samples: Sample[] = []
  readonly recordsPerSample = 1
  sent = 0
  errors = 0
  private readonly startedMs = performance.now()
  private readonly stopping = new AbortController()
  private readonly done: Promise<void>

  /** `rate` is in records per second, across all clients. */
  constructor(clients: readonly Client[], { topic, bytes, rate }: LoadOptions & { rate: number }) {
    const producers = clients.map(client => client.producer({ lingerMs: 0 }))
    this.done = this.run(producers, topic, 'x'.repeat(bytes), rate)
  }

  get acked(): number {
    return this.samples.length
  }

  get second(): number {
    return (performance.now() - this.startedMs) / 1000
  }

  async stop(): Promise<void> {
    this.stopping.abort()
    await this.done
  }

  private async run(
    producers: readonly Producer[],
    topic: string,
    value: string,
    rate: number,
  ): Promise<void> {
    const pending = new Set<Promise<void>>()
    while (!this.stopping.signal.aborted) {
      const due = Math.floor((performance.now() - this.startedMs) * (rate / 1000))
      for (; this.sent < due; this.sent++) {
        const at = (this.sent / rate) * 1000
        const producer = producers[this.sent % producers.length] as Producer
        const key = String(this.sent % keyCount)
        const acked = producer.send(topic, { key, value }).then(
          () => {
            this.samples.push({ at, ms: performance.now() - this.startedMs - at })
          },
          () => {
            this.errors++
          },
        )
        pending.add(acked)
        void acked.then(() => pending.delete(acked))
      }
      await sleep(1)
    }
    await Promise.all(pending)
    await Promise.all(producers.map(producer => producer.close()))
  }
}

/**
 * Closed-loop load with enough in flight to saturate a log: about 2 MiB per client. A sample is a group of records that
 * were sent together, so its latency is mostly queueing. Failed records are counted, and the load continues.
 */
export class SaturatingLoad implements Load {
  readonly samples: Sample[] = []
  readonly recordsPerSample: number
  sent = 0
  acked = 0
  errors = 0
  private readonly startedMs = performance.now()
  private readonly stopping = new AbortController()
  private readonly done: Promise<void>

  constructor(clients: readonly Client[], options: LoadOptions) {
    this.recordsPerSample = groupSize(options)
    const groups = Math.ceil(
      saturatingBytes / (this.recordsPerSample * Math.max(options.bytes, recordBytesMin)),
    )
    this.done = sendGroups(clients, options, groups, this.stopping.signal, sends =>
      this.settle(sends),
    )
  }

  get second(): number {
    return (performance.now() - this.startedMs) / 1000
  }

  async stop(): Promise<void> {
    this.stopping.abort()
    await this.done
  }

  private async settle(sends: readonly Promise<unknown>[]): Promise<void> {
    const at = this.second * 1000
    this.sent += sends.length
    try {
      await Promise.all(sends)
      this.acked += sends.length
      this.samples.push({ at, ms: this.second * 1000 - at })
    } catch {
      const failed = (await Promise.allSettled(sends)).filter(({ status }) => status === 'rejected')
      this.acked += sends.length - failed.length
      this.errors += failed.length
      await sleep(errorPauseMs)
    }
  }
}

/** Closed-loop load: sends as fast as acks arrive, until `signal` aborts. @returns the number of acked records */
export async function closedLoad(
  clients: readonly Client[],
  options: LoadOptions,
  signal: AbortSignal,
  onAcked: (records: number) => void,
): Promise<number> {
  let total = 0
  await sendGroups(clients, options, 3, signal, async sends => {
    await Promise.all(sends)
    total += sends.length
    onAcked(sends.length)
  })
  return total
}

/** Keeps `groups` groups of records in flight on each client. The next group is sent when `settle` resolves. */
async function sendGroups(
  clients: readonly Client[],
  options: LoadOptions,
  groups: number,
  signal: AbortSignal,
  settle: (sends: readonly Promise<unknown>[]) => Promise<void>,
): Promise<void> {
  const { topic, bytes } = options
  const value = 'x'.repeat(bytes)
  const length = groupSize(options)
  const run = async (client: Client): Promise<void> => {
    const producer = client.producer()
    let n = 0
    const send = (): Promise<unknown> =>
      producer.send(topic, { key: String(n++ % keyCount), value })
    const worker = async (): Promise<void> => {
      while (!signal.aborted) await settle(Array.from({ length }, send))
    }
    await Promise.all(Array.from({ length: groups }, worker))
    await producer.close()
  }
  await Promise.all(clients.map(run))
}

function groupSize({ bytes }: LoadOptions): number {
  return Math.max(1, Math.min(500, Math.floor((256 << 10) / Math.max(1, bytes))))
}

/** The `q` quantile, rounded to hundredths; 0 if there are no values. */
export function quantile(values: readonly number[], q: number): number {
  const sorted = [...values].sort((a, b) => a - b)
  const value = sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * q))] ?? 0
  return Math.round(value * 100) / 100
}
