// Runs SteadyProducer.java.

import { join } from 'node:path'
import { javaOptions, quickStartOptions } from '../../test/harness/kafka.ts'
import { startProgram, thisCheckout } from '../../test/harness/processes.ts'
import type { BenchContext } from '../context.ts'
import { quantileOf } from '../stats.ts'
import { liveTopic } from './fill.ts'
import { type Acks, liveRate } from './result.ts'

export interface SteadyProducer {
  /** Sends `rate` records per second, by default `liveRate`, until `stop`. */
  start(bootstrap: string, rate?: number): Promise<unknown>
  /** @returns the milliseconds from each record's due time to its ack */
  stop(bootstrap: string): Promise<number[]>
}

const source = join(thisCheckout, 'bench/old-records/SteadyProducer.java')

/** It runs without the optimizing compiler, whose threads would compete with the brokers. */
export function startSteadyProducer(jars: string, context: BenchContext): SteadyProducer {
  const java = startProgram('java', [...javaOptions(jars), ...quickStartOptions, source])
  context.defer(() => java.stop())
  const call = async <T>(command: object): Promise<T> => {
    java.writeLine(JSON.stringify(command))
    return JSON.parse(await java.line()) as T
  }
  return {
    start: (bootstrap, rate = liveRate) =>
      call({ do: 'start', bootstrap, topic: liveTopic.name, rate }),
    stop: bootstrap => call({ do: 'stop', bootstrap }),
  }
}

export function acksOf(latencies: readonly number[]): Acks {
  return {
    sends: latencies.length,
    p50: quantileOf(latencies, 0.5),
    p99: quantileOf(latencies, 0.99),
  }
}
