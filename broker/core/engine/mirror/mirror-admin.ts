// The operator's commands on the mirror. They change only the chain, so they work while apply waits for the mirror.

import { type Chain, decodeChain, lastSegment, logletsOf } from '../../../../loglets/chain.ts'
import { withAnnotation } from '../../../../loglets/chain-annotation.ts'
import { Knob } from '../../../../loglets/knob.ts'
import { type Content, contentOf } from '../../../../loglets/metastore/handover.ts'
import { compareWithLog } from '../../../../loglets/mirror/compare.ts'
import { MirrorLog } from '../../../../loglets/mirror/mirror-log.ts'
import {
  awaitsNotice,
  forceAsynchronous,
  forgetRemovedMirrors,
} from '../../../../loglets/mirror/primary-chain.ts'
import type { MirrorConfig } from '../../../../loglets/mirror-record.ts'
import { isCopied } from '../../../../loglets/relocate-chain.ts'
import { findLogAt } from '../../../../loglets/virtual-log/occupied.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { MirrorAction } from '../../../../wire/text/mirror.ts'
import { annotations } from '../../host/chain-annotations.ts'
import {
  canLoseEntries,
  isSameLocation,
  type MirrorContext,
  mirrorLogOptions,
} from './mirror-context.ts'
import { warnIfUnnotified } from './mirror-notifier.ts'
import { requireMirrorOwnership } from './mirror-ownership.ts'
import type { BrokerStorage } from './mirror-peers.ts'
import { lostFenceHint, promotedError } from './mirror-status.ts'
import { rejectNestedPrefix } from './nested-prefix.ts'

export type MirrorChange =
  | {
      readonly action: 'start'
      readonly spec: string
      /** Default: unchanged, or `primary` for a new mirror. */
      readonly acks?: MirrorConfig['acks'] | undefined
    }
  | { readonly action: MirrorAction }

export interface MirrorAdminOptions extends MirrorContext {
  /** Checks that all brokers can use the spec. */
  readonly checkSpec: (spec: string) => Promise<void>
  readonly describeBrokers: () => Promise<readonly BrokerStorage[]>
  readonly kafkaClusterId: string | undefined
  readonly signal: AbortSignal
}

/** How long a command waits for the mirror to record the end of the synchronous mode. */
const notifyTimeoutMs = new Knob('mirror.notifyTimeoutMs', 3000)
/** The serial requests which that takes, including the probe before a first write. */
const notifyRequests = 8

/** Idempotent. @throws INVALID_SPEC, INVALID_REQUEST, LOG_UNAVAILABLE, NODE_FENCED */
export async function changeMirror(
  options: MirrorAdminOptions,
  change: MirrorChange,
): Promise<void> {
  const { log } = options
  if (change.action === 'forget') return forget(options)
  if (change.action === 'remove') return remove(options)
  if (change.action === 'start') await start(options, change)
  else await log.changeMirror(latest => changeMode(latest, change.action))
  await releaseAcks(options)
}

/** Ends the warnings about removed mirrors, and about losses that were repaired. */
async function forget({ log }: MirrorAdminOptions): Promise<void> {
  await log.annotateAndPush(forgetRemovedMirrors)
  await log.changeMirror(latest => {
    if (latest?.damage?.isRepaired !== true) return latest
    const { damage: _, ...config } = latest
    return config
  })
}

function changeMode(config: MirrorConfig | undefined, action: MirrorAction): MirrorConfig {
  if (config === undefined) {
    throw invalid('the log has no mirror', 'start one with `logloom log mirror s3://BUCKET/PREFIX`')
  }
  if (action === 'pause') return { ...config, isPaused: true }
  const { isPaused: _, ...running } = config
  if (action === 'resume') return running
  if (config.failure === undefined) return { ...running, acks: 'both' }
  throw invalid(
    `the mirror ${config.spec} has entries that this log lacks`,
    'run `logloom log mirror remove`, and start another',
  )
}

