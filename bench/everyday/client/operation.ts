// What a side's client implements for the rows of the `everyday` scenario.

import type { SideName } from '../result.ts'
import type { Input, LoadName } from '../rows.ts'

export const host = '127.0.0.1'

export interface Endpoint {
  readonly side: SideName
  readonly port: number
  /** The built checkout whose SDK and CLI to use. */
  readonly checkout: string
}

export interface Task extends Input {
  /** An unused name for a topic, table or queue. */
  readonly name: string
  readonly callers: number
  readonly partitions: number
  /** An empty directory. */
  readonly directory: string
}

export interface Operation {
  /** Makes the call with this serial number, which counts from 0. @throws if its result is wrong */
  call(serial: number): Promise<unknown>
  /** The operations that a call counts as. Default: 1. */
  readonly perCall?: number
  /** A round has only one call, because that consumes what `beforeRound` has prepared. */
  readonly isSingleCall?: boolean
  /** It is not timed. */
  beforeRound?(): Promise<unknown> | void
  /** Asks the server how many operations have taken effect. */
  countStored?(): Promise<number>
  /** @throws if a final check fails */
  close?(): Promise<unknown> | void
}

/** Each function creates and fills what its load needs. */
export type Loads = Readonly<Partial<Record<LoadName, (task: Task) => Promise<Operation>>>>
