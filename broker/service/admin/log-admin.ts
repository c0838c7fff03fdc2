// Admin operations on the log and the cluster (protocol.md 7.1).

import { dirIdsOf } from '../../../loglets/file/log-dirs.ts'
import { nativePlacements } from '../../../loglets/native/placement.ts'
import { withTimeout } from '../../../wire/async/abortable.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { windowSecondsDefault, windowSecondsMax } from '../../../wire/load-history.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import { operatorError } from '../../core/engine/log-operations.ts'
import type { VerifyResult } from '../../core/engine/verify-log.ts'
import { advise, type Candidate, listCandidates } from '../../core/load/bottleneck/advise.ts'
import { findMeasuredGain, measurementAgeMsMax } from '../../core/load/bottleneck/measured-gain.ts'
import type { Access } from '../../core/security/authorizer.ts'
import { clusterName } from '../../core/security/grant.ts'
import type { AdminContext, ClusterChanges, ClusterContext, OpHandler } from '../context.ts'
import { abortIfLost } from '../lost-transactions.ts'
import type { ServiceRules } from '../topic-hooks.ts'
import { eventBy } from '../undo/event-note.ts'

/** Bounded so that the response fits in a frame. */
const degradedSegmentsListedMax = 1000
/** Longer than a write to a healthy bucket takes. */
const mirrorWaitMsMax = 2000

/** Describes the log. If this broker cannot catch up, the result has the reason in `stale`. */
export const describeLog: OpHandler<
  'describeLog',
  ClusterContext & AdminContext
> = async context => {
  const describe = (): ServiceResponse<'describeLog'> => {
    const log = context.broker.describeLog()
    const dirs = context.logDirs()
    // Operators know paths and node names, not the ids in a placement.
    const segments = log.segments.map(segment => {
      const { stripes } = context.broker.describeLoglet(segment.spec, segment.placement)
      const paths = dirIdsOf(segment).map(id => dirs.find(dir => dir.id === id)?.path ?? id)
      const servers = nativePlacements(segment).flatMap(leaf => leaf.servers)
      return {
        ...segment,
        ...(typeof stripes === 'number' && { stripes }),
        ...(paths.length > 0 && { directories: paths.sort() }),
        ...(servers.length > 0 && { nodes: [...new Set(servers.map(({ node }) => node))].sort() }),
      }
    })
    return { ...log, segments }
  }
  try {
    await catchUp(context)
    return describe()
  } catch (error) {
    if (!(error instanceof LogloomError) || error.code !== 'LOG_UNAVAILABLE') throw error
    return { ...describe(), stale: error.message }
  }
}

/** A read barrier that gives up if it may be waiting for the mirror. @throws LOG_UNAVAILABLE */
function catchUp({ broker }: ClusterContext & AdminContext): Promise<void> {
  if (broker.describeMirror()?.acks !== 'both' && !broker.isBlockedByMirror) return broker.fresh()
  return withTimeout(broker.clock, mirrorWaitMsMax, broker.fresh(), () => {
    const message = `the broker has not caught up within ${mirrorWaitMsMax} ms, and may be waiting for the mirror`
    throw new LogloomError('LOG_UNAVAILABLE', message)
  })
}

/** A log position that covers everything acknowledged before the request. */
export const snapshot: OpHandler<'snapshot', ClusterContext & AdminContext> = async ({
  broker,
}) => {
  await broker.fresh()
  return { position: broker.snapshotPosition }
}

export const switchLog: OpHandler<'switchLog', ClusterContext & AdminContext> = async (
  { broker, applications, stats },
  { spec, expectedIndex, measureSeconds = windowSecondsDefault },
) => {
  if (measureSeconds < 1 || measureSeconds > windowSecondsMax) {
    const message = `measureSeconds must be from 1 to ${windowSecondsMax}`
    throw new LogloomError('INVALID_REQUEST', message, { field: 'measureSeconds' })
  }
  await checkLoglet(applications.rules, spec)
  let sequencer: string | undefined
  try {
    sequencer = stats.history?.monitor?.chooseSequencer(spec)
  } catch (error) {
    throw operatorError(error)
  }
  const result = await broker.switchLog(spec, expectedIndex, sequencer)
  stats.history?.switches.onRequested(result.opened.index, measureSeconds)
  return { ...result }
}

