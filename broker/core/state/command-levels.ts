// The feature level that each command needs, and the older forms of commands (feature-level.ts).
//
// Only proposals are checked against these levels. Apply never uses them, so they do not affect replay.

import { isLegacyGroupName } from '../../../wire/group-name.ts'
import type { StoredHeader } from '../../../wire/kafka/kafka-batch.ts'
import { isLegacyBinding } from '../security/acl.ts'
import type { Command, CommandType } from './commands.ts'
import {
  actionsLevel,
  applicationsLevel,
  cleaningLevel,
  clockJumpsLevel,
  consumerFailuresLevel,
  delaysLevel,
  firstFeatureLevel,
  historyLevel,
  importLevel,
  integrityLevel,
  kafka4Level,
  kafkaLevel,
  longRunLevel,
  type NodeLevel,
  ownersLevel,
  partitionsLevel,
  safeDefaultsLevel,
  securityLevel,
  shareLimitsLevel,
  sharesLevel,
  snapshotsLevel,
  subjectsLevel,
  timelinesLevel,
  tooOld,
} from './feature-level.ts'
import type { RestoredSecurityEntry, RestoredShareGroup } from './restore/commands.ts'
import { ackTypes, deferAckType, isolationAckTypes, type ShareAck } from './share/commands.ts'
import { recordLocksMax } from './share/share-partition.ts'

type LevelTable = {
  readonly [T in CommandType]: (command: Command & { readonly type: T }) => number
}

const { max } = Math

