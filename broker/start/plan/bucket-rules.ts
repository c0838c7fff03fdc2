// The rejections of plan-start.ts that follow from the bucket. Each function is pure, and throws its rejection.

import { type Chain, LogElsewhereError, logletsOf } from '../../../loglets/chain.ts'
import { annotationOf } from '../../../loglets/chain-annotation.ts'
import { findDiscontinuity } from '../../../loglets/metastore/backend-metastore.ts'
import { checkTarget } from '../../../loglets/metastore/handover.ts'
import { locationOf } from '../../../loglets/s3/s3-address.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { rejectFixedPeers } from '../../cluster/join-storage.ts'
import { rejectCopy } from '../../cluster/storage-copy.ts'
import { invalidConfig } from '../../core/config/setting-value.ts'
import type { Settings } from '../../core/config/settings.ts'
import { annotations } from '../../core/host/chain-annotations.ts'
import { featureLevel } from '../../core/state/feature-level.ts'
import { type OldDeployment, oldLogFlags } from '../old-deployment.ts'
import {
  type BucketFacts,
  cameFromBucket,
  type DirectoryFacts,
  type ReadableBucket,
} from './facts.ts'

export function requireReadable(bucket: BucketFacts): ReadableBucket {
  if ('error' in bucket) throw bucket.error
  return bucket
}

export function requireComplete({ objects }: ReadableBucket): void {
  if (objects.kind === 'failed') throw objects.error
}

export function requireDrillSource(bucket: ReadableBucket): void {
  const { name, content } = bucket
  if (content.kind === 'empty') throw noDrillSourceError(name)
  if (content.kind !== 'log') throw new LogElsewhereError(content.notice)
  requireComplete(bucket)
}

export function noDrillSourceError(name: string): LogloomError {
  return invalidConfig(
    `${name} has no metastore, and a read-only broker creates none`,
    'storage',
    'check --storage; a copy must include the object PREFIX/metastore',
  )
}

/** A cache accepts only the metastore that it has seen, at the same address, and in no earlier version. */
export function requireSameLog(
  { seen }: DirectoryFacts,
  { name, content, header }: ReadableBucket,
): void {
  if (seen === undefined) return
  const error = findDiscontinuity(name, seen, header?.birth, header?.instance ?? 0)
  if (error !== undefined) throw error
  if (content.kind === 'log') rejectCopy(name, content.chain)
}

/** A mirror needs `promote`. On any other log the flag shows a wrong address, unless that log is the expected one. */
export function requirePromoteFlag(
  { promote }: Settings,
  { seen }: DirectoryFacts,
  { name, content: { chain } }: ReadableBucket,
): void {
  if (!promote && chain?.mirrorOf !== undefined) {
    throw invalidConfig(
      `${name} is the mirror of another log; nothing was changed`,
      'promote',
      'pass --read-only to inspect it, or --promote to fence its primary and replace it',
    )
  }
  if (!promote || (chain && (chain.mirrorOf ?? chain.promotion ?? seen))) return
  throw invalidConfig(
    `${name} holds ${chain === undefined ? 'no log' : 'a log that is no mirror'}; nothing was changed`,
    'promote',
    'use the address that was given to `logloom log mirror`',
  )
}

/** The metastore must be one of brokers with `storage`, at a feature level that this release supports. */
export function requireStorageLog({ name, header }: ReadableBucket): void {
  rejectFixedPeers(name, header)
  const { level = 0 } = header?.registry ?? {}
  if (level <= featureLevel) return
  throw new LogloomError(
    'UNSUPPORTED_VERSION',
    `${name} has feature level ${level}, but this version supports up to ${featureLevel}; nothing was changed`,
    { limit: featureLevel, actual: level },
    { hint: 'upgrade logloom' },
  )
}

/** A new log must hide neither the objects of another, nor a log that the operator meant to move. */
export function requireUnusedPrefix(
  settings: Settings,
  { path, seen }: DirectoryFacts,
  { name, strayLoglet: loglet }: ReadableBucket,
): void {
  const flags = oldLogFlags(settings).join(', ')
  if (flags !== '' && seen === undefined) {
    throw invalidConfig(
      `${flags} cannot be combined with storage for a new log, and ${path} has no log to move`,
      settings.peers.length > 0 ? 'peers' : 'logDirs',
      `to move a log, use its --data; for a new log, remove ${flags}`,
    )
  }
  if (loglet === undefined) return
  throw foreign(
    `${name} holds a log (loglet ${loglet}), but not its metastore`,
    'restore the object PREFIX/metastore, or use the data directory of the broker that wrote this log; ' +
      'for a new log, choose another prefix',
    { loglet },
  )
}

