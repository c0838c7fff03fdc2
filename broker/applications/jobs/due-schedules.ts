// Finds the schedules that are due. For a few minutes after a jump of the clock, one from before the jump is due only
// if it would be without the jump:
//
//   ── due ──┤ now - gap ──── held ────┤ the jump ── due if added since ──┤ now

import { keyAfter } from '../../../wire/bytes/key-range.ts'
import { latin1Bytes } from '../../core/batches/latin1.ts'
import { skewMsMax } from '../../core/engine/time/clock-guard.ts'
import { type ClockWait, unverifiedMs } from '../../core/state/time/clock-wait.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import type { JobStore, StoredRow } from './state/job-store.ts'
import { dueKey, parseDueKey, sectionKey, sections, timeOfKey } from './state/rows.ts'

/** Keeps a scan of the largest rows at a few MiB. */
const scanRows = 32

export class DueSchedules {
  private readonly broker: ApplicationBroker
  private readonly store: JobStore
  /** For each topic, the due time before which the schedules since the jump are known to be held. */
  private cursors = { since: 0, byTopic: new Map<number, number>() }

  constructor(broker: ApplicationBroker, store: JobStore) {
    this.broker = broker
    this.store = store
    store.listeners.add((topicId, key) => {
      const { byTopic, since } = this.cursors
      const cursor = byTopic.get(topicId)
      if (cursor === undefined || key?.charCodeAt(0) !== sections.due) return
      const dueAt = timeOfKey(latin1Bytes(key))
      if (dueAt >= since - skewMsMax && dueAt < cursor) byTopic.set(topicId, dueAt)
    })
  }

  /** When the topic's next schedule can be delivered. A result after `until` may be too late. */
  nextTime(topicId: number, until: number): number {
    const first = this.store.firstTime(topicId, sections.due)
    if (first > until) return first
    const wait = this.broker.clockGuard.scheduleWait
    if (wait.kind !== 'ahead') return first
    const [added] = this.addedSince(topicId, wait, until)
    return Math.min(first + wait.ms, added === undefined ? Infinity : timeOfKey(added[0]))
  }

  *due(topicId: number, now: number): Generator<StoredRow> {
    const wait = this.broker.clockGuard.scheduleWait
    yield* this.all(topicId, now - unverifiedMs(wait))
    if (wait.kind !== 'ahead') return
    for (const row of this.addedSince(topicId, wait, now)) {
      if (timeOfKey(row[0]) > now - wait.ms) yield row
    }
  }

  /** The schedules up to the time `until`, including those that are held. */
  *all(topicId: number, until: number): Generator<StoredRow> {
    const to = dueKey({ dueAt: Math.max(0, until + 1), sequence: 0 })
    for (let from: Uint8Array = sectionKey(sections.due); ; ) {
      const rows = this.store.scan(topicId, { from, to }, scanRows)
      yield* rows
      if (rows.length < scanRows) return
      from = keyAfter((rows.at(-1) as StoredRow)[0])
    }
  }

  private *addedSince(
    topicId: number,
    { since }: ClockWait & { readonly kind: 'ahead' },
    until: number,
  ): Generator<StoredRow> {
    const { nextSequence, sequenceAtJump: sequence = 0 } = this.store.counters(topicId)
    if (sequence === nextSequence) return
    if (this.cursors.since !== since) this.cursors = { since, byTopic: new Map() }
    const { byTopic } = this.cursors
    const to = dueKey({ dueAt: until + 1, sequence: 0 })
    let from: Uint8Array = dueKey({
      dueAt: byTopic.get(topicId) ?? Math.max(0, since - skewMsMax),
      sequence,
    })
    for (let hasFound = false; Buffer.compare(from, to) < 0; ) {
      const [row] = this.store.scan(topicId, { from, to }, 1)
      if (row === undefined) return
      const slot = parseDueKey(row[0])
      if (!hasFound) byTopic.set(topicId, slot.dueAt)
      from = dueKey({ dueAt: slot.dueAt, sequence: Math.max(sequence, slot.sequence + 1) })
      if (slot.sequence < sequence) continue
      hasFound = true
      yield row
    }
  }
}
