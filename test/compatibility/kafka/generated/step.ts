// A step is plain data: the name of an operation and its arguments. Any list of steps can be run, so a sequence can be
// shrunk by leaving steps out. A step that lacks what it needs, such as a producer id, is skipped.

import type { Clients } from './clients.ts'
import { heartbeat, join, leave, sync } from './operations/classic-groups.ts'
import * as consumerGroups from './operations/consumer-groups.ts'
import * as fetchSessions from './operations/fetch-sessions.ts'
import { deleteGroup, describeGroup, listGroups } from './operations/group-admin.ts'
import { commitOffsets, deleteOffsets, fetchOffsets } from './operations/offsets.ts'
import { bumpEpoch, initProducer, produce, retryProduce } from './operations/producers.ts'
import * as reads from './operations/reads.ts'
import { alterSettings, describeSettings, replaceSettings } from './operations/settings.ts'
import { addPartitions, createTopic, deleteTopic, describeTopic } from './operations/topics.ts'
import * as transactions from './operations/transactions.ts'

/** Each resolves with what the brokers must agree on, or with undefined if the step is skipped. */
export const operations = {
  createTopic,
  deleteTopic,
  addPartitions,
  describeTopic,
  alterSettings,
  replaceSettings,
  describeSettings,
  initProducer,
  bumpEpoch,
  produce,
  retryProduce,
  ...transactions,
  ...reads,
  ...fetchSessions,
  commitOffsets,
  fetchOffsets,
  deleteOffsets,
  join,
  sync,
  heartbeat,
  leave,
  ...consumerGroups,
  describeGroup,
  listGroups,
  deleteGroup,
}

export type OperationName = keyof typeof operations

export type Step = {
  [Name in OperationName]: { readonly op: Name } & Parameters<(typeof operations)[Name]>[1]
}[OperationName]

export function runStep(clients: Clients, step: Step): Promise<object | undefined> {
  return operations[step.op](clients, step as never)
}
