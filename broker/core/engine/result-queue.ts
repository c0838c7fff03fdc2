// Delivers the results of an applied entry to its proposers. Each result triggers a few microseconds of work, and an
// entry may hold thousands of small commands, so long lists are delivered in order over several event loop iterations.

/** Results delivered per event loop iteration. */
const resultsPerSlice = 250

interface Proposal<A> {
  readonly resolve: (result: A) => void
}

export class ResultQueue<A> {
  private readonly defer: (fn: () => void) => void
  private readonly onDone: () => void
  private queue: { readonly proposal: Proposal<A>; readonly result: A }[] = []

  /** `onDone` is called after the last deferred result is delivered. */
  constructor(defer: (fn: () => void) => void, onDone: () => void) {
    this.defer = defer
    this.onDone = onDone
  }

  get hasPending(): boolean {
    return this.queue.length > 0
  }

  /** `resultOf` returns the result of the proposal at an index. */
  deliver(proposals: readonly Proposal<A>[], resultOf: (index: number) => A): void {
    const isWaiting = this.hasPending
    if (!isWaiting && proposals.length <= resultsPerSlice) {
      proposals.forEach((proposal, i) => proposal.resolve(resultOf(i)))
      return
    }
    for (const [i, proposal] of proposals.entries())
      this.queue.push({ proposal, result: resultOf(i) })
    if (!isWaiting) this.deliverSlice()
  }

  /** Delivers all pending results synchronously. */
  flush(): void {
    const { queue } = this
    this.queue = []
    for (const { proposal, result } of queue) proposal.resolve(result)
  }

  private deliverSlice(): void {
    for (const { proposal, result } of this.queue.splice(0, resultsPerSlice))
      proposal.resolve(result)
    if (this.hasPending) this.defer(() => this.deliverSlice())
    else this.onDone()
  }
}
