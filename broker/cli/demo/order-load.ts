// The demo's load: a producer on each broker that writes as fast as its acks allow, and a consumer group that verifies
// their records.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect, type Producer } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { failureOf, formatFailureOf } from '../base/failure.ts'
import { printStderr } from '../base/output.ts'
import { readBack, type StoredOrder } from './read-back.ts'
import { Verifier } from './verifier.ts'

/** `remember` notes the latest acks, and a later `readBack` reads those records from the log again. */
export type ExtraCheck = 'remember' | 'readBack' | undefined

export interface LoadReport {
  readonly acked: number
  readonly lost: number
  readonly duplicated: number
  readonly reordered: number
  /** Failed sends, stalled producers, and a failure of the consumer. */
  readonly errors: number
  /** The number of records that were read from the log again for this report. */
  readonly readBack: number
  /** The longest time that a producer went without an ack, since the previous report. */
  readonly ackGapMsMax: number
}

/** Concurrent sends of each producer: enough to keep all disks busy. */
const sendsInFlight = 1000
const topic = 'orders'
const partitions = 4
/** Bounds the disk use. The consumer can lag by this much per partition. */
const retentionBytes = 16 << 20
const keysPerProducer = 50
const address = '221B Baker Street, London NW1 6XE, United Kingdom'
/** Several times the records in flight. Reading more would dominate the console's graph. */
const recentAcksMax = 10_000
const errorBackoffMs = 1000
/** After this time, the records that the consumer lacks count as lost, and a producer without an ack as failed. */
const progressTimeoutMs = 30_000

export class OrderLoad {
  private readonly verifier = new Verifier()
  /** By producer. */
  private readonly lastAckMs: number[] = []
  /** A ring buffer. */
  private readonly recentAcks: StoredOrder[] = []
  private remembered: readonly StoredOrder[] = []
  /** Ids that a consumer may have received, but that were missing when they were read again. */
  private readonly vanished = new Set<number>()
  private readonly failedClients = new Set<string>()
  private auditClient: Client | undefined
  private ackGapMsMax = 0
  private errors = 0

  /** Connects the clients and starts them. They run until the process exits. The consumer uses the last broker. */
  async start(urls: readonly string[]): Promise<void> {
    // Each client is given one broker, and discovers the others.
    const audit = await connect(urls.slice(-1), { clientId: 'audit' })
    this.auditClient = audit
    const config = { 'retention.bytes': String(retentionBytes) }
    await audit.admin().createTopic({ topic, partitions, config })
    // Frequent commits keep the lag in the console close to the real one.
    const group = { groupId: 'audit', topics: topic, autoCommitIntervalMs: 500 }
    audit
      .consumer({ ...group, as: 'json', autoOffsetReset: 'earliest' })
      .run(({ key, value }) => this.verifier.onConsume(String(key), (value as { id: number }).id))
      .catch((error: unknown) => this.onError('audit', error))
    for (const [index, url] of urls.entries()) {
      const producer = (await connect(url, { clientId: `checkout-${index + 1}` })).producer()
      this.lastAckMs.push(performance.now())
      for (let n = 0; n < sendsInFlight; n++) void this.produce(producer, index)
    }
  }

  /**
   * Waits until the consumer has the records acked so far and each producer has had another ack. Then reports the
   * totals since the start.
   */
  async verify(extra?: ExtraCheck): Promise<LoadReport> {
    const { verifier } = this
    const { acked } = verifier
    if (extra === 'remember') this.remembered = [...this.recentAcks]
    const expected = new Set(verifier.outstanding())
    const missing = (): readonly number[] => verifier.outstanding().filter(id => expected.has(id))
    const startMs = performance.now()
    const isStalled = (): boolean => Math.min(...this.lastAckMs) < startMs
    while ((missing().length > 0 || isStalled()) && performance.now() < startMs + progressTimeoutMs)
      await sleep(50)
    if (isStalled())
      this.onError('checkout', new LogloomError('TIMEOUT', `no ack for ${progressTimeoutMs} ms`))
    // Include a gap that has not ended yet.
    const gapMs = Math.max(this.ackGapMsMax, performance.now() - Math.min(...this.lastAckMs))
    this.ackGapMsMax = 0
    const orders = extra === 'readBack' ? this.remembered : []
    const stored = await readBack(this.auditClient as Client, topic, orders)
    for (const id of stored.missing) this.vanished.add(id)
    return {
      acked,
      lost: new Set([...missing(), ...this.vanished]).size,
      duplicated: verifier.duplicated,
      reordered: verifier.reordered,
      errors: this.errors,
      readBack: stored.checked,
      ackGapMsMax: Math.round(gapMs),
    }
  }

  private async produce(producer: Producer, index: number): Promise<never> {
    for (;;) {
      const id = this.verifier.onSend()
      // Each key has one producer, which defines its order.
      const key = `customer-${index * keysPerProducer + (id % keysPerProducer)}`
      const items = [0, 1].map(n => ({ sku: `sku-${(id + n) % 997}`, quantity: 1 + (id % 3) }))
      try {
        const { partition, offset } = await producer.send(topic, {
          key,
          value: { id, items, address },
        })
        this.onAck({ id, partition, offset }, index)
      } catch (error) {
        this.onError('checkout', error)
        await sleep(errorBackoffMs)
      }
    }
  }

  private onAck(order: StoredOrder, index: number): void {
    const now = performance.now()
    this.ackGapMsMax = Math.max(this.ackGapMsMax, now - (this.lastAckMs[index] ?? now))
    this.lastAckMs[index] = now
    this.recentAcks[this.verifier.acked % recentAcksMax] = order
    this.verifier.onAck(order.id)
  }

  /** Prints only the first error of each kind of client, because thousands of sends fail together. */
  private onError(client: string, error: unknown): void {
    this.errors++
    if (!this.failedClients.has(client)) printStderr(formatFailureOf(failureOf(error), client))
    this.failedClients.add(client)
  }
}
