// The key indexes of a broker, and the background task that keeps them up to date (docs/internals/design/key-index.md).
// Each topic has a directory, which is named after its id.

import { ByteCache } from '../../../../loglets/cache/byte-cache.ts'
import type { CachePool } from '../../../../loglets/cache/cache-pool.ts'
import { scaleToMemoryLimit } from '../../../../loglets/ports/node-memory-limit.ts'
import { abortable, withTimeout } from '../../../../wire/async/abortable.ts'
import { forEachConcurrent } from '../../../../wire/async/map-concurrent.ts'
import { WeightedSemaphore } from '../../../../wire/async/weighted-semaphore.ts'
import type { EngineApi, EngineStatus, StateView } from '../../../core/api.ts'
import type { Task } from '../../../core/host/background-tasks.ts'
import type { BrokerLogger } from '../../../core/host/logger.ts'
import { addTo } from '../../../core/state/set-map.ts'
import type { PartitionState, TopicState } from '../../../core/state/topics/topics.ts'
import { MemoryRun } from './memory-run.ts'
import { PartitionIndex } from './partition-index.ts'
import { postingBytes } from './run.ts'
import { RunCleaner } from './run-cleaner.ts'
import type { RunFiles } from './run-files.ts'
import { type IndexContext, RunList } from './run-list.ts'

type IndexedBroker = IndexContext['broker'] &
  Pick<StateView, 'keyIndexedTopics' | 'topicById'> &
  Pick<EngineApi, 'settings' | 'isReadOnly'> &
  Pick<EngineStatus, 'isFull'>

interface IndexedPartition {
  readonly index: PartitionIndex
  readonly cleaner: RunCleaner
}

interface IndexedTopic {
  readonly partitions: IndexedPartition[]
  /** The files of an earlier start, by partition. */
  paths?: Promise<Map<number, Set<string>>> | undefined
}

const intervalMs = 1000
const retryMsMax = 10_000
const concurrency = 8
const postingsInMemoryMax = (): number => scaleToMemoryLimit(16 << 20) / postingBytes
/** A run of at least this many batch bytes is stored at this age, so that little is read again after a crash. */
const agedRun = { batchBytes: 256 << 10, ms: 60_000 }
const closeTimeoutMs = 2000

export class KeyIndexes {
  readonly task: Task = {
    name: 'key-index',
    consequence: 'reads of one key may scan their topic',
    intervalMs,
    retryMsMax,
    run: signal => abortable(this.update(), signal),
  }
  private readonly broker: IndexedBroker
  private readonly logger: BrokerLogger
  private readonly context: IndexContext
  private readonly stopping = new AbortController()
  private readonly topics = new Map<TopicState, IndexedTopic>()
  /** The directories to delete. Undefined until those of an earlier start have been listed. */
  private obsolete: Set<string> | undefined
  private updating: Promise<void> | undefined
  private isClosing = false

  constructor(broker: IndexedBroker, files: RunFiles, pool: CachePool, logger: BrokerLogger) {
    this.broker = broker
    this.logger = logger
    this.context = {
      broker,
      files,
      cache: new ByteCache({ pool, name: 'key_index', bytesMax: scaleToMemoryLimit(4 << 20) }),
      reads: new WeightedSemaphore(concurrency),
      memory: { postings: 0, postingsMax: postingsInMemoryMax() },
      signal: this.stopping.signal,
    }
  }

  /** Undefined if the topic has no index. */
  of({ topicId, partition }: PartitionState): PartitionIndex | undefined {
    const { broker } = this
    const topic = broker.topicById(topicId)
    if (topic === undefined || !broker.keyIndexedTopics.has(topic) || broker.isReadOnly)
      return undefined
    return this.partitionsOf(topic)[partition]?.index
  }

  /** The size of the files, and the number of records that are not indexed yet. */
  measure(): { readonly bytes: number; readonly lagRecords: number } {
    const total = { bytes: 0, lagRecords: 0 }
    for (const { index } of this.allPartitions()) {
      const { next, state, stored } = index.list
      for (const run of stored) total.bytes += run.bytes
      total.lagRecords += this.broker.lagRecords(state.topicId, state.partition, next)
    }
    return total
  }

  /** Brings the indexes up to date, or joins the update in flight. @throws the first error of a partition */
  update(): Promise<void> {
    this.updating ??= this.updateAll().finally(() => {
      this.updating = undefined
    })
    return this.updating
  }

  /** Stores what it can within a time limit, so that the next start need not read those records again. */
  async close(drainMs: number): Promise<void> {
    this.isClosing = true
    if (this.allPartitions().length > 0 || this.topics.size > 0) {
      const { clock } = this.broker
      const closed = Promise.allSettled([this.updating])
        .then(async () => {
          try {
            await this.update()
          } finally {
            await this.context.files.close()
          }
        })
        .catch((error: unknown) =>
          this.logger.warn({ err: error }, 'could not store the key index'),
        )
      await withTimeout(clock, Math.min(drainMs, closeTimeoutMs), closed, () => {})
      this.stopping.abort()
      // The steps in flight end at once, unless the disk hangs.
      await withTimeout(clock, closeTimeoutMs, closed, () => {})
    }
    this.stopping.abort()
  }

