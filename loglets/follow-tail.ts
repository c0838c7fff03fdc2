// Follows the tail of any loglet, whether or not it has `followTail`.

import type { Loglet, Position, TailListener, TailState } from './contract.ts'

/** See the contract's `followTail`. The listener may miss the tails up to `known`. */
export async function followTail(
  loglet: Loglet,
  known: Position,
  listener: TailListener,
  signal: AbortSignal,
): Promise<TailState> {
  if (loglet.followTail !== undefined) return loglet.followTail(listener, signal)
  for (let tail = known; ; ) {
    const state = await loglet.waitTail(tail, signal)
    if (state.sealed) return state
    tail = state.tail
    listener(tail)
  }
}
