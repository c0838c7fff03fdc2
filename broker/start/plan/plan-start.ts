// Decides how a broker starts (docs/reference/start-plans.md). It is pure: inspect-directory.ts and inspect-bucket.ts
// read the facts, and ../executors.ts runs the plan. Another process can change a bucket in between, so each write of
// an executor is still conditional.
//
// A start serves the log that its settings name, or it is rejected. The `require…` functions throw the rejections.

import { type Chain, LogElsewhereError } from '../../../loglets/chain.ts'
import { isCopied } from '../../../loglets/relocate-chain.ts'
import type { ClusterConfig } from '../../cluster/cluster-settings.ts'
import { explainStorageError } from '../../cluster/join-storage.ts'
import { rejectCopyWithMetaStore } from '../../cluster/metastore-kind.ts'
import { requireImportable } from '../../cluster/standalone-log.ts'
import { rejectCopy, requireSelfContained } from '../../cluster/storage-copy.ts'
import type { Settings } from '../../core/config/settings.ts'
import { noCluster } from '../../core/host/cluster-file.ts'
import { findOldDeployment, type OldDeployment } from '../old-deployment.ts'
import {
  findLossReason,
  type LossReason,
  rejectLateAssumeLoss,
  requireSupportedJump,
} from '../promote.ts'
import { toLogloomError } from '../startup-errors.ts'
import {
  requireComplete,
  requireDrillSource,
  requireFinishedHandover,
  requireHandoverSource,
  requireMoveTarget,
  requirePromoteFlag,
  requireReadable,
  requireSameLog,
  requireStorageLog,
  requireUnusedPrefix,
} from './bucket-rules.ts'
import {
  requireAdminToken,
  requireCache,
  requireDrillDirectory,
  requireMovable,
  requireNoDiskSettings,
  requireNoRecords,
  requireOwner,
  requireProofKey,
  requireUnfenced,
  unfinishedHandoverError,
} from './directory-rules.ts'
import {
  type BucketFacts,
  type DirectoryFacts,
  findOwnChain,
  type ObjectCheck,
  type ReadableBucket,
  type StartRequest,
} from './facts.ts'

/** `chain` is the log's chain, where it is known before the start. */
export type StartPlan = StartAction & { readonly chain?: Chain | undefined }

/** The ways in which a broker starts. */
type StartAction =
  /** Creates a new, empty log. */
  | { readonly kind: 'create'; readonly site: 'memory' | 'directory' | 'bucket' }
  /** Continues an existing log where it is. */
  | { readonly kind: 'resume'; readonly site: 'directory' | 'cluster' | 'bucket' }
  /** Joins the cluster of `peers` as a new node. Without `join`, the nodes create a log if they have none. */
  | { readonly kind: 'join' }
  /** Stores replicas and votes in a cluster, without a broker. */
  | { readonly kind: 'logServer' }
  /** Makes a standalone broker the first node of a cluster. */
  | { readonly kind: 'importLog'; readonly chain: Chain }
  /** Moves the log of a standalone broker or a cluster to a bucket, and makes the directory a cache. */
  | { readonly kind: 'moveToBucket'; readonly from: OldDeployment }
  /** Waits until another node has moved its log to the bucket, and then serves that. */
  | { readonly kind: 'awaitMove'; readonly node: string }
  /** Continues the copy of a bucket as a separate log. */
  | { readonly kind: 'detachCopy'; readonly original: string | undefined }
  /** Makes a mirror the primary. */
  | { readonly kind: 'promote'; readonly promotion: PlannedPromotion }
  /** Takes a log out of its bucket, after a promotion if it is a mirror, and continues it as a standalone broker. */
  | {
      readonly kind: 'leaveBucket'
      readonly chain: Chain
      readonly promotion?: PlannedPromotion | undefined
    }
  /** Completes an interrupted `leaveBucket`, whose chain has reached the directory, without the bucket's metastore. */
  | { readonly kind: 'finishLeaving'; readonly chain: Chain }
  /** Serves a log or a mirror as of now, and writes nothing to its bucket. */
  | { readonly kind: 'drill' }

export interface PlannedPromotion {
  /** A copy of a mirror is detached first, and has no primary to fence. */
  readonly of: 'mirror' | 'copy'
  /** Why offsets jump; undefined if they continue without a gap. */
  readonly loss: LossReason | undefined
}

/** A plan, with all that it was made from. */
export interface PlannedStart extends StartRequest {
  readonly plan: StartPlan
  readonly directory: DirectoryFacts | undefined
  readonly bucket: BucketFacts | undefined
  readonly objects: ObjectCheck
}

export interface Rejection {
  readonly kind: 'reject'
  readonly error: Error
}

/** `directory` is undefined for a broker in memory, and `bucket` without `storage` and `fromStorage`. */
export function planStart(
  request: StartRequest,
  directory: DirectoryFacts | undefined,
  bucket: BucketFacts | undefined,
): StartPlan | Rejection {
  try {
    const plan = choosePlan(request, directory, bucket)
    if (plan.chain !== undefined) {
      requireUnfenced(plan.chain, request.settings)
      rejectLateAssumeLoss(plan.chain, request.settings)
    }
    return plan
  } catch (error) {
    return { kind: 'reject', error: toLogloomError(explainStorageError(error as Error)) as Error }
  }
}

