// Feature levels (architecture.md 5.2). A node stops at a command or format that is newer than itself, so nothing new
// is written until all nodes can read it.
//
// The log has a finalized level, like Kafka's `metadata.version`. The `finalizeLevel` command raises it once all
// cluster members are up and support the new level. New commands, stored formats and apply rules are gated on it. Until
// then, any node can roll back to the previous release, and earlier entries replay unchanged. Levels up to `baseLevel`
// predate this mechanism, and are gated on the levels that live sessions announce.
//
// A release with such changes increments `featureLevel` and adds its commands to `levelOf`.

import { unsyncedMsOf } from '../../loglets/durability.ts'
import { withoutWriteOptions } from '../../loglets/s3/s3-address.ts'
import { isAuto, leafOf, parseSpec } from '../../loglets/spec.ts'
import { LogloomError } from '../../wire/errors.ts'
import { isLegacyGroupName } from '../../wire/group-name.ts'
import type { StoredHeader } from '../../wire/kafka/kafka-batch.ts'
import { featureLevel, firstFeatureLevel } from '../host/release-level.ts'
import type { Command, CommandType } from './commands.ts'
import {
  type RestoredSecurityEntry,
  type RestoredShareGroup,
  snapshotCommandTypes,
} from './restore/commands.ts'
import { hasKafka4Security } from './security/required-level.ts'
import { ackTypes } from './share/commands.ts'
import { recordLocksMax } from './share/share-partition.ts'
import { transactionCommandTypes } from './transactions/commands.ts'

export { featureLevel, firstFeatureLevel }

/** Cleaning and key compaction. */
export const cleaningLevel = 2
/** Adding partitions to an existing topic. */
const partitionsLevel = 3
/** Share groups. */
const sharesLevel = 4
/** API keys, ACLs and quotas. */
const securityLevel = 5
/** Snapshots: holds, and restores of hidden topics. */
const snapshotsLevel = 6
/** Producers have owners. */
const ownersLevel = 7
/** Delayed share group records do not count toward the lock limit. */
export const delaysLevel = 8
/** Consumer groups are rebalanced once for all commands of an entry. */
const batchedRebalanceLevel = 9
/** Kafka-format batches, transactions, and Kafka consumer groups. */
export const kafkaLevel = 10
/** Loglets that ack before they sync. Their specs are in the chain, so all brokers must be able to parse them. */
const syncIntervalLevel = kafkaLevel
/** Loglets on storage backends (`zookeeper://`, `etcd://`, `s3://`). */
const backendsLevel = 11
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
/** Applications on the log: tables and leases. */
export const applicationsLevel = 17
/** Kafka 4 compatibility: UPGRADING.md lists what it adds. */
export const kafka4Level = 18
/** Topics and tables with declared SQL columns. */
export const sqlLevel = 19
/** ZooKeeper's nodes and sessions. */
export const zookeeperLevel = 20
/** Verifiable topics. */
export const verifiableLevel = zookeeperLevel

/** A node and the feature level that it supports. */
export interface NodeLevel {
  readonly node: string
  readonly level: number
}

const levels: Partial<Record<CommandType, number>> = {
  application: applicationsLevel,
  relocate: cleaningLevel,
  compacted: cleaningLevel,
  compacting: integrityLevel,
  addPartitions: partitionsLevel,
  openShareGroup: sharesLevel,
  acquireRecords: sharesLevel,
  acknowledgeRecords: sharesLevel,
  releaseRecords: sharesLevel,
  sweepShareGroups: sharesLevel,
  createToken: securityLevel,
  revokeToken: securityLevel,
  sweepTokens: securityLevel,
  createAcls: securityLevel,
  deleteAcls: securityLevel,
  setQuota: securityLevel,
  arrangeClassicGroup: kafkaLevel,
  commitClassicOffsets: kafkaLevel,
  deleteOffsets: kafkaLevel,
  alterGroupConfig: kafka4Level,
  deleteShareOffsets: kafka4Level,
  ...Object.fromEntries(snapshotCommandTypes.map(type => [type, snapshotsLevel])),
  ...Object.fromEntries(transactionCommandTypes.map(type => [type, kafkaLevel])),
}

