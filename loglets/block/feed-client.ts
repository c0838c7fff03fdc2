// Gets a loglet's recent blocks and entries from the sequencer (`feed-server.ts`). This only saves store requests: if
// the sequencer is slow, dead or older, or no longer has the entries, the caller reads the store.

import type { LogItem, Slice, SliceResult } from '../contract.ts'
import { listField, NativeError, parseItems } from '../native/messages.ts'
import { planRequests, type SliceRange, splitRanges } from '../native/slice-requests.ts'
import { type Message, type Net, NetError, type NodeId, RemoteError } from '../ports/net.ts'
import { joinResults, readInParts } from '../slices.ts'
import type { Blocks } from './blocks.ts'
import { decodeHeader } from './format.ts'
import { blockKey } from './keys.ts'
import type { RecentEntries } from './recent-entries.ts'

export interface FeedClientOptions {
  readonly kind: string
  readonly id: string
  readonly net: Net
  readonly blocks: Blocks
  readonly recent: RecentEntries
  readonly closing: AbortSignal
  /** Where the heads of this loglet's entries start, once a reader has asked for them. */
  readonly headOffset: () => number | undefined
}

/**
 * `complete`: this process now knows every block that the sequencer knows. `notified`: the store may have more.
 * `failed`: there was no usable response.
 */
export type WaitOutcome = 'complete' | 'notified' | 'failed'

export type ReadSlices = (slices: readonly Slice[]) => Promise<readonly SliceResult[]>

const waitMs = 2000
/** Beyond this, reading the store is faster. */
const responseTimeoutMs = 1000
/** Concurrent requests of one read. */
const requestsMax = 4

export class FeedClient {
  private readonly options: FeedClientOptions
  /** The node that serves reads: the last one that sent headers, until a request fails. */
  private source: NodeId | undefined

  constructor(options: FeedClientOptions) {
    this.options = options
  }

  /** Whether a node currently serves recent entries. */
  get isConnected(): boolean {
    return this.source !== undefined
  }

  /** Waits for the next blocks at `node`, and records them and their heads. The stored index must be loaded. */
  async wait(node: NodeId): Promise<WaitOutcome> {
    const { blocks, recent, id } = this.options
    const { block, first: known } = blocks.resumePoint
    const headOffset = this.options.headOffset()
    const request = { known, timeoutMs: waitMs, block, headOffset }
    const outcome = await this.call(node, 'wait', request, waitMs, response => {
      this.source = response.headers === undefined ? undefined : node
      if (this.source === undefined) return 'notified'
      for (const item of parseItems(listField(response, 'heads'), known, Number.MAX_SAFE_INTEGER))
        if (item.kind === 'entry') recent.add(item.position, [item.bytes], headOffset)
      for (const [i, bytes] of listField(response, 'headers').entries()) {
        if (!(bytes instanceof Uint8Array))
          throw new NativeError('INVALID_REPLY', 'a header is not a byte string')
        blocks.addBlock(block + i, decodeHeader(blockKey(id, block + i), bytes))
      }
      return response.isComplete === true ? 'complete' : 'notified'
    })
    return outcome ?? 'failed'
  }

  /** Like `Loglet.readHeads`, but empty if the sequencer does not provide them. */
  async read(
    from: number,
    to: number,
    maxBytes: number,
    headOffset: number,
  ): Promise<readonly LogItem[]> {
    const request = { from, to, maxBytes: Math.min(maxBytes, Number.MAX_SAFE_INTEGER), headOffset }
    const items = await this.call(this.source, 'heads', request, 0, response =>
      parseItems(listField(response, 'heads'), from, to),
    )
    return items ?? []
  }

  /** Reads sorted slices from the sequencer, and the ones that it does not provide with `fallback`. */
  readSlices(slices: readonly Slice[], fallback: ReadSlices): Promise<readonly SliceResult[]> {
    return readInParts(planRequests(slices), requestsMax, async ranges => {
      const found = await this.readRanges(ranges)
      const missing = ranges.flatMap((range, i) => (found[i] === undefined ? range.slices : []))
      const rest = missing.length === 0 ? [] : await fallback(missing)
      let next = 0
      return joinResults(
        ranges.map((range, i) => {
          const bytes = found[i]
          if (bytes !== undefined) return splitRanges([range], [bytes])
          next += range.slices.length
          return rest.slice(next - range.slices.length, next)
        }),
      )
    })
  }

  private async readRanges(
    ranges: readonly SliceRange[],
  ): Promise<readonly (Uint8Array | undefined)[]> {
    const slices = ranges.map(({ position, start, length }) => [position, start, length])
    const found = await this.call(this.source, 'slices', { slices }, 0, response =>
      listField(response, 'slices').map((bytes, i) =>
        bytes instanceof Uint8Array && bytes.length === ranges[i]?.length ? bytes : undefined,
      ),
    )
    return found ?? []
  }

  /** Undefined without a node or a valid response. The node may take `delayMs` before it responds. */
  private async call<T>(
    node: NodeId | undefined,
    verb: string,
    fields: Message,
    delayMs: number,
    handle: (response: Message) => T,
  ): Promise<T | undefined> {
    if (node === undefined) return undefined
    const { net, kind, id, closing } = this.options
    const options = { timeoutMs: delayMs + responseTimeoutMs, signal: closing }
    try {
      return handle(await net.call(node, `${kind}.${verb}`, { id, ...fields }, options))
    } catch (error) {
      if (![NetError, RemoteError, NativeError].some(type => error instanceof type)) throw error
      this.source = undefined
      return undefined
    }
  }
}
