// Helpers for the parts of the SDK that a move to another broker (move.ts) would otherwise disturb.

import type { Connection } from './connection.ts'

/** A shorter session or lock could expire during a move. */
const timeoutMsMin = 2000

/** Keeps the client on its broker until `signal` aborts, if it holds something with a short timeout. */
export function pinIfShort(connection: Connection, timeoutMs: number, signal: AbortSignal): void {
  if (timeoutMs >= timeoutMsMin || signal.aborted) return
  connection.pins++
  signal.addEventListener('abort', () => connection.pins--)
}

/** Resolves when the move in progress has ended, so that `connection.link` is set unless it has failed. */
export async function waitForMove(connection: Connection): Promise<void> {
  while (connection.moving) await connection.moving
}
