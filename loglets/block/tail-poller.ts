// Discovers the blocks of other processes while a caller waits for the tail, with few store requests.
//
//   another node is the sequencer    it sends its blocks; the store is polled only while there are none
//   this node is the sequencer       it writes all blocks, so polls back off from the last one that it did not write
//   no sequencer responds            the store is polled at short intervals
//
// Polls never stop, because a writer may be unknown or unreachable. None of this affects `checkTail`, which always
// reads the store.

import { sleepUnless } from '../../wire/async/abortable.ts'
import type { NodeId } from '../ports/net.ts'
import type { Clock } from '../ports/ports.ts'
import type { Blocks } from './blocks.ts'
import type { FeedClient, WaitOutcome } from './feed-client.ts'

export interface TailPollerOptions {
  readonly blocks: Blocks
  readonly clock: Clock
  readonly closing: AbortSignal
  /** Undefined without a cluster. */
  readonly feed: FeedClient | undefined
  /** The node that is the sequencer; undefined if it is this one. */
  readonly sequencer: () => NodeId | undefined
  /** The interval between the polls of an idle cluster. */
  readonly idleMs: number
  readonly isWatched: () => boolean
  /** Whether a block of this process is in flight. The response will reveal any other writer. */
  readonly isWriting: () => boolean
  /** Whether the block's key exists, without regard to the markers. */
  readonly exists: (block: number) => Promise<boolean>
}

const intervalMsMin = 20
/** The longest interval without a sequencer, and the longest delay before a new sequencer is noticed. */
const unsequencedMsMax = 500
/** Only one in this many idle polls lists the markers, which costs about as much as twelve reads. */
const pollsPerListing = 12

export class TailPoller {
  private readonly options: TailPollerOptions
  private running: Promise<void> | undefined
  /** When the tail was last known to be current. */
  private currentAt = Number.NEGATIVE_INFINITY
  private caughtUpAt = Number.NEGATIVE_INFINITY
  /** When the last block of another process was found. */
  private foreignAt: number

  constructor(options: TailPollerOptions) {
    this.options = options
    this.foreignAt = options.clock.now()
  }

  /** Polls until no caller is waiting. */
  start(): void {
    if (this.options.isWatched()) this.running ??= this.run()
  }

  /** Called for every block of the log. */
  onBlock(isOwn: boolean): void {
    this.currentAt = this.options.clock.now()
    if (!isOwn) this.foreignAt = this.currentAt
  }

  async idle(): Promise<void> {
    await this.running
  }

  private async run(): Promise<void> {
    const { clock, closing, isWatched } = this.options
    while (isWatched() && !closing.aborted) {
      // A waiting caller needs no error: `append` and `checkTail` report a store that fails.
      const delayMs = await this.step().catch(() => unsequencedMsMax)
      if (delayMs > 0 && isWatched()) await sleepUnless(clock, delayMs, closing)
    }
    this.running = undefined
  }

  /** Returns the delay before the next step. */
  private async step(): Promise<number> {
    const { blocks, clock, feed, sequencer, idleMs, isWriting } = this.options
    await blocks.load()
    const { tail } = blocks
    const node = sequencer()
    const outcome: WaitOutcome | undefined = node === undefined ? undefined : await feed?.wait(node)
    const quietMs = clock.now() - this.currentAt
    if (outcome === 'complete') {
      if (quietMs >= idleMs) await this.pollIdle()
      return 0
    }
    const isSequencer = feed !== undefined && node === undefined
    const intervalMs = Math.min(
      isSequencer ? idleMs : unsequencedMsMax,
      Math.max(intervalMsMin, (clock.now() - this.foreignAt) / 2),
    )
    if (!isSequencer) await this.catchUp()
    else if (quietMs >= intervalMs && !isWriting())
      await (intervalMs < idleMs ? this.catchUp() : this.pollIdle())
    if (blocks.tail > tail) return outcome === 'notified' ? 0 : intervalMsMin
    return Math.min(intervalMs, unsequencedMsMax)
  }

  /** An absent key may also have been trimmed, which only the markers show. */
  private async pollIdle(): Promise<void> {
    const { blocks, clock, idleMs, exists } = this.options
    const isListingDue = clock.now() - this.caughtUpAt >= pollsPerListing * idleMs
    if (isListingDue || (await exists(blocks.resumePoint.block))) await this.catchUp()
    else this.currentAt = clock.now()
  }

  private async catchUp(): Promise<void> {
    await this.options.blocks.catchUp()
    this.currentAt = this.options.clock.now()
    this.caughtUpAt = this.currentAt
  }
}
