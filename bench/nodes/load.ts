// The loads of `scale-node-costs` and `storage`: an SDK producer on each broker, and optionally consumers that tail
// their topic.

import { setTimeout as sleep } from 'node:timers/promises'
import { latencyOf, tailPartitions } from '../load/common-loads.ts'
import { type LoadGenerator, withGenerator } from '../load/generator.ts'
import type { Latency, Load as LoadDescription, LoadResult } from '../load/load.ts'

/** What one call of `sendBatch` sends. */
export interface Shape {
  readonly records: number
  readonly recordBytes: number
  /** Keys choose the partitions. Otherwise all records of a call go to the same one. */
  readonly isKeyed: boolean
  readonly lingerMs: number
}

export const shapes = {
  /** One full batch of 64 KiB. */
  large: { records: 63, recordBytes: 1024, isKeyed: false, lingerMs: 5 },
  keyed: { records: 20, recordBytes: 200, isKeyed: true, lingerMs: 5 },
  single: { records: 1, recordBytes: 200, isKeyed: false, lingerMs: 0 },
} as const satisfies Record<string, Shape>

export interface Producers {
  readonly urls: readonly string[]
  readonly topic: string
  readonly partitions: number
  readonly shape: Shape
  /** Calls in flight on each broker, or calls per second in total, with Poisson arrivals. */
  readonly pace: { readonly inFlight: number } | { readonly perSecond: number }
}

/** The latency is that of one call. */
export interface LoadStats extends LoadResult, Latency {
  /** Record values, MB. */
  readonly produced: number
  /** Batches, MB. */
  readonly consumed: number
}

export class Load {
  /** Failed calls since the start. */
  errors = 0
  private readonly options: Producers
  private readonly producers: LoadGenerator
  private consumers: LoadGenerator | undefined
  private consumedBytes = 0

  private constructor(options: Producers, producers: LoadGenerator) {
    this.options = options
    this.producers = producers
  }

  get producersPid(): number {
    return this.producers.pid
  }

  /** Runs `work` while the load is running. */
  static during<T>(options: Producers, work: (load: Load) => Promise<T>): Promise<T> {
    const targets = options.urls.map(url => ({ driver: 'sdk', url }) as const)
    return withGenerator(targets, async producers => {
      const load = new Load(options, producers)
      try {
        await load.resume()
        return await work(load)
      } finally {
        await load.consumers?.stop()
      }
    })
  }

  /** From now on, each record is also read once, by consumers that divide the partitions among these brokers. */
  async consumeFrom(urls: readonly string[]): Promise<void> {
    await this.consumers?.stop()
    this.consumers = await tailPartitions(urls, this.options.topic, this.options.partitions)
    this.consumedBytes = 0
  }

  /** Stops sending, and waits for the acks. The client stays connected and warm. */
  async pause(): Promise<void> {
    this.errors += (await this.producers.call('finish')).errors
  }

  resume(): Promise<void> {
    return this.producers.call('start', describeLoad(this.options))
  }

  /** Lets the load run, and returns its figures since the previous call. */
  async run(seconds: number): Promise<LoadStats> {
    await sleep(seconds * 1000)
    const [stats, bytes = 0] = await Promise.all([
      this.producers.call('sample'),
      this.consumers?.call('receivedBytes'),
    ])
    const consumed = (bytes - this.consumedBytes) / 1e6
    this.consumedBytes = bytes
    this.errors += stats.errors
    const produced = (stats.records * this.options.shape.recordBytes) / 1e6
    return { ...stats, ...latencyOf(stats), produced, consumed }
  }
}

function describeLoad({ topic, partitions, shape, pace }: Producers): LoadDescription {
  const { records, recordBytes, isKeyed, lingerMs } = shape
  return {
    topic,
    records: { value: 'bytes', bytes: recordBytes, keys: isKeyed ? 'sequential' : undefined },
    batchRecords: records,
    partitions: isKeyed ? undefined : partitions,
    producer: { lingerMs },
    countsErrors: true,
    shape:
      'inFlight' in pace
        ? { kind: 'closed', callers: pace.inFlight }
        : { kind: 'paced', perSecond: pace.perSecond, isRandom: true },
  }
}
