// Clients of several releases that use one cluster during an upgrade and record any faults. Each record must be
// processed exactly once by a group, in order, and exactly once by a queue.
//
//   producers ──► in (4 partitions) ──┬─ consumer group ── transaction ──► sums     (in order)
//                                     └─ queue ─────────── transaction ──► answers

import type { Client, QueueRecord } from '../../../client/index.ts'
import { type Findings, KafkaChecker } from '../../chaos/acceptance/kafka-checker.ts'
import { paddingOf } from '../../support/padding.ts'
import { until } from '../../support/until.ts'
import type { Release } from './release.ts'

const partitions = 4
/** Records that a producer sends to one partition before it waits for their acks. */
const burst = 4
/** Producers wait when this many records are unprocessed. */
const backlogMax = 200
/** One in this many records fails once in the worker and is redelivered. */
const failsEvery = 10

export class Clients {
  private readonly checker = new KafkaChecker()
  private readonly faults: string[] = []
  /** A progress counter for each client. */
  private readonly progress = new Map<string, number>()
  private readonly worked = { sums: 0, answers: 0 }
  private written = 0
  private readonly waiting: (() => void)[] = []
  private readonly stop = new AbortController()
  private readonly urls: readonly string[]
  private readonly ends: (() => Promise<void>)[] = []
  /** The producers, readers and admins, which end by themselves after {@link stop}. */
  private readonly stoppable: Promise<void>[] = []
  /** The group members and queue workers, which run until they are closed. */
  private readonly consuming: Promise<void>[] = []

  constructor(urls: readonly string[]) {
    this.urls = urls
  }

  /** Starts one client of each kind. `id` is unique per release. */
  async begin({ connect }: Release['client'], release: string, id: number): Promise<void> {
    const client = await connect(this.urls)
    this.ends.push(() => client.close())
    this.stoppable.push(
      this.run(`producer of ${release}`, onProgress => this.produce(client, id, onProgress)),
      this.run(`admin of ${release}`, onProgress =>
        this.administer(client, `of-${id}`, onProgress),
      ),
      this.run(`reader of ${release}`, onProgress => this.follow(client, id, onProgress)),
    )
    this.consuming.push(
      this.run(`member of ${release}`, onProgress => this.sum(client, onProgress)),
      this.run(`worker of ${release}`, onProgress => this.answer(client, onProgress)),
    )
  }

  /** Resolves once each client has made progress since the call. @throws if a client failed */
  async waitForProgress(): Promise<void> {
    const before = new Map(this.progress)
    const stuck = (): readonly string[] =>
      [...this.progress].flatMap(([name, n]) => (n > (before.get(name) ?? 0) ? [] : [name]))
    const isOn = (): boolean => {
      this.check()
      return stuck().length === 0
    }
    await until(isOn).catch(cause => {
      throw new Error(`no progress from ${stuck().join(', ')}`, { cause })
    })
  }

  /** Stops the clients once all records are processed. @returns their faults and the checker's findings */
  async end(client: Client): Promise<{ readonly faults: readonly string[]; found: Findings }> {
    this.leave()
    // A lag of 0 is final only after the last ack, and closing a client would fail its requests in flight.
    await Promise.all(this.stoppable)
    const admin = client.admin()
    await until(async () => {
      this.check()
      const group = await admin.describeGroup('members')
      const queue = await admin.describeShareGroup('workers')
      const states = [...group.partitions, ...queue.partitions]
      return states.length === 2 * partitions && states.every(({ lag }) => lag === 0)
    })
    await this.close()
    await this.compare(client)
    return { faults: this.faults, found: this.checker.verdict() }
  }

  async close(): Promise<void> {
    this.leave()
    for (const end of this.ends.splice(0).reverse()) await end()
    await Promise.all([...this.stoppable, ...this.consuming])
  }

  private check(): void {
    if (this.faults.length > 0) throw new Error(this.faults.join('; '))
  }

  /** Stops the producers, readers and admins. */
  private leave(): void {
    this.stop.abort()
    this.wake()
  }

  private run(name: string, work: (onProgress: () => void) => Promise<void>): Promise<void> {
    this.progress.set(name, 0)
    const onProgress = (): void =>
      void this.progress.set(name, (this.progress.get(name) as number) + 1)
    const fail = (error: Error): void => void this.faults.push(`${name}: ${error.message}`)
    return work(onProgress).catch(fail)
  }

  private wake(): void {
    for (const go of this.waiting.splice(0)) go()
  }

  private workedOff(topic: 'sums' | 'answers', records: number): void {
    this.worked[topic] += records
    this.wake()
  }

