// The compared brokers, which run for the whole scenario, and the measurement of their cost per record.

import { connect } from '../../client/index.ts'
import { startKafka } from '../../test/harness/kafka.ts'
import { trackUsage } from '../../test/harness/process-usage.ts'
import { commitState, startBroker } from '../brokers.ts'
import { type BenchContext, flushPageCache, trackMachine } from '../context.ts'
import { startGenerator } from '../load/generator.ts'
import type { JavaCall, JavaClient, Traffic } from './java-client.ts'
import { type Cost, type SideName, unsyncedLoglet } from './result.ts'

interface Broker {
  readonly bootstrap: string
  readonly pid: number
  /** Completes writes that the broker has deferred. */
  commitState(): Promise<void>
  /** Reads a whole topic with the SDK; absent for Kafka. */
  readonly readWithSdk?: (topic: string, records: number) => Promise<Traffic>
}

export interface Side extends Broker {
  readonly name: SideName
  readonly java: JavaCall
  /** Creates the topic on first use. Workloads share topics, because idle partitions cost Kafka CPU time. */
  topic(name: string, partitions: number, options?: { readonly flush: boolean }): Promise<string>
}

export async function startSide(
  name: SideName,
  client: JavaClient,
  jars: string,
  context: BenchContext,
  checkout?: string,
): Promise<Side> {
  const broker = await (name === 'kafka' ? kafka(jars, context) : logloom(name, context, checkout))
  const java = client.callsTo(broker.bootstrap)
  const topics = new Set<string>()
  return {
    ...broker,
    name,
    java,
    topic: async (prefix, partitions, { flush } = { flush: false }) => {
      const topic = `${prefix}-${partitions}`
      if (!topics.has(topic)) await java('create', { topic, partitions, flush })
      topics.add(topic)
      return topic
    },
  }
}

async function kafka(jars: string, context: BenchContext): Promise<Broker> {
  const server = await startKafka(jars, context.directory('kafka'))
  context.defer(() => server.stop())
  return { bootstrap: server.bootstrap, pid: server.pid, commitState: async () => {} }
}

async function logloom(name: SideName, context: BenchContext, checkout?: string): Promise<Broker> {
  const loglet = name === 'unsynced' ? { loglet: unsyncedLoglet } : {}
  const { url, process } = await startBroker(context, { ...loglet, checkout, gauges: false })
  const client = await connect(url)
  context.defer(() => client.close())
  const sdk = await startGenerator([{ driver: 'sdk', url, checkout }])
  context.defer(() => sdk.stop())
  return {
    bootstrap: new URL(url).host,
    pid: process.pid,
    commitState: () => commitState(client.admin()),
    readWithSdk: async (topic, records) => {
      // The process does no other I/O.
      const usage = trackUsage(sdk.pid)
      await sdk.call('read', topic, records, 'bytes')
      const { readBytes, writtenBytes } = usage()
      return { sent: writtenBytes, received: readBytes }
    },
  }
}

/** Keeps the deferred writes of earlier loads, the broker's and the kernel's, out of the next measurement. */
export async function settle(side: Side): Promise<void> {
  await side.commitState()
  flushPageCache()
}

/** Runs a load of the Java client. @returns its traffic */
export async function trafficOf({ java }: Side, load: () => Promise<unknown>): Promise<Traffic> {
  const before = await java('traffic', {})
  await load()
  const after = await java('traffic', {})
  return { sent: after.sent - before.sent, received: after.received - before.received }
}

export interface MeasuredCost {
  readonly cost: Cost
  /** File I/O per record: the bytes of the broker's system calls, minus those that the client sent or received. */
  readonly writtenBytes: number
  readonly readBytes: number
  readonly deliveredBytes: number
}

/** Measures the broker while `load` writes or reads `records`. */
export async function measureCost(
  side: Side,
  records: number,
  load: () => Promise<Traffic>,
): Promise<MeasuredCost> {
  await settle(side)
  const [usage, machine] = [trackUsage(side.pid), trackMachine()]
  const { sent, received } = await load()
  const { cpuMs, jitMs, readBytes, writtenBytes } = usage()
  return {
    cost: {
      cpuUs: (cpuMs * 1000) / records,
      jitUs: (jitMs * 1000) / records,
      machineUs: (machine() * 1000) / records,
      networkBytes: (sent + received) / records,
    },
    writtenBytes: (writtenBytes - received) / records,
    readBytes: (readBytes - sent) / records,
    deliveredBytes: received / records,
  }
}
