// Validates that an archive is a consistent snapshot: chunks are in order, names and numbers are within limits, each
// partition is complete, group offsets are inside their partitions, and the footer totals match.
//
// After `done`, every byte of the file has been checked. Memory use grows with the number of topics, partitions and
// groups, not with records.

import { viewOf } from '../../../wire/bytes/view.ts'
import { type Frame, unpackFrame } from '../../../wire/frames/frame.ts'
import { bindingKey } from '../security/acl.ts'
import { entityKey } from '../security/client-quota.ts'
import { credentialKey } from '../security/scram-credential.ts'
import type { RestoredBatch, RestoredSecurityEntry } from '../state/restore/commands.ts'
import { ArchiveReader, type Chunk } from './archive-reader.ts'
import { type ChunkType, chunkBytesMax, corrupt, partitionPrefixBytes } from './format.ts'
import { parseItems } from './items.ts'
import {
  parseApplicationPage,
  parseGroupConfigs,
  parseGroups,
  parseProducers,
  parseSecurityEntries,
  parseShareGroups,
  parseTopicStatePage,
  parseTopics,
  RowsError,
  type TopicRow,
} from './rows.ts'

export interface ArchiveHead {
  /** Snapshot id. */
  readonly id: string
  /** The log position that the snapshot represents. */
  readonly position: number
  /** Log time at that position, ms. */
  readonly time: number
  /** Wall clock of the client that took it, ms. */
  readonly takenAt: number
  readonly clusterId: string
  /** Absent if the log had no timelines. */
  readonly logId?: number
  /** The broker's setting; -1 for forever. Absent up to release 0.24.0. */
  readonly logRetentionMs?: number
  /** Broker version. */
  readonly version: string
  readonly nextProducerId: number
}

export const totalNames = [
  'topics',
  'partitions',
  'batches',
  'records',
  'batchBytes',
  'groups',
  'shareGroups',
  'producers',
  'rights',
  'lostOffsets',
] as const
export type Totals = { -readonly [K in (typeof totalNames)[number]]: number }

export interface ArchiveSummary {
  readonly head: ArchiveHead
  readonly totals: Totals
  /** Hash of everything before the footer, hexadecimal. */
  readonly sha256: string
}

export interface CheckedArchive extends ArchiveSummary {
  readonly topics: readonly TopicRow[]
  /** Totals for the selected topics and the groups that read them. */
  readonly chosen: Totals
  /** By topic index, for the topics that have any. */
  readonly lostOffsets: ReadonlyMap<number, number>
  readonly applications: ApplicationTotals
}

/** The number of items in the pages of each application. */
export type ApplicationTotals = Readonly<Record<string, number>>

/** Called once for each topic, in archive order. */
export type TopicFilter = (topic: TopicRow) => boolean

const order: readonly ChunkType[] = [
  'head',
  'topics',
  'groups',
  'shares',
  'producers',
  'security',
  'groupConfigs',
  'application',
  'topicState',
  'batches',
  'footer',
]

export function emptyTotals(): Totals {
  return Object.fromEntries(totalNames.map(name => [name, 0])) as Totals
}

/** Reads only head and footer. @throws SNAPSHOT_CORRUPT */
export async function readSummary(path: string): Promise<ArchiveSummary & { bytes: number }> {
  const reader = await ArchiveReader.open(path)
  try {
    const footer = await reader.footer()
    for await (const chunk of reader.chunks()) {
      const { totals, sha256 } = footerOf(path, footer)
      return { head: headOf(path, chunk), totals, sha256, bytes: reader.bytes }
    }
    throw corrupt(path, 0, 'the head is missing')
  } finally {
    await reader.close()
  }
}

/** Reads and validates the whole archive. `onBytes` reports progress. @throws SNAPSHOT_CORRUPT, INVALID_REQUEST */
export async function checkArchive(
  path: string,
  onBytes: (done: number, total: number) => void = () => {},
  isSelected: TopicFilter = () => true,
): Promise<CheckedArchive> {
  const reader = await ArchiveReader.open(path)
  try {
    const check = new ArchiveCheck(path, isSelected)
    let digest: Uint8Array = new Uint8Array()
    // Check the footer first, so that a truncated file fails fast.
    await reader.footer()
    const chunks = reader.chunks(found => {
      digest = found
    })
    for await (const chunk of chunks) {
      check.add(chunk, digest)
      onBytes(chunk.at + chunk.payload.length, reader.bytes)
    }
    return check.done()
  } finally {
    await reader.close()
  }
}

