// Passes a loglet's recent blocks and entries to other nodes, so that they need not read them from the store.
//
//   KIND.wait     { id, known, timeoutMs, block, headOffset? } → { headers, heads, isComplete }
//                 responds once the tail is past `known`, or on timeout: with the headers of the blocks from `block` on
//                 and the heads from `known` on. Unless `isComplete`, the caller must look at the store too
//   KIND.heads    { id, from, to, maxBytes, headOffset } → { heads }     none if they are not in memory
//   KIND.slices   { id, slices } → { slices }                            null for each that is not in memory
//
// It passes on only blocks that `blocks.ts` has accepted and entries that are committed, neither of which ever changes.

import { withTimeout } from '../../wire/async/abortable.ts'
import { type Position, position, type Slice, type TailState } from '../contract.ts'
import { countField, itemsMessage, listField, NativeError } from '../native/messages.ts'
import type { Message, MessageValue } from '../ports/net.ts'
import type { Clock } from '../ports/ports.ts'
import type { Blocks } from './blocks.ts'
import { type BlockHeader, encodeHeader } from './format.ts'
import type { RecentEntries } from './recent-entries.ts'

export interface FeedServerOptions {
  readonly blocks: Blocks
  readonly recent: RecentEntries
  readonly clock: Clock
  readonly waitTail: (beyond: Position, signal: AbortSignal) => Promise<TailState>
}

/** A node that is further behind reads the store. */
const headersMax = 1024
/** Heads per response, plus at most one entry. */
const headsBytesMax = 4 << 20
/** Slices per response. More than a client requests, and less than a frame. */
const slicesBytesMax = 20 << 20
/** How long a read waits for a block that its caller found in the store before this node got the store's response. */
const commitWaitMs = 250
/** An abort without a reason would capture a stack trace for each block. */
const waitEnded = new Error('the wait for the tail has ended')

export class FeedServer {
  private readonly options: FeedServerOptions
  /** The headers of the consecutive blocks before `nextBlock`. */
  private headers: BlockHeader[] = []
  private nextBlock = 0

  constructor(options: FeedServerOptions) {
    this.options = options
  }

  /** Called for every block of the log, in order. */
  onBlock(block: number, header: BlockHeader): void {
    if (block !== this.nextBlock) this.headers = []
    this.nextBlock = block + 1
    if (this.headers.push(header) > headersMax) this.headers.shift()
  }

  async wait(request: Message): Promise<Message> {
    const { blocks, recent } = this.options
    const known = countField(request, 'known')
    await this.waitTail(known, countField(request, 'timeoutMs'))
    const block = countField(request, 'block')
    const skipped = block - (this.nextBlock - this.headers.length)
    const headers = skipped < 0 ? [] : this.headers.slice(skipped)
    const heads =
      request.headOffset === undefined
        ? []
        : recent.read(known, blocks.tail, headsBytesMax, countField(request, 'headOffset'))
    return {
      headers: headers.map(encodeHeader),
      heads: itemsMessage(heads),
      isComplete: !blocks.sealed && block + headers.length >= blocks.resumePoint.block,
    }
  }

  async heads(request: Message): Promise<Message> {
    const from = countField(request, 'from')
    const to = countField(request, 'to')
    const maxBytes = Math.min(headsBytesMax, countField(request, 'maxBytes'))
    const headOffset = countField(request, 'headOffset')
    await this.waitTail(from, commitWaitMs)
    return { heads: itemsMessage(this.options.recent.read(from, to, maxBytes, headOffset)) }
  }

  async slices(request: Message): Promise<Message> {
    const slices = listField(request, 'slices').map(parseSlice)
    await this.waitTail(slices.at(-1)?.position ?? -1, commitWaitMs)
    let bytes = 0
    return {
      slices: slices.map(slice => {
        bytes += slice.length
        return bytes > slicesBytesMax ? null : (this.options.recent.slice(slice)?.slice() ?? null)
      }),
    }
  }

  private async waitTail(beyond: number, timeoutMs: number): Promise<void> {
    const { blocks, clock, waitTail } = this.options
    if (blocks.tail > beyond) return
    const finished = new AbortController()
    try {
      await withTimeout(clock, timeoutMs, waitTail(position(beyond), finished.signal), () => {})
    } finally {
      finished.abort(waitEnded)
    }
  }
}

/** `[position, start, length]` */
function parseSlice(value: MessageValue): Slice {
  if (!Array.isArray(value) || value.length !== 3 || !value.every(Number.isSafeInteger))
    throw new NativeError('INVALID_REQUEST', 'a slice is not a list of three integers')
  const [at, start, length] = value as [number, number, number]
  if (length < 0) throw new NativeError('INVALID_REQUEST', `a slice has the length ${length}`)
  return { position: position(at), start, length }
}
