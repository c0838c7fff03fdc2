// Random changes to the Kafka model: by clients, by the cluster itself, and those that can invalidate a copy.

import type { GroupOffset } from '../../../../broker/cli/import/source-groups.ts'
import { zeroUuid } from '../../../../wire/kafka/messages/records.ts'
import type { ModelRecord } from './model-batch.ts'
import { isCompacted, type ModelGroup, type ModelTopic, metadataOf } from './model-cluster.ts'
import { ModelPartition } from './model-partition.ts'
import type { World } from './world.ts'

export interface Target {
  readonly topic: ModelTopic
  readonly index: number
  readonly log: ModelPartition
}

/** Each of these must prevent a cutover. */
export const activities = [
  'writes',
  'transaction',
  'members',
  'commits',
  'pending offsets',
] as const
export type Activity = (typeof activities)[number]

export const staleMsMax = 400
const topicsMax = 3
const partitionsMax = 3

export class Workload {
  private readonly world: World
  /** Makes values, commits and topic ids unique. */
  private counter = 0

  constructor(world: World) {
    this.world = world
  }

  get targets(): readonly Target[] {
    return [...this.world.kafka.topics.values()].flatMap(topic =>
      topic.partitions.map((log, index) => ({ topic, index, log })),
    )
  }

  createTopic(name = `${this.world.kafka.id}-t${this.world.kafka.topics.size}`): void {
    const { kafka, random } = this.world
    const id = kafka.version === '2.7' ? zeroUuid : String(++this.counter).padStart(32, '0')
    const config = {
      'cleanup.policy': random.pick(['delete', 'delete', 'compact', 'compact,delete']),
      'delete.retention.ms': random.pick(['300', '2000', '86400000']),
      'message.timestamp.type': random.oneIn(4) ? 'LogAppendTime' : 'CreateTime',
      'retention.ms': '-1',
    }
    const partitions = Array.from({ length: 1 + random.below(2) }, () => this.newPartition())
    kafka.topics.set(name, { name, id, partitions, config })
  }

  /** A request of a producer, a consumer or an admin client. */
  clientStep(): void {
    const { kafka, random, reach } = this.world
    const target = random.pick(this.targets)
    const { topic, log } = target
    const group = random.pick(kafka.groups)
    const choice = random.below(100)
    if (choice < 55) this.produce(target)
    else if (choice < 80) this.endTransaction(log)
    else if (choice < 87) this.commit(group, this.offsetIn(target))
    else if (choice < 90) group.subscription = random.oneIn(2) ? [] : [topic.name]
    else if (choice < 95) this.deleteRecords(target)
    else if (choice < 98) topic.config['max.message.bytes'] = String(100_000 + ++this.counter)
    else {
      this.delayMetadata()
      if (choice === 98 && topic.partitions.length < partitionsMax) {
        topic.partitions.push(this.newPartition())
        if (this.world.storedEnds.size > 0) reach('added partition')
      } else if (kafka.topics.size < topicsMax) {
        this.createTopic()
        if (this.world.storedEnds.size > 0) reach('new topic')
      }
    }
  }

  /** A change that is no reason to refuse a cutover. */
  clusterStep(): void {
    const { kafka, random, clock, reach } = this.world
    const target = random.pick(this.targets)
    if (!random.oneIn(4)) return this.compact(target)
    this.delayMetadata()
    const elect = (): void => target.log.elect(random.pick(kafka.nodeIds))
    if (!random.oneIn(4)) return elect()
    reach('no leader')
    target.log.elect(-1)
    clock.at(clock.now() + random.below(staleMsMax), elect)
  }

  moveCoordinator(): void {
    const { kafka, random, clock } = this.world
    const group = random.pick(kafka.groups)
    group.coordinatorId = random.pick(kafka.nodeIds)
    group.movingUntil = clock.now() + random.below(200)
  }

  /** An unclean election, after which the log grows again. */
  truncate(): void {
    const { kafka, random, changed } = this.world
    const target = random.pick(this.targets)
    const { topic, log } = target
    const offset = random.pick(log.truncationPoints.slice(-6))
    if (offset === undefined) return
    if (offset < log.listedEnd) changed.add(topic.name)
    log.truncate(offset, random.pick(kafka.nodeIds))
    for (let i = random.below(12); i > 0; i--) this.produce(target)
  }

  recreate(): void {
    const { kafka, random, changed } = this.world
    const { name } = random.pick(this.targets).topic
    changed.add(name)
    this.createTopic(name)
    for (const group of kafka.groups)
      group.offsets = group.offsets.filter(({ topic }) => topic !== name)
    for (const target of this.targets.filter(({ topic }) => topic.name === name))
      for (let i = random.below(40); i > 0; i--) this.produce(target)
  }