/** Splits a `batches` chunk into topic index, partition and items. @throws SNAPSHOT_CORRUPT */
export function parseBatchesChunk(
  path: string,
  { at, payload }: Chunk,
): { readonly index: number; readonly partition: number; readonly items: Uint8Array } {
  if (payload.length <= partitionPrefixBytes) throw corrupt(path, at, 'a chunk of batches is empty')
  const view = viewOf(payload)
  return {
    index: view.getUint32(0),
    partition: view.getUint32(4),
    items: payload.subarray(partitionPrefixBytes),
  }
}

export class ArchiveCheck {
  private readonly applicationItems = new Map<string, number>()
  private readonly path: string
  private readonly topics: TopicRow[] = []
  private readonly names = new Set<string>()
  private readonly groups = new Map<string, 'group' | 'share'>()
  private readonly producers = new Set<string>()
  private readonly securityKeys = new Set<string>()
  private readonly totals = emptyTotals()
  private readonly selected = emptyTotals()
  private readonly isSelected: TopicFilter
  private readonly lostOffsets = new Map<number, number>()
  /** Indexes of the selected topics. */
  private readonly selectedTopics = new Set<number>()
  /** The last group counted in the selected totals. */
  private lastSelectedGroup = ''
  private head: ArchiveHead | undefined
  private sha256: string | undefined
  private stage = 0
  /** The group of the previous row. */
  private group = ''
  /** The current position in the partition that is being read. */
  private at = { index: 0, partition: 0, next: undefined as number | undefined, timestamp: 0 }

  constructor(path: string, isSelected: TopicFilter = () => true) {
    this.path = path
    this.isSelected = isSelected
  }

  /** Totals so far. */
  get counted(): Readonly<Totals> {
    return this.totals
  }

  get applications(): ApplicationTotals {
    return Object.fromEntries(this.applicationItems)
  }

  /** `digest` is only used for the footer. @throws SNAPSHOT_CORRUPT */
  add(chunk: Chunk, digest: Uint8Array): void {
    try {
      this.checkOrder(chunk)
      this.checkChunk(chunk, digest)
    } catch (error) {
      if ((error as { code?: unknown }).code === 'SNAPSHOT_CORRUPT') throw error
      // The parsers do not know the position, so add it here.
      throw corrupt(this.path, chunk.at, (error as Error).message, error)
    }
  }

  /** @throws SNAPSHOT_CORRUPT if the footer is missing */
  done(): CheckedArchive {
    const { applications, selected, head, sha256, topics, totals } = this
    if (head === undefined || sha256 === undefined)
      throw corrupt(this.path, 0, 'the footer is missing')
    const { producers, rights } = totals
    return {
      head,
      totals,
      sha256,
      topics,
      applications,
      lostOffsets: this.lostOffsets,
      chosen: { ...selected, producers, rights },
    }
  }

  private checkOrder({ type, at }: Chunk): void {
    const stage = order.indexOf(type)
    const isDuplicate = stage === this.stage && (type === 'head' || type === 'footer')
    const isFirst = this.head === undefined
    if (isFirst ? type !== 'head' : stage < this.stage || isDuplicate)
      throw corrupt(this.path, at, `unexpected ${type} chunk`)
    this.stage = stage
  }

  private checkChunk(chunk: Chunk, digest: Uint8Array): void {
    const { payload, type } = chunk
    const { totals } = this
    switch (type) {
      case 'head':
        this.head = headOf(this.path, chunk)
        return
      case 'topics':
        for (const topic of parseTopics(payload)) this.checkTopic(topic)
        return
      case 'groups':
        for (const { group, offsets } of parseGroups(payload)) {
          if (this.isNewGroup(group, 'group')) totals.groups++
          for (const [index, partition, offset] of offsets)
            this.checkGroupOffset(group, index, partition, offset)
          this.countIfSelected(
            group,
            'groups',
            offsets.map(([index]) => index),
          )
        }
        return
      case 'shares':
        for (const { group, topics, partitions } of parseShareGroups(payload)) {
          if (this.isNewGroup(group, 'share')) totals.shareGroups++
          for (const index of topics) this.checkGroupOffset(group, index, 0, 0)
          for (const [index, partition, end] of partitions)
            this.checkGroupOffset(group, index, partition, end)
          this.countIfSelected(group, 'shareGroups', topics)
        }
        return
      case 'producers':
        for (const { id, transactionalId } of parseProducers(payload)) {
          if (this.producers.has(transactionalId))
            throw new Error(`transactional id ${transactionalId} appears twice`)
          if (id >= (this.head?.nextProducerId ?? 0))
            throw new Error(`producer id ${id} is out of range`)
          this.producers.add(transactionalId)
          totals.producers++
        }
        return
      case 'security':
        for (const entry of parseSecurityEntries(payload)) this.checkSecurityEntry(entry)
        return
      case 'groupConfigs':
        parseGroupConfigs(payload)
        return
      case 'application': {
        const { application, items } = parseApplicationPage(payload)
        const before = this.applicationItems.get(application) ?? 0
        this.applicationItems.set(application, before + items.length)
        return
      }
      case 'topicState': {
        const { index } = parseTopicStatePage(payload)
        if (index < this.topics.length) return
        throw new RowsError(`a page refers to topic ${index} of ${this.topics.length}`)
      }
      case 'batches':
        this.checkBatches(chunk)
        return
      case 'footer':
        this.checkFooter(chunk, digest)
    }
  }

