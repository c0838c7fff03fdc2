// Indexes a group's claims by owner, and tracks which members must be notified, so that a change costs work only for
// the members that it affects. Derived from the claims; not part of the replicated state.

import { Knob } from '../../../../loglets/knob.ts'
import { addTo, removeFrom } from '../set-map.ts'
import type { Claim } from './claim.ts'

const none: ReadonlySet<Claim> = new Set()
/** Changed claims tracked per member. Beyond this, the member rechecks all its partitions. */
const movedClaimsMax = new Knob('groups.movedClaims', 10_000)
/** Never reused, even if a group is created again under the same name. */
let revisions = 0

export class Holdings {
  private readonly byOwner = new Map<string, Set<Claim>>()
  /** Number of claims per topic. */
  private readonly perTopic = new Map<number, number>()
  private watch: ((topicId: number) => void) | undefined
  private readonly revisionOf = new Map<string, number>()
  private changed = new Set<string>()
  /** Per tracked member, the claims that moved since the last `takeMoved`; undefined if any claim may have. */
  private readonly movedOf = new Map<string, Set<Claim> | undefined>()
  /** The most recently marked member. Consecutive changes often affect the same one. */
  private lastMarked: string | undefined

  constructor(claims: Iterable<Claim> = []) {
    for (const claim of claims) this.add(claim)
  }

  add(claim: Claim): void {
    const { topicId } = claim
    const before = this.perTopic.get(topicId) ?? 0
    this.perTopic.set(topicId, before + 1)
    if (before === 0) this.watch?.(topicId)
    this.indexOwner(claim)
  }

  remove(claim: Claim): void {
    const { topicId } = claim
    this.setOwner(claim, undefined)
    const remaining = (this.perTopic.get(topicId) ?? 1) - 1
    if (remaining > 0) {
      this.perTopic.set(topicId, remaining)
      return
    }
    this.perTopic.delete(topicId)
    this.watch?.(topicId)
  }

  clear(): void {
    this.byOwner.clear()
    const topics = [...this.perTopic.keys()]
    this.perTopic.clear()
    for (const topicId of topics) this.watch?.(topicId)
  }

  /** `watch` is called for each topic that has claims now, and later when a topic gains its first or loses its last. */
  watchTopics(watch: (topicId: number) => void): void {
    this.watch = watch
    for (const topicId of this.perTopic.keys()) watch(topicId)
  }

  /** Whether the topic has any claims. */
  hasTopic(topicId: number): boolean {
    return this.perTopic.has(topicId)
  }

  of(memberId: string): ReadonlySet<Claim> {
    return this.byOwner.get(memberId) ?? none
  }

  /** Increases with each change that the member must be notified of. */
  revision(memberId: string): number {
    const known = this.revisionOf.get(memberId)
    if (known !== undefined) return known
    this.revisionOf.set(memberId, ++revisions)
    return revisions
  }

  /** Starts tracking the member's moved claims for {@link takeMoved}. */
  track(memberId: string): void {
    this.movedOf.set(memberId, new Set())
  }

  untrack(memberId: string): void {
    this.movedOf.delete(memberId)
  }

  /** Claims that the member gained, lost or must release since the last call; undefined if it must recheck all. */
  takeMoved(memberId: string): ReadonlySet<Claim> | undefined {
    const moved = this.movedOf.get(memberId)
    if (moved !== undefined) this.track(memberId)
    return moved
  }

  setOwner(claim: Claim, owner: string | undefined): void {
    if (claim.owner === owner) return
    if (claim.owner !== undefined) {
      this.markChanged(claim.owner, claim)
      removeFrom(this.byOwner, claim.owner, claim)
    }
    claim.owner = owner
    this.indexOwner(claim)
    if (owner !== undefined) this.markChanged(owner, claim)
  }

  setTarget(claim: Claim, target: string | undefined): void {
    if (claim.target === target) return
    claim.target = target
    // The owner must learn whether it keeps the partition or has to release it.
    if (claim.owner !== undefined) this.markChanged(claim.owner, claim)
  }

  /** Marks the member for notification because this claim changed, or any claim if none is given. */
  markChanged(memberId: string, claim?: Claim): void {
    const moved = this.movedOf.get(memberId)
    if (moved !== undefined && claim !== undefined && !movedClaimsMax.isReachedBy(moved.size)) {
      moved.add(claim)
    } else if (moved !== undefined) this.movedOf.set(memberId, undefined)
    if (memberId === this.lastMarked) return
    this.lastMarked = memberId
    this.revisionOf.set(memberId, ++revisions)
    this.changed.add(memberId)
  }

  /** Marks the member for notification although its assignment is unchanged. */
  wake(memberId: string): void {
    this.changed.add(memberId)
  }

  forget(memberId: string): void {
    this.lastMarked = undefined
    this.revisionOf.delete(memberId)
    this.movedOf.delete(memberId)
    this.changed.add(memberId)
  }

  /** Members marked since the last call. */
  takeChanged(): ReadonlySet<string> {
    const { changed } = this
    this.lastMarked = undefined
    if (changed.size > 0) this.changed = new Set()
    return changed
  }

  private indexOwner(claim: Claim): void {
    if (claim.owner !== undefined) addTo(this.byOwner, claim.owner, claim)
  }
}