  /** The cleaner then also removes the records without a key. */
  enableCompaction(): void {
    this.world.random.pick(this.targets).topic.config['cleanup.policy'] = 'compact'
  }

  /** Starts or continues an activity. */
  sustain(activity: Activity): void {
    const [target, group] = [this.targets[0] as Target, this.world.kafka.groups[0] as ModelGroup]
    if (activity === 'writes') this.produce(target, -1)
    else if (activity === 'members') group.subscription = [target.topic.name]
    else if (activity === 'commits') this.commit(group, this.offsetIn(target))
    else if (activity === 'transaction') {
      // The last stable offset never lies before the start, so a deleted transaction would not show.
      if (target.log.stable === target.log.end) this.produce(target, 2)
    } else if (group.pending === undefined) {
      this.commit(group, this.offsetIn(target))
      group.pending = this.offsetIn(target)
    }
  }

  stopClients(): void {
    for (const { log } of this.targets) while (log.open.length > 0) this.endTransaction(log)
    for (const group of this.world.kafka.groups) {
      if (group.pending !== undefined) this.commit(group, group.pending)
      group.pending = undefined
      group.subscription = []
    }
  }

  /** Producer 1 is idempotent, and the higher ones are transactional. */
  private produce(
    { topic, log }: Target,
    producerId = this.world.random.pick([-1, -1, 1, 2, 3, 4]),
  ): void {
    const { random, clock } = this.world
    const hasTimestamps = !random.oneIn(10)
    const records = Array.from(
      { length: 1 + random.below(4) },
      (_, i): ModelRecord => ({
        offset: log.end + i,
        timestamp: hasTimestamps ? clock.wall() + 1000 - random.below(5000) : -1,
        key: !isCompacted(topic) && random.oneIn(5) ? null : `k${random.size(30)}`,
        value: random.oneIn(5) ? null : `v${++this.counter}`,
        headers: [
          ['id', String(++this.counter)] as const,
          ...(random.oneIn(4) ? [['empty', random.pick([null, ''])] as const] : []),
        ],
      }),
    )
    const isAppendTime = topic.config['message.timestamp.type'] === 'LogAppendTime'
    log.append({
      records,
      producerId,
      transaction: producerId > 1 ? log.transactionOf(producerId) : undefined,
      isGzip: random.oneIn(5),
      appendTime: isAppendTime ? clock.wall() : undefined,
    })
  }

  private endTransaction(log: ModelPartition): void {
    const { random, clock } = this.world
    const [transaction] = random.oneIn(3) ? log.open.slice(-1) : log.open
    if (transaction !== undefined)
      log.endTransaction(transaction, random.oneIn(3) ? 'abort' : 'commit', clock.wall())
  }

  private offsetIn({ topic, index, log }: Target): GroupOffset {
    const offset = log.end - this.world.random.size(log.end)
    return { topic: topic.name, partition: index, offset, metadata: `m${++this.counter}` }
  }

  private commit(group: ModelGroup, offset: GroupOffset): void {
    const others = group.offsets.filter(
      ({ topic, partition }) => topic !== offset.topic || partition !== offset.partition,
    )
    group.offsets = [...others, offset]
  }

  private deleteRecords({ topic, index, log }: Target): void {
    const { random, storedEnds, reach } = this.world
    if (!topic.config['cleanup.policy']?.includes('delete')) return
    const kept = log.stable - log.start
    log.deleteBefore(log.start + (random.oneIn(4) ? kept - random.size(kept) : random.size(kept)))
    if (log.start > (storedEnds.get(`${topic.name}[${index}]`) ?? Infinity))
      reach('deletion past the copy')
  }

  private compact({ topic, index, log }: Target): void {
    const { random, clock, storedEnds, changed } = this.world
    if (!isCompacted(topic)) return
    const retentionMs = Number(topic.config['delete.retention.ms'])
    const expired = log.compact(log.end - random.size(log.end), clock.wall(), retentionMs)
    const storedEnd = storedEnds.get(`${topic.name}[${index}]`) ?? 0
    if (log.listedEnd > 0 && expired.some(({ offset }) => offset >= storedEnd))
      changed.add(topic.name)
  }

  private newPartition(): ModelPartition {
    return new ModelPartition(this.world.random.pick(this.world.kafka.nodeIds))
  }

  /** One node may learn of the next change late. */
  private delayMetadata(): void {
    const { kafka, random, clock } = this.world
    if (kafka.nodeIds.length === 1 || random.oneIn(2)) return
    const until = clock.now() + random.below(staleMsMax)
    kafka.staleMetadata.set(random.pick(kafka.nodeIds), { until, topics: metadataOf(kafka) })
  }
}