export const checkSwitch: OpHandler<'checkSwitch', ClusterContext & AdminContext> = async (
  { broker, applications },
  { spec },
) => {
  await checkLoglet(applications.rules, spec)
  return { ...(await broker.checkSwitch(spec)) }
}

export const describeLoad: OpHandler<'describeLoad', ClusterContext & AdminContext> = (
  { stats },
  { since },
) => {
  return { points: [], switches: [], missing: [], events: [], ...stats.history?.describe(since) }
}

export const adviseLog: OpHandler<'adviseLog', ClusterContext & AdminContext> = async ({
  broker,
  applications,
  stats,
}) => {
  const monitor = stats.history?.monitor
  if (monitor === undefined) {
    const bottleneck = { resource: 'unknown', reason: 'the broker is starting' } as const
    return { ...advise({ spec: broker.health().loglet, bottleneck }, [], []) }
  }
  const assessment = monitor.assess()
  const switches = stats.history?.comparisonsWithin(measurementAgeMsMax) ?? []
  const candidates: Candidate[] = []
  const rejections: string[] = []
  for (const spec of listCandidates(assessment)) {
    try {
      await checkLoglet(applications.rules, spec)
      const { weaker } = await broker.checkSwitch(spec)
      const measured = findMeasuredGain(assessment, spec, switches)
      candidates.push({ ...monitor.plan(spec), weaker, measured })
    } catch (error) {
      if (!(error instanceof LogloomError)) throw operatorError(error)
      rejections.push(`${spec} cannot be used: ${error.message}`)
    }
  }
  return { ...advise(assessment, candidates, rejections) }
}

export const sealLog: OpHandler<'sealLog', ClusterContext & AdminContext> = async context => {
  return { ...(await context.broker.sealLog()) }
}

/** Needs neither apply nor a read barrier, which may both be waiting for the mirror. */
export const changeMirror: OpHandler<'changeMirror', ClusterContext & AdminContext> = async (
  { broker },
  change,
) => {
  await broker.changeMirror(change)
  const mirror = broker.describeMirror()
  return mirror === undefined ? {} : { mirror }
}

export const confirmTime: OpHandler<'confirmTime', ClusterContext & AdminContext> = (
  { broker },
  { time },
) => {
  return broker.confirmTime(time)
}

export const moveSegment: OpHandler<'moveSegment', ClusterContext & AdminContext> = async (
  { broker, applications },
  { index, spec },
) => {
  await checkLoglet(applications.rules, spec)
  return { ...(await broker.moveSegment(index, spec)) }
}

export const trimLog: OpHandler<'trimLog', ClusterContext & AdminContext> = async (
  { broker },
  request,
  caller,
) => {
  const { lsn, force = false, cutHistory = false } = request
  // Without `force`, no record is deleted.
  if (force) {
    await broker.fresh()
    const event = eventBy(caller, 'trimLog', { count: lsn })
    if (lsn <= broker.applied) await broker.propose({ type: 'recordEvent', event })
  }
  const trim = await broker.trimLog(lsn, force)
  if (!cutHistory) return { trim }
  await broker.undo.cut(lsn)
  return { trim: await broker.trimLog(lsn, force) }
}

/** Lists as many corrupt ranges as fit in a frame. `ok` is false if there are any. */
export async function verifyLog(context: ClusterContext & AdminContext): Promise<VerifyResult> {
  // Replicas first: a corrupt entry that a read of the log finds may be repaired before it is reported.
  const replicas = (await context.cluster?.replication.verify()) ?? []
  const { ok, entries, bytes, damaged } = await context.broker.verifyLog()
  return {
    ok: ok && replicas.length === 0,
    entries,
    bytes,
    damaged: [...damaged, ...replicas].slice(0, 1000),
  }
}

/** A node that is down may have the prefix as its tiered storage, and its replicas cannot be verified. */
export const retirePrefix: OpHandler<'retirePrefix', ClusterContext & AdminContext> = async (
  context,
  { spec },
) => {
  const down = context.nodes().find(({ up }) => !up)
  if (down !== undefined) {
    const message = `cannot retire a prefix while node ${down.node} is down; nothing was deleted`
    throw new LogloomError('LOG_UNAVAILABLE', message, {}, { hint: 'start or remove that node' })
  }
  return { deleted: await context.broker.retirePrefix(spec, () => verifyLog(context)) }
}

