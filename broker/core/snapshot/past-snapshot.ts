// A snapshot of a past moment: the state of then, in a scratch store, and a reader for its batches. The state does not
// change, so the snapshot is consistent however long it is read. A batch that the log has lost since is an error.

import { segmentAt } from '../../../loglets/chain.ts'
import { lsn } from '../../../loglets/contract.ts'
import { runSliced } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { TopicKind } from '../../../wire/responses/history.ts'
import { companionTopics, topicKind } from '../../../wire/topic-kind.ts'
import { isInternalTopicName, sourceTopicName } from '../../../wire/topic-name.ts'
import { Reader } from '../engine/read/reader.ts'
import { TailCache } from '../engine/read/tail-cache.ts'
import { type PastLog, unavailable } from '../engine/undo/past-log.ts'
import type { PastState } from '../engine/undo/rebuild-past.ts'
import type { StateMachine } from '../state/state-machine.ts'
import { rowsPerStep, type Steps } from '../state/steps.ts'
import { isHidden, isVisible, type TopicState } from '../state/topics/topics.ts'
import type { Moment } from '../state/undo/undo-machine.ts'
import { packImage, type SnapshotImage } from './image.ts'
import { copyState, type SecurityCopy, selectTopics } from './state-copy.ts'

export interface PastSelection {
  /** Default: all topics, and the state that belongs to none. */
  readonly topics?: readonly string[] | undefined
  /** The groups whose offsets are wanted. */
  readonly groups?: readonly string[] | undefined
}

export interface PastTopic {
  readonly topic: string
  readonly kind: TopicKind
  readonly partitions: number
  readonly records: number
  readonly bytes: number
  readonly hasShareGroups: boolean
}

export interface PastOffset {
  readonly topic: string
  readonly topicId: number
  /** That of the topic, which keeps it through a restore. */
  readonly createdAt: number
  readonly partition: number
  readonly offset: number
}

export interface PastGroup {
  readonly group: string
  readonly type: 'consumer' | 'share'
  /** For a share group, the first record that it had not finished. */
  readonly offsets: readonly PastOffset[]
}

export class PastSnapshot {
  readonly machine: StateMachine
  readonly moment: Readonly<Moment>
  readonly reader: Reader
  private readonly log: PastLog
  /** By name. */
  private readonly selected = new Map<string, TopicState>()

  /** With `force`, a batch that is lost reads as a gap. */
  constructor(log: PastLog, { machine, moment }: PastState, force: boolean) {
    this.log = log
    this.machine = machine
    this.moment = moment
    const fail = (position: number, detail = 'trimmed'): never => {
      throw unavailable(
        `the batch at log position ${position} cannot be read any longer: ${detail}`,
      )
    }
    this.reader = new Reader({
      log,
      topics: machine.topics,
      history: machine.transactions.history,
      cache: new TailCache(0),
      onCorruption: force ? () => {} : fail,
      onTrimmed: fail,
      sync: async () => {},
    })
  }

  /** A topic of the image. */
  topic(name: string): TopicState | undefined {
    return this.selected.get(name)
  }

  /** The selected topics that clients can see. */
  describeTopics(): readonly PastTopic[] {
    const listed = [...this.selected.values()].filter(({ name }) => !isInternalTopicName(name))
    return listed.map(topic => ({
      topic: topic.name,
      kind: topicKind(topic),
      partitions: topic.partitions.length,
      records: topic.partitions.reduce(
        (sum, each) => sum + Math.min(each.records, each.next - each.start),
        0,
      ),
      bytes: topic.partitions.reduce((sum, { bytes }) => sum + bytes, 0),
      hasShareGroups: this.machine.shares.registry.onTopic(topic.id).length > 0,
    }))
  }

  /** @throws UNKNOWN_GROUP */
  describeGroup(group: string): PastGroup {
    const { groups, shares, topics } = this.machine
    const [consumer, share] = [groups.registry.byName.get(group), shares.registry.byName.get(group)]
    if (consumer === undefined && share === undefined)
      throw new LogloomError(
        'UNKNOWN_GROUP',
        `group ${group} ${this.absence}`,
        { group },
        lookEarlier,
      )
    const rows = share
      ? [...share.partitions.values()].map(({ topicId, partition, start }) => ({
          topicId,
          partition,
          offset: start,
        }))
      : [...(consumer?.offsets ?? [])].flatMap(([topicId, offsets]) =>
          [...offsets].map(([partition, { offset }]) => ({ topicId, partition, offset })),
        )
    const offsets = rows.flatMap(row => {
      const topic = topics.byId.get(row.topicId)
      return topic === undefined || isInternalTopicName(topic.name) || row.offset < 0
        ? []
        : { topic: topic.name, createdAt: topic.createdAt, ...row }
    })
    return { group, type: share ? 'share' : 'consumer', offsets }
  }

  /** `rights` are those of today. @throws UNKNOWN_TOPIC, HISTORY_UNAVAILABLE, LIMIT_EXCEEDED */
  async capture(
    { topics }: PastSelection,
    rights: SecurityCopy | undefined,
  ): Promise<SnapshotImage> {
    this.select(topics)
    await runSliced(this.checkBatches(), 'background')
    const all = await runSliced(copyState(this.machine, false), 'background')
    const ids = new Set([...this.selected.values()].map(({ id }) => id))
    const { position, time } = this.moment
    return packImage({ ...(topics ? selectTopics(all, ids) : all), position, time, rights })
  }

  /** Checks all topics, without an image. @throws HISTORY_UNAVAILABLE */
  checkAll(): Promise<void> {
    this.select(undefined)
    return runSliced(this.checkBatches(), 'background')
  }

  private get absence(): string {
    const { position, time } = this.moment
    return `did not exist at position ${position} (${new Date(time).toISOString()})`
  }

  /** A topic brings its internal topics and its companions. */
  private select(names: readonly string[] | undefined): void {
    const all = [...this.machine.topics.byId.values()].filter(
      each => isVisible(each) && !isHidden(each),
    )
    const byName = new Map(all.map(topic => [topic.name, topic]))
    const wanted = new Set(names)
    for (const name of names ?? []) {
      const topic = byName.get(name)
      if (topic === undefined)
        throw new LogloomError(
          'UNKNOWN_TOPIC',
          `${name} ${this.absence}`,
          { topic: name },
          lookEarlier,
        )
      for (const companion of companionTopics(topic)) wanted.add(companion)
    }
    for (const topic of all)
      if (names === undefined || wanted.has(sourceTopicName(topic.name)))
        this.selected.set(topic.name, topic)
  }

  /** Finds trimmed batches before anything is copied. */
  private *checkBatches(): Steps {
    const { chain, trimPoint } = this.log
    if (trimPoint === 0 && !chain.segments.some(({ isTrimmed }) => isTrimmed)) return
    let count = 0
    for (const { name, partitions } of this.selected.values()) {
      for (const state of partitions) {
        for (const entry of this.machine.topics.entriesFrom(state, state.start)) {
          const isGone = entry.lsn < trimPoint || segmentAt(chain, lsn(entry.lsn))?.isTrimmed
          if (isGone && entry.length > 0) {
            throw unavailable(
              `${name} cannot be restored whole: ` +
                `the log no longer has offset ${entry.base} of partition ${state.partition}`,
            )
          }
          if (++count % rowsPerStep === 0) yield
        }
        yield
      }
    }
  }
}

const lookEarlier = {
  hint: 'check the name, or choose another moment: `logloom history` lists deletions',
}