function choosePlan(
  request: StartRequest,
  directory: DirectoryFacts | undefined,
  bucket: BucketFacts | undefined,
): StartPlan {
  const { settings, config } = request
  if (directory === undefined) {
    requireNoDiskSettings(settings)
    return { kind: 'create', site: 'memory' }
  }
  if (bucket === undefined) {
    return config === undefined ? planStandalone(directory) : planNode(request, config, directory)
  }
  requireSuitableDirectory(settings, directory)
  if (settings.fromStorage !== '') return planFromStorage(settings, directory, bucket)
  if (settings.readOnly) {
    requireDrillSource(requireReadable(bucket))
    return { kind: 'drill' }
  }
  const from = findOldDeployment(directory)
  if (from !== undefined) {
    requireMoveTarget(settings, directory, from, requireReadable(bucket))
    return { kind: 'moveToBucket', from, chain: directory.content.chain }
  }
  return planStorage(settings, directory, requireReadable(bucket))
}

/** Throws the rejections that hold whatever the named bucket contains, so that they need not wait for it. */
export function requireSuitableDirectory(settings: Settings, directory: DirectoryFacts): void {
  const { content } = directory
  if (settings.fromStorage !== '') {
    requireOwner(directory, noCluster)
    if (content.kind === 'left') throw new LogElsewhereError(content.notice)
    if (content.kind === 'empty') requireNoRecords(directory)
  } else if (settings.readOnly) requireDrillDirectory(directory)
  else if (findOldDeployment(directory) === undefined) requireCache(directory)
  else requireMovable(settings, directory)
}

/** The settings name only the data directory. */
function planStandalone(directory: DirectoryFacts): StartPlan {
  const { content } = directory
  requireOwner(directory, noCluster)
  if (content.kind === 'left') throw new LogElsewhereError(content.notice)
  if (content.kind === 'expected') throw unfinishedHandoverError(directory)
  if (content.kind === 'empty') {
    requireNoRecords(directory)
    return { kind: 'create', site: 'directory' }
  }
  const { chain } = content
  if (chain.location !== undefined) return { kind: 'finishLeaving', chain }
  return { kind: 'resume', site: 'directory', chain }
}

/** `node` and `peers` name a cluster. Its chain is known only once the node has reached the others. */
function planNode(
  { role }: StartRequest,
  config: ClusterConfig,
  directory: DirectoryFacts,
): StartPlan {
  const { path, owner, content, birth } = directory
  const chain = role === 'broker' ? content.chain : undefined
  if (chain === undefined || owner?.clusterId !== undefined) {
    requireOwner(directory, { clusterId: config.clusterId, nodeId: config.self })
  }
  rejectCopyWithMetaStore(directory, config)
  if (role === 'logserver') return { kind: 'logServer' }
  if (chain !== undefined) {
    if (content.kind === 'log') requireImportable(path, chain, config)
    return { kind: 'importLog', chain }
  }
  return birth === undefined ? { kind: 'join' } : { kind: 'resume', site: 'cluster' }
}

/** `storage` names a bucket, and the directory is empty or a cache. */
function planStorage(
  settings: Settings,
  directory: DirectoryFacts,
  bucket: ReadableBucket,
): StartPlan {
  const { name, content } = bucket
  requireSameLog(directory, bucket)
  if (content.kind === 'left') throw new LogElsewhereError(content.notice)
  if (content.kind === 'expected') return { kind: 'awaitMove', node: content.notice.node }
  requirePromoteFlag(settings, directory, bucket)
  requireStorageLog(bucket)
  if (content.kind === 'empty') {
    requireUnusedPrefix(settings, directory, bucket)
    return { kind: 'create', site: 'bucket' }
  }
  const { chain } = content
  if (isCopied(chain, name)) requireSelfContained(chain, name)
  requireComplete(bucket)
  const promotion = planPromotion(settings, chain, bucket)
  if (promotion !== undefined) return { kind: 'promote', promotion, chain }
  if (isCopied(chain, name)) return { kind: 'detachCopy', original: chain.location }
  return { kind: 'resume', site: 'bucket', chain }
}

/** `fromStorage` names a bucket whose log is to continue in the directory, or already does. */
function planFromStorage(
  settings: Settings,
  directory: DirectoryFacts,
  found: BucketFacts,
): StartPlan {
  const own = findOwnChain(directory)
  if (own !== undefined) {
    requireFinishedHandover(settings, directory, own, found)
    return { kind: 'resume', site: 'directory', chain: own }
  }
  const bucket = requireReadable(found)
  const chain = requireHandoverSource(directory, bucket)
  requireAdminToken(directory)
  requireProofKey(settings, directory)
  // An earlier start was interrupted after it had closed the bucket's metastore.
  if (bucket.content.kind === 'left') return { kind: 'leaveBucket', chain }
  requireStorageLog(bucket)
  rejectCopy(bucket.name, chain)
  requirePromoteFlag(settings, directory, bucket)
  requireComplete(bucket)
  return { kind: 'leaveBucket', promotion: planPromotion(settings, chain, bucket), chain }
}

/** Returns undefined unless the chain is a mirror's. */
function planPromotion(
  settings: Settings,
  chain: Chain,
  { name, objects }: ReadableBucket,
): PlannedPromotion | undefined {
  if (chain.mirrorOf === undefined) return undefined
  const of = isCopied(chain, name) ? 'copy' : 'mirror'
  const accepted = objects.kind === 'accepted' ? objects.loss : undefined
  const loss = findLossReason(chain, name, settings, accepted)
  if (loss !== undefined) requireSupportedJump(chain, settings)
  return { of, loss }
}
