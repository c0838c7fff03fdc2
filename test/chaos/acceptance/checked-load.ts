// Producers and readers that fail over between brokers and report each record to the checker of kafka-checker.ts.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../../client/index.ts'
import { paddingOf } from '../../support/padding.ts'
import { type Findings, KafkaChecker, type Operation } from './kafka-checker.ts'

export interface CheckedLoadOptions {
  readonly urls: readonly string[]
  /** Expected duration, used to pace the load so that the records fit into the checker. */
  readonly seconds: number
  readonly record?: (operation: Operation) => void
  /** Total records, spread evenly over the run. Default: as fast as they are acked, up to the checker's capacity. */
  readonly recordsMax?: number
}

export interface LoadReport extends Findings {
  /** Longest time in which no producer got an ack, ms. */
  readonly longestGapMs: number
  /** Time from the end of the load to the last ack, ms. */
  readonly healedMs: number
}

const producers = 3
const partitions = 4
const topic = 'chaos'
const window = 50
/** The checker keeps all records in one Map, which is limited to 2^24 entries. */
const recordsMaxDefault = 15_000_000

export class CheckedLoad {
  private readonly options: CheckedLoadOptions
  private readonly checker = new KafkaChecker()
  private readonly started = performance.now()
  private readonly stop = new AbortController()
  private writers: readonly Promise<void>[] = []
  private readers: readonly Promise<void>[] = []
  private lastAck = performance.now()
  private gapMs = 0
  /** Acks so far. */
  acked = 0

  private constructor(options: CheckedLoadOptions) {
    this.options = options
  }

  /** Resolves once all clients are connected, because a first connection would not outlast a fault. */
  static async start(options: CheckedLoadOptions): Promise<CheckedLoad> {
    const load = new CheckedLoad(options)
    const { urls } = options
    const client = await connect(urls)
    await client.admin().createTopic({ topic, partitions })
    await client.close()
    const rotated = (by: number): string[] =>
      urls.map((_, i) => urls[(i + by) % urls.length] as string)
    const [writers, readers] = await Promise.all([
      Promise.all(Array.from({ length: producers }, (_, id) => connect(rotated(id)))),
      Promise.all([0, 1].map(() => connect(urls.toReversed()))),
    ])
    load.writers = writers.map((writer, id) => load.produce(writer, id))
    load.readers = readers.map((reader, id) => load.follow(reader, id))
    return load
  }

  /** Call after healing all faults. Stops the load, waits for all acks, and reads everything through each broker. */
  async finish(): Promise<LoadReport> {
    const healing = performance.now()
    this.stop.abort()
    await Promise.all(this.writers)
    const healedMs = Math.round(performance.now() - healing)
    await Promise.all(this.readers)
    await this.readAll()
    return { longestGapMs: Math.round(this.gapMs), healedMs, ...this.checker.verdict() }
  }

  private async produce(client: Client, id: number): Promise<void> {
    const { checker, stop } = this
    const producer = client.producer({ lingerMs: 1, deliveryTimeoutMs: 120_000 })
    const pending = new Set<Promise<void>>()
    for (let n = 0; !stop.signal.aborted; n++) {
      const value = `${id}:${n}`
      const partition = n % partitions
      checker.invoke(value, id, partition)
      this.note('invoke', id, partition, value)
      const sent = producer
        .send(topic, { key: null, value, headers: paddingOf(n) }, { partition })
        .then(
          ({ offset }) => {
            this.noteAck()
            checker.ok(value, offset)
            this.note('ok', id, partition, value, offset)
          },
          error => {
            // A send counts as failed only if it definitely had no effect.
            const failed = (error as { retriable?: boolean }).retriable === true
            if (failed) checker.fail(value)
            this.note(failed ? 'fail' : 'info', id, partition, value)
          },
        )
        .finally(() => pending.delete(sent))
      pending.add(sent)
      if (pending.size >= window) await Promise.race(pending)
      if (n % 20 === 0) await sleep(1)
      while (this.isAhead(n) && !stop.signal.aborted) await sleep(1)
    }
    await Promise.all(pending)
    await client.close()
  }

  /** Whether a producer at its `n`th record would exceed the record limit at this rate. */
  private isAhead(n: number): boolean {
    const share = (performance.now() - this.started) / 1000 / this.options.seconds
    const { recordsMax = recordsMaxDefault } = this.options
    return n > (recordsMax / producers) * share
  }

  private noteAck(): void {
    this.acked++
    const now = performance.now()
    this.gapMs = Math.max(this.gapMs, now - this.lastAck)
    this.lastAck = now
  }

  /** Reads continuously from whichever broker the client is connected to. */
  private async follow(client: Client, id: number): Promise<void> {
    const { checker, stop } = this
    try {
      for await (const record of client.read(topic, {
        from: 'beginning',
        as: 'text',
        signal: stop.signal,
      }))
        checker.poll(`follower${id}`, record.partition, record.offset, String(record.value))
    } catch (error) {
      if (!stop.signal.aborted) throw error
    } finally {
      await client.close()
    }
  }

  private async readAll(): Promise<void> {
    const { checker } = this
    for (const [i, url] of this.options.urls.entries()) {
      const client = await connect(url)
      for await (const record of client.read(topic, {
        from: 'beginning',
        until: 'end',
        as: 'text',
      })) {
        checker.poll(`final${i}`, record.partition, record.offset, String(record.value))
        if (i === 0)
          this.note('ok', 100, record.partition, String(record.value), record.offset, 'poll')
      }
      await client.close()
    }
  }

  private note(
    type: Operation['type'],
    process: number,
    partition: number,
    value: string,
    offset?: number,
    f: Operation['f'] = 'send',
  ): void {
    const time = Math.round(performance.now() - this.started)
    this.options.record?.({
      type,
      f,
      process,
      partition,
      value,
      time,
      ...(offset === undefined ? {} : { offset }),
    })
  }
}
