// The requests of an import (protocol.md 13.4), without Kafka. The restore id is the topic's name.

import { itemHeader } from '../../../../../broker/core/snapshot/items.ts'
import {
  groupRow,
  packNumbers,
  packPage,
  topicRow,
} from '../../../../../broker/core/snapshot/rows.ts'
import type { Frame } from '../../../../../wire/frames/frame.ts'
import { encodeBatch } from '../../../../../wire/index.ts'

/** The offsets of a batch, or the start and end of a partition. */
export type Span = readonly [from: number, to: number]

export interface ImportOptions {
  readonly config?: Readonly<Record<string, string>>
  readonly leaderEpochs?: readonly number[]
  readonly copiedAt?: number
}

/** The fields of `importTopic`. */
export function importRequest(
  topic: string,
  ranges: readonly Span[],
  { config = {}, leaderEpochs = ranges.map(() => 0), copiedAt = 0 }: ImportOptions = {},
): Frame {
  const row = topicRow({ topic, config, createdAt: 1, epochs: [[ranges.length, []]], ranges })
  const source = { sourceId: 'source', leaderEpochs: packNumbers(leaderEpochs), copiedAt }
  return { restore: topic, page: packPage([row]), ...source }
}

export const offsetsIn = ([from, to]: Span): number[] =>
  Array.from({ length: to - from }, (_, i) => from + i)

/** A batch whose values are their offsets. All records have the same key. */
export function importedBatch(span: Span, valueBytes = 0): Uint8Array {
  const records = offsetsIn(span).map(at => ({ key: 'k', value: String(at).padEnd(valueBytes) }))
  return encodeBatch(records, { now: 1 })
}

/** The fields of `restoreBatches`. */
export function batchesRequest(
  topic: string,
  partition: number,
  after: number,
  spans: readonly Span[],
  { timestamp = 1, valueBytes = 0 }: { timestamp?: number; valueBytes?: number } = {},
): Frame {
  const parts = spans.flatMap(span => {
    const batch = importedBatch(span, valueBytes)
    return [itemHeader({ offset: span[0], next: span[1], timestamp, batch }), batch]
  })
  return { restore: topic, index: 0, partition, after, items: Buffer.concat(parts) }
}

/** The fields of `restoreState` that commit one offset for each partition. */
export function commitRequest(topic: string, group: string, offsets: readonly number[]): Frame {
  const rows = offsets.map((offset, partition) => [0, partition, offset, '', 1] as const)
  const page = packPage([groupRow({ group, assignor: 'sticky', offsets: rows })])
  return { restore: topic, kind: 'groups', page }
}
