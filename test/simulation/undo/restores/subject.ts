// What the clients of one topic name share with the operator who makes its mistakes.

import type { ServiceCluster } from '../../service/service-cluster.ts'
import type { TopicModel } from './topic-model.ts'

export interface Subject {
  readonly cluster: ServiceCluster
  readonly model: TopicModel
  /** Whether the native producer creates the topic if it is missing. */
  autoCreate: boolean
  /** The clients run until it is set. */
  isDone: boolean
}

export interface Consumer {
  readonly group: string
  /** The values that it has read. */
  readonly consumed: ReadonlySet<string>
  run(): Promise<void>
}

export const keyCount = 6

/** A broker that lags checks a batch against the lanes of a topic that is gone (protocol.md 2). */
export function hasStaleBroker({ cluster, model }: Subject): boolean {
  return new Set(cluster.nodes.map(({ broker }) => broker.topicByName(model.topic)?.id)).size > 1
}
