// The latest destructive changes, for `logloom history`. Runs inside apply.
//
// The list is bounded. The most frequent kind loses its oldest event first, so that a client which trims a topic every
// minute cannot displace a deletion.

import { Knob } from '../../../../loglets/knob.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import type { HistoryEvent } from '../../../../wire/responses/history.ts'
import { eventKey, eventRange } from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import { unpackTrusted } from '../trusted-frame.ts'

export interface StoredEvent extends HistoryEvent {
  /** How many commands took effect before it at its position. */
  readonly index: number
  /** Those of `topics`. */
  readonly topicIds: readonly number[]
  /** The time of the last command that was merged into it. */
  readonly lastTime: number
}

export const eventsMax = 1000
const eventLimit = new Knob('history.events', eventsMax)
/** A client trims a topic with one request for each partition. */
const mergeMs = 2000

export class EventList {
  /** Oldest first. */
  readonly all: StoredEvent[] = []
  private readonly dirty = new Map<number, StoredEvent | undefined>()

  load(store: StateStore): void {
    for (const [, value] of store.range(eventRange))
      this.all.push(unpackTrusted(value) as unknown as StoredEvent)
  }

  /** @returns the id of the event, or of the one that it continues */
  add(fields: Omit<StoredEvent, 'id' | 'lastTime'>): number {
    const last = this.all.at(-1)
    const event =
      last !== undefined && continues(last, fields)
        ? { ...last, count: (last.count ?? 0) + (fields.count ?? 0), lastTime: fields.time }
        : { ...fields, id: (last?.id ?? 0) + 1, lastTime: fields.time }
    if (event.id === last?.id) this.all.pop()
    this.all.push(event)
    this.dirty.set(event.id, event)
    if (eventLimit.isExceededBy(this.all.length)) this.evict()
    return event.id
  }

  takeChanges(ops: StoreOp[]): void {
    for (const [id, event] of this.dirty) {
      const key = eventKey(id)
      ops.push(
        event ? { type: 'put', key, value: packFrame({ ...event }) } : { type: 'delete', key },
      )
    }
    this.dirty.clear()
  }

  private evict(): void {
    const counts = new Map<string, number>()
    for (const { kind } of this.all) counts.set(kind, (counts.get(kind) ?? 0) + 1)
    const most = Math.max(...counts.values())
    const oldest = this.all.findIndex(({ kind }) => counts.get(kind) === most)
    for (const { id } of this.all.splice(oldest, 1)) this.dirty.set(id, undefined)
  }
}

function continues(last: StoredEvent, next: Omit<StoredEvent, 'id' | 'lastTime'>): boolean {
  return (
    last.kind === 'trimTopic' &&
    next.kind === last.kind &&
    next.topicIds[0] === last.topicIds[0] &&
    next.principal === last.principal &&
    Math.abs(next.time - last.lastTime) <= mergeMs
  )
}
