// Tracks which partitions of a share group have records to deliver or to finish, so that a poll costs nothing for idle
// partitions. An idle partition becomes active only by an append or an offset reset.
//
// The append listeners stay between polls, and are removed once no member has polled this broker for a while.

import { type ShareGroup, topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'
import type { HandlerContext } from '../context.ts'

const unusedMsMax = 60_000

const activities = new WeakMap<ShareGroup, ShareActivity>()

/** The group's activity, which is kept for at least `waitMs` and a minute. */
export function activityOf(
  context: HandlerContext,
  group: ShareGroup,
  waitMs: number,
): ShareActivity {
  const activity = activities.get(group) ?? new ShareActivity(context, group)
  activities.set(group, activity)
  activity.refresh(waitMs + unusedMsMax)
  return activity
}

export class ShareActivity {
  private readonly context: HandlerContext
  private readonly group: ShareGroup
  /** The partitions that may be active, with their `topicPartitionKey`, in the order in which they are served. */
  private readonly active = new Map<PartitionState, string>()
  /** By topic id, the functions that remove the listeners of its partitions. */
  private readonly watched = new Map<number, (() => void)[]>()
  private readonly listeners = new Set<(topicId: number) => void>()
  private resets: number
  private expiresMs = 0

  constructor(context: HandlerContext, group: ShareGroup) {
    this.context = context
    this.group = group
    this.resets = group.resets
    context.timers.after(unusedMsMax, this.expire)
  }

  /** Follows changes of the group's topics and offsets, and postpones the expiry. */
  refresh(keepMs: number): void {
    const { context, group, watched } = this
    this.expiresMs = Math.max(this.expiresMs, this.context.broker.clock.now() + keepMs)
    if (this.resets !== group.resets || [...watched.keys()].some(id => !group.topics.has(id)))
      this.clear()
    this.resets = group.resets
    for (const id of group.topics) {
      const stops = watched.get(id) ?? []
      watched.set(id, stops)
      for (const state of context.broker.deliveredTopic(id)?.partitions.slice(stops.length) ?? [])
        stops.push(this.watch(state))
    }
  }

  /** The active partitions of these topics, optionally filtered. */
  *partitions(
    topicIds: ReadonlySet<number>,
    includes?: (state: PartitionState) => boolean,
  ): Generator<PartitionState> {
    for (const [state, key] of this.active) {
      if (!topicIds.has(state.topicId) || includes?.(state) === false) continue
      const share = this.group.partitions.get(key)
      const hasNew = (share?.end ?? state.start) < state.next
      if (hasNew || (share?.records.size ?? 0) > 0) yield state
      else this.active.delete(state)
    }
  }

  /** Moves a partition to the end of the order. */
  rotate(state: PartitionState): void {
    const key = this.active.get(state)
    if (key !== undefined && this.active.delete(state)) this.active.set(state, key)
  }

  /** Calls `wake` when a partition of these topics changes. @returns a function that unsubscribes */
  onAppend(topicIds: ReadonlySet<number>, wake: () => void): () => void {
    const listener = (topicId: number): void => {
      if (topicIds.has(topicId)) wake()
    }
    this.listeners.add(listener)
    return () => this.listeners.delete(listener)
  }

  private watch(state: PartitionState): () => void {
    const { topicId, partition } = state
    const key = topicPartitionKey(topicId, partition)
    this.active.set(state, key)
    return this.context.broker.onAppend(topicId, partition, () => {
      this.active.set(state, key)
      for (const listener of this.listeners) listener(topicId)
    })
  }

  private readonly expire = (): void => {
    const leftMs = this.expiresMs - this.context.broker.clock.now()
    if (leftMs > 0) this.context.timers.after(leftMs, this.expire)
    else {
      this.clear()
      activities.delete(this.group)
    }
  }

  private clear(): void {
    for (const stops of this.watched.values()) for (const stop of stops) stop()
    this.watched.clear()
    this.active.clear()
  }
}
