// Keeps the results of the latest reads by extent, because `{ last }` reads its records to find their start, and then
// again to deliver them.

import { ByteCache } from '../../../../loglets/cache/byte-cache.ts'
import type { CachePool } from '../../../../loglets/cache/cache-pool.ts'
import type { StateView } from '../../../core/api.ts'
import type { FoundRecord, RecordLocation } from '../../../core/engine/read/record-reads.ts'
import type { PartitionState } from '../../../core/state/topics/topics.ts'

const cacheBytesMax = 1 << 20
const recordOverheadBytes = 512

export class RecentRecords {
  private readonly broker: Pick<StateView, 'readRecords'>
  private readonly cache: ByteCache<string, readonly FoundRecord[]>

  constructor(broker: RecentRecords['broker'], pool: CachePool) {
    this.cache = new ByteCache({ pool, name: 'records', bytesMax: cacheBytesMax })
    this.broker = broker
  }

  /** See {@link StateView.readRecords}. */
  async read(
    state: PartitionState,
    locations: readonly RecordLocation[],
  ): Promise<readonly FoundRecord[]> {
    const { changes, partition, topicId } = state
    const key = `${topicId}/${partition}/${changes}/${locations.map(({ offset }) => offset).join()}`
    const cached = this.cache.get(key)
    if (cached !== undefined) return cached
    const records = await this.broker.readRecords(state, locations)
    const bytes = locations.reduce(
      (sum, { length }) => sum + length + recordOverheadBytes,
      key.length,
    )
    if (bytes <= cacheBytesMax / 2 && !records.includes('unverified'))
      this.cache.set(key, records, bytes)
    return records
  }
}