/** For each type, the maximum of the level that added it and the levels of the fields that the command uses. */
const levels: LevelTable = {
  open: () => firstFeatureLevel,
  expire: () => firstFeatureLevel,
  stamp: () => firstFeatureLevel,
  void: () => firstFeatureLevel,
  finalizeLevel: ({ level }) => level,
  beginTimeline: () => timelinesLevel,
  reportClock: c =>
    max(longRunLevel, ifSet(c.isBoot ?? c.stoppedAt ?? c.offsetMs, clockJumpsLevel)),
  correctTime: c => max(longRunLevel, ifSet(c.jump, clockJumpsLevel)),
  // The level gate also checks the level that the application states for the command.
  application: () => applicationsLevel,

  produce: c =>
    max(batchLevel(c), ifSet(c.partitions, partitionsLevel), ifSet(c.inline, applicationsLevel)),
  publish: c =>
    max(
      highest(c.batches, batchLevel),
      ifSet(c.maps, partitionsLevel),
      ackLevel(c.ack),
      ifSet(c.inline ?? c.conditions, applicationsLevel),
      ifSet(c.action, actionsLevel),
      groupLevel(c.commit),
      groupLevel(c.ack),
    ),
  initProducer: c => ifSet(c.owner, ownersLevel),
  expireProducers: () => firstFeatureLevel,

  createTopic: () => firstFeatureLevel,
  deleteTopic: () => firstFeatureLevel,
  alterTopic: c => ifSet(c.unset, kafkaLevel),
  addPartitions: c => max(partitionsLevel, ifSet(c.unset, kafkaLevel)),
  trim: () => firstFeatureLevel,
  deleteRecords: () => firstFeatureLevel,
  retain: c =>
    max(
      ifSet(c.batchesMax, integrityLevel),
      ifSet(c.downtime, longRunLevel),
      ifSet(c.chosen, safeDefaultsLevel),
      highest(c.partitions, ([, , unfinished]) => ifSet(unfinished, safeDefaultsLevel)),
    ),
  relocate: c => max(cleaningLevel, highest(c.moves, batchLevel)),
  compacting: () => integrityLevel,
  compacted: () => cleaningLevel,

  joinGroup: c =>
    max(
      groupLevel(c),
      ifSet(c.readsAtOnce, kafkaLevel),
      ifSet(c.client ?? c.isClassic, kafka4Level),
      ifSet(c.takesReplays, consumerFailuresLevel),
      ifSet(c.start, safeDefaultsLevel),
    ),
  detachMember: c => max(groupLevel(c), ifSet(c.hasLeft, kafka4Level)),
  attachMember: groupLevel,
  leaveGroup: groupLevel,
  releasePartitions: groupLevel,
  commitOffsets: groupLevel,
  resetOffsets: c => max(groupLevel(c), ifSet(c.unset, historyLevel)),
  deleteGroup: groupLevel,
  sweepGroups: () => firstFeatureLevel,
  arrangeClassicGroup: c => max(kafkaLevel, groupLevel(c)),
  commitClassicOffsets: c => max(kafkaLevel, groupLevel(c), epochsLevel(c)),
  deleteOffsets: c => max(kafkaLevel, groupLevel(c)),
  alterGroupConfig: () => kafka4Level,

  openShareGroup: c =>
    max(
      sharesLevel,
      groupLevel(c),
      ifSet(c.offsets ?? c.keepsRules, kafka4Level),
      ifSet(c.subscription, safeDefaultsLevel),
    ),
  acquireRecords: c =>
    max(
      sharesLevel,
      groupLevel(c),
      ifSet(c.unfinishedMax, delaysLevel),
      ifSet(c.kafka, kafka4Level),
      ifSet(c.isolation, actionsLevel),
      ifSet(c.now ?? c.suspectLocksMin, shareLimitsLevel),
    ),
  acknowledgeRecords: c => max(ackLevel(c), groupLevel(c), ifSet(c.now, shareLimitsLevel)),
  releaseRecords: c => max(sharesLevel, groupLevel(c), ifSet(c.producer, shareLimitsLevel)),
  sweepShareGroups: () => sharesLevel,
  deleteShareOffsets: () => kafka4Level,

  createToken: c => max(securityLevel, ifSet(c.scram, kafkaLevel)),
  revokeToken: () => securityLevel,
  revokeSubject: () => subjectsLevel,
  sweepTokens: c => max(securityLevel, ifSet(c.revocations, subjectsLevel)),
  createAcls: c => (c.bindings.every(isLegacyBinding) ? securityLevel : kafka4Level),
  deleteAcls: ({ filter }) =>
    max(securityLevel, ifSet(filter.host, kafka4Level), ifSet(filter.separate, kafka4Level)),
  setQuota: () => securityLevel,
  setClientQuota: () => kafka4Level,
  setScramCredential: () => kafka4Level,

  holdSnapshot: () => snapshotsLevel,
  releaseSnapshot: () => snapshotsLevel,
  restoreTopic: c => max(snapshotsLevel, ifSet(c.source, importLevel)),
  restoreBatches: c =>
    max(
      snapshotsLevel,
      highest(c.items, item => (item.removed ? kafkaLevel : batchLevel(item))),
      highest(c.items, item => ifSet(item.jumpMark, timelinesLevel)),
      ifSet(c.leaderEpoch, importLevel),
      ifSet(c.inline, applicationsLevel),
    ),
  restoreState: c =>
    max(
      snapshotsLevel,
      epochsLevel(c),
      highest(c.groups, groupLevel),
      highest(c.groups, group => ifSet(group.history, safeDefaultsLevel)),
      highest(c.shares, share => ifSet(share.subscribed, safeDefaultsLevel)),
      highest(c.shares, restoredShareLevel),
      highest(c.rights, restoredSecurityLevel),
      ifSet(c.groupConfigs, kafka4Level),
    ),
  finishRestore: c =>
    max(
      snapshotsLevel,
      ifSet(c.offsetJump, timelinesLevel),
      ifSet(c.asOfTime, historyLevel),
      ifSet(c.jumps, safeDefaultsLevel),
      ifSet(c.isPartial, safeDefaultsLevel),
    ),
  dropRestore: () => snapshotsLevel,

  initTransactions: () => kafkaLevel,
  addToTransaction: () => kafkaLevel,
  addOffsetsToTransaction: c => max(kafkaLevel, groupLevel(c), epochsLevel(c)),
  endTransaction: () => kafkaLevel,
  abortTransaction: () => kafkaLevel,
  abortedRemoved: () => kafkaLevel,

  setWindow: () => historyLevel,
  restorePointPart: () => historyLevel,
  addRestorePoint: () => historyLevel,
  cutHistory: () => historyLevel,
  recordEvent: () => historyLevel,
}

