// `readRuns` on a native loglet. Each server sorts its replica on its own, so a client asks only the server that it
// reads from anyway, and only once that has reported sorted positions.
//
//   request    slices   for each: u32 key | u64 position | u32 start | u32 length
//   response   bytes, offsets (i32 for each slice), and crc, which covers both

import { crc32 } from '../../wire/bytes/crc32.ts'
import { getU64, setU64 } from '../../wire/bytes/u64.ts'
import { viewOf } from '../../wire/bytes/view.ts'
import { type Position, position, type RunReads, type Runs, type SliceTable } from '../contract.ts'
import type { Message } from '../ports/net.ts'
import type { Allocate } from '../ports/ports.ts'
import { endOfRange, isRanges, type Ranges } from '../ranges.ts'
import { countSlices, joinRuns, noRuns, sliceField, sliceFields } from '../runs.ts'
import { NativeError, verbs } from './messages.ts'
import type { LogServerId } from './placement.ts'
import { callServer, type LogletContext } from './quorum.ts'
import type { Replica } from './replica.ts'

const timeoutMs = 5000
const rowBytes = 20
/** A request ends with the slice that reaches this size, so a response stays far below the limit of a frame. */
export const runRequestBytes = 2 << 20
const requestSlicesMax = 16_384
const reportedRangesMax = 64

export class NativeRunReads implements RunReads {
  readonly isByBlock = false
  private readonly context: LogletContext
  /** What the server of the last read has reported. */
  private report: { readonly server: LogServerId; readonly sorted: Ranges } | undefined

  constructor(context: LogletContext) {
    this.context = context
  }

  /** Call it with each response to `log.slices`. */
  onResponse(server: LogServerId, { sorted }: Message): void {
    this.report = isRanges(sorted) ? { server, sorted } : undefined
  }

  sortedEnd(at: Position): Position {
    const source = this.findSource()
    if (source === undefined) return at
    return position(
      'files' in source ? source.files.sortedEnd(at) : endOfRange(this.report?.sorted ?? [], at),
    )
  }

  async readRuns(slices: SliceTable, signal?: AbortSignal, allocate?: Allocate): Promise<Runs> {
    const source = this.findSource()
    if (source === undefined) return noRuns(slices)
    if ('files' in source) return source.files.readRuns(slices, allocate)
    const requests = splitRequests(slices).map(part => this.request(source, part, signal))
    return joinRuns(await Promise.all(requests))
  }

  private findSource(): Replica | LogServerId | undefined {
    const { localReplica, net, readOrder } = this.context
    const [server] = readOrder.servers
    const local = server?.node === net.self ? localReplica?.() : undefined
    return local ?? (server === this.report?.server ? server : undefined)
  }

  private async request(
    server: LogServerId,
    slices: SliceTable,
    signal: AbortSignal | undefined,
  ): Promise<Runs> {
    const { context } = this
    try {
      const fields = { slices: encodeSlices(slices) }
      const response = await callServer(context, server, verbs.runs, fields, { timeoutMs, signal })
      this.onResponse(server, response)
      return parseRuns(response, slices)
    } catch (error) {
      signal?.throwIfAborted()
      // The caller's `readSlices` tries the other servers, and reports the error if none responds.
      context.readOrder.onFailure(server, error)
      this.report = undefined
      return noRuns(slices)
    }
  }
}

/** The field `sorted` of a response. */
export function sortedMessage({ files }: Replica): Message {
  const { sorted } = files
  return sorted.length === 0 ? {} : { sorted: sorted.slice(-reportedRangesMax) }
}

/** Serves `log.runs`. @throws {NativeError} */
export async function serveRuns(replica: Replica, request: Message): Promise<Message> {
  const { bytes, offsets } = await replica.files.readRuns(parseSlices(request))
  const view = new DataView(new ArrayBuffer(4 * offsets.length))
  for (let i = 0; i < offsets.length; i++) view.setInt32(4 * i, offsets[i] as number)
  const encoded = new Uint8Array(view.buffer)
  return { bytes, offsets: encoded, crc: crc32(encoded, crc32(bytes)), ...sortedMessage(replica) }
}

function splitRequests(slices: SliceTable): readonly SliceTable[] {
  const requests: SliceTable[] = []
  for (let from = 0, to = 0; from < slices.length; from = to) {
    const end = Math.min(slices.length, from + requestSlicesMax * sliceFields)
    for (let bytes = 0; to < end && bytes < runRequestBytes; to += sliceFields)
      bytes += slices[to + sliceField.length] as number
    requests.push(slices.subarray(from, to))
  }
  return requests
}

function encodeSlices(slices: SliceTable): Uint8Array {
  const view = new DataView(new ArrayBuffer(countSlices(slices) * rowBytes))
  for (let from = 0, at = 0; from < slices.length; from += sliceFields, at += rowBytes) {
    view.setUint32(at, slices[from + sliceField.key] as number)
    setU64(view, at + 4, slices[from + sliceField.position] as number)
    view.setUint32(at + 12, slices[from + sliceField.start] as number)
    view.setUint32(at + 16, slices[from + sliceField.length] as number)
  }
  return new Uint8Array(view.buffer)
}

function parseSlices({ slices: encoded }: Message): SliceTable {
  const isValid = encoded instanceof Uint8Array && encoded.length % rowBytes === 0
  if (!isValid) throw new NativeError('INVALID_REQUEST', `slices is not rows of ${rowBytes} bytes`)
  const view = viewOf(encoded)
  const slices = new Float64Array((encoded.length / rowBytes) * sliceFields)
  for (let to = 0, at = 0; to < slices.length; to += sliceFields, at += rowBytes) {
    slices[to + sliceField.key] = view.getUint32(at)
    slices[to + sliceField.position] = getU64(view, at + 4)
    slices[to + sliceField.start] = view.getUint32(at + 12)
    slices[to + sliceField.length] = view.getUint32(at + 16)
  }
  if (splitRequests(slices).length === 1) return slices
  throw new NativeError(
    'INVALID_REQUEST',
    `a request needs from 1 to ${requestSlicesMax} slices, with less than ${runRequestBytes} bytes before the last`,
  )
}

function parseRuns({ bytes, offsets: encoded, crc }: Message, slices: SliceTable): Runs {
  const isIntact =
    bytes instanceof Uint8Array &&
    encoded instanceof Uint8Array &&
    encoded.length === 4 * countSlices(slices) &&
    crc32(encoded, crc32(bytes)) === crc
  if (!isIntact) throw new NativeError('INVALID_REPLY', 'the runs do not match their CRC')
  const view = viewOf(encoded)
  const offsets = new Int32Array(countSlices(slices))
  for (let i = 0; i < offsets.length; i++) offsets[i] = view.getInt32(4 * i)
  return { bytes, offsets }
}
