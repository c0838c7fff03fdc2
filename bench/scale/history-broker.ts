// The broker and the load of the scenarios that measure the history window and its restores.

import { connect } from '../../client/index.ts'
import { type BrokerOptions, startBroker } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import type { Load, Shape } from '../load/load.ts'
import { scrapeMetrics } from '../metrics.ts'

export interface HistoryBrokerOptions extends Pick<BrokerOptions, 'checkout'> {
  /** Undefined for the default. */
  readonly window?: string | undefined
  readonly partitions: number
  /** The names of the topics, and their retention in ms. */
  readonly topics: Readonly<Record<string, number>>
}

export const bulk: Shape = { kind: 'full-buffer', method: 'enqueue', ready: 'when-full' }

export function keyed(topic: string, shape: Shape): Load {
  return { topic, records: { value: 'event' }, shape, producer: { maxInflightBytes: 8 << 20 } }
}

export async function startHistoryBroker(
  context: BenchContext,
  { checkout, partitions, topics, window }: HistoryBrokerOptions,
) {
  const data = context.directory('history')
  const args = window === undefined ? [] : ['--history-ms', window]
  const server = await startBroker(context, { data, gauges: false, args, checkout })
  const client = await connect(server.url)
  const admin = client.admin()
  for (const [topic, ms] of Object.entries(topics))
    await admin.createTopic(topic, {
      partitions,
      config: { 'retention.ms': `${ms}${ms < 0 ? '' : 'ms'}` },
    })
  const stop = async (): Promise<void> => {
    await client.close()
    await server.stop()
    context.remove(data)
  }
  return { data, admin, target: { driver: 'sdk', url: server.url } as const, stop }
}

/** The bytes of the log's entries, without the copies that the cleaner has made. */
export async function writtenBytesOf(url: string): Promise<number> {
  const metric = await scrapeMetrics(url)
  return metric('logloom_append_bytes_total') - metric('logloom_relocated_bytes_total')
}
