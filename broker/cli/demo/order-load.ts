// The demo's load: producers that wait for each ack, as a service does before it confirms an order, and a consumer
// group that verifies their records.
//
// With so few records in flight, group commit cannot spread an fsync over many of them, so the log's append latency
// limits throughput. Producers that batch are limited by CPU or disk bandwidth instead, which these switches do not
// change.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../../client/index.ts'
import { failureOf, formatFailureOf } from '../base/failure.ts'
import { printStderr } from '../base/output.ts'
import { Verifier } from './verifier.ts'

export interface LoadReport {
  readonly acked: number
  readonly lost: number
  readonly duplicated: number
  readonly reordered: number
  /** Failed sends, and a failure of the consumer. */
  readonly errors: number
}

export const topic = 'orders'
export const producerCount = 2
const keysPerProducer = 50
const address = '221B Baker Street, London NW1 6XE, United Kingdom'
const errorBackoffMs = 1000
/** How long the consumer may take to catch up before its missing records count as lost. */
const catchUpTimeoutMs = 10_000

export class OrderLoad {
  private readonly verifier = new Verifier()
  private readonly url: string
  private errors = 0

  constructor(url: string) {
    this.url = url
  }

  /** Connects the clients and starts them. They run until the process exits. */
  async start(): Promise<void> {
    const audit = await connect(this.url, { clientId: 'audit' })
    audit
      .consumer({ groupId: 'audit', topics: topic, as: 'json', autoOffsetReset: 'earliest' })
      .run(({ key, value }) => this.verifier.onConsume(String(key), (value as { id: number }).id))
      .catch((error: unknown) => this.onError('audit', error))
    for (let i = 0; i < producerCount; i++)
      void this.produce(await connect(this.url, { clientId: `checkout-${i + 1}` }), i)
  }

  /** Waits for the consumer to receive the records acked so far, and reports the totals since the start. */
  async verify(): Promise<LoadReport> {
    const { verifier } = this
    const { acked } = verifier
    const expected = new Set(verifier.outstanding())
    const missing = (): number => verifier.outstanding().filter(id => expected.has(id)).length
    const deadline = performance.now() + catchUpTimeoutMs
    while (missing() > 0 && performance.now() < deadline) await sleep(50)
    const { duplicated, reordered } = verifier
    return { acked, lost: missing(), duplicated, reordered, errors: this.errors }
  }

  private async produce(client: Client, index: number): Promise<never> {
    const producer = client.producer({ lingerMs: 0 })
    for (let n = 0; ; n++) {
      // Each key has one producer, which defines its order.
      const key = `customer-${index * keysPerProducer + (n % keysPerProducer)}`
      const id = this.verifier.onSend()
      const value = { id, items: [{ sku: `sku-${id % 997}`, quantity: 1 + (id % 3) }], address }
      try {
        await producer.send(topic, { key, value })
        this.verifier.onAck(id)
      } catch (error) {
        this.onError('checkout', error)
        await sleep(errorBackoffMs)
      }
    }
  }

  private onError(client: string, error: unknown): void {
    this.errors++
    printStderr(formatFailureOf(failureOf(error), client))
  }
}
