// Computes a link run's figures from samples of the brokers' metrics, and checks them against the kernel's counters.

import type { InterfaceCounters } from '../../test/harness/lab/lab-network.ts'
import { slopeOf, sum } from '../stats.ts'
import type { Rates } from './link-run.ts'

/** Counters since the node's start. All but `kernel` are from its metrics. */
export interface NodeSample {
  readonly node: string
  readonly valueBytes: number
  readonly batchBytes: number
  readonly syncedBytes: number
  readonly cpuMs: number
  /** Messages of peers, and batches of clients. */
  readonly traffic: { readonly received: number; readonly sent: number }
  readonly kernel: InterfaceCounters
}

export interface Sample {
  readonly atMs: number
  readonly machineCpuMs: number
  readonly nodes: readonly NodeSample[]
}

/** Ethernet, IPv4, and TCP with timestamps. */
const packetHeaderBytes = 14 + 20 + 32
/** The metrics omit TLS and WebSocket framing, retransmissions, and the responses to clients. */
export const deviationMax = 0.15
/** A node that sends little is judged as if it had sent this much, because framing then outweighs its data. */
const comparedBytesMin = 4e6
export const copiesTolerance = 0.03

/** The rates are least-squares slopes, because acks come in bursts, which would distort a difference of two samples. */
export function computeRates(samples: readonly Sample[]): Rates {
  const perMs = (read: (sample: Sample) => number): number =>
    slopeOf(samples.map(sample => [sample.atMs, read(sample)]))
  const total = (name: 'valueBytes' | 'batchBytes' | 'syncedBytes' | 'cpuMs'): number =>
    perMs(({ nodes }) => sum(nodes.map(node => node[name])))
  const onInterface = (index: number, direction: keyof InterfaceCounters): number =>
    perMs(({ nodes }) => (nodes[index] as NodeSample).kernel[direction].bytes) / 1000
  return {
    megabytesPerSecond: total('valueBytes') / 1000,
    copies: total('syncedBytes') / total('batchBytes'),
    interfaces: (samples[0]?.nodes ?? []).map((_, i) => ({
      received: onInterface(i, 'received'),
      sent: onInterface(i, 'sent'),
    })),
    cores: perMs(sample => sample.machineCpuMs),
    brokerCores: total('cpuMs'),
  }
}

/** With fewer copies than replicas, a replica's lag grows. With more, it is still catching up. */
export function isKeepingUp({ copies }: Pick<Rates, 'copies'>, replicas: number): boolean {
  return Math.abs(copies / replicas - 1) <= copiesTolerance
}

/**
 * Compares each node's traffic by its metrics with the TCP payload on its interface. No data may be in flight at either
 * sample.
 * @returns the largest relative difference
 * @throws if that is above {@link deviationMax}
 */
export function checkCounters(first: Sample, last: Sample): number {
  const deviations = last.nodes.flatMap((after, i) => {
    const before = first.nodes[i] as NodeSample
    return (['received', 'sent'] as const).map(direction => {
      const payload = ({ kernel }: NodeSample): number =>
        kernel[direction].bytes - packetHeaderBytes * kernel[direction].packets
      const counted = payload(after) - payload(before)
      const reported = after.traffic[direction] - before.traffic[direction]
      const deviation = Math.abs(counted - reported) / Math.max(counted, comparedBytesMin)
      if (deviation <= deviationMax) return deviation
      throw new Error(
        `${after.node} has ${direction} ${reported} bytes by its metrics, but ${counted} by its interface: ` +
          `they differ by more than ${100 * deviationMax}%`,
      )
    })
  })
  return Math.max(...deviations)
}
