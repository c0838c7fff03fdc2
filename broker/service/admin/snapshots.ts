// Snapshots and restores (protocol.md 13). The broker captures its state at one log position and pauses retention and
// compaction while the snapshot is open. A restore is a series of commands. The client reads and writes the archive
// files.

import { runEvery } from '../../../loglets/ports/ticks.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { isInternalTopicName, isManagedTopicName } from '../../../wire/topic-name.ts'
import { restoreRenewalMs, restoreRenewalMsDefault } from '../../core/config/erasure-times.ts'
import { isChosen } from '../../core/config/retention-defaults.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import { chunkTypes } from '../../core/snapshot/format.ts'
import type { SnapshotImage } from '../../core/snapshot/image.ts'
import { ItemsError, parseItems } from '../../core/snapshot/items.ts'
import {
  packNumbers,
  packPairs,
  parseApplicationPage,
  parseGroupConfigs,
  parseGroups,
  parseProducers,
  parseSecurityEntries,
  parseShareGroups,
  parseTopicStatePage,
  parseTopics,
  RowsError,
} from '../../core/snapshot/rows.ts'
import { safeDefaultsLevel, undoInPlaceLevel } from '../../core/state/feature-level.ts'
import { lostProducerIds } from '../../core/state/history/recover.ts'
import type { RestoredBatch } from '../../core/state/restore/commands.ts'
import { isImport } from '../../core/state/restore/hidden-topics.ts'
import { parseRestoreSource } from '../../core/state/restore/restore-source.ts'
import { isHidden, lostOffsets, type TopicState } from '../../core/state/topics/topics.ts'
import { operationKeyPrefix } from '../../core/state/undo/operations.ts'
import type { AdminContext, ClusterContext, OpHandler } from '../context.ts'
import { checkGroupConfig } from '../groups/group-config.ts'
import { acceptedOrThrow, proposeOrThrow } from '../propose.ts'
import type { Requests, RestoreBatchesRequest, RestoreTopicRequest } from '../requests.ts'
import { checkTopicChange, hooksOf, type TopicServiceHooks } from '../topic-hooks.ts'
import { checkPartitions } from '../write/produce.ts'
import { restoreCompactedEnds } from './restore-compaction.ts'
import { proposeInOrder, type RestoreBatches } from './restore-order.ts'
import { topicConfigOf } from './topic-config.ts'

/** Default and maximum duration of a hold. The client renews it. */
const holdMsDefault = 60_000
const holdMsMax = 600_000
const renewalsPerHold = 4
const renewalMsMin = 100
const restoreIdLengthMax = 64
const restoreRowsMax = 1000
const dayMs = 86_400_000
/** Each jump is an index entry in each partition, and one command adds them all. */
const jumpDaysMax = 100
/** Records per command for an application's topic. Apply opens them all without yielding. */
const ownedRecordsMax = 10_000

export const openSnapshot: OpHandler<'openSnapshot', ClusterContext & AdminContext> = async (
  context,
  { holdMs, security = false, force = false },
) => {
  const { broker, settings, snapshots } = context
  const ms = boundedHold(holdMs)
  snapshots.checkCapacity()
  const id = broker.random.hex(16)
  const { snapshotHoldMsMax: maxMs } = settings
  const hold = { type: 'holdSnapshot', hold: id, ms, maxMs, begins: true } as const
  const decision = await proposeOrThrow(context, hold)
  // The client cannot renew before it has the id, and a large image takes long. Its own renewal reports a lost hold.
  const renew = (): void =>
    void broker
      .propose({ ...hold, begins: false })
      .catch(logUnexpected(context.logger, 'renew a snapshot hold', unavailableCodes))
  const stopRenewing = runEvery(broker.clock, Math.max(ms / renewalsPerHold, renewalMsMin), renew)
  try {
    // Include everything that any broker acknowledged before the request.
    await broker.fresh()
    if (!force) for (const hooks of context.applications.topics) hooks.checkSnapshot()
    const image = await broker.captureImage(security)
    snapshots.add(id, image, ms)
    return { ...describeImage(context, id, image, ms), until: decision.result?.until }
  } catch (error) {
    await releaseHold(context, id)
    throw error
  } finally {
    stopRenewing()
  }
}

