// Feature levels (architecture.md 5.2). A node stops at a command or format that is newer than itself, so nothing new
// is written until all nodes can read it.
//
// The log has a finalized level, like Kafka's `metadata.version`. The `finalizeLevel` command raises it once all
// cluster members are up and support the new level. New commands, stored formats and apply rules are gated on it. Until
// then, any node can roll back to the previous release, and earlier entries replay unchanged. Levels up to `baseLevel`
// predate this mechanism, and are gated on the levels that live sessions announce.
//
// A release with such changes increments `featureLevel` and adds its commands to command-levels.ts.

import { LogloomError } from '../../../wire/errors.ts'
import { featureLevel, firstFeatureLevel } from '../host/release-level.ts'
import type { Command, CommandType } from './commands.ts'

export { featureLevel, firstFeatureLevel }

/** Cleaning and key compaction. */
export const cleaningLevel = 2
/** Adding partitions to an existing topic. */
export const partitionsLevel = 3
/** Share groups. */
export const sharesLevel = 4
/** API keys, ACLs and quotas. */
export const securityLevel = 5
/** Snapshots: holds, and restores of hidden topics. */
export const snapshotsLevel = 6
/** Producers have owners. */
export const ownersLevel = 7
/** Delayed share group records do not count toward the lock limit. */
export const delaysLevel = 8
/** Consumer groups are rebalanced once for all commands of an entry. */
const batchedRebalanceLevel = 9
/** Kafka-format batches, transactions, and Kafka consumer groups. */
export const kafkaLevel = 10
/** Loglets that ack before they sync. Their specs are in the chain, so all brokers must be able to parse them. */
export const syncIntervalLevel = kafkaLevel
/** Loglets on storage backends (`zookeeper://`, `etcd://`, `s3://`). */
export const backendsLevel = 11
/** The finalized level of a log without a `finalizeLevel` command: that of release 0.2.0. */
export const baseLevel = backendsLevel
/** Release 0.3.0: UPGRADING.md lists what it adds. */
export const integrityLevel = 12
/** The state hash covers the code and the details of a rejected command. At no level does it cover the message. */
export const errorDetailsLevel = 13
/** Compact stored formats: index blocks, binary producer state and incremental checkpoints. */
export const compactStateLevel = 14
/** Entries with heads, `striped:auto`, and log directories in the chain. */
export const scaleOutLevel = 15
/** Checkpoints on storage backends, a metastore in a bucket, `kafka://`, and more options for `s3://`. */
export const remoteStateLevel = 16
/** Applications on the log. */
export const applicationsLevel = 17
/** Kafka 4 compatibility: UPGRADING.md lists what it adds. */
export const kafka4Level = 18
/** Internal topics. Applications declare the levels of their own features, such as 19. */
export const internalTopicsLevel = 20
/** Decommissioning and replica repair: UPGRADING.md lists what it adds. */
export const operationsLevel = 21
/** Actions of a publish, and queues that isolate the records of a crashed member: UPGRADING.md lists what it adds. */
export const actionsLevel = 22
/** Tokens with a subject or a fixed record key, and the revocation of subjects. */
export const subjectsLevel = 23
/** Release 0.11.0, for logs that run for a long time: UPGRADING.md lists what it adds. */
export const longRunLevel = 24
/** Release 0.12.0, with limits for share groups: UPGRADING.md lists what it adds. */
export const shareLimitsLevel = 25
/** Tokens that can read only some record keys. */
export const readKeysLevel = 26
/** Blocks on S3 that are grouped by partition. */
export const groupedBlocksLevel = 27
/** A mirror of the log in a bucket, and placement by rack and label. */
export const disasterRecoveryLevel = 28
/** Hidden topics without a fixed end, for `logloom import`. */
export const importLevel = 28
/** Timelines, random producer ids, and one recovery for each kind of loss. */
export const timelinesLevel = 29
/** Log time follows a clock that jumps, and only what cannot be undone waits. */
export const clockJumpsLevel = 30
/** A mirror is repaired, and a copy of a data directory may have its own. */
export const mirrorRepairLevel = 30
/** The topic setting for an index of record keys. */
export const keyIndexLevel = 31
/** Log files that are sorted by partition. */
export const sortedFilesLevel = 32
/** Failures of consumers and their dead letters: UPGRADING.md lists what it adds. */
export const consumerFailuresLevel = 33
/** The history window, its events, restores of the past, and protection against deletion. */
export const historyLevel = 34
/** Defaults that lose nothing: UPGRADING.md lists what it adds. */
export const safeDefaultsLevel = 35

/** A node and the feature level that it supports. */
export interface NodeLevel {
  readonly node: string
  readonly level: number
}

/** The error for a feature that some live brokers do not support. */
export function tooOld(
  feature: string,
  needed: number,
  outdated: readonly NodeLevel[],
): LogloomError {
  const nodes = outdated.map(({ node }) => node).sort()
  return new LogloomError(
    'UNSUPPORTED_VERSION',
    `${feature} needs brokers at feature level ${needed}: ${nodes.join(', ')} cannot read it`,
    { limit: lowestLevel(outdated), actual: needed, nodes },
  )
}

/** The highest level that this broker and all `peers` support. */
export function lowestLevel(peers: Iterable<NodeLevel>): number {
  let lowest = featureLevel
  for (const { level } of peers) lowest = Math.min(lowest, level)
  return lowest
}

/** Commands after which consumer groups may need a rebalance. */
const rebalanceCommands: ReadonlySet<CommandType> = new Set([
  'joinGroup',
  'leaveGroup',
  'sweepGroups',
  'createTopic',
  'deleteTopic',
  'addPartitions',
  'finishRestore',
  'dropRestore',
])

/**
 * Whether an entry with these commands rebalances groups once, for all of them. False while a live broker would do it
 * for each command, and if there is nothing to rebalance, so that older versions can read the entry.
 */
export function batchesRebalances(
  commands: readonly Command[],
  peers: () => Iterable<NodeLevel>,
): boolean {
  return (
    commands.some(({ type }) => rebalanceCommands.has(type)) &&
    lowestLevel(peers()) >= batchedRebalanceLevel
  )
}

/** The names of the nodes that lack the level, sorted. */
export function nodesBelow(needed: number, members: Iterable<NodeLevel>): readonly string[] {
  const nodes = [...members].flatMap(({ node, level }) => (level < needed ? [node] : []))
  return [...new Set(nodes)].sort()
}

/** The error for a feature that needs a level above the finalized one. */
export function notFinalized(
  feature: string,
  needed: number,
  finalized: number,
  members: Iterable<NodeLevel>,
): LogloomError {
  const names = nodesBelow(needed, members)
  const remedy = names.length === 0 ? 'retry in a moment' : `start or upgrade ${names.join(', ')}`
  return new LogloomError(
    'UNSUPPORTED_VERSION',
    `${feature} needs feature level ${needed}, but the cluster is at level ${finalized}: ${remedy}`,
    { limit: finalized, actual: needed, nodes: names },
    // All members support the level, so it is about to be finalized.
    names.length === 0 ? { retriable: true, hint: 'retry: the level is being finalized' } : {},
  )
}
