// Detects state divergence between brokers that apply the same log (architecture.md 5.2, invariant 8). Each broker
// samples its state hash at fixed log positions, sends the latest sample in its heartbeats, and compares the other
// brokers' samples with its own.
//
// Once states differ, only brokers that agree with a majority of the members, up or not, may continue. If there is no
// such majority, all brokers must stop.

import { Knob } from '../../../loglets/knob.ts'
import { majority } from '../../../loglets/majority.ts'
import { evictOldest } from '../../../wire/lru.ts'
import type { HashSample } from '../state/state-hash.ts'

/** Log positions between two samples. */
export const hashCheckEvery = new Knob('hashCheck.interval', 1024)
const samplesMax = 256

export class HashChecks {
  private readonly samples = new Map<number, string>()
  private newest: HashSample | undefined
  private passed: number
  /** Per session, whether its last comparable sample matched this broker's. */
  private readonly agreeing = new Map<number, boolean>()

  constructor(applied: number) {
    this.passed = Math.floor(applied / hashCheckEvery.value)
  }

  /** Must be called whenever the applied position advances. */
  sample(applied: number, hash: () => string): void {
    if (!hashCheckEvery.isReachedBy(applied - this.passed * hashCheckEvery.value)) return
    const at = Math.floor(applied / hashCheckEvery.value)
    this.passed = at
    this.newest = { at, hash: hash() }
    this.samples.set(at, this.newest.hash)
    if (this.samples.size > samplesMax) evictOldest(this.samples)
  }

  get last(): HashSample | undefined {
    return this.newest
  }

  /**
   * Compares another session's sample. `live` lists all other brokers' sessions, including the sender's.
   * `brokersTotal` counts the members that run a broker, up or not.
   * @returns whether the sample matches, and whether this broker must stop because it lacks a majority
   */
  compare(
    { at, hash }: HashSample,
    session: number,
    live: Iterable<number>,
    brokersTotal = 0,
  ): { readonly same: boolean; readonly outvoted: boolean } {
    const own = this.samples.get(at)
    if (own === undefined) return { same: true, outvoted: false }
    this.agreeing.set(session, own === hash)
    const others = new Set(live)
    for (const id of this.agreeing.keys()) if (!others.has(id)) this.agreeing.delete(id)
    const differing = [...this.agreeing.values()].filter(agrees => !agrees).length
    const needed = majority(Math.max(others.size + 1, brokersTotal))
    const lacksMajority = differing > 0 && others.size + 1 - differing < needed
    const outvoted = differing >= needed || (lacksMajority && this.agreeing.size === others.size)
    return { same: own === hash, outvoted }
  }
}
