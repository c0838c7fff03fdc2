// Dimension: the kind of topic that a case uses.

import type { Client } from '../../../client/index.ts'
import type { Row } from './pairwise.ts'

export interface TopicKind extends Row {
  readonly create: (client: Client, topic: string) => Promise<unknown>
  /** The settings that start and stop compaction. Only a step may compact, so that the model knows what is gone. */
  readonly compaction: Record<'on' | 'off', Readonly<Record<string, string>>>
}

const neverCompacted = { 'min.compaction.lag.ms': String(Number.MAX_SAFE_INTEGER) }

export const topicKinds = {
  plain: {
    name: 'a plain topic',
    create: (client, topic) => client.admin().createTopic(topic),
    compaction: { on: { 'cleanup.policy': 'compact' }, off: { 'cleanup.policy': 'delete' } },
  },
  table: {
    name: 'a table',
    create: (client, topic) => client.admin().createTable(topic, { config: neverCompacted }),
    compaction: { on: { 'min.compaction.lag.ms': '0' }, off: neverCompacted },
  },
} satisfies Record<string, TopicKind>
