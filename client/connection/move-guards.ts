// Helpers for the parts of the SDK that a move to another broker (move.ts) would otherwise disturb.

import type { Connection } from './connection.ts'

/** Until `signal` aborts, keeps a move's pause well below the timeout of a session, lock or lease. */
export function limitPause(connection: Connection, timeoutMs: number, signal: AbortSignal): void {
  if (signal.aborted) return
  const expiry = { timeoutMs }
  connection.expiries.add(expiry)
  signal.addEventListener('abort', () => connection.expiries.delete(expiry))
}

/** Resolves when the move in progress has ended, so that `connection.link` is set unless it has failed. */
export async function waitForMove(connection: Connection): Promise<void> {
  while (connection.moving) await connection.moving
}
