// The operator's commands on the mirror. They change only the chain, so they work while apply waits for the mirror.

import { decodeChain, lastSegment, logletsOf } from '../../../loglets/chain.ts'
import { type Content, contentOf } from '../../../loglets/metastore/handover.ts'
import { compareWithLog } from '../../../loglets/mirror/compare.ts'
import { MirrorLog } from '../../../loglets/mirror/mirror-log.ts'
import {
  awaitsNotice,
  forceAsynchronous,
  forgetRemovedMirrors,
} from '../../../loglets/mirror/primary-chain.ts'
import type { MirrorConfig } from '../../../loglets/mirror-record.ts'
import { isCopied } from '../../../loglets/relocate-chain.ts'
import { findLogAt } from '../../../loglets/virtual-log/occupied.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { MirrorAction } from '../../../wire/text/mirror.ts'
import { canLoseEntries, type MirrorContext, mirrorLogOptions } from './mirror-context.ts'
import { warnIfUnnotified } from './mirror-notifier.ts'
import { promotedError } from './mirror-status.ts'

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
  readonly kafkaClusterId: string | undefined
  readonly signal: AbortSignal
}

/** How long a command waits for the mirror to record the end of the synchronous mode. */
const notifyTimeoutMs = 3000

/** Idempotent. @throws INVALID_SPEC, INVALID_REQUEST, LOG_UNAVAILABLE, NODE_FENCED */
export async function changeMirror(
  options: MirrorAdminOptions,
  change: MirrorChange,
): Promise<void> {
  const { log } = options
  if (change.action === 'forget') return log.annotateAndPush(forgetRemovedMirrors)
  if (change.action === 'remove') return remove(options)
  if (change.action === 'start') await start(options, change)
  else await log.changeMirror(latest => changeMode(latest, change.action))
  await releaseAcks(options)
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
  await progress.waitUpTo(notifyTimeoutMs, () => !awaitsNotice(log.chain), signal)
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
  await options.checkSpec(spec)
  const id = await attach(options, fresh, await contentOf(metaStore), current)
  await log.changeMirror(latest => {
    checkLog(options, spec, latest)
    const { enforcedAfter, isRestored } = latest?.id === id ? latest : {}
    return {
      id,
      spec,
      acks: acks ?? latest?.acks ?? 'primary',
      ...(enforcedAfter !== undefined && { enforcedAfter }),
      ...(isRestored && { isRestored }),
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
  const { log, kafkaClusterId, machine } = options
  const { spec } = fresh
  const occupied = invalid(
    `${spec} holds another log; nothing was changed`,
    'choose an unused prefix',
  )
  if (version === 0) {
    if ((await findLogAt(log.registry, spec)) !== undefined) throw occupied
    const identity = kafkaClusterId === undefined ? {} : { kafkaClusterId }
    await withMirror(options, fresh, mirror =>
      mirror.create(log.trimPoint, identity, machine.history.hasBegun),
    )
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
  if (id === current?.id) return id
  // It may be a mirror that was removed, or that an interrupted command has created.
  return withMirror(options, { id, spec }, async mirror => {
    await mirror.open()
    const comparison = await compareWithLog(mirror, log, await options.checkTail())
    if (comparison === 'prefix' || (comparison === 'unknown' && mirror.isEmpty)) return id
    throw occupied
  })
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

function isSameLocation({ log }: Pick<MirrorContext, 'log'>, a: string, b: string): boolean {
  return log.registry.properties(a).location === log.registry.properties(b).location
}

function invalid(message: string, hint: string): LogloomError {
  return new LogloomError('INVALID_REQUEST', message, {}, { hint })
}
