// Estimates the heap that the state takes, and what a command would add to it (state/heap-size.ts). It only reads the
// state, and runs before a command is proposed.

import type { Command, CommandType, PartitionBatch } from '../../state/commands.ts'
import { claimKey } from '../../state/groups/claim.ts'
import { memberCount } from '../../state/groups/classic.ts'
import type { ClassicOffset, GroupCommit } from '../../state/groups/commands.ts'
import { classicMembersBytes, memberBytes, offsetBytes } from '../../state/groups/group-size.ts'
import { subscriptionKey, topicsOf } from '../../state/groups/subscription.ts'
import {
  configBytes,
  type HeapGrowth,
  type HeapPart,
  sizeOf,
  heapWeights as weights,
} from '../../state/heap-size.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import { topicBytes } from '../../state/topics/topic-registry.ts'

export type HeapUsage = Readonly<Record<HeapPart, number>>

type Estimate<T extends CommandType> = (
  machine: StateMachine,
  command: Command & { readonly type: T },
) => HeapGrowth | undefined

/** Each transactional id may use this many partitions whatever the state's size. */
const smallTransactionPartitions = 16
/** Offset metadata of up to this length never causes a rejection. */
const smallMetadataLength = 32

export function heapUsageOf(machine: StateMachine): HeapUsage {
  const { groups, shares } = machine
  return {
    topics: machine.topics.heapBytes,
    groups: groups.registry.heapBytes + machine.groupConfigs.byName.heapBytes,
    members: groups.registry.memberBytes,
    queues: shares.registry.heapBytes,
    deliveries: shares.registry.deliveryBytes,
    producers: machine.producers.heapBytes,
    transactions: machine.transactions.registry.heapBytes,
    security: machine.security.registry.heapBytes,
    leases: machine.applications.heapBytes,
  }
}

/** Undefined if the command adds nothing that must be admitted. */
export function estimateGrowth(machine: StateMachine, command: Command): HeapGrowth | undefined {
  return (estimates[command.type] as Estimate<CommandType> | null)?.(machine, command)
}

const growth =
  (isNew: boolean) =>
  (part: HeapPart, bytes: number): HeapGrowth | undefined =>
    bytes > 0 ? { part, bytes, isNew } : undefined
const created = growth(true)
const extended = growth(false)

/** Many clients that start together send the same command. */
function sharing(
  key: string,
  growth: HeapGrowth | undefined,
  bytes = growth?.bytes ?? 0,
): HeapGrowth | undefined {
  return growth && { ...growth, shared: { key, bytes } }
}

