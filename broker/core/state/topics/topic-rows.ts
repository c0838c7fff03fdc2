// The state store rows of topics and partitions.

import { type Frame, packFrame } from '../../../../wire/frames/frame.ts'
import { packRow } from '../store/row-bytes.ts'
import { unpackTrusted } from '../trusted-frame.ts'
import {
  type ImportSource,
  type Jump,
  newPartitions,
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

export function encodeTopic(topic: TopicState): Uint8Array {
  const { id, name, config, createdAt, epochs, restore } = topic
  const e = epochs.map(({ partitions, lsn, ends }): EpochRow => [partitions, lsn, [...ends]])
  const r = restore && { r: encodeRestore(restore) }
  return packFrame({ id, name, partitions: topic.partitions.length, config, createdAt, e, ...r })
}

/** The partitions are empty until {@link loadPartition} fills them. */
export function decodeTopic(value: Uint8Array): TopicState {
  const row = unpackTrusted(value)
  const count = row.partitions as number
  // Absent in states that predate added partitions. The creation LSN is then unknown.
  const epochs = (row.e as EpochRow[] | undefined) ?? [[count, 0, []]]
  return {
    id: row.id as number,
    name: row.name as string,
    partitions: newPartitions(row.id as number, 0, count),
    epochs: epochs.map(([partitions, lsn, ends]) => ({ partitions, lsn, ends })),
    config: row.config as Record<string, string>,
    createdAt: row.createdAt as number,
    ...(row.r === undefined ? {} : { restore: decodeRestore(row.r as RestoreRow) }),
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
export function loadPartition(partition: PartitionState, row: Frame): void {
  partition.start = row.s as number
  partition.next = row.n as number
  partition.bytes = row.b as number
  partition.maxTimestamp = row.m as number
  partition.movedTo = (row.v as number | undefined) ?? 0
  const c = row.c as [number, number, number, number, number] | undefined
  if (c !== undefined) {
    const [to, bytes, tombstones, horizon, horizonTime] = c
    partition.compaction = { to, bytes, tombstones, horizon, horizonTime }
  }
  const k = row.k as [number, number] | undefined
  if (k !== undefined) partition.compacting = { to: k[0], lsn: k[1] }
  partition.historyFrom = (row.h as number | undefined) ?? 0
  if (row.j !== undefined) partition.listedJumps = row.j as Jump[]
  // Open transactions are known once they are loaded.
  if (row.x !== undefined)
    partition.transactions = {
      unstable: Number.MAX_SAFE_INTEGER,
      abortedTo: row.x as number,
    }
  // An older state does not record when records were trimmed, so assume the most recent time possible.
  const unknown = partition.start > 0 ? Number.MAX_SAFE_INTEGER : 0
  partition.trimmedAt = (row.l as number | undefined) ?? unknown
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
    ...(p.transactions === undefined ? {} : { x: p.transactions.abortedTo }),
    ...(p.compacting === undefined ? {} : { k: [p.compacting.to, p.compacting.lsn] }),
    ...(p.historyFrom === 0 ? {} : { h: p.historyFrom }),
    ...(p.listedJumps?.length ? { j: p.listedJumps } : {}),
  })
}
