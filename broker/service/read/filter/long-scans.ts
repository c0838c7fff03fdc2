// Notices reads of one key that scan much of a topic without an index, and names the setting that avoids it.

import type { StateView } from '../../../core/api.ts'
import { keyIndexSetting } from '../../../core/config/topic-settings.ts'
import type { BrokerLogger } from '../../../core/host/logger.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { ScanTarget } from './key-candidates.ts'
import type { RecordFilter } from './record-filter.ts'

const longScanMiB = 2

export class LongScans {
  private readonly broker: Pick<StateView, 'topicById' | 'keyIndexedTopics'>
  private readonly logger: BrokerLogger | undefined
  /** The partitions of a request share its filter. */
  private readonly skippedBytes = new WeakMap<RecordFilter, number>()
  private readonly listeners = new WeakMap<RecordFilter, (warning: string) => void>()
  private readonly loggedTopics = new WeakSet<TopicState>()

  constructor(broker: LongScans['broker'], logger: BrokerLogger | undefined) {
    this.broker = broker
    this.logger = logger
  }

  /** The listener is called at most once. */
  watch(filter: RecordFilter | undefined, listener: (warning: string) => void): void {
    if (filter?.key !== undefined) this.listeners.set(filter, listener)
  }

  /** Counts the bytes of other keys that a read has scanned. */
  add({ filter, state }: ScanTarget, bytes: number): void {
    const before = this.skippedBytes.get(filter) ?? 0
    if (before >= longScanMiB << 20) return
    this.skippedBytes.set(filter, before + bytes)
    const topic = this.broker.topicById(state.topicId)
    if (before + bytes < longScanMiB << 20 || topic === undefined) return
    // A read-only broker scans despite the setting.
    if (this.broker.keyIndexedTopics.has(topic)) return
    const warning =
      `a read of one key has scanned over ${longScanMiB} MiB of the topic ${topic.name}; to index its keys, run: ` +
      `logloom topic alter ${topic.name} --config ${keyIndexSetting}=true`
    this.listeners.get(filter)?.(warning)
    if (!this.loggedTopics.has(topic)) this.logger?.warn({ topic: topic.name }, warning)
    this.loggedTopics.add(topic)
  }
}