/** The response fields of an open snapshot. */
export function describeImage(
  { broker, settings, version }: ClusterContext & AdminContext,
  id: string,
  { position, time, nextProducerId, openForMs, pages }: SnapshotImage,
  holdMs: number,
): Frame {
  return {
    snapshot: id,
    position,
    time,
    nextProducerId,
    openForMs,
    pages: pages.length,
    holdMs: Math.min(holdMs, settings.snapshotHoldMsMax),
    clusterId: settings.clusterId,
    logRetentionMs: settings.logRetentionMs,
    ...(broker.history.hasBegun && { logId: broker.history.logId }),
    version,
  }
}

/** After a failure. If this fails too, the hold expires. */
export async function releaseHold(
  { broker, logger }: ClusterContext & AdminContext,
  hold: string,
): Promise<void> {
  await broker
    .propose({ type: 'releaseSnapshot', hold })
    .catch(logUnexpected(logger, 'release a snapshot hold', unavailableCodes))
}

export const readSnapshot: OpHandler<'readSnapshot', ClusterContext & AdminContext> = async (
  { broker, snapshots },
  request,
  { output },
  call,
) => {
  const { type, page } = snapshots.page(checkId(request.snapshot, 'snapshot'), request.page)
  broker.undo.touch(request.snapshot)
  await output.reserve(call, page.length)
  return { kind: type, page }
}

export const renewSnapshot: OpHandler<'renewSnapshot', ClusterContext & AdminContext> = async (
  context,
  request,
) => {
  const { broker, settings, snapshots } = context
  const [hold, ms] = [checkId(request.snapshot, 'snapshot'), boundedHold(request.holdMs)]
  const { snapshotHoldMsMax: maxMs } = settings
  const decision = await broker.propose({ type: 'holdSnapshot', hold, ms, maxMs, begins: false })
  const { result } = acceptedOrThrow(decision)
  snapshots.renew(hold, ms)
  broker.undo.touch(hold)
  return { until: result?.until, time: result?.time }
}

export const closeSnapshot: OpHandler<'closeSnapshot', ClusterContext & AdminContext> = async (
  context,
  { snapshot },
) => {
  const hold = checkId(snapshot, 'snapshot')
  context.snapshots.drop(hold)
  await context.broker.undo.close(hold)
  const decision = await proposeOrThrow(context, { type: 'releaseSnapshot', hold })
  return { lasted: decision.result?.lasted }
}

/** Creates a topic from its row in an archive. */
export const restoreTopic: OpHandler<'restoreTopic', ClusterContext & AdminContext> = async (
  context,
  request,
) => {
  const { command, row } = checkTopicRow(context, request)
  const decision = await proposeOrThrow(context, command)
  const topic = context.broker.restoredTopics(request.restore).get(request.index)
  if (row.compactedEnds !== undefined && topic !== undefined && isHidden(topic)) {
    await restoreCompactedEnds(context, topic, row.compactedEnds)
  }
  return { ...decision.result }
}

/** @throws if this broker would not propose the topic */
export function checkTopicRow(
  context: ClusterContext & AdminContext,
  { restore, index, page }: RestoreTopicRequest,
) {
  checkId(restore, 'restore')
  const row = parseOrReject(() => parseTopics(page)[0])
  if (row === undefined) throw invalid('page', 'contains no topic')
  // A managed or an internal topic has the settings and partitions that its application gave it.
  const isInternal = isInternalTopicName(row.topic)
  const isManaged = isInternal || isManagedTopicName(row.topic)
  const config = isManaged ? row.config : topicConfigOf(context, { ...row.config }, 'stored')
  if (!isInternal) checkPartitions(context, row.ranges.length)
  const command = {
    type: 'restoreTopic',
    restore,
    index,
    topic: row.topic,
    config,
    createdAt: row.createdAt,
    epochs: row.epochs,
    ranges: packPairs(row.ranges),
  } as const
  checkTopicChange(context, command)
  return { command, row }
}