/** Every command is listed, so that a new one is not forgotten. Null if it adds little or nothing, or frees memory. */
const estimates: { readonly [T in CommandType]: Estimate<T> | null } = {
  application: (_, command) => command.heapGrowth,
  produce: implicitProducer,
  publish: (machine, { commit, producer }) =>
    (commit && commitGrowth(machine, commit)) ?? producerGrowth(machine, producer?.id),

  createTopic: ({ groups, topics }, { topic, partitions, config }) => {
    if (topics.byName.has(topic)) return undefined
    const claims = groups.registry.countSubscribers(topic) * (weights.claim + weights.offset)
    const bytes = topicBytes(topic, config) + partitions * (weights.partition + claims)
    return sharing(`topic ${topic} ${partitions}`, created('topics', bytes))
  },
  addPartitions: ({ groups, shares, topics }, { topicId, partitions }) => {
    const topic = topics.byId.get(topicId)
    if (topic === undefined) return undefined
    const each =
      weights.partition +
      groups.registry.onTopic(topic).length * (weights.offset + weights.claim) +
      shares.registry.onTopic(topicId).length * weights.queuePartition
    return created('topics', (partitions - topic.partitions.length) * each)
  },
  alterTopic: ({ topics }, { topicId, config }) => {
    const before = topics.byId.get(topicId)?.config ?? config
    const bytes = configBytes({ ...before, ...config }) - configBytes(before)
    // A lower retention must be possible at any time.
    return configBytes(before) + bytes > 4 * weights.topic ? extended('topics', bytes) : undefined
  },

  initProducer: (machine, { producerId = -1, transactionalId }) =>
    transactionalId === undefined
      ? producerGrowth(machine, producerId)
      : transactionalIdGrowth(machine, transactionalId),
  initTransactions: (machine, { transactionalId }) =>
    transactionalIdGrowth(machine, transactionalId),
  addToTransaction: ({ transactions }, { producerId, partitions, groups }) => {
    const before = transactions.registry.get(producerId)?.places.size ?? 0
    const bytes = partitions.length * weights.transactionPartition + sizeOf(groups)
    const smallBytes = (smallTransactionPartitions - before) * weights.transactionPartition
    return bytes > smallBytes ? extended('transactions', bytes) : undefined
  },
  addOffsetsToTransaction: commitGrowth,

  joinGroup: ({ groups: { registry }, topics }, command) => {
    const { group: name, memberId, instanceId, pattern } = command
    const group = registry.byName.get(name)
    let [claims, starts] = [0, 0]
    for (const id of topicsOf({ topics: command.topics, pattern }, topics, registry.patterns)) {
      const partitions = topics.byId.get(id)?.partitions.length ?? 0
      if (group?.holdings.hasTopic(id) !== true) claims += partitions
      if (command.start !== undefined) starts += partitions - (group?.offsets.get(id)?.size ?? 0)
    }
    const claimBytes = claims * weights.claim + starts * weights.offset
    const bytes = memberBytes(command) + claimBytes
    const key = `group ${name} ${subscriptionKey({ topics: command.topics, pattern })}`
    if (group === undefined)
      return sharing(key, created('groups', groupBytes(name) + bytes), claimBytes)
    const before = group.members.get(memberId) ?? registry.instance(group, instanceId)
    if (before === undefined) return sharing(key, extended('members', bytes), claimBytes)
    const isSame = before.pattern === pattern && before.topics.join() === command.topics.join()
    return isSame ? undefined : extended('members', bytes - memberBytes(before))
  },
  arrangeClassicGroup: ({ groups }, { group: name, members }) => {
    const group = groups.registry.byName.get(name)
    const bytes = classicMembersBytes(members)
    if (group === undefined) return created('groups', groupBytes(name) + bytes)
    // A rebalance of the same members must succeed, although it changes the size of their assignments.
    const isRebalance = members.length <= memberCount(group)
    if (isRebalance && bytes <= 3 * members.length * weights.member) return undefined
    return extended('members', bytes - (group.heapBytes ?? 0))
  },
  commitOffsets: commitGrowth,
  commitClassicOffsets: commitGrowth,
  resetOffsets: (machine, { group, offsets }) =>
    machine.shares.has(group)
      ? undefined
      : commitGrowth(machine, { group, offsets: offsets.map(row => [...row, ''] as const) }),
  recordGroupStarts: (_, { starts }) => extended('groups', starts.length * weights.claim),
  alterGroupConfig: ({ groupConfigs }, { group, config }) =>
    groupConfigs.byName.has(group) || Object.keys(config).length === 0
      ? undefined
      : created('groups', sizeOf(group) + configBytes(config)),

  openShareGroup: ({ shares, topics }, { group: name, topics: ids }) => {
    const group = shares.registry.byName.get(name)
    let bytes = group === undefined ? weights.queue + sizeOf(name) : 0
    for (const id of ids)
      if (group?.topics.has(id) !== true)
        bytes += (topics.byId.get(id)?.partitions.length ?? 0) * weights.queuePartition
    return sharing(`queue ${name} ${ids.join()}`, created('queues', bytes))
  },

  createToken: ({ security }, command) =>
    security.registry.apiKey(command.id) ? undefined : created('security', sizeOf(command)),
  createAcls: ({ security }, { bindings }) => {
    const added = bindings.filter(binding => !security.registry.hasAcl(binding))
    return added.length > 0 ? created('security', 2 * sizeOf(added)) : undefined
  },
  setQuota: ({ security }, command) =>
    command.quota && !security.registry.ownQuota(command.principal)
      ? created('security', sizeOf(command))
      : undefined,
  setClientQuota: ({ security }, command) =>
    command.quota && !security.registry.clientQuota(command.entity)
      ? created('security', sizeOf(command))
      : undefined,
  setScramCredential: ({ security }, command) =>
    command.verifier && !security.registry.scramCredential(command.principal, command.mechanism)
      ? created('security', sizeOf(command))
      : undefined,
  revokeSubject: ({ security }, command) =>
    security.registry.revocation(command.minter, command.subject)
      ? undefined
      : extended('security', sizeOf(command)),

  restoreTopic: ({ topics }, { restore, index, topic, config, epochs }) => {
    const known = topics.restores.get(restore)?.get(index)
    const added = (epochs.at(-1)?.[0] ?? 0) - (known?.partitions.length ?? 0)
    return created('topics', (known ? 0 : topicBytes(topic, config)) + added * weights.partition)
  },
  restoreState: (_, { groups = [], shares = [], producers = [], groupConfigs, rights }) =>
    created(
      'groups',
      groups.length * weights.group +
        shares.length * weights.queue +
        producers.length * weights.producer +
        sizeOf([groups, shares, producers, groupConfigs, rights]),
    ),

  // `HeapGate.admitsDeliveries` limits the records that these leave unfinished.
  acquireRecords: null,
  acknowledgeRecords: null,
  releaseRecords: null,

  open: null,
  expire: null,
  stamp: null,
  void: null,
  finalizeLevel: null,
  beginTimeline: null,
  reportClock: null,
  correctTime: null,
  expireProducers: null,
  deleteTopic: null,
  trim: null,
  deleteRecords: null,
  retain: null,
  relocate: null,
  compacting: null,
  compacted: null,
  detachMember: null,
  attachMember: null,
  leaveGroup: null,
  releasePartitions: null,
  deleteGroup: null,
  sweepGroups: null,
  deleteOffsets: null,
  sweepShareGroups: null,
  deleteShareOffsets: null,
  markLeftTopics: null,
  sweepGroupStatus: null,
  deleteGroupTopics: null,
  recordGroupError: null,
  revokeToken: null,
  sweepTokens: null,
  deleteAcls: null,
  holdSnapshot: null,
  releaseSnapshot: null,
  restoreBatches: null,
  finishRestore: null,
  dropRestore: null,
  endTransaction: null,
  abortTransaction: null,
  abortedRemoved: null,
  setWindow: null,
  restorePointPart: null,
  addRestorePoint: null,
  cutHistory: null,
  recordEvent: null,
  recordSwitch: null,
  startRestore: null,
  updateRestore: null,
  indexBatches: null,
  revealTopics: null,
  endRestore: null,
  forgetRestores: null,
  reserveTrim: null,
}

