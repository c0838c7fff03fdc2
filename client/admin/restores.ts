// Follows a restore of the past, which the broker runs (protocol.md 13.7).

import { LogloomError } from '../../wire/errors.ts'
import type { RestoreDescription, RestoreProgress } from '../../wire/responses/restores.ts'
import type { Connection } from '../connection/connection.ts'

export interface FollowOptions {
  /** Called about twice a second while the restore is running. */
  readonly onProgress?: (progress: RestoreProgress, restore: RestoreDescription) => void
  /** Stops waiting. The restore continues. */
  readonly signal?: AbortSignal
}

const waitMs = 2000

/** Resolves once the restore has succeeded. @throws its error, or CONFLICT if it was cancelled */
export async function followRestore(
  connection: Pick<Connection, 'call'>,
  started: RestoreDescription,
  { onProgress, signal }: FollowOptions = {},
): Promise<RestoreDescription> {
  const { id: restoreId } = started
  let restore = started
  while (restore.outcome === 'running') {
    if (restore.progress !== undefined) onProgress?.(restore.progress, restore)
    const response = await connection.call(
      'listRestores',
      { restoreId, waitMs },
      signal && { signal },
    )
    ;[restore] = response['restores'] as unknown as [RestoreDescription]
  }
  if (restore.error !== undefined) throw LogloomError.fromWire(restore.error)
  if (restore.outcome !== 'cancelled') return restore
  const hint = 'start it again; what it had already made visible has stayed'
  throw new LogloomError('CONFLICT', `restore ${restoreId} was cancelled`, { restoreId }, { hint })
}