  private checkSecurityEntry(entry: RestoredSecurityEntry): void {
    const key = `${entry.kind} ${securityEntryName(entry)}`
    if (this.securityKeys.has(key)) throw new Error(`${JSON.stringify(key)} appears twice`)
    this.securityKeys.add(key)
    this.totals.rights++
  }

  private checkTopic(topic: TopicRow): void {
    if (this.names.has(topic.topic)) throw new Error(`topic ${topic.topic} appears twice`)
    this.names.add(topic.topic)
    this.topics.push(topic)
    this.totals.topics++
    this.totals.partitions += topic.ranges.length
    if (!this.isSelected(topic)) return
    this.selectedTopics.add(this.topics.length - 1)
    this.selected.topics++
    this.selected.partitions += topic.ranges.length
  }

  /** Counts a group once if it has read a selected topic, regardless of its number of rows. */
  private countIfSelected(
    group: string,
    kind: 'groups' | 'shareGroups',
    topics: readonly number[],
  ): void {
    if (this.lastSelectedGroup === group || !topics.some(index => this.selectedTopics.has(index)))
      return
    this.lastSelectedGroup = group
    this.selected[kind]++
  }

  /** A group may have several consecutive rows. */
  private isNewGroup(name: string, kind: 'group' | 'share'): boolean {
    const known = this.groups.get(name)
    const isContinued = known === kind && this.group === name
    if (known !== undefined && !isContinued) throw new Error(`group ${name} appears twice`)
    this.group = name
    this.groups.set(name, kind)
    return known === undefined
  }

  private checkGroupOffset(group: string, index: number, partition: number, offset: number): void {
    const topic = this.topics[index]
    const range = topic?.ranges[partition]
    if (topic === undefined || range === undefined)
      throw new Error(
        `group ${group} refers to partition ${partition} of topic ${index}, which does not exist`,
      )
    if (offset > range[1])
      throw new Error(`group ${group} is past the end of ${topic.topic}[${partition}]`)
  }

  private checkBatches(chunk: Chunk): void {
    const { index, partition, items } = parseBatchesChunk(this.path, chunk)
    const { at } = this
    const isSame = at.index === index && at.partition === partition
    if (index < at.index || (index === at.index && partition < at.partition))
      throw new Error(`${index}[${partition}] comes after ${at.index}[${at.partition}]`)
    if (!isSame) this.advanceTo(index, partition)
    const topic = this.topics[index]
    const range = topic?.ranges[partition]
    if (topic === undefined || range === undefined)
      throw new Error(`partition ${partition} of topic ${index} does not exist`)
    for (const item of parseItems(items, chunkBytesMax)) this.checkItem(item, range)
  }

  private checkItem(item: RestoredBatch, [start, end]: readonly [number, number]): void {
    const { at } = this
    const { batch, header, next, offset, removed, timestamp } = item
    if (next <= start) throw new Error(`offsets below ${next} are before the partition's start`)
    if (next > end) throw new Error(`offset ${next} is past the end ${end}`)
    if (offset < (at.next ?? 0)) throw new Error(`offset ${offset} follows ${at.next}`)
    if (timestamp < at.timestamp) throw new Error('append times are out of order')
    if (timestamp > (this.head?.time ?? 0)) throw new Error('an append time is after the snapshot')
    at.next = next
    at.timestamp = timestamp
    const lost = header === undefined && removed !== true ? next - Math.max(offset, start) : 0
    if (lost > 0) this.lostOffsets.set(at.index, lost + (this.lostOffsets.get(at.index) ?? 0))
    for (const totals of this.selectedTopics.has(at.index)
      ? [this.totals, this.selected]
      : [this.totals]) {
      totals.batchBytes += batch.length
      if (removed === true) continue
      if (header === undefined) totals.lostOffsets += lost
      else {
        totals.batches++
        totals.records += header.count
      }
    }
  }

