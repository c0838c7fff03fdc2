// The SDK with its default settings: a producer, and a group consumer that must get each acknowledged record.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect, type LogloomError } from '../../../client/index.ts'
import { checkEqual } from '../../simulation/service/checks.ts'
import { until } from '../until.ts'
import { recordValue, type Write } from './disk-oracle.ts'

const topic = 'records'
const pauseMs = 20

export class ProcessLoad {
  /** Each acknowledged value that was not deleted, in offset order. */
  readonly acked = new Map<string, Write>()
  /** The errors that reached the application, by code. */
  readonly errors: Record<string, number> = {}
  count = 0
  longestGapMs = 0
  private readonly client: Client
  private readonly consumed = new Set<unknown>()
  private readonly writing: Promise<void>
  private readonly lsns: number[] = []
  private isStopped = false

  private constructor(client: Client) {
    this.client = client
    this.writing = this.write()
    client
      .consumer({ groupId: 'readers', topics: topic, autoOffsetReset: 'earliest' })
      .run(({ value }) => void this.consumed.add(value))
      .catch(this.countError)
  }

  static async start(urls: readonly string[]): Promise<ProcessLoad> {
    const client = await connect(urls)
    await client.admin().createTopic(topic, { partitions: 1 })
    return new ProcessLoad(client)
  }

  /** Deletes the oldest third of the consumed records, and returns the position of the first one that stays. */
  async deleteOldRecords(client: Client): Promise<number> {
    const values = [...this.acked.keys()].filter(value => this.consumed.has(value))
    for (const value of values.slice(0, values.length / 3)) this.acked.delete(value)
    const before = this.count - this.acked.size
    await client.admin().deleteRecords(topic, 0, before)
    return this.lsns[before] ?? 0
  }

  /** Stops the load, and reads the records back through each broker. */
  async verify(urls: readonly string[]): Promise<void> {
    this.isStopped = true
    await this.writing
    const expected = [...this.acked.keys()]
    await until(() => expected.every(value => this.consumed.has(value)))
    for (const url of urls) {
      const client = await connect(url)
      const values: unknown[] = []
      for await (const { offset, value } of client.read(topic, { from: 'beginning', until: 'end' }))
        if (offset >= this.count - expected.length) values.push(value)
      await client.close()
      checkEqual(`the records on ${url}`, values, expected)
    }
  }

  close(): Promise<void> {
    this.isStopped = true
    return this.client.close()
  }

  private async write(): Promise<void> {
    const producer = this.client.producer()
    for (let lastAt = performance.now(); !this.isStopped; await sleep(pauseMs)) {
      const value = recordValue(this.count)
      const ack = await producer.send(topic, { value }).catch(this.countError)
      if (ack === undefined) continue
      const now = performance.now()
      this.longestGapMs = Math.max(this.longestGapMs, Math.round(now - lastAt))
      lastAt = now
      this.acked.set(value, { lsn: ack.lsn, at: now })
      this.count = this.lsns.push(ack.lsn)
    }
  }

  private readonly countError = ({ code }: LogloomError): undefined => {
    this.errors[code] = (this.errors[code] ?? 0) + 1
  }
}