/** The level that a broker needs to read the command. */
export function levelOf(command: Command): number {
  if (hasNewGroupFields(command)) return kafka4Level
  if ('inline' in command || (command.type === 'publish' && command.conditions !== undefined))
    return applicationsLevel
  if (command.type === 'produce') {
    if (command.header.kafka !== undefined) return kafkaLevel
    return command.partitions === undefined ? firstFeatureLevel : partitionsLevel
  }
  if (command.type === 'finalizeLevel') return command.level
  if (hasKafkaShareFields(command)) return kafka4Level
  if (hasKafka4Security(command)) return kafka4Level
  if (command.type === 'restoreState' && command.groupConfigs !== undefined) return kafka4Level
  if (hasLeaderEpochs(command)) return integrityLevel
  if (command.type === 'retain' && command.batchesMax !== undefined) return integrityLevel
  if (command.type === 'createToken' && command.scram !== undefined) return kafkaLevel
  if (command.type === 'restoreState' && hasScram(command.rights)) return kafkaLevel
  if (command.type === 'joinGroup' && command.readsAtOnce !== undefined) return kafkaLevel
  if ('unset' in command && command.unset !== undefined) return kafkaLevel
  if (batchHeadersOf(command).some(({ kafka }) => kafka !== undefined)) return kafkaLevel
  if (command.type === 'restoreBatches' && command.items.some(({ removed }) => removed))
    return kafkaLevel
  if (command.type === 'publish' && command.ack !== undefined) return sharesLevel
  if (command.type === 'initProducer' && command.owner !== undefined) return ownersLevel
  if (command.type === 'acquireRecords' && command.unfinishedMax !== undefined) return delaysLevel
  if (command.type === 'restoreState' && hasManyUnfinished(command.shares)) return delaysLevel
  const isMapped = command.type === 'publish' && command.maps !== undefined
  return isMapped ? partitionsLevel : (levels[command.type] ?? firstFeatureLevel)
}

/** Whether the command has a group name or a member field that brokers below `kafka4Level` do not support. */
function hasNewGroupFields(command: Command): boolean {
  const isNew = (named?: { readonly group: string }): boolean =>
    named !== undefined && !isLegacyGroupName(named.group)
  if (command.type === 'publish') return isNew(command.commit) || isNew(command.ack)
  if (command.type === 'restoreState')
    return [...(command.groups ?? []), ...(command.shares ?? [])].some(isNew)
  if (command.type === 'joinGroup' && (command.client ?? command.isClassic)) return true
  if (command.type === 'detachMember' && command.hasLeft === true) return true
  return 'group' in command && isNew(command)
}

function hasKafkaShareFields(command: Command): boolean {
  if (command.type === 'openShareGroup')
    return (command.offsets ?? command.keepsRules) !== undefined
  if (command.type === 'acquireRecords') return command.kafka !== undefined
  return command.type === 'acknowledgeRecords' && command.acks.some(ack => ack[4] > ackTypes.renew)
}

function hasLeaderEpochs(command: Command): boolean {
  if (command.type === 'restoreState')
    return (command.groups ?? []).some(({ offsets }) => offsets.some(row => row[5] !== undefined))
  const isCommit =
    command.type === 'commitClassicOffsets' || command.type === 'addOffsetsToTransaction'
  return isCommit && command.offsets.some(row => row[4] !== undefined)
}

