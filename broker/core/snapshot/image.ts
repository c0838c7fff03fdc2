// A snapshot image: the state at one log position, packed into archive pages. It is the whole snapshot except the
// batches, which are read later as of the same position. Its size limit is enforced while it is built.

import { nextSlice, yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { packFrame } from '../../../wire/frames/frame.ts'
import type {
  RestoredGroup,
  RestoredSecurityEntry,
  RestoredShareGroup,
} from '../state/restore/commands.ts'
import type { ChunkType } from './format.ts'
import {
  groupConfigRow,
  groupRow,
  packPage,
  pageBytesMax,
  producerRow,
  securityRow,
  shareGroupRow,
  topicRow,
} from './rows.ts'
import type { GroupCopy, SecurityCopy, ShareGroupCopy, StateCopy } from './state-copy.ts'
import type { TopicCopy } from './topic-copy.ts'

export interface ImagePage {
  readonly type: ChunkType
  readonly page: Uint8Array
}

export interface SnapshotImage
  extends Pick<StateCopy, 'position' | 'time' | 'nextProducerId' | 'openForMs'> {
  readonly pages: readonly ImagePage[]
}

/** Maximum total size of an image's pages, besides those of applications, which limit their own state. */
const imageBytesMax = 256 << 20
/**
 * Offsets per group row, and partitions plus unfinished records per share group row, so that building a row takes about
 * a millisecond. Readers accept larger rows.
 */
const offsetsPerRow = 250
const shareItemsPerRow = 500
/** A page with this many rows is closed at half the maximum size. */
const manyRows = 64

/** Yields to the event loop, during which the live state may change. @throws LIMIT_EXCEEDED */
export async function packImage(copy: StateCopy): Promise<SnapshotImage> {
  const { position, time, nextProducerId, openForMs, applications } = copy
  try {
    const indexOf = new Map<number, number>()
    const pages = await corePages(copy, indexOf)
    const topicPages: ImagePage[] = []
    for (const [application, snapshot] of applications)
      for (const { topicId, ...fields } of snapshot.pages) {
        const index = topicId === undefined ? undefined : indexOf.get(topicId)
        if (topicId === undefined)
          pages.push({ type: 'application', page: packFrame({ application, ...fields }) })
        // A topic that is being restored has no index.
        else if (index !== undefined)
          topicPages.push({
            type: 'topicState',
            page: packFrame({ application, index, ...fields }),
          })
        await nextSlice()
      }
    return { position, time, nextProducerId, openForMs, pages: pages.concat(topicPages) }
  } finally {
    for (const snapshot of applications.values()) snapshot.close()
  }
}

/** Fills `indexOf` with the position of each topic's row, by topic id. */
async function corePages(copy: StateCopy, indexOf: Map<number, number>): Promise<ImagePage[]> {
  const { topics, groups, shares, producers, rights } = copy
  const pages = new Pages()
  await pages.add('topics', topics, topic => {
    indexOf.set(topic.id, indexOf.size)
    return rowOf(topic)
  })
  await pages.add('groups', groupsOf(groups, indexOf), groupRow)
  await pages.add('shares', shareGroupsOf(shares, indexOf), shareGroupRow)
  await pages.add('producers', producers, producerRow)
  if (rights !== undefined) await pages.add('security', securityEntriesOf(rights), securityRow)
  await pages.add('groupConfigs', copy.groupConfigs, groupConfigRow)
  return pages.list
}

class Pages {
  readonly list: ImagePage[] = []
  private bytes = 0

  async add<T>(type: ChunkType, values: Iterable<T>, row: (value: T) => unknown): Promise<void> {
    let rows: unknown[] = []
    let size = 0
    const put = async (): Promise<void> => {
      if (rows.length > 0) {
        // Packing a page takes a millisecond or two, plus about as much GC time.
        await nextSlice()
        this.put(type, packPage(rows))
      }
      rows = []
      size = 0
    }
    for (const value of values) {
      const wait = yieldIfNeeded()
      if (wait !== undefined) await wait
      const next = row(value)
      rows.push(next)
      size += estimateBytes(next)
      if (size >= pageBytesMax || (rows.length >= manyRows && size >= pageBytesMax / 2)) await put()
    }
    await put()
  }

  private put(type: ChunkType, page: Uint8Array): void {
    this.bytes += page.length
    if (this.bytes > imageBytesMax)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `topics and groups take more than ${imageBytesMax} bytes (imageBytesMax)`,
        { limit: imageBytesMax, actual: this.bytes },
      )
    this.list.push({ type, page })
  }
}

