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
  /** Acked, but not verified: the consumer has not reached them, or retention deleted them first. */
  readonly unread: number
  readonly expired: number
  readonly redelivered: number
  readonly duplicated: number
  readonly reordered: number
  /** Failed sends, stalled clients, and a failure of the consumer. */
  readonly errors: number
  /** The number of records that were read from the log again for this report. */
  readonly readBack: number
  /** The longest time that a producer went without an ack, since the previous report. */
  readonly ackGapMsMax: number
  /** The node of each connected client, by client id. */
  readonly nodes: Readonly<Record<string, string>>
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
/** How long a report waits for a consumer that lags but makes progress. */
const catchUpMsMax = 5000
/** A client that makes no progress for this long has failed. */
const progressTimeoutMs = 30_000

export class OrderLoad {
  private readonly verifier = new Verifier()
  /** By producer. */
  private readonly lastAckMs: number[] = []
  /** A ring buffer. */
  private readonly recentAcks: StoredOrder[] = []
  private remembered: readonly StoredOrder[] = []
  /** By client id. */
  private readonly clients = new Map<string, Client>()
  private readonly failedClients = new Set<string>()
  private deliveries = 0
  private ackGapMsMax = 0
  private errors = 0

  /** Connects the clients and starts them. They run until the process exits. The consumer uses the last broker. */
  async start(urls: readonly string[]): Promise<void> {
    // Each client is given one broker, and discovers the others.
    const audit = await this.connect(urls.at(-1) as string, 'audit')
    const config = { 'retention.bytes': String(retentionBytes) }
    await audit.admin().createTopic({ topic, partitions, config })
    // Frequent commits keep the lag in the console close to the real one.
    const group = { groupId: 'audit', topics: topic, autoCommitIntervalMs: 500 }
    audit
      .consumer({ ...group, as: 'json', autoOffsetReset: 'earliest' })
      .run(({ key, value, partition, offset }) => {
        this.deliveries++
        this.verifier.onConsume(String(key), {
          id: (value as { id: number }).id,
          partition,
          offset,
        })
      })
      .catch((error: unknown) => this.onError('audit', error))
    for (const [index, url] of urls.entries()) {
      const producer = (await this.connect(url, `checkout-${index + 1}`)).producer()
      this.lastAckMs.push(performance.now())
      for (let n = 0; n < sendsInFlight; n++) void this.produce(producer, index)
    }
  }

  /**
   * Waits, for a limited time, until the consumer has the records acked so far and each producer has had another ack.
   * Then reports the totals since the start.
   */
  async verify(extra?: ExtraCheck): Promise<LoadReport> {
    const { verifier } = this
    const { acked } = verifier
    if (extra === 'remember') this.remembered = [...this.recentAcks]
    const expected = verifier.outstanding()
    const startMs = performance.now()
    const isLagging = (): boolean => expected.some(order => verifier.isAhead(order))
    const isStalled = (): boolean => Math.min(...this.lastAckMs) < startMs
    const { deliveries } = this
    const mustWait = (): boolean => {
      const waitedMs = performance.now() - startMs
      if (isStalled()) return waitedMs < progressTimeoutMs
      return (
        isLagging() && waitedMs < (this.deliveries > deliveries ? catchUpMsMax : progressTimeoutMs)
      )
    }
    while (mustWait()) await sleep(50)
    if (isLagging() && this.deliveries === deliveries)
      this.onError('audit', new LogloomError('TIMEOUT', `no record for ${progressTimeoutMs} ms`))
    if (isStalled())
      this.onError('checkout', new LogloomError('TIMEOUT', `no ack for ${progressTimeoutMs} ms`))
    // Include a gap that has not ended yet.
    const gapMs = Math.max(this.ackGapMsMax, performance.now() - Math.min(...this.lastAckMs))
    this.ackGapMsMax = 0
    const orders = extra === 'readBack' ? this.remembered : []
    const audit = this.clients.get('audit') as Client
    const stored = await readBack(audit, topic, orders)
    for (const id of stored.missing) verifier.lost.add(id)
    const unread = await verifier.judge(expected, () =>
      audit
        .admin()
        .describeTopic(topic)
        .then(
          ({ partitions }) => partitions,
          (error: unknown) => {
            this.onError('audit', error)
            return []
          },
        ),
    )
    const nodes = [...this.clients].flatMap(([id, { currentStatus: status }]) =>
      status.type === 'open' ? [[id, status.serverId.replace(/-\w+$/, '')] as const] : [],
    )
    return {
      acked,
      lost: verifier.lost.size,
      unread,
      expired: verifier.expired,
      redelivered: verifier.redelivered,
      duplicated: verifier.duplicated,
      reordered: verifier.reordered,
      errors: this.errors,
      readBack: stored.checked,
      ackGapMsMax: Math.round(gapMs),
      nodes: Object.fromEntries(nodes),
    }
  }

  private async connect(url: string, clientId: string): Promise<Client> {
    const client = await connect(url, { clientId })
    this.clients.set(clientId, client)
    return client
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
    this.verifier.onAck(order)
  }

  /** Prints only the first error of each kind of client, because thousands of sends fail together. */
  private onError(client: string, error: unknown): void {
    this.errors++
    if (!this.failedClients.has(client)) printStderr(formatFailureOf(failureOf(error), client))
    this.failedClients.add(client)
  }
}
