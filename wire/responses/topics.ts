// What the broker reports about topics and tables (protocol.md 2 and 14).

import type { Offset } from './positions.ts'

/** A topic's partition count from the log position `lsn` onward. */
export interface PartitionEpoch {
  readonly partitions: number
  readonly lsn: number
  /** The end offset of each existing partition at the time of the change. */
  readonly ends: readonly number[]
}

/** The result of a request that sets a topic's configuration. */
export interface ConfigWarnings {
  /** One sentence per setting of the topic that has no effect or is limited. Absent if there is none. */
  readonly warnings?: readonly string[]
}

export interface AlteredTopic extends ConfigWarnings {
  readonly topic: string
  readonly config: Readonly<Record<string, string>>
}

export interface CreatedTopic extends ConfigWarnings {
  readonly topic: string
  readonly topicId: number
  readonly partitions: number
  /** False if the topic already existed and `ifNotExists` was set. */
  readonly created: boolean
}

export interface TopicListing {
  readonly topic: string
  readonly topicId: number
  readonly partitions: number
  readonly records: number
  readonly bytes: number
  /** Set if the topic is a table's changelog. */
  readonly table?: true
  /** Set if the topic is verifiable. */
  readonly verifiable?: true
  /** Set if the topic has `logloom.jobs`, and so holds the jobs of a queue, or those that have failed. */
  readonly jobs?: 'queue' | 'failed'
  /** For a restored copy: the name of its original. */
  readonly copyOf?: string
}

export interface CreatedTable {
  readonly table: string
  readonly topicId: number
  /** False if the table already existed and `ifNotExists` was set. */
  readonly created: boolean
}

export interface TableListing {
  readonly table: string
  readonly topicId: number
  readonly rows: number
  /** The size of the rows, not of the table's topic. */
  readonly bytes: number
}

export interface TopicSetting {
  readonly name: string
  readonly value: string
  readonly source: 'topic' | 'default'
  /** False if the setting is stored, but has no effect on this topic. */
  readonly effective: boolean
  /** Set if the value does not apply as given. It continues the name: `has no effect: …` or `is limited to …`. */
  readonly note?: string
}

/** An estimate of what retention would delete at once if a topic's settings changed. */
export interface ExpiringRecords {
  readonly records: number
  readonly bytes: number
  readonly totalRecords: number
}

export interface TopicDescription {
  readonly topic: string
  readonly topicId: number
  /** The settings that the topic overrides. */
  readonly config: Readonly<Record<string, string>>
  /** The settings in effect, including defaults, and the overrides that have no effect. Needs `describeConfigs`. */
  readonly settings?: readonly TopicSetting[]
  /** Set if the topic is a table's changelog. */
  readonly table?: true
  /**
   * The principal that created the topic and whose quota it counts against, if any. Visible only to callers that may
   * describe the cluster.
   */
  readonly owner?: string
  /** Unix time in ms. */
  readonly createdAt: number
  /** The history of the partition count: one entry for the topic's creation and one for each increase. */
  readonly epochs: readonly PartitionEpoch[]
  readonly partitions: readonly {
    readonly partition: number
    readonly startOffset: Offset
    readonly endOffset: Offset
    /** How many offsets between the two were skipped after a loss, and have no records. Absent if none were. */
    readonly skipped?: number
    /** No record was deleted although `startOffset` is above 0: the partition was created after a loss. */
    readonly untrimmed?: true
    readonly bytes: number
  }[]
}
