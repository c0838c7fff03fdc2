// Loads that several scenarios share.

import { type LoadGenerator, produceOnce, startGenerator } from './generator.ts'
import type {
  Latency,
  Load,
  LoadResult,
  ProducerSettings,
  Records,
  Shape,
  Subscribers,
} from './load.ts'

/** Pre-encoded produce requests of one batch each. */
export interface Frames {
  readonly topic: string
  /** Partitions to write to round-robin; 1 by default. */
  readonly partitions?: number
  /** Bytes of one record's value. */
  readonly recordBytes: number
  /** Approximate batch size. */
  readonly batchBytes: number
}

export interface FramesRun extends Frames {
  readonly url: string
  readonly seconds: number
}

/** The latency is that of one request. */
export interface FramesResult extends Latency {
  readonly batches: number
  readonly records: number
  /** Total size of the record values. */
  readonly bytes: number
  readonly seconds: number
}

const batchHeaderBytes = 64
const recordHeaderBytes = 8

export const megabytesPerSecond = ({ bytes, seconds }: FramesResult): number =>
  bytes / 1e6 / seconds
export const recordsPerSecond = ({ records, seconds }: FramesResult): number => records / seconds

/** Sends frames at full speed from a new process. */
export async function runLoad(
  run: FramesRun & { readonly inFlight: number },
): Promise<FramesResult> {
  const { url, seconds, inFlight } = run
  const load = framesLoad(run, { kind: 'closed', callers: inFlight })
  return framesResult(run, await produceOnce({ driver: 'frames', url }, load, { seconds }))
}

/** Sends `rate` frames per second from a new process. */
export async function runPaced(run: FramesRun & { readonly rate: number }): Promise<FramesResult> {
  const { url, seconds, rate } = run
  const target = { driver: 'frames', url, isPremasked: true } as const
  const load = framesLoad(run, { kind: 'paced', perSecond: rate })
  return framesResult(run, await produceOnce(target, load, { seconds }))
}

export function framesLoad(frames: Frames, shape: Shape): Load {
  const { topic, partitions, recordBytes: bytes, batchBytes } = frames
  const fitting = Math.round((batchBytes - batchHeaderBytes) / (bytes + recordHeaderBytes))
  const batchRecords = Math.max(1, fitting)
  return { topic, partitions, records: { value: 'text', bytes }, batchRecords, shape }
}

export function framesResult({ recordBytes }: Frames, result: LoadResult): FramesResult {
  const { calls, records, seconds } = result
  return { batches: calls, records, bytes: records * recordBytes, seconds, ...latencyOf(result) }
}

/** NaN if nothing was timed. */
export function latencyOf({ latency }: LoadResult): Latency {
  return latency ?? { p50: Number.NaN, p99: Number.NaN, max: Number.NaN }
}

/** The SDK at full speed on one partition: it enqueues until `maxInflightBytes` are unacked. */
export function sdkBulkLoad(
  topic: string,
  records: Records,
  producer: ProducerSettings & { readonly maxInflightBytes: number },
): Load {
  const shape = { kind: 'full-buffer', method: 'enqueue', ready: 'when-full' } as const
  return { topic, records, shape, partitions: 1, producer: { lingerMs: 5, ...producer } }
}

/** Single records that the SDK sends without lingering, to observe latency during other work. */
export function probeLoad(topic: string, bytes: number, shape: Shape): Load {
  return { topic, records: { value: 'text', bytes }, shape, producer: { lingerMs: 0 } }
}

/** Runs `load` until `work` is done. @throws if a send fails */
export async function latencyDuring(
  generator: LoadGenerator,
  load: Load,
  work: () => Promise<void>,
): Promise<Latency> {
  await generator.call('start', load)
  await work()
  return latencyOf(await generator.call('finish'))
}

/** Starts a process whose subscribers tail a topic. Its command `receivedBytes` gives their progress. */
export async function startSubscribers(subscribers: Subscribers): Promise<LoadGenerator> {
  const generator = await startGenerator([])
  await generator.call('subscribe', subscribers)
  return generator
}

/** One subscriber for each partition. The partitions are divided among the brokers. */
export function tailPartitions(
  urls: readonly string[],
  topic: string,
  partitions: number,
): Promise<LoadGenerator> {
  return startSubscribers({ protocol: 'logloom', urls, topic, count: partitions, partitions })
}
