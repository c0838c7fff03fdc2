// Relocates a sealed segment: replaces its loglet with a copy, keeping all LSNs (reconfigModify in the Delos
// paper; architecture.md 4.2).
//
//   note ──► create ──► copy, seal and verify ──► write the chain ──► delete the old store
//
// The chain changes only once the copy is complete; until then readers use the old loglet. Until that write is sent,
// only this process knows about the copy, so it may be deleted if its note is found after a crash.

import { setMaxListeners } from 'node:events'
import { linkSignals } from '../../wire/async/abortable.ts'
import {
  type Chain,
  ChainConflictError,
  clampTrim,
  modify,
  type Segment,
  segmentByIndex,
} from '../chain.ts'
import { type Loglet, type Lsn, lsn, type Scope } from '../contract.ts'
import { backendOf } from '../durability.ts'
import { sourceOf } from './chain-notes.ts'
import type { ChainView } from './chain-view.ts'
import { type CopyResult, copySegment } from './copy-segment.ts'
import type { LogletLifecycle } from './loglet-lifecycle.ts'
import { trimSegment } from './trim.ts'

export interface ModifyOptions {
  /** Aborts the copy and removes it. */
  readonly signal?: AbortSignal
  /** Throttles the copy: resolves when `bytes` more may be copied. */
  readonly pace?: (bytes: number) => Promise<void>
  /**
   * Copies nothing: the segment's positions read as trimmed from now on. As with any trim, every reader that has not
   * passed them needs a later checkpoint first.
   */
  readonly isTrimmed?: boolean
  /** Sets {@link Segment.isMerged} together with the copy. */
  readonly isMerged?: true
}

export interface ModifyRequest {
  readonly index: number
  readonly spec: string
  /** The copy must be reachable by every process that uses the log. */
  readonly scope: Scope
  readonly trimPoint: () => Lsn
}

/**
 * False if the segment was concurrently replaced or trimmed, or if the chain no longer allows the change.
 * @throws {ChainConflictError} if it is not sealed
 */
export async function modifySegment(
  view: ChainView,
  lifecycle: LogletLifecycle,
  { index, spec, scope, trimPoint }: ModifyRequest,
  { signal, pace, isMerged, ...options }: ModifyOptions = {},
): Promise<boolean> {
  const { clock, random, onEvent, registry } = view.options
  const startedAt = clock.now()
  registry.validate(spec, scope)
  const old = segmentByIndex(view.chain, index)
  if (old === undefined) return false
  if (old.end === undefined)
    throw new ChainConflictError(`segment ${index} is open: only a sealed one can be copied`)
  const isTrimmed = options.isTrimmed === true || old.isTrimmed === true
  const isFirst = old === view.chain.segments[0]
  const reader = view.readerOf(old)
  const created = await lifecycle.create(index, spec, { expectedVersion: beforeAnyWrite })
  const linked = linkSignals(signal, view.closing.signal)
  // One listener for each stripe of each read in flight.
  setMaxListeners(0, linked.signal)
  let copied: CopyResult
  let reopened: Loglet | undefined
  // Reopen a remote copy, to read it as other processes do and to avoid keeping a handle for every copy.
  const reopen = async (): Promise<Loglet> => {
    if (backendOf(spec) === undefined) return created.loglet
    const { id, placement } = created.source
    await view.abandon(id)
    reopened = await registry.open(id, spec, view.options, placement)
    return reopened
  }
  try {
    const copyOptions = {
      clock,
      random,
      signal: linked.signal,
      pace,
      isFirst,
      trimPoint,
      isTrimmed,
      reopen,
    }
    copied = await copySegment(reader, created.loglet, copyOptions)
  } catch (error) {
    await reopened?.close()
    try {
      if (linked.signal.aborted) throw error
      await view.refreshAfter(error)
      // The old loglet is deleted once it is replaced or trimmed, and the copy once its reservation is revoked.
      if (view.hasLeft(reader) || lifecycle.isRevoked(view.chain, created.source.id)) return false
      throw error
    } finally {
      await lifecycle.discard(created.source)
    }
  } finally {
    linked.release()
  }
  await reopened?.close()
  const { start, holes, fillerMarker, trimmed: trimmedTo } = copied
  const trimFields = isTrimmed ? { isTrimmed } : trimmedTo > start ? { trimmedTo } : {}
  const plan = {
    ...created.source,
    start,
    holes,
    ...trimFields,
    ...(fillerMarker !== undefined && { fillerMarker }),
    ...(isMerged && { isMerged }),
  }
  const chain = await install(view, lifecycle, old, plan)
  if (chain === undefined) {
    if (segmentByIndex(view.chain, index)?.id === old.id) await lifecycle.confirm(old.id)
    else await lifecycle.discard(old)
    await lifecycle.discard(created.source)
    return false
  }
  await lifecycle.confirm(created.source.id)
  await lifecycle.discard(old)
  // A trim during the copy reached only the old loglet.
  const trimmed = Math.min(trimPoint(), old.end)
  if (trimmed > copied.trimmed) await trimSegment(view, index, lsn(trimmed))
  onEvent({
    type: 'modified',
    from: old,
    to: segmentByIndex(chain, index) ?? old,
    entries: copied.entries,
    bytes: copied.bytes,
    totalMs: clock.now() - startedAt,
  })
  return true
}

/** Every chain is past this version, so a copy with such a note may always be deleted. */
const beforeAnyWrite = 0

async function install(
  view: ChainView,
  lifecycle: LogletLifecycle,
  old: Segment,
  plan: Parameters<typeof modify>[3],
): Promise<Chain | undefined> {
  const { id } = plan
  await lifecycle.retire(old, view.chain.version)
  try {
    for (;;) {
      const base = view.chain
      if (segmentByIndex(base, old.index)?.id !== old.id) return undefined
      const isNewTrim = plan.isTrimmed === true && old.isTrimmed !== true
      const end = old.end as Lsn
      if (lifecycle.isRevoked(base, id) || (isNewTrim && clampTrim(base, end) < end))
        return undefined
      // The note must expect the same version as the write, before the write is sent.
      await lifecycle.updateNote({ ...sourceOf(plan), expectedVersion: base.version })
      const { installed, chain } = await view.change(
        current => {
          if (current.version !== base.version)
            throw new ChainConflictError('the chain has changed')
          return modify(current, old.index, old.id, plan)
        },
        current => current.segments.some(s => s.id === id),
        base,
      )
      if (installed) return chain
    }
  } catch (error) {
    lifecycle.release(old.id)
    await lifecycle.closeAndRelease(id)
    throw error
  }
}