/** The prefix must be unused, reserved for this log, or hold it already. */
export function requireMoveTarget(
  { peers, removeMirror }: Settings,
  { path, owner, content: local, notes }: DirectoryFacts,
  from: OldDeployment,
  { name, content, header, strayLoglet }: ReadableBucket,
): void {
  const hint = 'correct --storage, or choose an unused prefix'
  const occupied = (evidence: string): LogloomError =>
    foreign(`${name} holds a log (${evidence}), and ${path} holds another one`, hint)
  if (from.kind === 'standalone' && local.kind === 'left') {
    checkTarget(local.notice, name, header?.birth)
  }
  if (content.kind === 'left') throw new LogElsewhereError(content.notice)
  if (content.kind === 'log') {
    if (local.kind === 'log' || header?.birth !== from.logId) throw occupied('its metastore')
    if (content.chain.location === undefined) {
      throw foreign(`${name} is this cluster's --metastore already`, hint)
    }
    rejectCopy(name, content.chain)
    return
  }
  if (content.kind === 'expected' && content.notice.store !== from.logId) {
    throw occupied('its metastore')
  }
  if (from.kind === 'cluster' && peers.length === 0) {
    throw invalidConfig(
      `${path} belongs to node ${owner?.nodeId} of a cluster that has not moved to the bucket yet; nothing was changed`,
      'peers',
      "keep the node's --peers, --metastore and cluster secret until it has started with --storage",
    )
  }
  if (local.kind !== 'log') return
  const { mirror } = local.chain
  if (mirror && mirror.id !== removeMirror && locationOf(mirror.spec) === locationOf(name)) {
    throw foreign(`${name} is the address of this log's mirror`, hint)
  }
  if (strayLoglet === undefined) return
  const loglets = [...logletsOf(local.chain), ...(local.chain.notes ?? []), ...notes]
  if (!loglets.some(({ spec }) => locationOf(spec) === locationOf(name))) {
    throw occupied(`loglet ${strayLoglet}`)
  }
}

/** Returns the chain that `fromStorage` takes over, wherever an interrupted start has left it. */
export function requireHandoverSource(
  directory: DirectoryFacts,
  { name, content }: ReadableBucket,
): Chain {
  const { path, owner, content: local } = directory
  if (content.kind === 'left' && content.notice.birth === owner?.store) {
    const chain = local.kind === 'expected' ? content.chain : local.chain
    if (chain !== undefined) return chain
    const message = `the log of ${name} has moved to ${path}, which has no chain in metastore/`
    throw new LogloomError(
      'LOG_LOST',
      message,
      { path },
      { hint: 'restore the directory from a backup' },
    )
  }
  if (content.kind === 'left' || content.kind === 'expected') {
    throw new LogElsewhereError(content.notice)
  }
  if (content.chain?.location === undefined) {
    throw invalidConfig(
      `${name} holds no log of brokers with --storage; nothing was changed`,
      'fromStorage',
      'use the address that they were started with',
    )
  }
  if (local.kind === 'log') throw otherLogError(path, `${name} holds another one`)
  return content.chain
}

/** With a log in the directory, `fromStorage` is valid only as the leftover of the start that brought it there. */
export function requireFinishedHandover(
  { promote }: Settings,
  directory: DirectoryFacts,
  own: Chain,
  bucket: BucketFacts,
): void {
  const { path, owner } = directory
  const { name } = bucket
  const origin = cameFromBucket(directory, own, name)
  // A start with `promote` leaves a promotion in the chain, which no trim removes.
  const matchesFlags = !promote || own.promotion !== undefined
  const mayBeLeftover = origin === 'yes' || (origin === 'unknown' && matchesFlags)
  if ('error' in bucket || bucket.content.kind === 'empty') {
    if (mayBeLeftover) return
    throw otherLogError(path, `it did not come from ${name}`)
  }
  const { content } = bucket
  if (content.kind === 'left') {
    if (content.notice.birth === owner?.store) return
    throw otherLogError(path, `that of ${name} has moved to the metastore ${content.notice.to}`)
  }
  // The prefix may have been reused since: for a move of this log that was abandoned, or for a mirror.
  if (content.kind === 'expected' && content.notice.store === owner?.store) return
  const { mirrorOf } = content.chain ?? {}
  if (mirrorOf !== undefined && mirrorOf.isFenced !== true) {
    const isCurrent = mirrorOf.id === own.mirror?.id
    const clusterId = content.chain && annotationOf(content.chain, annotations.kafkaClusterId)
    const ownId = annotationOf(own, annotations.kafkaClusterId) ?? owner?.nodeId
    const isOfThisLog = isCurrent || clusterId === ownId
    if (mayBeLeftover && isOfThisLog) return
    // Only `promote` asks for the mirror's log, of which the directory may be an older backup.
    if (!promote && (origin === 'yes' || isCurrent)) return
  }
  throw otherLogError(path, `${name} holds another one`)
}

function otherLogError(path: string, problem: string): LogloomError {
  return foreign(
    `${path} holds a log of its own, and ${problem}`,
    "to take over the bucket's log, use an empty --data; to serve the directory's log, omit --from-storage",
    { path },
  )
}

function foreign(problem: string, hint: string, details = {}): LogloomError {
  return new LogloomError('DATA_DIR_FOREIGN', `${problem}; nothing was changed`, details, { hint })
}