/** The nodes as this broker sees them, and the sealed segments that lost replicas. Empty if standalone. */
export const describeCluster: OpHandler<
  'describeCluster',
  ClusterContext & AdminContext
> = context => {
  const lost = context.cluster?.membership.degradedSegments() ?? []
  const lagging = context.cluster?.replication.laggingSegments() ?? []
  return {
    nodes: context
      .nodes()
      .map(node => ({ ...node, ...context.cluster?.links.describe(node.node) })),
    lostCopies: lost.slice(0, degradedSegmentsListedMax).map(segment => ({ ...segment })),
    ...(lagging.length > 0 && {
      lagging: lagging.slice(0, degradedSegmentsListedMax).map(segment => ({ ...segment })),
    }),
  }
}

/** Adds a node, which becomes a member as soon as it is up. */
export const addNode: OpHandler<'addNode', ClusterContext & AdminContext> = async (
  context,
  { node, peerUrl },
) => {
  await onCluster(context, cluster => cluster.addNode(node, peerUrl))
  return { node, peerUrl }
}

export const drainNode: OpHandler<'drainNode', ClusterContext & AdminContext> = async (
  context,
  { node, cancel },
) => {
  const action = cancel === true ? 'cancel' : 'drain'
  return { ...(await onCluster(context, cluster => cluster.drain(node, action))) }
}

export const describeDrain: OpHandler<'describeDrain', ClusterContext & AdminContext> = async (
  context,
  { node },
) => {
  return { ...(await onCluster(context, cluster => cluster.drain(node, 'describe'))) }
}

export const removeNode: OpHandler<'removeNode', ClusterContext & AdminContext> = async (
  context,
  { node, force = false },
) => {
  const losses = await onCluster(context, cluster => cluster.removeNode(node, force))
  if (losses.some(({ loses }) => loses === 'records')) {
    await context.broker.fresh()
    await abortIfLost(context, [...context.broker.transactions.open()], context.broker.applied)
  }
  return force ? { node, losses: losses.map(loss => ({ ...loss })) } : { node }
}

/** @throws as mapped by {@link operatorError} */
function onCluster<T>(
  { cluster }: ClusterContext & AdminContext,
  work: (cluster: ClusterChanges['membership']) => Promise<T>,
): Promise<T> {
  if (cluster !== undefined)
    return work(cluster.membership).catch(error => Promise.reject(operatorError(error)))
  throw new LogloomError(
    'INVALID_REQUEST',
    'this is a standalone broker, not part of a cluster',
    {},
    { hint: 'start the nodes with the node and peers settings' },
  )
}

/** Also says what the caller may do, so that a client need not find out by being denied. */
export const health: OpHandler<'health', ClusterContext & AdminContext> = (
  context,
  _,
  { access, principal },
) => {
  const clusterOperations = (
    ['describe', 'alter', 'describeConfigs', 'alterConfigs'] as const
  ).filter(operation => access?.may('cluster', clusterName, operation) !== false)
  const found = healthFor(context, access)
  return {
    ...found,
    ...(found.status === 'unavailable' && context.broker.isReady && { ready: true }),
    ...(context.cluster?.brokers.shouldAvoid() && { impaired: true }),
    authentication: context.authenticator.required ? 'required' : 'none',
    ...(context.broker.isReadOnly && { readOnly: true }),
    ...context.applications.capabilities,
    ...(context.authenticator.required && {
      caller: { principal: principal.name, clusterOperations },
    }),
  }
}

/** The log directories require the describe permission on the cluster, as in the metrics and in DescribeLogDirs. */
export function healthFor(
  context: ClusterContext & AdminContext,
  access: Access | undefined,
): ServiceResponse<'health'> {
  const mayDescribe = access?.may('cluster', clusterName, 'describe') !== false
  return {
    ...context.broker.health(),
    version: context.version,
    ...(mayDescribe ? { logDirs: context.logDirs() } : {}),
  }
}

/** @throws if an application rejects the loglet */
async function checkLoglet(all: readonly ServiceRules[], spec: string): Promise<void> {
  for (const rules of all) await rules.checkLoglet?.(spec)
}
