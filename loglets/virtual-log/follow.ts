// Handles a sealed last segment: waits for the chain that continues it, and finishes the reconfiguration here, with the
// same spec and a new id, if none appears (architecture.md 4.2; "roll forward" in the Delos paper).
//
// There is one follower per sealed segment, shared by all waiters. It polls the MetaStore, since another process may
// have changed the chain, and is woken by changes that this process made or was notified of.

import { backoffMs } from '../../wire/async/backoff.ts'
import { type Chain, lastSegment } from '../chain.ts'
import { type ChainView, isPermanent } from './chain-view.ts'

export interface FollowOptions {
  readonly view: ChainView
  readonly takeoverMs: number
  /** True while this process runs a reconfiguration. */
  readonly busy: () => boolean
  /** Reconfigures segment `index` with its own spec. */
  readonly takeOver: (index: number) => Promise<unknown>
}

/** A read of a voted metastore would compete with the write that it waits for, whose result is also pushed. */
const firstPollMs = 100
const pollBackoff = { baseMs: 5, maxMs: 250 }

export class Follower {
  private readonly options: FollowOptions
  private following: { readonly index: number; readonly done: Promise<Chain> } | undefined

  constructor(options: FollowOptions) {
    this.options = options
  }

  /** Resolves once the last segment's index is greater than `beyondIndex`. */
  follow(beyondIndex: number): Promise<Chain> {
    const { chain } = this.options.view
    if (lastSegment(chain).index > beyondIndex) return Promise.resolve(chain)
    if (this.following?.index !== beyondIndex) {
      const done = this.run(beyondIndex)
      this.following = { index: beyondIndex, done }
      const clear = (): void => {
        if (this.following?.done === done) this.following = undefined
      }
      done.then(clear, clear)
    }
    return this.following.done
  }

  /** Whether the segment was found sealed, and its successor is awaited. */
  isFollowing(index: number): boolean {
    return this.following?.index === index
  }

  /** Resolves once no follower is running. */
  async idle(): Promise<void> {
    await this.following?.done.catch(() => {})
  }

  private async run(beyondIndex: number): Promise<Chain> {
    const { view, takeoverMs } = this.options
    const { clock, random } = view.options
    const timeoutMs = takeoverMs * (1 + random.next() / 2)
    let since = clock.now()
    let reported = false
    if (view.options.metaStore.isVoted === true) await this.pause(beyondIndex, firstPollMs)
    for (let attempt = 0; ; attempt++) {
      const last = lastSegment(view.chain)
      if (last.index > beyondIndex) return view.chain
      try {
        if (lastSegment(await view.refresh()).index > beyondIndex) return view.chain
        if (this.options.busy()) since = clock.now()
        else if (clock.now() - since >= timeoutMs && (await this.isSealed(beyondIndex)))
          await this.options.takeOver(beyondIndex)
      } catch (error) {
        view.closing.signal.throwIfAborted()
        if (isPermanent(error)) throw error
        // A newer chain may have closed the loglet.
        if (lastSegment(view.chain).index > beyondIndex) return view.chain
        if (!reported) view.options.onEvent({ type: 'stuck', segment: last, error: error as Error })
        reported = true
      }
      await this.pause(beyondIndex, backoffMs(pollBackoff, attempt))
    }
  }

  private async isSealed(index: number): Promise<boolean> {
    const { last } = this.options.view
    if (last.segment.index !== index || last.loglet === undefined)
      return last.segment.index === index
    return (await last.checkTail(last.loglet)).sealed
  }

  private async pause(beyondIndex: number, ms: number): Promise<void> {
    const { view } = this.options
    const woken = new AbortController()
    const moved = view.waitFor(c => lastSegment(c).index > beyondIndex, woken.signal)
    try {
      await Promise.race([moved, view.options.clock.sleep(ms, woken.signal)])
    } finally {
      woken.abort()
    }
  }
}
