// Long-running work on the state, written as a generator that yields wherever it can be interrupted. The caller must
// ensure that the state does not change between the first step and the last.

import type { StoreOp } from './store/store.ts'

export type Steps<T = void> = Generator<undefined, T, undefined>

/** A snapshot of uncommitted changes. Apply may continue while it is encoded, but the store must not change. */
export interface PendingCommit {
  encode(ops: StoreOp[]): Steps
  /** Must be called once the operations are durable. */
  done(): void
}

/** Small rows per step, to amortize the cost of a step. */
export const rowsPerStep = 16