  /** Advances to this partition, and checks that all partitions before it are complete. */
  private advanceTo(index: number, partition: number): void {
    const { at } = this
    const isComplete = (range: readonly [number, number], next: number | undefined): boolean =>
      range[0] === range[1] ? next === undefined : next === range[1]
    for (;;) {
      const topic = this.topics[at.index]
      const range = topic?.ranges[at.partition]
      if (range !== undefined && !isComplete(range, at.next))
        throw new Error(
          `${topic?.topic}[${at.partition}] is incomplete: it ends at ${at.next ?? range[0]} instead of ${range[1]}`,
        )
      if (topic === undefined) break
      if (at.partition + 1 < topic.ranges.length) at.partition++
      else {
        at.index++
        at.partition = 0
      }
      at.next = undefined
      at.timestamp = 0
      if (at.index > index || (at.index === index && at.partition >= partition)) break
    }
    if (at.index !== index || at.partition !== partition)
      throw new Error(`partition ${partition} of topic ${index} does not exist`)
  }

  private checkFooter(chunk: Chunk, digest: Uint8Array): void {
    this.advanceTo(this.topics.length, 0)
    const { totals, sha256 } = footerOf(this.path, chunk)
    for (const name of totalNames)
      if (totals[name] !== this.totals[name])
        throw new Error(
          `the footer says ${totals[name]} ${name}, but the archive has ${this.totals[name]}`,
        )
    if (sha256 !== Buffer.from(digest).toString('hex'))
      throw new Error('the SHA-256 does not match')
    this.sha256 = sha256
  }
}

function headOf(path: string, chunk: Chunk): ArchiveHead {
  if (chunk.type !== 'head') throw corrupt(path, chunk.at, 'the head is missing')
  const frame = mapOf(path, chunk)
  const text = (key: string): string => {
    const value = frame[key]
    if (typeof value === 'string' && /^[\x20-\x7e]{0,200}$/.test(value)) return value
    throw corrupt(path, chunk.at, `${key} is not a short ASCII string`)
  }
  const number = (key: string): number => numberOf(path, chunk, frame, key)
  return {
    id: text('id'),
    position: number('position'),
    time: number('time'),
    takenAt: number('takenAt'),
    clusterId: text('clusterId'),
    ...(frame['logId'] !== undefined && { logId: number('logId') }),
    ...(frame['logRetentionMs'] !== undefined && {
      logRetentionMs: frame['logRetentionMs'] === -1 ? -1 : number('logRetentionMs'),
    }),
    version: text('version'),
    nextProducerId: number('nextProducerId'),
  }
}

function footerOf(
  path: string,
  chunk: Chunk,
): { readonly totals: Totals; readonly sha256: string } {
  const frame = mapOf(path, chunk)
  const totals = emptyTotals()
  for (const name of totalNames) totals[name] = numberOf(path, chunk, frame, name)
  const { sha256 } = frame
  if (!(sha256 instanceof Uint8Array) || sha256.length !== 32)
    throw corrupt(path, chunk.at, 'the footer has no SHA-256')
  return { totals, sha256: Buffer.from(sha256).toString('hex') }
}

function mapOf(path: string, { at, payload }: Chunk): Frame {
  try {
    return unpackFrame(payload)
  } catch (error) {
    throw corrupt(path, at, (error as Error).message, error)
  }
}

function numberOf(path: string, { at }: Chunk, frame: Frame, key: string): number {
  const value = frame[key]
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
  throw corrupt(path, at, `${key} is not a non-negative integer below 2^53`)
}

function securityEntryName(entry: RestoredSecurityEntry): string {
  if (entry.kind === 'key') return entry.key.id
  if (entry.kind === 'acl') return bindingKey(entry.binding)
  if (entry.kind === 'quota') return entry.principal
  if (entry.kind === 'revocation') return `${entry.revocation.minter}\0${entry.revocation.subject}`
  if (entry.kind === 'clientQuota') return entityKey(entry.entity)
  return credentialKey(entry.credential.principal, entry.credential.mechanism)
}
