// What a trial needs from the replicated system that it measures.

import type { BenchProcess } from '../processes.ts'

/** Resolves with the position at which the record was acknowledged. */
export type Write = (key: string, value: Buffer) => Promise<number>

export interface Leadership {
  /** The index of the open segment, or the Raft term. */
  readonly epoch: number
  /** The nodes with a sequencer, or the Raft leader. */
  readonly leaders: readonly string[]
}

export interface StoredRecord {
  readonly key: string
  readonly position: number
}

/** Each method uses a client that starts at `node`. */
export interface System {
  readonly processes: ReadonlyMap<string, BenchProcess>
  openWriter(node: string): Promise<Write>
  leadership(node: string): Promise<Leadership>
  isAvailable(node: string): Promise<boolean>
  readAll(node: string): Promise<readonly StoredRecord[]>
}
