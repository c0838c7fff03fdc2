// The demo's topics and storage settings. They keep the log small enough to stay on a `memory` loglet indefinitely.
//
// Live records are not relocated while the log is in memory, so the oldest one blocks trimming. Each topic therefore
// has a size limit that the load reaches quickly.

import type { Admin } from '../../../client/index.ts'
import { canaryTopic } from '../../metrics/canary.ts'
import { topic } from './order-load.ts'

export const storageSettings = {
  reclaimBytesMin: 16 << 20,
  tailCacheBytes: 16 << 20,
  // For the Grafana dashboards.
  canaryIntervalMs: 1000,
} as const

export async function createTopics(admin: Admin): Promise<void> {
  await admin.createTopic({ topic, partitions: 4, config: { 'retention.bytes': String(8 << 20) } })
  // The canary may have created its topic already. Only its latest record is kept, instead of ten minutes.
  await admin.createTopic(canaryTopic, { partitions: 1, ifNotExists: true })
  await admin.alterTopic(canaryTopic, { 'retention.bytes': '1' })
}
