// All scenarios, in the order in which they run.

import { switchDisks } from './disks/scenario.ts'
import { everyday } from './everyday/scenario.ts'
import { jobCosts } from './jobs/scenario.ts'
import { securityCost } from './limits/security-cost.ts'
import { nodeScaling } from './links/scenario.ts'
import { mirrorCost } from './mirror/cost.ts'
import { nodeCosts } from './nodes/scenario.ts'
import { oldRecords } from './old-records/scenario.ts'
import { disaggregated } from './paper/disaggregated.ts'
import { move } from './paper/move.ts'
import { reconfiguration } from './paper/reconfiguration.ts'
import { striping } from './paper/striping.ts'
import { replicated } from './replicated/scenario.ts'
import { compaction } from './scale/compaction.ts'
import { historyWindow } from './scale/history-window.ts'
import { logLength } from './scale/log-length.ts'
import { retainedBatches } from './scale/retained-batches.ts'
import { topics } from './scale/topics.ts'
import { undo } from './scale/undo.ts'
import type { Scenario } from './scenario.ts'
import { sdk } from './sdk/scenario.ts'
import { storage } from './storage/scenario.ts'
import { stripeCosts } from './stripes/scenario.ts'
import { saturatedScenario } from './switch/saturated.ts'
import { switchScenario } from './switch/scenario.ts'
import { windows } from './windows/scenario.ts'
import { producerSettings } from './workloads/producer-settings.ts'
import { workloads } from './workloads/scenario.ts'

export const scenarios: readonly Scenario[] = [
  sdk,
  everyday,
  workloads,
  producerSettings,
  replicated,
  oldRecords,
  switchScenario,
  saturatedScenario,
  switchDisks,
  move,
  disaggregated,
  striping,
  reconfiguration,
  securityCost,
  jobCosts,
  windows,
  nodeScaling,
  nodeCosts,
  stripeCosts,
  topics,
  logLength,
  retainedBatches,
  historyWindow,
  undo,
  compaction,
  storage,
  mirrorCost,
]