export async function restoreBatches(
  context: ClusterContext & AdminContext,
  request: RestoreBatchesRequest,
): Promise<Frame> {
  const { index, after } = request
  const restore = checkId(request.restore, 'restore')
  const known = context.broker.restoredTopics(restore).get(index)
  const hooks = known && hooksOf(context, known)
  // An application may have stored its batches decompressed, and applies its own limit.
  const bytesMax = hooks === undefined ? context.settings.topicBatchBytesMax : request.items.length
  const items = parseOrReject(() => parseItems(request.items, bytesMax))
  const last = items.at(-1)
  if (last === undefined) throw invalid('items', 'is empty')
  // Another broker may have added the partition to the import.
  if (isImport(known) && known?.partitions[request.partition] === undefined)
    await context.broker.fresh()
  const topic = restoredTopic(context, restore, index)
  const { partition, next } = context.topics.partition(topic, request.partition)
  // The restore may have been dropped and started again, which this broker learns only by catching up or proposing.
  const isReplaced = (): boolean =>
    (context.broker.restoredTopics(restore).get(index) ?? topic) !== topic
  if (last.next <= next || !isHidden(topic)) {
    await context.broker.fresh()
    // Offsets only grow, so the same topic already has these records.
    return isReplaced() ? restoreBatches(context, request) : { next, taken: 0 }
  }
  const { leaderEpoch } = request
  if (leaderEpoch !== undefined && leaderEpoch >= 2 ** 32)
    throw invalid('leaderEpoch', 'must be below 2^32')
  const fence = isImport(topic) && leaderEpoch !== undefined && { leaderEpoch }
  const command = {
    type: 'restoreBatches',
    topicId: topic.id,
    partition,
    after,
    items,
    ...fence,
  } as const
  try {
    return await proposeInOrder(context, topic, command, async () => {
      const parts = hooks === undefined ? [items] : await prepareOwned(hooks, command)
      return () => proposeParts(context, command, parts)
    })
  } catch (error) {
    if (isReplaced()) return restoreBatches(context, request)
    throw error
  }
}

/** Prepares the batches of an application's topic. @returns the items of each command */
async function prepareOwned(
  hooks: TopicServiceHooks,
  { items, topicId }: RestoreBatches,
): Promise<readonly (readonly RestoredBatch[])[]> {
  const batches = items.flatMap(({ batch, header }) => (header ? [{ topicId, batch, header }] : []))
  const prepared = await hooks.prepareBatches(batches, false)
  const parts: RestoredBatch[][] = []
  let [next, records] = [0, Number.POSITIVE_INFINITY]
  for (const item of items) {
    const count = item.header?.count ?? 0
    if (records + count > ownedRecordsMax) {
      parts.push([])
      records = 0
    }
    records += count
    parts.at(-1)?.push(item.header ? { ...item, ...prepared[next++] } : item)
  }
  return parts
}

/** The commands are proposed together, ahead of the next request's. */
async function proposeParts(
  context: ClusterContext & AdminContext,
  command: RestoreBatches,
  parts: readonly (readonly RestoredBatch[])[],
): Promise<Frame> {
  const decisions = await Promise.all(
    parts.map((part, i) =>
      proposeOrThrow(context, {
        ...command,
        after: parts[i - 1]?.at(-1)?.next ?? command.after,
        items: part,
      }),
    ),
  )
  const taken = decisions.reduce((sum, { result }) => sum + Number(result?.taken), 0)
  return { ...decisions.at(-1)?.result, taken }
}

