// What the Kafka producers wrote, and what read-committed clients may therefore see. Every record has a unique value.

import { check } from './kafka-client.ts'

export interface TopicPartition {
  readonly name: string
  readonly index: number
}

export interface SimRecord {
  readonly key: string
  readonly value: string
}

export interface FetchedRecord extends SimRecord {
  readonly offset: number
}

/** Shared by the records of a transaction. It is `committing` from the commit request until the outcome is known. */
export interface Outcome {
  state: 'open' | 'committing' | 'committed' | 'aborted'
}

interface Written extends SimRecord {
  readonly partition: TopicPartition
  readonly outcome: Outcome
  offset?: number
}

export const eventsTopic = 'events'
export const eventPartitions: readonly TopicPartition[] = [0, 1, 2].map(index => ({
  name: eventsTopic,
  index,
}))
export const compactedPartition: TopicPartition = { name: 'compacted', index: 0 }
export const allPartitions = [...eventPartitions, compactedPartition]

export class RecordModel {
  private readonly written = new Map<string, Written>()

  create(partition: TopicPartition, key: string, outcome: Outcome): SimRecord {
    const record = { key, value: `record ${this.written.size}`, partition, outcome }
    this.written.set(record.value, record)
    return record
  }

  /** Call for each acknowledgment. A record has one offset, however often it was sent (invariant 6). */
  locate(partition: TopicPartition, { key, offset, value }: FetchedRecord): Outcome {
    const record = this.written.get(value)
    check(record?.partition === partition && record.key === key, `${value} was not written here`)
    record.offset ??= offset
    check(record.offset === offset, `${value} is at the offsets ${record.offset} and ${offset}`)
    return record.outcome
  }

  /** Call for each record that a read-committed client gets. */
  observe(partition: TopicPartition, record: FetchedRecord): void {
    const outcome = this.locate(partition, record)
    if (outcome.state === 'committing') outcome.state = 'committed'
    check(outcome.state === 'committed', `read ${record.value} of an ${outcome.state} transaction`)
  }

  /** In ascending order. */
  committedOffsets(partition: TopicPartition): readonly number[] {
    return [...this.written.values()]
      .filter(each => each.partition === partition && each.outcome.state === 'committed')
      .flatMap(({ offset }) => offset ?? [])
      .sort((a, b) => a - b)
  }

  /** The committed values that a client has not got, apart from those that compaction may remove. */
  missing(partitions: readonly TopicPartition[], got: ReadonlySet<string>): readonly string[] {
    const committed = [...this.written.values()].filter(
      ({ outcome, partition }) => outcome.state === 'committed' && partitions.includes(partition),
    )
    const compacted = committed.filter(({ partition }) => partition === compactedPartition)
    const isReplaced = ({ key, offset = 0, partition }: Written): boolean =>
      partition === compactedPartition &&
      compacted.some(other => other.key === key && (other.offset ?? 0) > offset)
    return committed
      .filter(each => !got.has(each.value) && !isReplaced(each))
      .map(({ value }) => value)
  }
}
