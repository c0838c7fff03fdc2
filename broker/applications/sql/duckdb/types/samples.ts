// Keeps the shapes of the relations' samples for as long as a new sample would have the same records.
//
// A topic's sample changes with each record. That of a large table changes only with the rows at its ends:
//
//   keys   |---- first rows ----|------------ not sampled ------------|---- last rows ----|
//                              low                                   high

import { schemaIdOf } from '../../../../../wire/schemas.ts'
import { compareKeys } from '../../../../../wire/tables.ts'
import type { Relation } from '../../session/messages.ts'
import { Memo } from '../memo.ts'
import { recordsOf, type ScannedRecord } from '../records.ts'
import type { Shape } from './shape.ts'

interface Sample {
  readonly record: Shape
  /** That of the relation's `sampleVersion`. */
  readonly end: number
  readonly unsampled: readonly [low: Uint8Array, high: Uint8Array] | undefined
  /** Unix ms. A row expires before the log shows it. */
  readonly expiresAt: number
  readonly valueBytes: number
}

/** Reading more changes would save little. */
const changesMax = 200
/** The shapes keep the text of the values, and parts of it. */
const samples = new Memo<Sample>('samples', ({ valueBytes }) => 4 * valueBytes)

/** @param columns the declared columns whose content is inferred @returns a copy */
export function keptShapeOf(
  relation: Relation,
  columns: readonly string[] | undefined,
): Shape | undefined {
  const { sampleVersion: version } = relation
  if (version === undefined) return undefined
  const key = JSON.stringify([version.id, columns])
  const sample = samples.get(key)
  if (sample === undefined || Date.now() >= sample.expiresAt) return undefined
  if (sample.end !== version.end) {
    if (!isUnaffected(relation, sample, version.end)) return undefined
    samples.set(key, { ...sample, end: version.end })
  }
  return sample.record.copy()
}

/** @param ends the first records, and the last ones from the end backward, of which `count` were requested each */
export function keepShape(
  { isTable, sampleVersion: version }: Relation,
  columns: readonly string[] | undefined,
  record: Shape,
  ends: readonly (readonly ScannedRecord[])[],
  count: number,
): void {
  const records = ends.flat()
  // An empty sample may stand for an error, and the registry can change without the relation.
  if (version === undefined || records.length === 0) return
  if (records.some(each => schemaIdOf(each, 'value') !== undefined)) return
  const [low, high] = ends.map(rows => (isTable ? rows[count - 1]?.key : undefined))
  samples.set(JSON.stringify([version.id, columns]), {
    record: record.copy(),
    end: version.end,
    // A view would keep the whole message in memory.
    unsampled: low && high ? [Uint8Array.from(low), Uint8Array.from(high)] : undefined,
    expiresAt: records.reduce((min, each) => Math.min(min, each.expiresAt ?? min), Infinity),
    valueBytes: records.reduce((sum, each) => sum + (each.value?.length ?? 0), 0),
  })
}

/** Whether the table's changelog shows only rows outside the sample up to `toOffset`. */
function isUnaffected(table: Relation, { end, unsampled }: Sample, toOffset: number): boolean {
  if (unsampled === undefined || toOffset < end || toOffset - end > changesMax) return false
  const [low, high] = unsampled
  let count = 0
  for (const changes of recordsOf(
    table,
    { fromOffset: end, toOffset },
    { isSample: true, fields: [] },
  ))
    for (const { key } of changes)
      if (key !== null && compareKeys(low, key) < 0 && compareKeys(key, high) < 0) count++
  // Compaction may have removed some changes.
  return count === toOffset - end
}
