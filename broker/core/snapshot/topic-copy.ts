// Copies the topics for a snapshot. There may be 100,000 streams, and a GC pause grows with the number of objects that
// survive it. So the copy is stored in columns, and each topic's objects exist only while its row is packed.

import type { Steps } from '../state/steps.ts'
import { rulesOf } from '../state/topics/topic-roles.ts'
import { compactedEnd, type PartitionState, type TopicState } from '../state/topics/topics.ts'

export interface TopicCopy
  extends Readonly<Pick<TopicState, 'id' | 'name' | 'config' | 'createdAt' | 'epochs'>> {
  readonly ranges: readonly (readonly [start: number, next: number])[]
  readonly compactedEnds: readonly number[]
}

/** The offset at which the snapshot ends a partition. */
export type EndOf = (partition: PartitionState) => number

/** Skips the topics that are never restored. */
export function* copyTopics(all: Iterable<TopicState>, endOf: EndOf): Steps<Iterable<TopicCopy>> {
  const columns = new TopicColumns()
  for (const topic of all) {
    if (rulesOf(topic).restored !== 'never') columns.add(topic, endOf)
    yield
  }
  return columns
}

class TopicColumns implements Iterable<TopicCopy> {
  private readonly topics: Pick<TopicState, 'id' | 'name'>[] = []
  private readonly configs: TopicState['config'][] = []
  private readonly epochs: TopicState['epochs'][] = []
  /** For each topic, `createdAt` and its partition count, and then each partition's start, end and compacted end. */
  private readonly numbers: number[] = []

  add(topic: TopicState, endOf: EndOf): void {
    this.topics.push(topic)
    this.configs.push(topic.config)
    this.epochs.push(topic.epochs)
    this.numbers.push(topic.createdAt, topic.partitions.length)
    for (const state of topic.partitions) {
      const end = endOf(state)
      this.numbers.push(state.start, end, Math.min(compactedEnd(state), end))
    }
  }

  *[Symbol.iterator](): Generator<TopicCopy> {
    let at = 0
    const next = (): number => this.numbers[at++] as number
    for (const [index, { id, name }] of this.topics.entries()) {
      const createdAt = next()
      const ranges: [start: number, next: number][] = []
      const compactedEnds: number[] = []
      for (let left = next(); left > 0; left--) {
        ranges.push([next(), next()])
        compactedEnds.push(next())
      }
      const epochs = (this.epochs[index] as TopicState['epochs']).map(epoch => ({
        ...epoch,
        ends: epoch.ends.map((end, i) => Math.min(end, ranges[i]?.[1] ?? end)),
      }))
      const config = this.configs[index] as TopicState['config']
      yield { id, name, config, createdAt, epochs, ranges, compactedEnds }
    }
  }
}
