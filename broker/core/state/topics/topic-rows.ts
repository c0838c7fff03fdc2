// The state store rows of topics and partitions.

import { packFrame } from '../../../../wire/frames/frame.ts'
import { packRow } from '../store/row-bytes.ts'
import { unpackRow } from '../trusted-frame.ts'
import {
  type ImportSource,
  type Jump,
  newPartitions,
  type Origin,
  type PartitionState,
  type PastRestore,
  type TopicRestore,
  type TopicState,
} from './topics.ts'

type RestoreRow = [
  id: string,
  index: number,
  done: boolean,
  ranges: Uint8Array,
  source?: ImportSource | null,
  past?: PastRestore,
]
type EpochRow = [partitions: number, lsn: number, ends: number[]]

interface TopicRow {
  id: number
  name: string
  partitions: number
  config: Record<string, string>
  createdAt: number
  /** The partition epochs. */
  e?: EpochRow[]
  r?: RestoreRow
  /** `activity` */
  a?: [time: number, lsn: number]
}

/** A stored `PartitionState`. The keys are short, because each partition has a row. */
export interface PartitionRow {
  /** `topicId` */
  t: number
  /** `partition` */
  p: number
  /** `start` */
  s: number
  /** `next` */
  n: number
  /** `bytes` */
  b: number
  /** `records` */
  q?: number
  /** `maxTimestamp` */
  m: number
  /** `movedTo` */
  v?: number
  /** `compaction` */
  c?: [to: number, bytes: number, tombstones: number, horizon: number, horizonTime: number]
  /** `trimmedAt` */
  l?: number
  /** `prependedAt` */
  r?: number
  /** `transactions.abortedTo` */
  x?: number
  /** `compacting` */
  k?: [to: number, lsn: number]
  /** `historyFrom` */
  h?: number
  /** `origins` */
  o?: readonly Origin[]
  /** `listedJumps` */
  j?: readonly Jump[]
}

export function encodeTopic(topic: TopicState): Uint8Array {
  const { id, name, config, createdAt, epochs, restore, activity } = topic
  const e = epochs.map(({ partitions, lsn, ends }): EpochRow => [partitions, lsn, [...ends]])
  const r = restore && { r: encodeRestore(restore) }
  return packFrame({
    id,
    name,
    partitions: topic.partitions.length,
    config,
    createdAt,
    e,
    ...r,
    ...(activity && { a: [activity.time, activity.lsn] }),
  } satisfies TopicRow)
}

/** The partitions are empty until {@link loadPartition} fills them. */
export function decodeTopic(value: Uint8Array): TopicState {
  const row = unpackRow<TopicRow>(value)
  const count = row.partitions
  // Absent in states that predate added partitions. The creation LSN is then unknown.
  const epochs = row.e ?? [[count, 0, []]]
  return {
    id: row.id,
    name: row.name,
    partitions: newPartitions(row.id, 0, count),
    epochs: epochs.map(([partitions, lsn, ends]) => ({ partitions, lsn, ends })),
    config: row.config,
    createdAt: row.createdAt,
    ...(row.r === undefined ? {} : { restore: decodeRestore(row.r) }),
    ...(row.a && { activity: { time: row.a[0], lsn: row.a[1] } }),
  }
}

function encodeRestore({ id, index, done, ranges, source, past }: TopicRestore): RestoreRow {
  if (past !== undefined) return [id, index, done, ranges, source ?? null, past]
  return source === undefined ? [id, index, done, ranges] : [id, index, done, ranges, source]
}

function decodeRestore([id, index, done, ranges, source, past]: RestoreRow): TopicRestore {
  const restore = { id, index, done, ranges: new Uint8Array(ranges), ...(past && { past }) }
  if (source === undefined || source === null) return restore
  return { ...restore, source: { ...source, leaderEpochs: new Uint8Array(source.leaderEpochs) } }
}

/** Sets all stored fields except `records`, which older rows lack. */
export function loadPartition(partition: PartitionState, row: PartitionRow): void {
  partition.start = row.s
  partition.next = row.n
  partition.bytes = row.b
  partition.maxTimestamp = row.m
  partition.movedTo = row.v ?? 0
  if (row.c !== undefined) {
    const [to, bytes, tombstones, horizon, horizonTime] = row.c
    partition.compaction = { to, bytes, tombstones, horizon, horizonTime }
  }
  if (row.k !== undefined) partition.compacting = { to: row.k[0], lsn: row.k[1] }
  partition.historyFrom = row.h ?? 0
  partition.prependedAt = row.r ?? 0
  if (row.o !== undefined) partition.origins = row.o
  if (row.j !== undefined) partition.listedJumps = row.j
  // Open transactions are known once they are loaded.
  if (row.x !== undefined)
    partition.transactions = {
      unstable: Number.MAX_SAFE_INTEGER,
      abortedTo: row.x,
    }
  // An older state does not record when records were trimmed, so assume the most recent time possible.
  const unknown = partition.start > 0 ? Number.MAX_SAFE_INTEGER : 0
  partition.trimmedAt = row.l ?? unknown
}

export function encodePartition(p: PartitionState): Uint8Array {
  const { to, bytes, tombstones, horizon, horizonTime } = p.compaction
  return packRow({
    t: p.topicId,
    p: p.partition,
    s: p.start,
    n: p.next,
    b: p.bytes,
    q: p.records,
    m: p.maxTimestamp,
    v: p.movedTo,
    c: [to, bytes, tombstones, horizon, horizonTime],
    l: p.trimmedAt,
    ...(p.prependedAt === 0 ? {} : { r: p.prependedAt }),
    ...(p.transactions === undefined ? {} : { x: p.transactions.abortedTo }),
    ...(p.compacting === undefined ? {} : { k: [p.compacting.to, p.compacting.lsn] }),
    ...(p.historyFrom === 0 ? {} : { h: p.historyFrom }),
    ...(p.origins && { o: p.origins }),
    ...(p.listedJumps?.length ? { j: p.listedJumps } : {}),
  } satisfies PartitionRow)
}