/** Strips the optional leader epochs from a command's offsets, for a log below `integrityLevel`. */
export function withoutLeaderEpochs(command: Command): Command {
  if (!hasLeaderEpochs(command)) return command
  if (command.type === 'restoreState') {
    const groups = (command.groups ?? []).map(({ offsets, ...group }) => ({
      ...group,
      offsets: offsets.map(([a, b, c, d, e]) => [a, b, c, d, e] as const),
    }))
    return { ...command, groups }
  }
  if (command.type !== 'commitClassicOffsets' && command.type !== 'addOffsetsToTransaction')
    return command
  return { ...command, offsets: command.offsets.map(([a, b, c, d]) => [a, b, c, d] as const) }
}

function hasScram(entries: readonly RestoredSecurityEntry[] = []): boolean {
  return entries.some(entry => entry.kind === 'key' && entry.key.scram !== undefined)
}

/** Whether a partition has more unfinished records than older brokers allow. */
function hasManyUnfinished(shares: readonly RestoredShareGroup[] = []): boolean {
  return shares.some(({ partitions }) =>
    partitions.some(([, , , , records]) => records.length > recordLocksMax),
  )
}

/** Headers of the batches that may be in Kafka's format. */
function batchHeadersOf(command: Command): readonly StoredHeader[] {
  if (command.type === 'relocate') return command.moves.flatMap(({ header }) => header ?? [])
  return command.type === 'restoreBatches'
    ? command.items.flatMap(({ header }) => header ?? [])
    : []
}

/** The level that a broker needs to open a loglet of this spec. @throws {LogletSpecError} */
export function levelOfSpec(spec: string): number {
  const parsed = parseSpec(spec)
  const { kind, address } = leafOf(parsed)
  if (kind === 'kafka') return remoteStateLevel
  if (kind === 's3' && address?.includes('=') && withoutWriteOptions(address) !== address)
    return remoteStateLevel
  if (isAuto(parsed)) return scaleOutLevel
  if (address !== undefined) return backendsLevel
  return unsyncedMsOf(spec) === undefined ? firstFeatureLevel : syncIntervalLevel
}

/** @throws UNSUPPORTED_VERSION when a peer could not open a loglet of this spec; LogletSpecError */
export function requireSpecLevel(spec: string, peers: Iterable<NodeLevel>): void {
  const needed = levelOfSpec(spec)
  const outdated = [...peers].filter(({ level }) => level < needed)
  if (outdated.length > 0) throw tooOld(`the loglet ${spec}`, needed, outdated)
}

function tooOld(feature: string, needed: number, outdated: readonly NodeLevel[]): LogloomError {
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

/**
 * The command in a form that all peers can read. For commands above `baseLevel`, see {@link notFinalized}.
 * @throws UNSUPPORTED_VERSION if there is no such form
 */
export function atLevel(command: Command, peers: Iterable<NodeLevel>): Command {
  const needed = levelOf(command)
  if (needed === firstFeatureLevel) return command
  const outdated: NodeLevel[] = []
  for (const peer of peers) if (peer.level < needed) outdated.push(peer)
  if (outdated.length === 0) return command
  // Partition counts cannot change while a broker is below `partitionsLevel`, so the check can be dropped.
  if (command.type === 'produce' && command.header.kafka === undefined) {
    const { partitions: _partitions, ...plain } = command
    return plain
  }
  if (command.type === 'publish' && command.ack === undefined) {
    const { maps: _maps, ...plain } = command
    return plain
  }
  // Older brokers create producers without an owner.
  if (command.type === 'initProducer') {
    const { owner: _owner, ...plain } = command
    return plain
  }
  // Without SCRAM verifiers, the key still works, except for Kafka clients.
  if (command.type === 'createToken') {
    const { scram: _scram, ...plain } = command
    return atLevel(plain, peers)
  }
  // Delayed records then count toward the lock limit on all brokers.
  if (command.type === 'acquireRecords' && command.unfinishedMax !== undefined) {
    const { unfinishedMax: _unfinishedMax, ...plain } = command
    return atLevel(plain, peers)
  }
  throw tooOld(command.type, needed, outdated)
}
