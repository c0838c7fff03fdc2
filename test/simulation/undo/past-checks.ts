// Compares a snapshot of the past with the state that the brokers had then, and its records with the writers' models.

import { readStoredHeader } from '../../../broker/core/batches/stored-batch.ts'
import { allPartitions, type RecordModel as KafkaModel } from '../kafka/record-model.ts'
import { check, checkEqual } from '../service/checks.ts'
import { nameOf, recordsOf, type TextRecord, withoutMetadata } from '../service/record-model.ts'
import type { TopicPartition } from '../service/responses.ts'
import type { ArchivedPartition } from '../service/snapshot-client.ts'
import type { Past } from './past-client.ts'
import type { StateSummary } from './past-states.ts'

export interface Models {
  /** By offset; undefined for a topic without a model. */
  readonly recordsOf: (partition: TopicPartition) => readonly TextRecord[] | undefined
  readonly kafka: KafkaModel
}

/** Call it once the models are complete. */
export function checkRecords(past: Past, models: Models): void {
  for (const archived of past.partitions) {
    const name = `${nameOf(archived)} at position ${past.position}`
    const topic = past.state.topics.find(each => each.name === archived.topic)
    const state = topic?.partitions[archived.partition]
    check(topic !== undefined && state !== undefined, `${name} did not exist`)
    checkEqual(`the offsets of ${name}`, [archived.start, archived.end], [state.start, state.next])
    for (const item of archived.items) {
      if ('gap' in item)
        check(['compacted', 'aborted'].includes(item.gap), `${name} has a ${item.gap} gap`)
    }
    const isCompacted = topic.config['cleanup.policy'] === 'compact'
    if (!isCompacted) checkTransactions(name, archived, state, models.kafka)
    const written = models.recordsOf(archived)
    if (written === undefined) continue
    const found = recordsOf(archived.items).filter(({ offset }) => offset >= state.start)
    const all = written.slice(state.start, state.next).map(withoutMetadata)
    const offsets = new Set(found.map(({ offset }) => offset))
    checkEqual(name, found, isCompacted ? all.filter(({ offset }) => offsets.has(offset)) : all)
    checkEqual(`the latest records of ${name}`, latest(found), latest(all))
  }
}

/** It has each committed record below the last stable offset, and none of an aborted or open transaction. */
function checkTransactions(
  name: string,
  { topic, partition, items }: ArchivedPartition,
  { start, stable }: StateSummary['topics'][number]['partitions'][number],
  model: KafkaModel,
): void {
  const source = allPartitions.find(each => each.name === topic && each.index === partition)
  if (source === undefined) return
  const committed = model.committedOffsets(source).filter(offset => offset >= start)
  const found = items
    .flatMap(item =>
      'batch' in item
        ? Array.from({ length: readStoredHeader(item.batch).count }, (_, i) => item.offset + i)
        : [],
    )
    .filter(offset => offset >= start)
  const expected = committed.filter(
    offset => offset < stable || (offset > stable && found.includes(offset)),
  )
  checkEqual(`the committed offsets of ${name}`, found, expected)
}

const latest = (records: readonly TextRecord[]): ReadonlyMap<string, TextRecord> =>
  new Map(records.map(record => [record.key, record]))