export async function restoreState(
  context: ClusterContext & AdminContext,
  { restore, kind = '', page, nextProducerId }: Requests['restoreState'],
): Promise<Frame> {
  checkId(restore, 'restore')
  if ((kind === 'application' || kind === 'topicState') && page !== undefined) {
    const parsed =
      kind === 'application'
        ? parseOrReject(() => parseApplicationPage(page))
        : await withTopicId(context, restore, page)
    const restorer = context.applications.restorers.get(parsed.application)
    if (restorer?.restorePage === undefined)
      throw invalid('page', `is for the unknown application ${parsed.application}`)
    await restorer.restorePage(restore, parsed)
    return {}
  }
  const rows = page === undefined ? {} : parseOrReject(() => rowsOf(kind, page))
  const decision = await proposeOrThrow(context, {
    type: 'restoreState',
    restore,
    ...rows,
    // The source may have issued more ids after the snapshot.
    ...(nextProducerId === undefined
      ? {}
      : { nextProducerId: Math.min(nextProducerId, 2 ** 52) + lostProducerIds }),
  })
  return { ...decision.result }
}

async function withTopicId(
  context: ClusterContext & AdminContext,
  restore: string,
  page: Uint8Array,
) {
  const parsed = parseOrReject(() => parseTopicStatePage(page))
  // A lagging broker may still have the topic of a dropped restore, for which the page would have no effect.
  await context.broker.fresh()
  return { ...parsed, topicId: restoredTopic(context, restore, parsed.index).id }
}

/** @returns the field for a command or a response @throws INVALID_REQUEST */
function checkOffsetJump(offsetJump: number | undefined): { readonly offsetJump?: number } {
  if (offsetJump === undefined) return {}
  if (offsetJump < 1 || offsetJump > lostOffsets) {
    throw invalid('offsetJump', `must be from 1 to ${lostOffsets}, not ${offsetJump}`)
  }
  return { offsetJump }
}

export const finishRestore: OpHandler<'finishRestore', ClusterContext & AdminContext> = async (
  context,
  { restore, topics, offsetJump, asOfTime, snapshotTime, isPartial },
) => {
  checkId(restore, 'restore')
  const jump = checkOffsetJump(offsetJump)
  const past = asOfTime !== undefined && { asOfTime }
  const extent = offsetJump !== undefined &&
    context.broker.levels.has(safeDefaultsLevel) && {
      ...(snapshotTime !== undefined && { jumps: countJumps(context.broker.now - snapshotTime) }),
      ...(isPartial === true && { isPartial }),
    }
  const decision = await context.broker.propose({
    type: 'finishRestore',
    restore,
    topics,
    ...jump,
    ...extent,
    ...past,
  })
  context.broker.enforceRetention()
  return { ...acceptedOrThrow(decision).result }
}

/** An earlier restore of the same snapshot has jumped too, so each day's restore must start above the last one's. */
function countJumps(snapshotAgeMs: number): number {
  return 1 + Math.min(Math.max(0, Math.floor(snapshotAgeMs / dayMs)), jumpDaysMax)
}

export const dropRestore: OpHandler<'dropRestore', ClusterContext & AdminContext> = async (
  context,
  { restore },
) => {
  checkId(restore, 'restore')
  const decision = await proposeOrThrow(context, { type: 'dropRestore', restore })
  return { ...decision.result }
}

/**
 * The progress of a restore: `next` is the offset up to which each partition has been restored. Without `restore`,
 * lists the unfinished ones.
 */