const groupBytes = (name: string): number => weights.group + sizeOf(name)

/** A partition's owner may always commit to it, because its claim is larger than the offset. */
function commitGrowth(
  { groups }: StateMachine,
  commit: {
    readonly group: string
    readonly offsets: GroupCommit['offsets'] | readonly ClassicOffset[]
  },
): HeapGrowth | undefined {
  const group = groups.registry.byName.get(commit.group)
  let bytes = 0
  let lastTopicId: number | undefined
  for (const [topicId, partition, , fourth, fifth] of commit.offsets) {
    const metadata = typeof fourth === 'string' ? fourth : (fifth as string)
    const before = group?.offsets.get(topicId)?.get(partition)
    // Metadata such as a counter may grow by a few characters.
    const isSmall = metadata.length <= smallMetadataLength
    if (before !== undefined) bytes += isSmall ? 0 : sizeOf(metadata) - sizeOf(before.metadata)
    else if (!isSmall || group?.claims.has(claimKey(topicId, partition)) !== true) {
      const isNewTopic = topicId !== lastTopicId && group?.offsets.has(topicId) !== true
      bytes += offsetBytes(metadata) + (isNewTopic ? weights.groupTopic : 0)
      lastTopicId = topicId
    }
  }
  if (group === undefined) return created('groups', groupBytes(commit.group) + bytes)
  return extended('groups', bytes)
}

/** Apply creates the producer of a request if its id is unknown. */
function implicitProducer(
  machine: StateMachine,
  { header }: PartitionBatch,
): HeapGrowth | undefined {
  return header.producerId > 0 ? producerGrowth(machine, header.producerId) : undefined
}

/** A restarted application needs a new producer id, and so does an admin client that is to delete something. */
function producerGrowth(
  { producers }: StateMachine,
  id: number | undefined,
): HeapGrowth | undefined {
  return id === undefined || producers.get(id) ? undefined : extended('producers', weights.producer)
}

function transactionalIdGrowth({ producers }: StateMachine, id: string): HeapGrowth | undefined {
  if (producers.named(id) !== undefined) return undefined
  return created('producers', weights.producer + weights.transaction + sizeOf(id))
}