/** Completes a command that has ended the synchronous mode, by force if the mirror cannot be notified in time. */
async function releaseAcks(options: MirrorAdminOptions): Promise<void> {
  const { log, progress, signal } = options
  const isNotified = (): boolean => !awaitsNotice(log.chain)
  await progress.waitUpTo(notifyTimeoutMs.value, isNotified, signal)
  // By now this broker has measured a bucket that is slow but reachable.
  await progress.waitUpTo(notifyRequests * progress.requestMs, isNotified, signal)
  if (awaitsNotice(log.chain)) {
    if (signal.aborted) throw new LogloomError('SHUTTING_DOWN', 'the broker is shutting down')
    await log.annotateAndPush(forceAsynchronous)
    warnIfUnnotified(options)
  }
  const { mirror } = log.chain
  if (mirror?.failure === 'promoted') throw promotedError(mirror)
}

/** @throws INVALID_SPEC if the log cannot use the spec while it has its mirror */
export function checkAgainstMirror(context: Pick<MirrorContext, 'log'>, spec: string): void {
  const { mirror } = context.log.chain
  if (mirror === undefined) return
  const reject = (problem: string, hint: string): never => {
    throw new LogloomError('INVALID_SPEC', `${spec} ${problem}`, { spec }, { hint })
  }
  if (canLoseEntries(context, spec))
    reject('can lose entries that the mirror already has', 'run `logloom log mirror remove` first')
  if (isSameLocation(context, spec, mirror.spec))
    reject('is the address of the mirror', 'choose another prefix')
}

async function start(
  options: MirrorAdminOptions,
  { spec, acks }: MirrorChange & { readonly action: 'start' },
): Promise<void> {
  const { log } = options
  const fresh = { id: `mirror-${options.random.hex(6)}`, spec }
  // Rejects a spec that is no bucket.
  const metaStore = options.metaStoreOf(fresh)
  const current = (await log.refresh()).mirror
  checkLog(options, spec, current)
  // A probe writes, so a copy of a data directory sends it only once it has found the prefix unused.
  if (!log.isCopy) await options.checkSpec(spec)
  const id = await attach(options, fresh, await contentOf(metaStore), current)
  await log.changeMirror(latest => {
    checkLog(options, spec, latest)
    const { damage, enforcedAfter, isRestored } = latest?.id === id ? latest : {}
    return {
      id,
      spec,
      acks: acks ?? latest?.acks ?? 'primary',
      ...(enforcedAfter !== undefined && { enforcedAfter }),
      ...(isRestored && { isRestored }),
      ...(damage && { damage }),
    }
  })
}

function checkLog(
  options: MirrorAdminOptions,
  spec: string,
  current: MirrorConfig | undefined,
): void {
  const { log, settings } = options
  const isThere = (other: string): boolean => other !== '' && isSameLocation(options, spec, other)
  if (current !== undefined && (!isThere(current.spec) || current.failure))
    throw invalid(`the log has the mirror ${current.spec}`, 'run `logloom log mirror remove` first')
  const used = [
    ...logletsOf(log.chain).map(loglet => loglet.spec),
    settings.tierTo,
    settings.storage,
  ]
  if (used.some(isThere))
    throw invalid(`the log itself uses ${spec}`, 'choose another bucket or prefix')
  const lost = log.lostSegments()
  const weak = [lastSegment(log.chain), ...log.volatileSegments()].find(
    segment => canLoseEntries(options, segment.spec) && !lost.includes(segment),
  )
  if (weak !== undefined)
    throw invalid(
      `segment ${weak.index} is on ${weak.spec}, which can lose entries that a mirror already has`,
      'run `logloom log switch` with a spec that syncs before it acks',
    )
}

