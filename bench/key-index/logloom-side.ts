// Logloom's side of the key index scenario.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../client/index.ts'
import { type Server, startBroker } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { scrapeMetrics } from '../metrics.ts'
import { trackUsage } from '../process-usage.ts'
import { keyOf, last, measureReads, type Params, type ReadRow, topic, value } from './workload.ts'

export type Writing = 'live' | 'bulk'

export const partitions = 4
export const liveProducers = 64
/** A start's own background work would count as the first read's. */
export const settleMs = 2000

export class LogloomSide {
  records = 0
  private readonly context: BenchContext
  private readonly params: Params
  private readonly data: string
  private server!: Server
  private client!: Client

  private constructor(context: BenchContext, params: Params) {
    this.context = context
    this.params = params
    this.data = context.directory('broker')
  }

  static async start(
    context: BenchContext,
    params: Params,
    isIndexed: boolean,
  ): Promise<LogloomSide> {
    const side = new LogloomSide(context, params)
    await side.open()
    const config = { 'logloom.key.index': String(isIndexed) }
    await side.client.admin().createTopic(topic, { partitions, config })
    return side
  }

  get pid(): number {
    return this.server.process.pid
  }

  /** @returns the broker's CPU time in µs for each record, until they are all indexed */
  async write(writing: Writing, count: number): Promise<number> {
    const usage = trackUsage(this.pid)
    const end = this.records + count
    const next = () => ({ key: keyOf(this.records++, this.params), value })
    const produce = async (): Promise<void> => {
      const producer = this.client.producer()
      while (this.records < end) {
        if (writing === 'live') await producer.send(topic, next())
        else {
          producer.enqueue(topic, next())
          await producer.ready()
        }
      }
      await producer.close()
    }
    await Promise.all(Array.from({ length: writing === 'live' ? liveProducers : 1 }, produce))
    do await sleep(1500)
    while ((await scrapeMetrics(this.server.url))('logloom_key_index_lag_records') > 0)
    return (1000 * usage().cpuMs) / count
  }

  async readAfterRestart(name: string, reads = this.params.reads): Promise<ReadRow> {
    await this.stop()
    await this.open()
    await sleep(settleMs)
    const costs = await measureReads(this.pid, { ...this.params, reads }, async user => {
      const key = keyOf(user, this.params)
      let count = 0
      for await (const record of this.client.read(topic, { key, from: { last }, until: 'end' }))
        if (record.key === key) count++
      return count
    })
    const indexBytes = (await scrapeMetrics(this.server.url))('logloom_key_index_bytes')
    return { name, records: this.records, ...costs, indexBytes }
  }

  async remove(): Promise<void> {
    await this.stop()
    this.context.remove(this.data)
  }

  private async open(): Promise<void> {
    this.server = await startBroker(this.context, { data: this.data, gauges: false })
    const client = await connect(this.server.url)
    this.context.defer(() => client.close())
    this.client = client
  }

  private async stop(): Promise<void> {
    await this.client.close()
    await this.server.stop('SIGTERM')
  }
}
