// Empties the prefix that the log has left with `fromStorage`, except for its fence (docs/internals/design/mirror.md).
//
// It keeps no state, and does not write the prefix's metastore. So it can be repeated after a crash, and each release
// that could have been the lost primary still understands the fence.

import { purge, scanLoglets } from '../../../../loglets/block/purge.ts'
import { decodeChain } from '../../../../loglets/chain.ts'
import { isGarbage } from '../../../../loglets/virtual-log/chain-notes.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { isKnownLoss, type VerifyResult } from '../verify-log.ts'
import { isSameLocation, type MirrorContext, withBucket } from './mirror-context.ts'
import type { BrokerStorage } from './mirror-peers.ts'

export interface RetireOptions extends MirrorContext {
  /** Each broker reads the latest chain before it responds. */
  readonly describeBrokers: () => Promise<readonly BrokerStorage[]>
  /** Reads the whole log. */
  readonly verify: () => Promise<VerifyResult>
  readonly signal: AbortSignal
}

/** @returns the number of deleted objects @throws INVALID_SPEC, INVALID_REQUEST, LOG_LOST, LOG_UNAVAILABLE */
export async function retirePrefix(options: RetireOptions, spec: string): Promise<number> {
  const { log, logger, signal } = options
  await checkSuccessor(options, spec)
  await log.checkOwnershipAt(spec)
  await checkUnused(options, spec)
  await checkComplete(options, spec)
  // The verification may have taken hours.
  await checkUnused(options, spec)
  const deleted = await withBucket(options, spec, async store => {
    const { abandoned = [], notes = [] } = log.chain
    const garbage = notes.filter(note => isGarbage(log.chain, note)).map(({ id }) => id)
    const { dead, live } = await scanLoglets(store, [...abandoned, ...garbage])
    if (live === undefined) return purge(store, dead, signal)
    throw rejection(
      spec,
      `it holds loglet ${live}, which is not this log's`,
      'move the segments of the log that uses this prefix elsewhere',
    )
  })
  logger?.info({ spec, deleted }, 'retired the prefix: its metastore stays as the fence')
  return deleted
}

/** The metastore names the data directory that its log has moved to. */
async function checkSuccessor(
  { directoryIds, readMetaStore }: RetireOptions,
  spec: string,
): Promise<void> {
  const { chain, notice } = await readMetaStore(spec)
  if (notice?.notice === 'left') {
    if (directoryIds().includes(notice.birth)) return
    const problem = `its log has moved to the metastore ${notice.to}, which is not part of this log`
    throw rejection(
      spec,
      problem,
      'send the command to the broker that was started with --from-storage',
    )
  }
  const hint = 'use the address that this log was started from with --from-storage'
  if (chain === undefined) throw rejection(spec, 'no log has left it', hint)
  throw rejection(spec, `it holds a ${decodeChain(chain).mirrorOf ? 'mirror' : 'log'}`, hint)
}

async function checkUnused(options: RetireOptions, spec: string): Promise<void> {
  const isThere = (other: { readonly spec: string }): boolean =>
    isSameLocation(options, spec, other.spec)
  for (const { node, tierTo } of await options.describeBrokers()) {
    if (tierTo !== '' && isThere({ spec: tierTo })) {
      throw rejection(
        spec,
        `it is the tiered storage of ${node}`,
        'restart it with another --tier-to',
      )
    }
  }
  const chain = await options.log.refresh()
  const { segments, checkpoints = [], notes = [] } = chain
  const segment = segments.findLast(isThere)
  if (segment !== undefined) {
    const command = segment.end === undefined ? 'switch' : 'move all'
    throw rejection(
      spec,
      `segment ${segment.index} is still there`,
      `run \`logloom log ${command} SPEC\` first`,
    )
  }
  if (checkpoints.some(isThere)) {
    throw rejection(
      spec,
      "the log's checkpoints are still there",
      'check `logloom health`, and retry',
    )
  }
  if (notes.some(note => isThere(note) && !isGarbage(chain, note))) {
    throw rejection(
      spec,
      'a copy or a switch to it has not ended',
      'wait and retry; after a failed switch, run `logloom log switch SPEC` first',
    )
  }
}

async function checkComplete({ log, verify }: RetireOptions, spec: string): Promise<void> {
  const { damaged } = await verify()
  const damage = damaged.find(({ kind, from }) => kind !== 'lost' || !isKnownLoss(log, from))
  if (damage === undefined) return
  const { from, to, kind, detail } = damage
  throw new LogloomError(
    kind === 'unreachable' || kind === 'mirror' ? 'LOG_UNAVAILABLE' : 'LOG_LOST',
    `cannot retire ${spec}: the verification failed at positions ${from} to ${to} (${detail}); nothing was deleted`,
    { spec },
    { hint: 'retry once `logloom log verify` succeeds' },
  )
}

function rejection(spec: string, problem: string, hint: string): LogloomError {
  const message = `cannot retire ${spec}: ${problem}; nothing was deleted`
  return new LogloomError('INVALID_REQUEST', message, { spec }, { hint })
}
