// The state that the filtered reads of a broker share: decoded batches, hashes, and a dispatcher for each partition.

import type { CachePool } from '../../../../loglets/cache/cache-pool.ts'
import type { StateView } from '../../../core/api.ts'
import type { BrokerLogger } from '../../../core/host/logger.ts'
import type { Timers } from '../../../core/host/timers.ts'
import type { PartitionState, TopicState } from '../../../core/state/topics/topics.ts'
import { DecodedBatches } from './decoded-batches.ts'
import { type CursorStart, FilterCursor, type Tail } from './filter-cursor.ts'
import type { ScanSources } from './filter-scan.ts'
import { HashCache } from './hash-cache.ts'
import { LongScans } from './long-scans.ts'
import { RecentRecords } from './recent-records.ts'
import { TailDispatcher, type TailSources } from './tail-dispatcher.ts'

export class FilteredReads implements ScanSources, TailSources {
  readonly broker: ScanSources['broker'] &
    TailSources['broker'] &
    Pick<StateView, 'readRecords' | 'keyIndexedTopics'>
  readonly indexes: ScanSources['indexes']
  readonly timers: Timers
  readonly records: RecentRecords
  readonly longScans: LongScans
  readonly batches: DecodedBatches
  readonly hashes: HashCache
  readonly scans = new Map<string, Promise<void>>()
  private readonly tails = new Map<PartitionState, Tail>()

  constructor(
    broker: FilteredReads['broker'],
    timers: Timers,
    caches: CachePool,
    indexes?: ScanSources['indexes'],
    logger?: BrokerLogger,
  ) {
    this.batches = new DecodedBatches(caches)
    this.hashes = new HashCache(caches)
    this.records = new RecentRecords(broker, caches)
    this.longScans = new LongScans(broker, logger)
    this.indexes = indexes
    this.broker = broker
    this.timers = timers
  }

  /**
   * `onChange` is called when the cursor becomes ready, or its topic changes. The cursor MUST be ended.
   * @throws UNKNOWN_TOPIC
   */
  open(topic: TopicState, start: CursorStart, onChange: () => void): FilterCursor {
    const tail = start.until === undefined ? this.tailOf(topic, start.state) : undefined
    return new FilterCursor(this, start, tail, onChange)
  }

  private tailOf(topic: TopicState, state: PartitionState): Tail {
    const existing = this.tails.get(state)
    if (existing !== undefined) return existing
    const dispatcher = new TailDispatcher(this, topic, state)
    const tail: Tail = {
      dispatcher,
      leave: subscriber => {
        if (dispatcher.remove(subscriber)) this.tails.delete(state)
      },
    }
    this.tails.set(state, tail)
    return tail
  }
}
