// Turns the `file` loglets of a standalone broker into `native` loglets with one replica, without copying or opening
// them: a replica is a file loglet plus its metadata (architecture.md 4.3).
//
//   striped:2:file,sync=1000ms    →  striped:2:native,sync=1000ms    each leaf on this log server, with the same id
//   a segment without a store     →  native, on no log server        it stays lost, whichever nodes are up
//   a segment on a backend           is unchanged
//
// The new specs have no `replicas` option, so the cluster re-replicates these segments like any other that has too few.
// The metadata does not affect a standalone broker, so the original chain remains valid.

import { forEachConcurrentDrained } from '../../wire/async/map-concurrent.ts'
import type { Chain, Segment } from '../chain.ts'
import { backendOf } from '../durability.ts'
import { dataDirId } from '../file/log-dir.ts'
import { leafIdsOf } from '../registry.ts'
import { formatSpec, isStriped, type LogletSpec, leafOf, parseSpec } from '../spec.ts'
import { encodePlacement, type LogServerId } from './placement.ts'
import type { ReplicaDirs } from './replica-dirs.ts'

export interface AdoptOptions {
  readonly dirs: ReplicaDirs
  readonly server: LogServerId
  /** The segments whose store is missing. All other local segments must be `file` segments. */
  readonly lost: readonly Segment[]
}

/** No process has this incarnation, so an adopted loglet has no sequencer and never accepts an append. */
const incarnation = 'standalone'
/** Segments at a time, and leaves of each. */
const concurrency = 8

/** Durably records the replicas, and returns the chain that refers to them. Idempotent. */
export async function adoptChain(chain: Chain, options: AdoptOptions): Promise<Chain> {
  const lost = new Set(options.lost.map(({ id }) => id))
  const segments = [...chain.segments]
  await forEachConcurrentDrained(chain.segments, concurrency, async (segment, i) => {
    if (backendOf(segment.spec) !== undefined) return
    segments[i] = lost.has(segment.id)
      ? { ...segment, spec: 'native', placement: [] }
      : await adoptSegment(segment, options)
  })
  return { ...chain, segments }
}

/** The end of the last segment that was already lost when it was adopted; 0 if there is none. */
export function adoptedLossEnd({ segments }: Chain): number {
  return segments.findLast(({ placement }) => placement?.length === 0)?.end ?? 0
}

async function adoptSegment(segment: Segment, { dirs, server }: AdoptOptions): Promise<Segment> {
  const spec = parseSpec(segment.spec)
  const { options } = leafOf(spec)
  const sequencer = { node: server.node, incarnation }
  const placement = encodePlacement({ sequencer, servers: [server], stripeUnit: 1 })
  const ids = leafIdsOf(segment.id, segment.spec, segment.placement ?? [dataDirId])
  const adopt = (id: string, leaf: number): Promise<void> =>
    dirs.adopt(id, segment.placement?.[leaf] ?? dataDirId, { placement, options })
  await forEachConcurrentDrained(ids, concurrency, adopt)
  return { ...segment, spec: formatSpec(asNative(spec)), placement: ids.map(() => placement) }
}

/** `native` has all the options of `file`. */
function asNative(spec: LogletSpec): LogletSpec {
  return isStriped(spec) ? { ...spec, inner: asNative(spec.inner) } : { ...spec, kind: 'native' }
}
