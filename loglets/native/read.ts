// Reads need only one replica, because they are always below the global tail. The local node is tried first.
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
import { RemoteError } from '../ports/net.ts'
import { positionOfSlice, readRuns, readSorted } from '../slices.ts'
import { listField, nativeErrors, parseItems, parseSlices, verbs } from './messages.ts'
import type { LogServerId } from './placement.ts'
import { callServer, type LogletContext, noQuorumError } from './quorum.ts'
import { planRequests, splitRanges } from './slice-requests.ts'

const readTimeoutMs = 5000
/** For one call of `readSlices`. */
const requestsInFlightMax = 4

/** See the contract's `readNext`. @throws {LogletUnavailableError} if no server that has the position responds */
export async function readNext(
  context: LogletContext,
  from: number,
  to: number,
  maxBytes: number,
  signal?: AbortSignal,
): Promise<readonly LogItem[]> {
  const failures: string[] = []
  let lostUpTo = to
  for (const server of localFirst(context)) {
    try {
      const fields = { from, to, maxBytes }
      const options = { timeoutMs: readTimeoutMs, signal }
      const reply = await callServer(context, server, verbs.read, fields, options)
      const items = parseItems(listField(reply, 'items'), from, to)
      const hole = items.findIndex(item => item.kind === 'gap' && item.gap === 'lost')
      if (hole !== 0 && items.length > 0) return hole < 0 ? items : items.slice(0, hole)
      const [first] = items
      if (first?.kind === 'gap') lostUpTo = Math.min(lostUpTo, first.to)
    } catch (error) {
      throwIfAborted(context, signal)
      if (!isUnknownLoglet(error)) failures.push(`${server.node}: ${(error as Error).message}`)
    }
  }
  if (failures.length > 0) throw unreadableError(context, from, failures)
  return [{ kind: 'gap', gap: 'lost', from: position(from), to: position(lostUpTo) }]
}

/** See the contract's `readSlices`. */
export function readSlices(
  context: LogletContext,
  slices: readonly Slice[],
  signal?: AbortSignal,
): Promise<readonly SliceResult[]> {
  return readSorted(slices, positionOfSlice, sorted => {
    const servers = [...localFirst(context)]
    return readRuns(planRequests(sorted), requestsInFlightMax, async ranges =>
      splitRanges(ranges, await requestSlices(context, servers, ranges, signal)),
    )
  })
}

/** Tries the servers in order. One that fails moves to the end, so that later requests do not wait for it again. */
async function requestSlices(
  context: LogletContext,
  servers: LogServerId[],
  slices: readonly Slice[],
  signal?: AbortSignal,
): Promise<readonly SliceResult[]> {
  const results: SliceResult[] = slices.map(() => ({ gap: 'lost' }))
  let missing = slices.map((_, i) => i)
  const failures: string[] = []
  for (const server of servers.slice()) {
    if (missing.length === 0) break
    try {
      const requested = missing.map(i => slices[i] as Slice)
      const fields = { slices: requested.map(s => [s.position, s.start, s.length]) }
      const options = { timeoutMs: readTimeoutMs, signal }
      const reply = await callServer(context, server, verbs.slices, fields, options)
      const found = parseSlices(listField(reply, 'slices'), requested)
      missing.forEach((i, n) => {
        results[i] = found[n] ?? { gap: 'lost' }
      })
      missing = missing.filter(i => isLost(results[i] as SliceResult))
    } catch (error) {
      throwIfAborted(context, signal)
      if (error instanceof RemoteError && error.code === nativeErrors.outOfRange)
        throw new RangeError(error.message)
      servers.push(...servers.splice(servers.indexOf(server), 1))
      if (!isUnknownLoglet(error)) failures.push(`${server.node}: ${(error as Error).message}`)
    }
  }
  if (missing.length > 0 && failures.length > 0)
    throw unreadableError(context, (slices[missing[0] as number] as Slice).position, failures)
  return results
}

/** The server has no replica at all: it was never created there, is lost, or was removed with its segment. */
function isUnknownLoglet(error: unknown): boolean {
  return error instanceof RemoteError && error.code === nativeErrors.unknownLoglet
}

function localFirst({ placement, net }: LogletContext): readonly LogServerId[] {
  const { servers } = placement
  return [
    ...servers.filter(server => server.node === net.self),
    ...servers.filter(server => server.node !== net.self),
  ]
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
