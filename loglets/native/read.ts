// Reads need only one replica, because they are always below the global tail. read-order.ts chooses it.
//
// A position that one server lacks (skipped or corrupt) may exist on another, so `lost` is returned only if every
// server of the loglet reports it.

import {
  type LogItem,
  LogletUnavailableError,
  position,
  type Slice,
  type SliceResult,
} from '../contract.ts'
import { headLength, headOf } from '../entry-head.ts'
import { RemoteError } from '../ports/net.ts'
import { positionOfSlice, readInParts, readSorted } from '../slices.ts'
import {
  isUnknownLoglet,
  listField,
  nativeErrors,
  parseItems,
  parseSlices,
  verbs,
} from './messages.ts'
import { callServer, type LogletContext, noQuorumError } from './quorum.ts'
import type { NativeRunReads } from './run-reads.ts'
import { planRequests, splitRanges } from './slice-requests.ts'

export type ReadRequest = {
  readonly from: number
  readonly to: number
  readonly maxBytes: number
  /** Asks for heads, which start at this byte of their entries. */
  readonly headOffset?: number
}

const readTimeoutMs = 5000
/** For one call of `readSlices`. */
const requestsInFlightMax = 4

/**
 * See the contract's `readNext` and `readHeads`.
 * @throws {LogletUnavailableError} if no server that has the position responds
 */
export async function readItems(
  context: LogletContext,
  request: ReadRequest,
  signal?: AbortSignal,
): Promise<readonly LogItem[]> {
  const { from, to, maxBytes, headOffset } = request
  const failures: string[] = []
  let lostUpTo = to
  let sawCorruptHead = false
  for (const server of context.readOrder.servers) {
    try {
      const options = { timeoutMs: readTimeoutMs, signal }
      const reply = await callServer(context, server, verbs.read, request, options)
      const items = parseItems(listField(reply, 'items'), from, to)
      const hole = items.findIndex(item =>
        item.kind === 'gap' ? item.gap === 'lost' : hasCorruptHead(item.bytes, headOffset),
      )
      if (hole !== 0 && items.length > 0) return hole < 0 ? items : items.slice(0, hole)
      const [first] = items
      if (first?.kind === 'gap') lostUpTo = Math.min(lostUpTo, first.to)
      sawCorruptHead ||= first?.kind === 'entry'
    } catch (error) {
      throwIfAborted(context, signal)
      context.readOrder.onFailure(server, error)
      if (!isUnknownLoglet(error)) failures.push(`${server.node}: ${(error as Error).message}`)
    }
  }
  // The whole entry has its own checksum, and may only look as if it had a head.
  if (sawCorruptHead) return readItems(context, { from, to, maxBytes }, signal)
  if (failures.length > 0) throw unreadableError(context, from, failures)
  return [{ kind: 'gap', gap: 'lost', from: position(from), to: position(lostUpTo) }]
}

/** See the contract's `readSlices`. */
export function readSlices(
  context: LogletContext,
  runs: NativeRunReads,
  slices: readonly Slice[],
  signal?: AbortSignal,
): Promise<readonly SliceResult[]> {
  return readSorted(slices, positionOfSlice, sorted =>
    readInParts(planRequests(sorted), requestsInFlightMax, async ranges =>
      splitRanges(ranges, await requestSlices(context, runs, ranges, signal)),
    ),
  )
}

async function requestSlices(
  context: LogletContext,
  runs: NativeRunReads,
  slices: readonly Slice[],
  signal?: AbortSignal,
): Promise<readonly SliceResult[]> {
  const results: SliceResult[] = slices.map(() => ({ gap: 'lost' }))
  let missing = slices.map((_, i) => i)
  const failures: string[] = []
  for (const server of context.readOrder.servers) {
    if (missing.length === 0) break
    try {
      const requested = missing.map(i => slices[i] as Slice)
      const fields = { slices: requested.map(s => [s.position, s.start, s.length]) }
      const options = { timeoutMs: readTimeoutMs, signal }
      const reply = await callServer(context, server, verbs.slices, fields, options)
      if (server === context.readOrder.servers[0]) runs.onResponse(server, reply)
      const found = parseSlices(listField(reply, 'slices'), requested)
      missing.forEach((i, n) => {
        results[i] = found[n] ?? { gap: 'lost' }
      })
      missing = missing.filter(i => isLost(results[i] as SliceResult))
    } catch (error) {
      throwIfAborted(context, signal)
      if (error instanceof RemoteError && error.code === nativeErrors.outOfRange)
        throw new RangeError(error.message, { cause: error })
      context.readOrder.onFailure(server, error)
      if (!isUnknownLoglet(error)) failures.push(`${server.node}: ${(error as Error).message}`)
    }
  }
  if (missing.length > 0 && failures.length > 0)
    throw unreadableError(context, (slices[missing[0] as number] as Slice).position, failures)
  return results
}

function hasCorruptHead(bytes: Uint8Array, offset: number | undefined): boolean {
  if (offset === undefined) return false
  return headLength(bytes, offset) !== undefined && headOf(bytes, offset) === undefined
}

function isLost(result: SliceResult): boolean {
  return !(result instanceof Uint8Array) && result.gap === 'lost'
}

function throwIfAborted({ closing }: LogletContext, signal: AbortSignal | undefined): void {
  signal?.throwIfAborted()
  closing.throwIfAborted()
}

function unreadableError(
  context: LogletContext,
  at: number,
  failures: readonly string[],
): LogletUnavailableError {
  const { message } = noQuorumError(context, failures)
  return new LogletUnavailableError(`position ${at} cannot be read now: ${message}`)
}
