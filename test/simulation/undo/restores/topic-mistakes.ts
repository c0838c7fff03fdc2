// Deletes and trims a topic, and gives it a wrong retention, while its producers and consumers run. After each undo, it
// compares the topic with the model, and waits until the consumers have read what they must not miss.

import type { TopicDescription } from '../../../../wire/responses/topics.ts'
import { check, checkEqual } from '../../service/checks.ts'
import { recordsOf } from '../../service/record-model.ts'
import { readErrors } from '../../service/service-client.ts'
import type { ServiceCluster } from '../../service/service-cluster.ts'
import { KafkaConsumer } from './kafka-consumer.ts'
import { KafkaProducer } from './kafka-producers.ts'
import { NativeConsumer, NativeProducer } from './native-clients.ts'
import type { Consumer, Subject } from './subject.ts'
import { type Deletion, describe, type FoundRecord, TopicModel } from './topic-model.ts'
import type { Mistake, UndoOperator } from './undo-operator.ts'

const kinds = ['retention', 'trim', 'deletion', 'recreation', 'recreation'] as const
/** It counts from the end of the faults. */
const consumeMsMax = 15_000

interface Content {
  readonly description: TopicDescription
  readonly records: readonly FoundRecord[]
}

export class TopicMistakes {
  private readonly cluster: ServiceCluster
  private readonly operator: UndoOperator
  private readonly topic: string
  private readonly model: TopicModel
  private readonly subject: Subject
  private readonly native: Consumer
  private readonly kafka: Consumer
  private readonly copies = new Map<string, readonly FoundRecord[]>()
  private shape: { readonly partitions: number; readonly config: Record<string, string> }
  /** The consumers have read all that they had to before this time. */
  private consumedUntil = 0

  constructor(cluster: ServiceCluster, operator: UndoOperator, topic: string) {
    this.cluster = cluster
    this.operator = operator
    this.topic = topic
    this.model = new TopicModel(topic, () => cluster.clock.now())
    this.subject = { cluster, model: this.model, autoCreate: false, isDone: false }
    this.native = new NativeConsumer(this.subject)
    this.kafka = new KafkaConsumer(this.subject)
    this.shape = { partitions: 1 + cluster.rng.int(4), config: { 'retention.ms': '259200000' } }
  }

  /** Makes this many mistakes, or fewer if the faults end first. */
  async run(mistakes: number): Promise<void> {
    const { cluster, subject } = this
    await this.create()
    const { partitions } = this.shape
    const clients = Promise.all([
      new NativeProducer(subject, partitions).run(),
      new KafkaProducer(subject, 'idempotent', partitions).runIdempotent(),
      new KafkaProducer(subject, 'transactional', partitions).runTransactions(),
      this.native.run(),
      this.kafka.run(),
    ])
    clients.catch(error => cluster.world.fail(error))
    await this.checkConsumers(true)
    for (let left = mistakes; left > 0 && !cluster.isHealed; left--)
      await this.makeAndUndo(cluster.rng.pick(kinds))
    subject.isDone = true
    await clients
  }

  async verify(): Promise<void> {
    await this.compare()
    for (const [name, records] of this.copies)
      checkEqual(`the records of ${name}`, (await this.read(name)).records, records)
  }

  /** The groups get offsets, so that they skip nothing before their first commit. */
  private async create(): Promise<void> {
    const { shape, topic } = this
    const { client } = this.operator
    await client.write('createTopic', { topic, ...shape, ifNotExists: true })
    for (const { group } of [this.native, this.kafka])
      await client.write('resetOffsets', { group, topics: [topic], to: 'beginning' })
  }

  private async makeAndUndo(kind: (typeof kinds)[number]): Promise<void> {
    const { cluster, operator, subject } = this
    const { clock, rng } = cluster
    let deletion: Deletion | undefined
    const mistake = await operator.make(kind, { topic: this.topic }, async () => {
      if (kind === 'retention') await this.shortenRetention()
      else if (kind === 'trim') await this.trim()
      else deletion = await this.delete(kind === 'recreation')
    })
    await operator.notice(mistake)
    const copiesFirst = rng.chance(0.5)
    if (copiesFirst) await this.copy(mistake)
    const isUndone = await operator.undo(mistake)
    if (isUndone) await operator.repeat(mistake)
    else await this.acceptLoss(deletion)
    if (deletion !== undefined) deletion.undoneAt = clock.now()
    subject.autoCreate = false
    if (!copiesFirst) await this.copy(mistake)
    await this.compare()
    // A Kafka consumer may keep its position in a deleted topic, unless a restore brings that topic back.
    if (isUndone || deletion === undefined) await this.checkConsumers(deletion !== undefined)
  }

