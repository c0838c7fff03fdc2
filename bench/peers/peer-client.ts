// The commands that the comparisons on one partition send to a client, and their loads for each Node client. Kafka's
// Java client implements the same commands in ../kafka/JavaClient.java.

import type { BenchContext } from '../context.ts'
import { latencyOf, sdkBulkLoad } from '../load/common-loads.ts'
import { startGenerator } from '../load/generator.ts'
import type { Load } from '../load/load.ts'

export type PeerKind = 'logloom' | 'redis' | 'nats' | 'kafka'

export type Command = { readonly stream: string } & (
  | { readonly do: 'create' | 'drop' }
  | { readonly do: 'consume'; readonly records: number }
  /** Uses the client's recommended bulk method, with at most `inFlightBytes` unacked. */
  | (Timed & { readonly do: 'produce'; readonly inFlightBytes: number })
  /** Sends `rate` single records per second. */
  | (Timed & { readonly do: 'latency'; readonly rate: number })
)

interface Timed {
  /** The size of each record. */
  readonly bytes: number
  readonly seconds: number
}

export interface PeerResponse {
  readonly records?: number
  readonly seconds?: number
  readonly p50?: number
  readonly p99?: number
}

export type PeerClient = (command: Command) => Promise<PeerResponse>

const batchBytes = 65_536

/** Starts a load generator that runs until `context` ends. */
export async function startPeerClient(
  context: BenchContext,
  kind: PeerKind,
  url: string,
): Promise<PeerClient> {
  const generator = await startGenerator([{ driver: kind === 'logloom' ? 'sdk' : kind, url }])
  context.defer(() => generator.stop())
  return async command => {
    const { stream } = command
    if (command.do === 'consume') return generator.call('read', stream, command.records, 'bytes')
    if (command.do === 'produce' || command.do === 'latency') {
      const result = await generator.call('produce', loadFor(kind, command), {
        seconds: command.seconds,
      })
      return { records: result.records, seconds: result.seconds, ...latencyOf(result) }
    }
    await (command.do === 'create'
      ? generator.call('create', stream, 1)
      : generator.call('drop', stream))
    return {}
  }
}

function loadFor(kind: PeerKind, command: Command & Timed & { do: 'produce' | 'latency' }): Load {
  const { stream: topic, bytes } = command
  const records = { value: 'bytes', bytes } as const
  const producer = { acks: 'all', lingerMs: 0 } as const
  const common = { topic, records, partitions: 1, producer }
  if (command.do === 'latency')
    return { ...common, shape: { kind: 'paced', perSecond: command.rate } }
  const { inFlightBytes } = command
  if (kind === 'logloom')
    return sdkBulkLoad(topic, records, { maxInflightBytes: inFlightBytes, batchSize: batchBytes })
  // The Kafka client sends one batch per call. The others pipeline single records.
  const batchRecords = kind === 'kafka' ? Math.max(1, Math.floor(batchBytes / bytes)) : 1
  const inFlight = Math.max(1, Math.floor(inFlightBytes / (batchRecords * bytes)))
  return { ...common, batchRecords, shape: { kind: 'pipelined', inFlight } }
}
