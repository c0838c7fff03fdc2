// Finds and validates the log position of a point-in-time read (protocol.md 6.5).

import { LogloomError } from '../../../wire/errors.ts'
import type { HandlerContext, OpHandler, ServiceContext } from '../context.ts'

export const findPosition: OpHandler<'findPosition', ServiceContext> = async (
  { broker },
  { asOf },
) => {
  await broker.fresh()
  return { position: await broker.undo.findPosition(asOf) }
}

/** Returns the position, if any, once it is applied here. @throws OFFSET_OUT_OF_RANGE beyond the end of the log */
export async function asOfPosition(
  { broker }: HandlerContext,
  position: number | undefined,
): Promise<number | undefined> {
  if (position === undefined || position <= broker.applied) return position
  await broker.fresh()
  const { applied, snapshotPosition: end } = broker
  if (position <= applied) return position
  throw new LogloomError(
    'OFFSET_OUT_OF_RANGE',
    `position ${position} is beyond the end of the log, ${end}`,
    { start: 0, end, actual: position },
    { hint: 'use a position up to `end`; `snapshot` returns the current one' },
  )
}
