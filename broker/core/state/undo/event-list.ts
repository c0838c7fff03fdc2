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
  /** See `EventNote.request`. */
  readonly request?: string
  /** For a trim: a bit for each partition. */
  readonly partitions?: Uint8Array
  /** For a deleted topic: the end of each partition, or the highest one if there are many. */
  readonly ends?: number | readonly number[]
  /** Of its topics or its group, just before it (subject-digest.ts). Empty if no replay can be verified with it. */
  readonly digest?: string
  readonly isUndone?: true
}

export type NewEvent = Omit<StoredEvent, 'id' | 'lastTime' | 'partitions'> & {
  /** For a trim. Without it, the event continues any recent trim of its topic. */
  readonly partition?: number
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
    // Its binary fields are views of the value.
    for (const [, value] of store.range(eventRange))
      this.all.push(unpackTrusted(new Uint8Array(value)) as unknown as StoredEvent)
  }

  /** The event that this one continues, if any. */
  findContinued(next: NewEvent): StoredEvent | undefined {
    const { request } = next
    const same = request === undefined ? undefined : this.all.findLast(e => e.request === request)
    // Other changes may come between the requests for the partitions of one topic.
    const last =
      next.partition === undefined
        ? this.all.at(-1)
        : this.all.findLast(e => e.topicIds.some(id => next.topicIds.includes(id)))
    return same ?? (last !== undefined && continuesTrim(last, next) ? last : undefined)
  }

  /** @returns the id of the event, or of the one that it continues */
  add(next: NewEvent): number {
    const { partition, ...fields } = next
    const continued = this.findContinued(next)
    const count = (continued?.count ?? 0) + (fields.count ?? 0)
    const event: StoredEvent = {
      ...(continued === undefined
        ? { ...fields, id: (this.all.at(-1)?.id ?? 0) + 1 }
        : { ...continued, ...(fields.count !== undefined && { count }) }),
      ...(fields.request !== undefined && { request: fields.request }),
      ...(partition !== undefined && { partitions: withBit(continued?.partitions, partition) }),
      lastTime: fields.time,
    }
    this.put(event)
    if (eventLimit.isExceededBy(this.all.length)) this.evict()
    return event.id
  }

  markUndone(id: number): void {
    const event = this.all.find(each => each.id === id)
    if (event !== undefined) this.put({ ...event, isUndone: true })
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

  private put(event: StoredEvent): void {
    const index = this.all.findLastIndex(({ id }) => id === event.id)
    this.all[index < 0 ? this.all.length : index] = event
    this.dirty.set(event.id, event)
  }

  private evict(): void {
    const counts = new Map<string, number>()
    for (const { kind } of this.all) counts.set(kind, (counts.get(kind) ?? 0) + 1)
    const most = Math.max(...counts.values())
    const oldest = this.all.findIndex(({ kind }) => counts.get(kind) === most)
    for (const { id } of this.all.splice(oldest, 1)) this.dirty.set(id, undefined)
  }
}

function continuesTrim(last: StoredEvent, next: NewEvent): boolean {
  return (
    last.kind === 'trimTopic' &&
    next.kind === last.kind &&
    next.topicIds[0] === last.topicIds[0] &&
    next.principal === last.principal &&
    Math.abs(next.time - last.lastTime) <= mergeMs &&
    (next.partition === undefined || !(last.isUndone || hasBit(last.partitions, next.partition)))
  )
}

function hasBit(bits: Uint8Array | undefined, index: number): boolean {
  return ((bits?.[index >> 3] ?? 0) & (1 << (index & 7))) !== 0
}

function withBit(bits: Uint8Array | undefined, index: number): Uint8Array {
  const result = new Uint8Array(Math.max(bits?.length ?? 0, (index >> 3) + 1))
  result.set(bits ?? [])
  result[index >> 3] = (result[index >> 3] as number) | (1 << (index & 7))
  return result
}
