import type { Entry, Position } from './contract.ts'

/** An append that a loglet has accepted, with the functions that settle its promise. */
export interface PendingAppend {
  readonly entry: Entry
  readonly bytes: number
  /** The position that it must get. */
  readonly onlyAt?: Position | undefined
  readonly resolve: (at: Position) => void
  readonly reject: (error: Error) => void
}
