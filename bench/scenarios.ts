// All scenarios, in the order in which they run.

import { advise } from './advise/scenario.ts'
import { background } from './background/scenario.ts'
import { commits } from './commits/scenario.ts'
import { diskFaults } from './disks/faults.ts'
import { switchDisks } from './disks/scenario.ts'
import { kafkaImport } from './import/scenario.ts'
import { scheduledJobs } from './jobs/scheduled.ts'
import { jobThroughput } from './jobs/throughput.ts'
import { kafka } from './kafka/scenario.ts'
import { kafkaLoglet } from './kafka-loglet/scenario.ts'
import { keyIndex } from './key-index/scenario.ts'
import { hardware } from './limits/hardware.ts'
import { http } from './limits/http.ts'
import { securityCost } from './limits/security-cost.ts'
import { startup } from './limits/startup.ts'
import { throughput } from './limits/throughput.ts'
import { nodeScaling } from './links/scenario.ts'
import { mirrorCost } from './mirror/cost.ts'
import { promotion } from './mirror/promotion.ts'
import { mixedClients } from './mixed/scenario.ts'
import { nodeCosts } from './nodes/scenario.ts'
import { oldRecords } from './old-records/scenario.ts'
import { disaggregated } from './paper/disaggregated.ts'
import { move } from './paper/move.ts'
import { reconfiguration } from './paper/reconfiguration.ts'
import { striping } from './paper/striping.ts'
import { peers } from './peers/scenario.ts'
import { replicated } from './replicated/scenario.ts'
import { compaction } from './scale/compaction.ts'
import { groupMembers } from './scale/group-members.ts'
import { historyWindow } from './scale/history-window.ts'
import { keyedSubscribers } from './scale/keyed-subscribers.ts'
import { logLength } from './scale/log-length.ts'
import { retainedBatches } from './scale/retained-batches.ts'
import { sendMemory } from './scale/send-memory.ts'
import { topics } from './scale/topics.ts'
import type { Scenario } from './scenario.ts'
import { sdk } from './sdk/scenario.ts'
import { sql } from './sql/scenario.ts'
import { onePartition } from './storage/one-partition.ts'
import { storage } from './storage/scenario.ts'
import { storageStart } from './storage/start.ts'
import { streamAppends } from './streams/appends.ts'
import { streamChurn } from './streams/churn.ts'
import { saturatedScenario } from './switch/saturated.ts'
import { switchScenario } from './switch/scenario.ts'
import { tableCalls } from './tables/calls.ts'
import { tableRows } from './tables/rows.ts'
import { tableWatchers } from './tables/watchers.ts'
import { verifiable } from './verifiable/scenario.ts'
import { producerSettings } from './workloads/producer-settings.ts'
import { workloads } from './workloads/scenario.ts'
import { zookeeper } from './zookeeper/scenario.ts'

export const scenarios: readonly Scenario[] = [
  sdk,
  workloads,
  producerSettings,
  replicated,
  ...oldRecords,
  switchScenario,
  saturatedScenario,
  switchDisks,
  advise,
  move,
  disaggregated,
  striping,
  reconfiguration,
  hardware,
  throughput,
  securityCost,
  http,
  mixedClients,
  startup,
  kafka,
  peers,
  commits,
  kafkaImport,
  jobThroughput,
  scheduledJobs,
  streamAppends,
  streamChurn,
  tableCalls,
  tableRows,
  tableWatchers,
  sql,
  zookeeper,
  verifiable,
  nodeScaling,
  nodeCosts,
  diskFaults,
  topics,
  keyedSubscribers,
  keyIndex,
  groupMembers,
  logLength,
  retainedBatches,
  historyWindow,
  compaction,
  background,
  sendMemory,
  storage,
  storageStart,
  onePartition,
  mirrorCost,
  promotion,
  kafkaLoglet,
]
