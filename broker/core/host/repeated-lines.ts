// Suppresses repeated warnings with a growing interval per key, so that they cannot drown out others or fill the disk.

import { backoffMs } from '../../../wire/async/backoff.ts'
import { setRecent } from '../../../wire/lru.ts'

const intervals = { baseMs: 10_000, maxMs: 600_000 }
const keysMax = 1000

interface KeyState {
  /** Lines written since the last quiet period, not counting the first. */
  repeats: number
  /** When the next line may be written. */
  due: number
  omitted: number
}

export class RepeatedLines {
  private readonly states = new Map<string, KeyState>()

  /**
   * Returns undefined to suppress this line, or else the number of lines with this key that were suppressed before it.
   * The interval doubles while the line keeps recurring, and resets after a quiet period of the same length.
   */
  admit(key: string, nowMs: number): number | undefined {
    const state = this.states.get(key)
    if (state !== undefined && nowMs < state.due) {
      state.omitted++
      return undefined
    }
    const isQuiet = state === undefined || nowMs > state.due + backoffMs(intervals, state.repeats)
    const repeats = isQuiet ? 0 : state.repeats + 1
    const due = nowMs + backoffMs(intervals, repeats)
    setRecent(this.states, key, { repeats, due, omitted: 0 }, keysMax)
    return state?.omitted ?? 0
  }
}