/** Creates the mirror, or finds that the address has one of this log. @returns its id */
async function attach(
  options: MirrorAdminOptions,
  fresh: Pick<MirrorConfig, 'id' | 'spec'>,
  { chain: value, version }: Content,
  current: MirrorConfig | undefined,
): Promise<string> {
  const { log } = options
  const { spec } = fresh
  const occupied = invalid(
    `${spec} holds another log; nothing was changed`,
    'choose an unused prefix',
  )
  if (version === 0) {
    if (current !== undefined) {
      throw invalid(
        `the metastore of the mirror ${spec} is gone; nothing was changed`,
        lostFenceHint,
      )
    }
    if ((await findLogAt(log.registry, spec)) !== undefined) throw occupied
    await rejectNestedPrefix(options, spec)
    await create(options, fresh)
    return fresh.id
  }
  const chain = value && decodeChain(value)
  const { id, isFenced } = chain?.mirrorOf ?? {}
  if (chain === undefined || id === undefined || isFenced) throw occupied
  if (isCopied(chain, spec))
    throw invalid(
      `${spec} holds a mirror that was written to ${chain.location}; nothing was changed`,
      'use that address, or an unused prefix',
    )
  requireMirrorOwnership(options, spec, chain)
  if (id === current?.id) return id
  // It may be a mirror that was removed, or that an interrupted command has created.
  return withMirror(options, { id, spec }, async mirror => {
    await mirror.refresh()
    const damage = await mirror.open(0, Infinity)
    if (damage !== undefined) {
      throw invalid(
        `${spec} holds a mirror that cannot be compared with this log: ${damage.detail}; nothing was changed`,
        'restore the missing objects, or choose an unused prefix',
      )
    }
    const comparison = await compareWithLog(mirror, log, await options.checkTail())
    if (comparison === 'prefix' || (comparison === 'unknown' && mirror.isEmpty)) return id
    throw occupied
  })
}

async function create(
  options: MirrorAdminOptions,
  config: Pick<MirrorConfig, 'id' | 'spec'>,
): Promise<void> {
  const { kafkaClusterId, log, machine } = options
  const annotate = (chain: Chain): Chain =>
    withAnnotation(chain, annotations.kafkaClusterId, kafkaClusterId)
  const source = {
    ...(machine.history.hasBegun && { hasTimelines: true as const }),
    ...(log.isCopy && { directoryCopyIds: await claimForCopies(options, config.spec) }),
  }
  await withMirror(options, config, mirror => mirror.create(log.trimPoint, annotate, source))
}

/** Lets this copy of a data directory write to an unused prefix. @returns the ids of all brokers' copies */
async function claimForCopies(
  options: MirrorAdminOptions,
  spec: string,
): Promise<readonly string[]> {
  const brokers = await options.describeBrokers()
  await options.log.registry.prove(spec)
  options.buckets?.allowWrites(spec)
  return brokers.flatMap(({ directoryCopyId }) => directoryCopyId ?? [])
}

/** The mirror stays in its bucket, and can still be promoted. */
async function remove(options: MirrorAdminOptions): Promise<void> {
  const { log } = options
  const id = (await log.refresh()).mirror?.id
  if (id === undefined) return
  while (log.chain.mirror?.id === id) {
    await log.changeMirror(latest => {
      if (latest?.id !== id) return latest
      // A synchronous mirror is paused first, so that acks wait until it is notified.
      return latest.enforcedAfter === undefined ? undefined : changeMode(latest, 'pause')
    })
    await releaseAcks(options)
  }
}

async function withMirror<T>(
  options: MirrorAdminOptions,
  config: Pick<MirrorConfig, 'id' | 'spec'>,
  work: (mirror: MirrorLog) => Promise<T>,
): Promise<T> {
  const mirror = new MirrorLog(mirrorLogOptions(options, config))
  try {
    return await work(mirror)
  } finally {
    await mirror.close()
  }
}

function invalid(message: string, hint: string): LogloomError {
  return new LogloomError('INVALID_REQUEST', message, {}, { hint })
}