  private async shortenRetention(): Promise<void> {
    const config = this.cluster.rng.pick([
      { 'retention.ms': '200ms' },
      { 'retention.bytes': '100B' },
    ])
    await this.operator.client.command('alterTopic', { topic: this.topic, config })
  }

  private async trim(): Promise<void> {
    const { cluster, topic } = this
    const { client } = this.operator
    for (let isTrimmed = false; !isTrimmed; await cluster.clock.latency(100)) {
      const { partitions } = await client.read('describeTopic', { topic })
      for (const { partition, startOffset, endOffset } of partitions) {
        const before = endOffset - cluster.rng.int(4)
        if (before <= startOffset) continue
        await client.write('deleteRecords', { topic, partition, before })
        isTrimmed = true
      }
    }
  }

  private async delete(autoCreate: boolean): Promise<Deletion> {
    const deletion = this.model.beginDeletion(this.shape.partitions)
    this.subject.autoCreate = autoCreate
    await this.operator.client.command('deleteTopic', { topic: this.topic })
    deletion.to = this.cluster.clock.now()
    return deletion
  }

  /** The application continues with what is left. A newer topic must keep its records. */
  private async acceptLoss(deletion: Deletion | undefined): Promise<void> {
    const { shape, topic } = this
    const { client } = this.operator
    await client.write('createTopic', { topic, ...shape, ifNotExists: true })
    await client.command('alterTopic', { topic, config: shape.config, unset: ['retention.bytes'] })
    const { partitions } = await client.read('describeTopic', { topic })
    this.shape = { ...shape, partitions: partitions.length }
    this.model.loseBefore(deletion?.to ?? this.cluster.clock.now())
  }

  private async copy(mistake: Mistake): Promise<void> {
    const { cluster, model, operator, topic } = this
    if (!cluster.rng.chance(0.3)) return
    const name = `${topic}-before-${mistake.event.id}`
    const restore = await operator.run(
      mistake,
      { topics: [topic], rename: { [topic]: name } },
      false,
    )
    if (restore === undefined) return
    const { records } = await this.read(name)
    model.compareCopy(name, records, mistake)
    this.copies.set(name, records)
    cluster.count('compared a copy')
    cluster.add('records compared', records.length)
  }

  private async compare(): Promise<void> {
    const { cluster, model, topic } = this
    const readAt = cluster.clock.now()
    const { description, records } = await this.read(topic)
    const { config, partitions } = description
    checkEqual(`the shape of ${topic}`, { partitions: partitions.length, config }, this.shape)
    cluster.add('records appended again', model.compare(records, readAt))
    cluster.add('records compared', records.length)
  }

  /** Both must read what is written from now on. With `hasLostNothing`, the native group must read all. */
  private async checkConsumers(hasLostNothing: boolean): Promise<void> {
    const { cluster, model } = this
    const { clock } = cluster
    const from = clock.now()
    await clock.sleep(800)
    const to = clock.now()
    const required = [
      [this.native, model.committedIn({ from: hasLostNothing ? this.consumedUntil : from, to })],
      [this.kafka, model.committedIn({ from, to })],
    ] as const
    let waitedMs = 0
    for (const [{ consumed, group }, records] of required) {
      for (const record of records)
        while (!consumed.has(record.value)) {
          check(waitedMs < consumeMsMax, `group ${group} has missed ${describe(record)}`)
          if (cluster.isHealed) waitedMs += 100
          await clock.sleep(100)
        }
      cluster.add('records that a running group had to read', records.length)
    }
    this.consumedUntil = from
  }

  /** It uses one connection, because a broker that lags may still serve a topic that was replaced. */
  private async read(topic: string): Promise<Content> {
    const { client } = this.operator
    for (;;) {
      const connection = await client.connect()
      const content = await this.cluster.strict.call('a read', readErrors, async () => {
        const description = await client.send(connection, 'describeTopic', { topic })
        const records: FoundRecord[] = []
        // The description ends before the open transactions.
        const ends = connection.node.broker.topicByName(topic)?.partitions.map(({ next }) => next)
        for (const { partition, startOffset } of description.partitions)
          for (let from: number = startOffset; from < (ends?.[partition] ?? 0); ) {
            const fields = { topic, partition, from, format: 'records' }
            const { items, next } = await client.send(connection, 'fetch', fields)
            const gap = items.find(each => 'gap' in each && ['trimmed', 'lost'].includes(each.gap))
            check(gap === undefined, `${topic}[${partition}] has the gap ${JSON.stringify(gap)}`)
            records.push(...recordsOf(items).map(record => ({ ...record, partition })))
            from = next
          }
        return { description, records }
      })
      if (content !== undefined) return content
    }
  }
}