/** The level that a broker needs to read the command. */
export function levelOf(command: Command): number {
  return (levels[command.type] as (command: Command) => number)(command)
}

/**
 * The command in a form that all peers can read. For commands above `baseLevel`, see `notFinalized`.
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
  if (command.type === 'publish' && command.maps !== undefined) {
    const { maps: _maps, ...plain } = command
    return atLevel(plain, outdated)
  }
  // Older brokers create producers without an owner.
  if (command.type === 'initProducer') {
    const { owner: _owner, ...plain } = command
    return plain
  }
  // Without SCRAM verifiers, the key still works, except for Kafka clients.
  if (command.type === 'createToken' && command.scram !== undefined) {
    const { scram: _scram, ...plain } = command
    return atLevel(plain, outdated)
  }
  // Delayed records then count toward the lock limit on all brokers.
  if (command.type === 'acquireRecords' && command.unfinishedMax !== undefined) {
    const { unfinishedMax: _unfinishedMax, ...plain } = command
    return atLevel(plain, outdated)
  }
  throw tooOld(command.type, needed, outdated)
}

/** For a log below `historyLevel`, which records no events. */
export function withoutEvent(command: Command): Command {
  if (command.event === undefined) return command
  const { event: _event, ...plain } = command
  return plain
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

function ifSet(field: unknown, level: number): number {
  return field === undefined ? firstFeatureLevel : level
}

function highest<T>(items: readonly T[] | undefined, levelOfItem: (item: T) => number): number {
  let level: number = firstFeatureLevel
  for (const item of items ?? []) level = max(level, levelOfItem(item))
  return level
}

function batchLevel({ header }: { readonly header?: StoredHeader }): number {
  return ifSet(header?.kafka, kafkaLevel)
}

/** Brokers below `kafka4Level` allow fewer group names. */
function groupLevel(named: { readonly group: string } | undefined): number {
  return named === undefined || isLegacyGroupName(named.group) ? firstFeatureLevel : kafka4Level
}

function ackLevel(ack: ShareAck | undefined): number {
  if (ack === undefined) return firstFeatureLevel
  if (ack.acks.some(([, , , , , , deliveryCount]) => deliveryCount !== undefined))
    return timelinesLevel
  const highestType = ack.acks.reduce((found, [, , , , type]) => max(found, type), 0)
  if (highestType >= deferAckType) return shareLimitsLevel
  if (highestType >= isolationAckTypes.start) return actionsLevel
  return highestType > ackTypes.renew ? kafka4Level : sharesLevel
}

function epochsLevel(command: Command): number {
  return hasLeaderEpochs(command) ? integrityLevel : firstFeatureLevel
}

/** Brokers below `delaysLevel` allow fewer unfinished records in a partition. */
function restoredShareLevel(share: RestoredShareGroup): number {
  if (share.partitions.some(([, , , counters, , suspects]) => counters.length > 4 || suspects))
    return actionsLevel
  const hasMany = share.partitions.some(([, , , , records]) => records.length > recordLocksMax)
  return max(groupLevel(share), hasMany ? delaysLevel : sharesLevel)
}

function restoredSecurityLevel(entry: RestoredSecurityEntry): number {
  if (entry.kind === 'key') return ifSet(entry.key.scram, kafkaLevel)
  if (entry.kind === 'revocation') return subjectsLevel
  if (entry.kind === 'acl') return isLegacyBinding(entry.binding) ? securityLevel : kafka4Level
  return entry.kind === 'scram' || entry.kind === 'clientQuota' ? kafka4Level : securityLevel
}