  /** Partitions take turns, so that a long backlog does not delay the others. */
  private async updateAll(): Promise<void> {
    const { signal } = this.stopping
    const startedAt = this.broker.clock.now()
    const errors = new Map<IndexedPartition, unknown>()
    for (let isBehind = true; isBehind && !signal.aborted; ) {
      isBehind = false
      await this.removeObsolete()
      const all = this.allPartitions()
      this.sealRuns(all)
      const due = all.filter(each => !errors.has(each) && hasWork(each))
      await forEachConcurrent(due, concurrency, async each => {
        const { list } = each.index
        try {
          if (!signal.aborted && (await this.step(each))) isBehind = true
        } catch (error) {
          if (!signal.aborted && this.broker.keyIndexedTopics.has(list.topic))
            errors.set(each, error)
        }
      })
      // A long backlog must not hide an error. Memory may also be full of runs that cannot be stored.
      const isLate = this.broker.clock.now() - startedAt > retryMsMax
      if (errors.size > 0 && (isLate || this.isMemoryFull)) break
    }
    for (const error of errors.values()) throw error
  }

  private get isMemoryFull(): boolean {
    return this.context.memory.postings >= this.context.memory.postingsMax
  }

  /** @returns whether the partition needs another step at once */
  private async step({ index, cleaner }: IndexedPartition): Promise<boolean> {
    const { list } = index
    await index.load()
    if (list.isOutdated) await list.reset()
    await cleaner.dropExpired()
    const to = list.state.next
    try {
      if (!this.isMemoryFull) await list.extend(to)
      if (this.isClosing && list.next >= to) list.seal()
    } finally {
      // The remaining space of a full disk is for deleting records.
      if (!this.broker.isFull) await this.writeRuns(list, cleaner)
    }
    return list.next < to && !(this.broker.isFull && this.isMemoryFull)
  }

  private async writeRuns(list: RunList, cleaner: RunCleaner): Promise<void> {
    const { partition } = list.state
    await list.store()
    if (this.isClosing) return
    for (const run of list.stored) {
      if (run.error === undefined) continue
      const fields = { topic: list.topic.name, partition, error: run.error.message }
      this.logger.warn(fields, 'rebuilding an unreadable part of the key index')
      await list.rebuild(run)
    }
    try {
      if (cleaner.isDue) await cleaner.clean()
      await list.merge()
    } catch (error) {
      if (list.stored.every(run => run.error === undefined)) throw error
      // The next update rebuilds that run, and logs the error.
    }
  }

  /** Above half of the memory limit, this includes the runs of at least the average size. */
  private sealRuns(partitions: readonly IndexedPartition[]): void {
    const { memory } = this.context
    const now = this.broker.clock.now()
    // Counted again, because a reader may have extended the index of a topic that has been dropped.
    memory.postings = 0
    for (const { index } of partitions)
      for (const run of index.list.runs)
        if (run instanceof MemoryRun) memory.postings += run.summary.postings
    const large =
      memory.postings > memory.postingsMax / 2 ? memory.postings / partitions.length : Infinity
    for (const { index } of partitions) {
      const { open, next, state } = index.list
      if (open === undefined) continue
      const isAged = open.batchBytes >= agedRun.batchBytes && now - open.createdAt >= agedRun.ms
      const isLast = this.isClosing && next === state.next
      if (isAged || isLast || open.summary.postings >= large) index.list.seal()
    }
  }

  /** Deletes the indexes of topics that were deleted, or have lost the setting. */
  private async removeObsolete(): Promise<void> {
    const { files } = this.context
    const { keyIndexedTopics } = this.broker
    if (this.obsolete === undefined) {
      this.obsolete = new Set(await files.list(''))
      for (const { id } of keyIndexedTopics) this.obsolete.delete(String(id))
      for (const topic of keyIndexedTopics) this.partitionsOf(topic)
    }
    for (const topic of this.topics.keys()) {
      if (keyIndexedTopics.has(topic)) continue
      this.topics.delete(topic)
      this.obsolete.add(String(topic.id))
    }
    for (const directory of this.obsolete) {
      await files.remove(directory)
      this.obsolete.delete(directory)
    }
  }

  private allPartitions(): readonly IndexedPartition[] {
    const { isReadOnly, keyIndexedTopics } = this.broker
    return isReadOnly ? [] : [...keyIndexedTopics].flatMap(topic => this.partitionsOf(topic))
  }

  private partitionsOf(topic: TopicState): readonly IndexedPartition[] {
    const { broker, context } = this
    const indexed = this.topics.get(topic) ?? { partitions: [] }
    this.topics.set(topic, indexed)
    for (const state of topic.partitions.slice(indexed.partitions.length)) {
      const list = new RunList(context, topic, state)
      const listFiles = async (): Promise<readonly string[]> => {
        indexed.paths ??= this.listPaths(topic)
        const paths = await indexed.paths.catch((error: unknown) => {
          indexed.paths = undefined
          throw error
        })
        return [...(paths.get(state.partition) ?? [])]
      }
      indexed.partitions.push({
        index: new PartitionIndex(context, list, listFiles),
        cleaner: new RunCleaner(context, list, broker.settings.logEraseIntervalMs),
      })
    }
    return indexed.partitions
  }

  /** Deletes the files of partitions that the topic had only in another history. */
  private async listPaths({ id, partitions }: TopicState): Promise<Map<number, Set<string>>> {
    const { files } = this.context
    const paths = new Map<number, Set<string>>()
    for (const name of await files.list(String(id))) {
      const partition = Number.parseInt(name, 10)
      if (partition < partitions.length) addTo(paths, partition, `${id}/${name}`)
      else await files.remove(`${id}/${name}`)
    }
    return paths
  }
}

function hasWork({ index: { isLoaded, list }, cleaner }: IndexedPartition): boolean {
  const { next, runs, state } = list
  return (
    !isLoaded ||
    list.isOutdated ||
    next < state.next ||
    runs.some(run =>
      run instanceof MemoryRun ? run.isSealed : 'error' in run && run.error !== undefined,
    ) ||
    cleaner.isDue
  )
}
