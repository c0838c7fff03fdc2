// The loads of `scale-nodes`: SDK producers spread over the brokers, and optionally consumers that tail their topic.

import { setTimeout as sleep } from 'node:timers/promises'
import type { ProducerOptions } from '../../client/index.ts'
import { type BenchProcess, scriptOf, startProcess } from '../processes.ts'

/** What one call of `sendBatch` sends. */
export interface Shape {
  readonly records: number
  readonly recordBytes: number
  /** Keys choose the partitions. Otherwise all records of a call go to the same one. */
  readonly isKeyed: boolean
  readonly producer: Pick<ProducerOptions, 'lingerMs'>
}

export const shapes = {
  /** One full batch of 64 KiB. */
  large: { records: 63, recordBytes: 1024, isKeyed: false, producer: {} },
  keyed: { records: 20, recordBytes: 200, isKeyed: true, producer: {} },
  single: { records: 1, recordBytes: 200, isKeyed: false, producer: { lingerMs: 0 } },
} as const satisfies Record<string, Shape>

export interface Producers {
  readonly urls: readonly string[]
  readonly topic: string
  readonly partitions: number
  readonly shape: Shape
  /** Calls in flight on each broker, or calls per second in total. */
  readonly pace: { readonly inFlight: number } | { readonly perSecond: number }
}

export interface ProducerStats {
  readonly seconds: number
  readonly records: number
  /** Latency of one call, ms. */
  readonly p50: number
  readonly p99: number
  /** Calls that failed. */
  readonly errors: number
  readonly firstError?: string | undefined
}

export interface LoadStats extends ProducerStats {
  /** Record values, MB. */
  readonly produced: number
  /** Batches, MB. */
  readonly consumed: number
}

export class Load {
  /** Failed calls since the start. */
  errors = 0
  private readonly options: Producers
  private readonly producers: BenchProcess
  private consumers: BenchProcess | undefined
  private consumedBytes = 0

  private constructor(options: Producers) {
    this.options = options
    this.producers = startProcess(scriptOf('nodes/producers-client.js'), [JSON.stringify(options)])
  }

  get producersPid(): number {
    return this.producers.pid
  }

  /** Runs `work` while the load is running. */
  static async during<T>(options: Producers, work: (load: Load) => Promise<T>): Promise<T> {
    const load = new Load(options)
    try {
      await load.producers.line()
      return await work(load)
    } finally {
      await Promise.all([load.producers.stop(), load.consumers?.stop()])
    }
  }

  /** From now on, each record is also read once, by consumers that divide the partitions among these brokers. */
  async consumeFrom(urls: readonly string[]): Promise<void> {
    await this.consumers?.stop()
    const { topic, partitions } = this.options
    const args = [urls.join(','), topic, String(partitions), String(partitions)]
    this.consumers = startProcess(scriptOf('speed/follow-client.js'), args)
    this.consumedBytes = 0
    await this.consumers.line()
  }

  /** Stops a closed-loop load once its sends are acked, or restarts it. The client stays connected and warm. */
  async control(command: 'pause' | 'resume'): Promise<void> {
    this.errors += (await query<ProducerStats>(this.producers, command)).errors
  }

  /** Lets the load run, and returns its figures since the previous call. */
  async run(seconds: number): Promise<LoadStats> {
    await sleep(seconds * 1000)
    const [stats, { bytes }] = await Promise.all([
      query<ProducerStats>(this.producers),
      this.consumers === undefined ? { bytes: 0 } : query<{ bytes: number }>(this.consumers),
    ])
    const consumed = (bytes - this.consumedBytes) / 1e6
    this.consumedBytes = bytes
    this.errors += stats.errors
    return { ...stats, produced: (stats.records * this.options.shape.recordBytes) / 1e6, consumed }
  }
}

async function query<T>(client: BenchProcess, command = 'stats'): Promise<T> {
  client.writeLine(command)
  return JSON.parse(await client.line()) as T
}
