// Lets the loglets that wrap others implement `readNext` and `readHeads` once.

import type { LogItem, Loglet, Position } from './contract.ts'

/** With a `headOffset`, reads heads if the loglet can; otherwise whole entries. */
export function readEntries(
  loglet: Loglet,
  from: Position,
  to: Position,
  maxBytes: number,
  headOffset: number | undefined,
  signal?: AbortSignal,
): Promise<readonly LogItem[]> {
  return headOffset === undefined || loglet.readHeads === undefined
    ? loglet.readNext(from, to, maxBytes, signal)
    : loglet.readHeads(from, to, maxBytes, headOffset, signal)
}
