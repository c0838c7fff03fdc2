// Starts WorkloadClient.java and sends it commands.

import { fileURLToPath } from 'node:url'
import { javaOptions } from '../../test/harness/kafka.ts'
import { startProgram } from '../../test/harness/processes.ts'
import type { BenchContext } from '../context.ts'
import type { Totals } from '../load/tally.ts'

const source = fileURLToPath(
  new URL('../../../bench/workloads/WorkloadClient.java', import.meta.url),
)

interface Records {
  readonly topic: string
  readonly records: number
  /** Size of each value. */
  readonly bytes: number
}

/** Producers and consumers stay open until `close`. */
export interface JavaCommands {
  /** `flush` sets `flush.messages=1`. */
  readonly create: { readonly topic: string; readonly partitions: number; readonly flush: boolean }
  /** New consumers will start at the topic's current end. */
  readonly mark: { readonly topic: string }
  /** Waits for the acks after each `step` records, and starts a step at most once per `intervalMs`. */
  readonly write: Records & {
    readonly keyed?: boolean
    readonly step?: number
    readonly intervalMs?: number
    readonly codec?: string
  }
  readonly writeEach: Records & { readonly producers: number }
  readonly interleave: Records & { readonly otherTopic: string; readonly otherBytes: number }
  readonly roundTrips: Records & { readonly skipLinger: boolean }
  /** Each pass uses a new consumer. */
  readonly read: { readonly topic: string; readonly records: number; readonly passes: number }
  /** New consumers read at the same time, each a list of partitions from the start, up to `records` in total. */
  readonly replay: Omit<Records, 'bytes'> & {
    readonly members: readonly (readonly number[])[]
    /** The CA certificate (PEM) of a broker with TLS. */
    readonly caFile?: string | undefined
  }
  readonly saturate: Omit<Records, 'records'> & {
    readonly seconds: number
    readonly step?: number
    /** Overrides `batch.size`. */
    readonly batchBytes?: number
    /** Other producer settings, by their Kafka names. */
    readonly settings?: Readonly<Record<string, number>>
  }
  /** Sends at `rate` records per second, or as fast as possible. Unlike `saturate`, it keeps its clients open. */
  readonly load: Omit<JavaCommands['saturate'], 'step'> & {
    readonly keyed: boolean
    readonly rate?: number
    /** Waits for each ack. */
    readonly step?: 1
    /** A record's latency ends when a consumer has it, rather than at its ack. Needs a `rate`. */
    readonly consume?: boolean
  }
  readonly traffic: object
  readonly close: object
}

/** TCP payload bytes of the open clients so far. */
export interface Traffic {
  readonly sent: number
  readonly received: number
}

export interface Saturation {
  readonly records: number
  readonly recordsPerSecond: number
  /** Mean batch size. */
  readonly batchRecords: number
  readonly batchBytes: number
  /** The share of the time in which `send` waited for `buffer.memory`. */
  readonly blockedShare: number
  /** From `send` to the ack, in ms. */
  readonly p50: number
  readonly p99: number
}

interface Responses {
  readonly traffic: Traffic
  readonly replay: Totals
  readonly saturate: Saturation
  /** At a fixed rate, latency counts from when a record was due. */
  readonly load: Pick<Saturation, 'records' | 'recordsPerSecond' | 'p50' | 'p99'>
  /** The sum of the end offsets. */
  readonly mark: { readonly records: number }
}

type ResponseTo<C> = C extends keyof Responses ? Responses[C] : unknown

/** Executes a command against one broker. Calls must not overlap, even for different brokers. */
export type JavaCall = <C extends keyof JavaCommands>(
  command: C,
  fields: JavaCommands[C],
) => Promise<ResponseTo<C>>

export interface JavaClient {
  readonly pid: number
  callsTo(bootstrap: string): JavaCall
}

export function startJavaClient(context: BenchContext, jars: string, heap = '512M'): JavaClient {
  const java = startProgram('java', [...javaOptions(jars), `-Xms${heap}`, `-Xmx${heap}`, source])
  context.defer(() => java.stop())
  return {
    pid: java.pid,
    callsTo: bootstrap => async (command, fields) => {
      java.writeLine(JSON.stringify({ do: command, bootstrap, ...fields }))
      return JSON.parse(await java.line()) as ResponseTo<typeof command>
    },
  }
}
