// Keeps the results of the latest reads by extent, because `{ last }` reads its records to find their start, and then
// again to deliver them.

import type { StateView } from '../../../core/api.ts'
import type { FoundRecord, RecordLocation } from '../../../core/engine/read/record-reads.ts'
import type { PartitionState } from '../../../core/state/topics/topics.ts'
import { GenerationalCache } from './generational-cache.ts'

const cacheBytesMax = 1 << 20
const recordOverheadBytes = 512

export class RecentRecords {
  private readonly broker: Pick<StateView, 'readRecords'>
  private readonly cache = new GenerationalCache<readonly FoundRecord[]>(cacheBytesMax)

  constructor(broker: RecentRecords['broker']) {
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
    const bytes = locations.reduce((sum, { length }) => sum + length + recordOverheadBytes, 0)
    if (bytes <= cacheBytesMax / 2 && !records.includes('unverified'))
      this.cache.set(key, records, bytes)
    return records
  }
}
