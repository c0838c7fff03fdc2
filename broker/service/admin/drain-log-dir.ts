// Drains a log directory while clients run: cordons it, seals the open segment if it is there, and copies each of its
// segments to a new loglet with the same spec (protocol.md 7.1). A log server moves only its own replicas.
//
// It is idempotent. The cordon is durable, and a retry joins the copy in progress.

import { LogloomError } from '../../../wire/errors.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import type { SegmentDescription } from '../../core/engine/log-operations.ts'
import type { AdminContext, CordonedLogDir, OpHandler } from '../context.ts'

/** A second pass finds the loglets that were being created when the directory was cordoned. */
const passesMax = 5

/** @throws INVALID_REQUEST, LIMIT_EXCEEDED, LOG_LOST, LOG_UNAVAILABLE, RECONFIGURE_CONFLICT */
export const drainLogDir: OpHandler<'drainLogDir', AdminContext> = async (
  { broker, cordon },
  { dir, node },
) => {
  if (cordon === undefined)
    throw new LogloomError('INVALID_REQUEST', 'this broker has no log directories', { dir })
  const current = (id: string): SegmentDescription | undefined =>
    broker.describeLog().segments.find(segment => segment.id === id)
  const moved: number[] = []
  for (let pass = 0; pass < passesMax; pass++) {
    const source = await cordon(dir, node)
    await broker.fresh()
    const held = broker.describeLog().segments.filter(source.holds)
    const [first] = held
    if (first === undefined) return { directoryId: source.id, path: source.path, moved }
    if (held.every(({ state }) => state === 'lost')) throw lostError(source, first)
    if (held.some(({ id }) => current(id)?.state === 'open')) await broker.sealLog()
    for (const { id } of held) {
      const segment = current(id)
      if (segment?.state !== 'sealed') continue
      checkCapacity(source, segment)
      try {
        await (source.moveOut?.(id) ??
          broker.moveSegment(segment.index, segment.spec, { force: true }))
        moved.push(segment.index)
      } catch (error) {
        // It may have been trimmed, tiered or re-replicated during the copy.
        if (current(id) !== undefined) throw error
      }
    }
  }
  throw new LogloomError('RECONFIGURE_CONFLICT', `${dir} is still in use after ${passesMax} passes`)
}

/** A copy that fills the last disk would make clients' writes fail. */
function checkCapacity(
  { capacity }: CordonedLogDir,
  { index, spec, bytes }: SegmentDescription,
): void {
  const limit = capacity?.(spec) ?? Number.POSITIVE_INFINITY
  if (bytes > limit)
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `segment ${index} has ${formatBytes(bytes)}, but the other log directories have room for ${formatBytes(limit)}`,
      { limit, actual: bytes },
      { hint: 'add a directory, or wait for retention, and run the command again' },
    )
}

function lostError({ path }: CordonedLogDir, { index, end }: SegmentDescription): LogloomError {
  return new LogloomError(
    'LOG_LOST',
    `${path} still has stripes of the lost segment ${index}, which cannot be copied`,
    { index },
    { hint: `discard the log up to its end with \`logloom log trim ${end} --force\`` },
  )
}
