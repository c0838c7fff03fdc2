// Finds the loglets of a mirror that lack objects which a promotion needs. It writes nothing, and reads listings and
// block headers, but no entries.
//
// A shipper may trim the mirror and replace its checkpoints meanwhile. It deletes a loglet only after the loglet has
// left the chain, so a finding counts once it is repeated, and a chain that was read afterwards still has the loglet.

import { forEachConcurrentDrained } from '../../wire/async/map-concurrent.ts'
import type { Chain, Segment } from '../chain.ts'
import { type CheckpointRecord, ownLogletOf } from '../checkpoint-record.ts'
import type { MissingObjects } from '../contract.ts'
import type { Clock } from '../ports/ports.ts'
import type { LogletRegistry } from '../registry.ts'
import { confirmAfterMs, inspectCheckpoint } from '../virtual-log/completeness.ts'

export interface FindDamageOptions {
  readonly readChain: () => Promise<Chain>
  readonly registry: LogletRegistry
  readonly clock: Clock
  /** The mirror had all positions below this one before the call. Nothing else shows the loss of its last blocks. */
  readonly written: number
  readonly signal: AbortSignal
}

/** The first missing range of a segment, in LSNs. For a checkpoint, the range is empty. */
export interface Damage extends MissingObjects {
  /** The segment's loglet, or the checkpoint's own. */
  readonly id: string
  /** It is the segment's last missing range below `Chain.historyEnd`, which a promotion does not need. */
  readonly isHistory?: true
}

type Part = Segment | CheckpointRecord

/** The check shares the bucket's connections with the shipper. */
const concurrentPartsMax = 4

/** Checks the whole mirror, or only the loglet `id`. The result is in log order. @throws {LogletUnavailableError} */
export async function findDamage(
  options: FindDamageOptions,
  id?: string,
): Promise<readonly Damage[]> {
  const { clock, readChain, signal } = options
  const suspects = await inspectParts(options, other => id === undefined || other === id)
  if (suspects.length === 0) return []
  await clock.sleep(confirmAfterMs, signal)
  const ids = new Set(suspects.map(suspect => suspect.id))
  const repeated = await inspectParts(options, other => ids.has(other))
  const listed = listParts(await readChain())
  return repeated.filter(damage => listed.has(damage.id)).sort((a, b) => a.from - b.from)
}

/** By the id of their loglet. */
function listParts({ segments, checkpoints = [] }: Chain): ReadonlyMap<string, Part> {
  return new Map<string, Part>([
    ...segments.map(segment => [segment.id, segment] as const),
    ...checkpoints.map(record => [ownLogletOf(record).id, record] as const),
  ])
}

async function inspectParts(
  options: FindDamageOptions,
  isSelected: (id: string) => boolean,
): Promise<readonly Damage[]> {
  const chain = await options.readChain()
  const written = Math.max(options.written, chain.checkpoints?.at(-1)?.applied ?? 0)
  const parts = [...listParts(chain)].filter(([id]) => isSelected(id))
  const found: Damage[] = []
  await forEachConcurrentDrained(parts, concurrentPartsMax, async ([id, part]) => {
    const missing = await inspectPart({ ...options, written }, part, chain.historyEnd ?? 0)
    found.push(...missing.map(range => ({ ...range, id })))
  })
  return found
}

async function inspectPart(
  { registry, signal, written }: FindDamageOptions,
  part: Part,
  historyEnd: number,
): Promise<readonly Omit<Damage, 'id'>[]> {
  if ('applied' in part) {
    const detail = await inspectCheckpoint(registry, part, signal)
    return detail === undefined ? [] : [{ from: part.applied, to: part.applied, detail }]
  }
  const { start, end, isTrimmed, discarded } = part
  if (isTrimmed || discarded || end === start) return []
  const length = Math.max(0, (end ?? written) - start)
  const { missing = [] } = (await registry.inspect(part, length, signal)) ?? {}
  const inSegment = missing.filter(({ from }) => start + from < (end ?? Infinity))
  const isHistory = ({ to }: MissingObjects): boolean =>
    Math.min(start + to, end ?? Infinity) <= historyEnd
  const toLsns = ({ from, to, detail }: MissingObjects): MissingObjects => ({
    from: start + from,
    to: start + Math.max(from, Math.min(to, length)),
    detail,
  })
  const [old, needed] = [inSegment.findLast(isHistory), inSegment.find(range => !isHistory(range))]
  return [
    ...(old ? [{ ...toLsns(old), isHistory: true as const }] : []),
    ...(needed ? [toLsns(needed)] : []),
  ]
}
