// The group members of one connection, and their in-flight joins. A join may take effect long after it was requested:
// by then, the connection may have closed, or the member may have left or rejoined.
//
// Guarantees: a member whose join completes too late is detached immediately, so that its session timeout runs. A
// member that rejoins gets no notifications from its earlier joins.

import type { Access } from '../../core/security/authorizer.ts'
import { addTo, removeFrom } from '../../core/state/set-map.ts'

interface Membership {
  /** Detaches the member from this connection and starts its session timeout. */
  detach(): void
  /** Detaches the member in the log, also after {@link end}. */
  proposeDetach(): void
  /** Notifies the client of changes since the last notification. */
  pushChanges(): void
  /** Stops all notifications. */
  end(): void
  /** @returns whether the member is still authorized */
  reauthorize(access: Access): boolean
}

export interface PendingJoin {
  readonly key: string
  hasLeft: boolean
}

/** Identifies a member across groups. Member ids contain no spaces, so the key is unique. */
export function memberKey(group: string, memberId: string): string {
  return `${group} ${memberId}`
}

/** Keyed by `memberKey`. */
export class Memberships {
  private readonly members = new Map<string, Membership>()
  /** Joins whose members have not left in the meantime. */
  private readonly pending = new Map<string, Set<PendingJoin>>()

  get size(): number {
    return this.members.size
  }

  isJoining(key: string): boolean {
    return this.pending.has(key)
  }

  /** Must be followed by `endJoin`, whatever the outcome. */
  beginJoin(key: string): PendingJoin {
    const join = { key, hasLeft: false }
    addTo(this.pending, key, join)
    return join
  }

  endJoin(join: PendingJoin): void {
    removeFrom(this.pending, join.key, join)
  }

  /** Call after a join's response. While it was pending, the member may have been removed, fenced or detached. */
  pushChanges(key: string): void {
    this.members.get(key)?.pushChanges()
  }

  /** Call when the join has taken effect. The membership replaces any earlier one. */
  add({ key, hasLeft }: PendingJoin, membership: Membership, isClosing: boolean): void {
    if (hasLeft) {
      membership.detach()
      return
    }
    this.members.get(key)?.end()
    this.members.delete(key)
    if (isClosing) membership.detach()
    else this.members.set(key, membership)
  }

  /** Detaches the member from this connection and starts its session timeout. */
  detach(key: string): void {
    this.leavePending(key)
    this.members.get(key)?.detach()
    this.members.delete(key)
  }

  /** Ends the membership and calls `propose` to remove the member. If that fails, its session timeout starts. */
  async leave(key: string, propose: () => Promise<unknown>): Promise<void> {
    this.leavePending(key)
    const membership = this.members.get(key)
    membership?.end()
    this.members.delete(key)
    try {
      await propose()
    } catch (error) {
      membership?.proposeDetach()
      throw error
    }
  }

  reauthorize(access: Access): void {
    for (const [key, membership] of this.members)
      if (!membership.reauthorize(access)) this.members.delete(key)
  }

  private leavePending(key: string): void {
    for (const join of this.pending.get(key) ?? []) join.hasLeft = true
    this.pending.delete(key)
  }
}