  private async produce(client: Client, id: number, onProgress: () => void): Promise<void> {
    const producer = client.producer({ lingerMs: 1 })
    for (let n = 0; !this.stop.signal.aborted; n += burst) {
      const records = Array.from({ length: burst }, (_, i) => n + i)
      await Promise.all(
        records.map(async each => {
          const value = `${id}:${each}`
          const partition = partitionOf(each)
          this.checker.invoke(value, id, partition)
          const sent = producer.send(
            'in',
            { key: `${id}/${partition}`, value, headers: paddingOf(n / burst) },
            { partition },
          )
          this.checker.ok(value, (await sent).offset)
        }),
      )
      this.written += burst
      onProgress()
      const { sums, answers } = this.worked
      if (this.written - Math.min(sums, answers) > backlogMax && !this.stop.signal.aborted)
        await new Promise<void>(resolve => this.waiting.push(resolve))
    }
  }

  private async follow(client: Client, id: number, onProgress: () => void): Promise<void> {
    const { signal } = this.stop
    try {
      for await (const record of client.read('in', { from: 'beginning', signal })) {
        this.checker.poll(`reader ${id}`, record.partition, record.offset, record.value as string)
        onProgress()
      }
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }

  private async sum(client: Client, onProgress: () => void): Promise<void> {
    const consumer = client.consumer({
      groupId: 'members',
      topics: 'in',
      autoOffsetReset: 'earliest',
      autoCommit: false,
    })
    this.ends.push(() => consumer.close())
    for await (const batch of consumer.batches()) {
      await client.transaction(tx => {
        for (const { key, value, offset } of batch.records)
          tx.send('sums', { key, value, headers: paddingOf(offset) })
        tx.commit(batch)
      })
      this.workedOff('sums', batch.records.length)
      onProgress()
    }
  }

  private async answer(client: Client, onProgress: () => void): Promise<void> {
    const queue = client.queue({ group: 'workers', topics: 'in', autoOffsetReset: 'earliest' })
    this.ends.push(() => queue.close())
    const handle = async (record: QueueRecord<unknown, unknown>): Promise<void> => {
      if (record.deliveryCount === 1 && record.offset % failsEvery === 0)
        throw new Error('this record is retried')
      await client.transaction(tx => {
        tx.send('answers', { key: record.key as string, value: record.value as string })
        tx.ack(record)
      })
      this.workedOff('answers', 1)
      onProgress()
    }
    await queue.run(handle, { concurrency: 8, retry: { backoffMs: 100 } })
  }

  /** Admin operations that all releases support. */
  private async administer(client: Client, topic: string, onProgress: () => void): Promise<void> {
    const admin = client.admin()
    const principal = `User:${topic}`
    for (let n = 1; !this.stop.signal.aborted; n++) {
      await admin.createTopic(topic, { partitions: 2 })
      await admin.alterTopic(topic, { 'retention.ms': String(n * 1000) })
      await admin.createPartitions(topic, 3)
      await admin.deleteTopic(topic)
      const { tokenId } = await admin.createToken({ principal })
      await admin.revokeToken(tokenId)
      await admin.createAcls([{ principal, resource: 'topic', name: topic, operation: 'read' }])
      await admin.deleteAcls({ principal })
      await admin.setQuota(principal, { requestRate: n })
      onProgress()
    }
  }

  /** Checks that the group and the queue each processed each record of `in` once. */
  private async compare(client: Client): Promise<void> {
    const written = await valuesOf(client, 'in', (partition, offset, value) =>
      this.checker.poll('in the end', partition, offset, value),
    )
    for (const topic of ['sums', 'answers']) {
      const last = new Map<string, number>()
      const found = await valuesOf(client, topic, (_partition, _offset, value) => {
        const [id = '', n = ''] = value.split(':')
        const lane = `${id}/${partitionOf(Number(n))}`
        if (topic === 'sums' && Number(n) <= (last.get(lane) ?? -1))
          this.faults.push(`${value} is out of order in ${topic}`)
        last.set(lane, Number(n))
      })
      if (found.join() !== written.join())
        this.faults.push(
          `${topic} has ${found.length} records that differ from the ${written.length} written`,
        )
    }
  }
}

/** Records come in bursts, each to one partition. */
const partitionOf = (n: number): number => Math.floor(n / burst) % partitions

async function valuesOf(
  client: Client,
  topic: string,
  see: (partition: number, offset: number, value: string) => void,
): Promise<readonly string[]> {
  const values: string[] = []
  for await (const record of client.read(topic, { from: 'beginning', until: 'end' })) {
    see(record.partition, record.offset, record.value as string)
    values.push(record.value as string)
  }
  return values.sort()
}
