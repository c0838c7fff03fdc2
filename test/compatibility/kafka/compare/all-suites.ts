// All compared APIs.

import * as classicGroups from './cases/classic-groups.ts'
import * as cluster from './cases/cluster.ts'
import * as configs from './cases/configs.ts'
import * as consumerGroups from './cases/consumer-groups.ts'
import * as fetchSessions from './cases/fetch-sessions.ts'
import * as groupConfigs from './cases/group-configs.ts'
import * as groupProtocols from './cases/group-protocols.ts'
import * as migration from './cases/migration.ts'
import * as mixedGroups from './cases/mixed-groups.ts'
import * as offsets from './cases/offsets.ts'
import * as placement from './cases/placement.ts'
import * as records from './cases/records.ts'
import * as journeys from './cases/scenarios.ts'
import * as security from './cases/security.ts'
import * as shareAdmin from './cases/share-admin.ts'
import * as shareConsumers from './cases/share-consumers.ts'
import * as discovery from './cases/topic-discovery.ts'
import * as topics from './cases/topics.ts'
import * as transactions from './cases/transactions.ts'
import type { Suite } from './suite.ts'

/** Suites that load Kafka's controller come first, because it handles one request at a time. */
const files = [
  configs,
  groupConfigs,
  security,
  topics,
  placement,
  records,
  fetchSessions,
  journeys,
  transactions,
  cluster,
  classicGroups,
  offsets,
  consumerGroups,
  mixedGroups,
  migration,
  groupProtocols,
  discovery,
  shareAdmin,
  shareConsumers,
]

export const suites: readonly Suite[] = files
  .flatMap((file): readonly unknown[] => Object.values(file).flat())
  .filter((each): each is Suite => typeof each === 'object' && each !== null && 'cases' in each)