/** Approximate minimum size of a row in bytes. */
function estimateBytes(value: unknown): number {
  if (typeof value === 'string') return value.length + 3
  if (value instanceof Uint8Array) return value.length + 5
  if (typeof value !== 'object' || value === null) return 5
  let size = 5
  if (Array.isArray(value)) for (const item of value) size += estimateBytes(item)
  else for (const [key, item] of Object.entries(value)) size += key.length + 1 + estimateBytes(item)
  return size
}

function rowOf({ name, config, createdAt, epochs, ranges, compactedEnds }: TopicCopy): unknown {
  const rows = epochs.map(({ partitions, ends }) => [partitions, ends] as const)
  return topicRow({ topic: name, config, createdAt, epochs: rows, ranges, compactedEnds })
}

function* groupsOf(
  groups: readonly GroupCopy[],
  indexOf: ReadonlyMap<number, number>,
): Generator<RestoredGroup> {
  for (const { name: group, assignor, history, offsets: all } of groups) {
    let first = history && { history }
    let offsets: RestoredGroup['offsets'][number][] = []
    for (const { topicId, partitions, committed } of all) {
      const index = indexOf.get(topicId)
      if (index === undefined) continue
      for (const [i, { offset, metadata, committedAt, leaderEpoch }] of committed.entries()) {
        const row = [index, partitions[i] as number, offset, metadata, committedAt] as const
        offsets.push(leaderEpoch === undefined ? row : [...row, leaderEpoch])
        if (offsets.length < offsetsPerRow) continue
        yield { group, assignor, ...first, offsets }
        first = undefined
        offsets = []
      }
    }
    if (offsets.length > 0) yield { group, assignor, ...first, offsets }
  }
}

function* shareGroupsOf(
  groups: readonly ShareGroupCopy[],
  indexOf: ReadonlyMap<number, number>,
): Generator<RestoredShareGroup> {
  for (const { name: group, deliveryCountLimit, keepsDead, subscribed, ...share } of groups) {
    const topics = share.topics.flatMap(id => indexOf.get(id) ?? [])
    const row = { group, deliveryCountLimit, keepsDead, topics }
    let partitions: RestoredShareGroup['partitions'][number][] = []
    let size = 0
    let isFirst = true
    const first = () => isFirst && subscribed.length > 0 && { subscribed }
    for (const { topicId, partition, end, counters, records, suspects } of share.partitions) {
      const index = indexOf.get(topicId)
      if (index === undefined) continue
      const fields = [index, partition, end, counters, records] as const
      partitions.push(suspects.length === 0 ? fields : [...fields, suspects])
      size += 1 + records.length
      if (size < shareItemsPerRow) continue
      yield { ...row, ...first(), partitions }
      isFirst = false
      partitions = []
      size = 0
    }
    if (isFirst || partitions.length > 0) yield { ...row, ...first(), partitions }
  }
}

function* securityEntriesOf({
  keys,
  bindings,
  quotas,
  clientQuotas,
  credentials,
  revocations,
}: SecurityCopy): Generator<RestoredSecurityEntry> {
  // First, so that a restore never accepts a revoked token, not even briefly.
  for (const revocation of revocations) yield { kind: 'revocation', revocation }
  for (const key of keys) yield { kind: 'key', key }
  for (const binding of bindings) yield { kind: 'acl', binding }
  for (const [principal, quota] of quotas) yield { kind: 'quota', principal, quota }
  for (const entry of clientQuotas) yield { kind: 'clientQuota', ...entry }
  for (const credential of credentials) yield { kind: 'scram', credential }
}