export const describeRestore: OpHandler<'describeRestore', ClusterContext & AdminContext> = async (
  context,
  { restore, from = 0, application, page, offsetJump },
) => {
  if (restore === undefined) return listUnfinished(context)
  checkId(restore, 'restore')
  await context.broker.fresh()
  if (application !== undefined)
    context.applications.restorers.get(application)?.checkRestore?.(restore)
  if (page !== undefined) checkTopicRow(context, { restore, index: 0, page })
  const restoredTopics = [...context.broker.restoredTopics(restore)]
    .filter(([index]) => index >= from)
    .sort(([a], [b]) => a - b)
  const topics = restoredTopics.slice(0, restoreRowsMax).map(([index, topic]) => ({
    index,
    topic: topic.name,
    done: !isHidden(topic),
    next: packNumbers(topic.partitions.map(({ next }) => next)),
    ...(topic.restore?.source && {
      topicId: topic.id,
      config: topic.config,
      ranges: topic.restore.ranges,
      source: { ...topic.restore.source },
    }),
  }))
  const source = parseRestoreSource(restore)
  const { applied, history } = context.broker
  return {
    topics,
    ...(source?.logId === history.logId && source.position <= applied && { isOwnSnapshot: true }),
    ...(!isChosen(context.settings, 'logRetentionMs') && { hasDefaultRetention: true }),
    ...(context.broker.levels.has(undoInPlaceLevel) && { hasCopies: true }),
    more: restoredTopics.length > topics.length,
    ...(page !== undefined && { offsetsRetentionMs: context.settings.offsetsRetentionMs }),
    ...checkOffsetJump(offsetJump),
  }
}

async function listUnfinished({ broker, settings }: ClusterContext & AdminContext): Promise<Frame> {
  await broker.fresh()
  const restores = new Map<string, { topics: number; bytes: number }>()
  for (const { partitions, restore } of broker.hiddenTopics()) {
    const id = restore?.id ?? ''
    if (id.startsWith(operationKeyPrefix)) continue
    const { topics, bytes } = restores.get(id) ?? { topics: 0, bytes: 0 }
    const more = partitions.reduce((sum, partition) => sum + partition.bytes, 0)
    restores.set(id, { topics: topics + 1, bytes: bytes + more })
  }
  const rows = [...restores].map(([restore, row]) => ({ restore, ...row }))
  const renewalMs = restoreRenewalMs(settings.logEraseIntervalMs)
  return {
    restores: rows.slice(0, restoreRowsMax),
    ...(renewalMs !== restoreRenewalMsDefault && { renewalMs }),
  }
}

function rowsOf(kind: string, page: Uint8Array) {
  if (kind === 'groups') return { groups: parseGroups(page) }
  if (kind === 'shares') return { shares: parseShareGroups(page) }
  if (kind === 'producers') return { producers: parseProducers(page) }
  if (kind === 'security') return { rights: parseSecurityEntries(page) }
  if (kind === 'groupConfigs') {
    const groupConfigs = parseGroupConfigs(page)
    for (const [, config] of groupConfigs) checkGroupConfig(config)
    return { groupConfigs }
  }
  const known = Object.keys(chunkTypes).join(', ')
  throw invalid('kind', `${JSON.stringify(kind.slice(0, 40))} is not one of ${known}`)
}

/** Finds a topic of the restore. A broker always knows the topics whose creation it acknowledged. */
export function restoredTopic(
  context: ClusterContext & AdminContext,
  restore: string,
  index: number,
): TopicState {
  const topic = context.broker.restoredTopics(restore).get(index)
  if (topic !== undefined) return topic
  // Retriable: another broker may have created it, and this one has not caught up yet.
  throw new LogloomError(
    'UNKNOWN_TOPIC',
    `restore ${restore} has no topic ${index} on this broker`,
    { topic: '', autoCreate: false },
    { retriable: true, hint: 'run the restore or import again; it creates the topic first' },
  )
}

export function boundedHold(ms = holdMsDefault): number {
  return Math.min(Math.max(ms, 1), holdMsMax)
}

export function checkId(id: string, key: string): string {
  if (id.length >= 1 && id.length <= restoreIdLengthMax && /^[\x21-\x7e]+$/.test(id)) return id
  throw invalid(key, `must be 1 to ${restoreIdLengthMax} visible ASCII characters`)
}

/** Reports a failure to parse client data as INVALID_REQUEST. */
function parseOrReject<T>(parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    if (error instanceof RowsError || error instanceof ItemsError)
      throw new LogloomError('INVALID_REQUEST', error.message, {}, { cause: error })
    throw error
  }
}

export function invalid(field: string, reason: string): LogloomError {
  return new LogloomError('INVALID_REQUEST', `field ${field} ${reason}`, { field })
}
