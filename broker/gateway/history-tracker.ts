// Checks the history that a client brings to its handshake, and keeps its token and position current (protocol.md 1.8).
//
// A client learns of a new timeline before any frame that depends on it, so all that it has seen is part of the
// timeline in its token. An idle connection gets nothing.

import { invalidRequest, LogloomError } from '../../wire/errors.ts'
import { optUint, str } from '../../wire/frames/fields.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import type { BrokerCore } from '../core/api.ts'
import type { Timeline } from '../core/state/history/history.ts'
import {
  formatTimelineToken,
  parseTimelineToken,
  type TimelineToken,
} from '../core/state/history/timeline-token.ts'

type Broker = Pick<BrokerCore, 'applied' | 'findDivergence' | 'history' | 'visiblePosition'>

/** Parses the field `timeline`. @throws INVALID_REQUEST */
export function timelineField(frame: Frame): TimelineToken {
  const text = str(frame, 'timeline')
  const token = parseTimelineToken(text)
  if (token !== undefined) return token
  const message = `field timeline must be a token from a broker, got ${JSON.stringify(text.slice(0, 60))}`
  throw invalidRequest(message, { field: 'timeline' })
}

/** Undefined if the field is absent or empty. @throws INVALID_REQUEST */
export function optTimelineField(frame: Frame): TimelineToken | undefined {
  return (frame.timeline ?? '') === '' ? undefined : timelineField(frame)
}

export class HistoryTracker {
  private readonly broker: Broker
  /** From the hello; undefined on a client's first connection. */
  private readonly token: TimelineToken | undefined
  private readonly text: string
  /** What the client knows. */
  private timeline: Timeline | undefined
  private seen: number

  /** @throws INVALID_REQUEST */
  constructor(broker: Broker, hello: Frame) {
    this.broker = broker
    this.text = str(hello, 'timeline')
    this.token = optTimelineField(hello)
    this.seen = optUint(hello, 'seen') ?? 0
  }

  /** Whether the client's timeline may be one that this broker has not applied yet. */
  get needsCatchUp(): boolean {
    const { applied, history } = this.broker
    if (history.pendingLosses.length > 0) return true
    if (this.token === undefined) return false
    return !history.hasBegun || (this.token.logId === history.logId && this.token.start >= applied)
  }

  /** Whether this broker has just learned of a loss of what the client saw on another one. It must then reconnect. */
  get hasDiverged(): boolean {
    const { timelines } = this.broker.history
    if (timelines.at(-1) === this.timeline) return false
    const later = timelines.slice(timelines.lastIndexOf(this.timeline as Timeline) + 1)
    return later.some(({ cause, start }) => cause !== undefined && start < this.seen)
  }

  /** The fields of the hello response. */
  check(): Frame {
    const { history, visiblePosition } = this.broker
    const divergence = this.token && this.broker.findDivergence(this.token, this.seen)
    this.seen = divergence ? visiblePosition : Math.max(this.seen, visiblePosition)
    this.timeline = history.timelines.at(-1)
    const timeline = formatTimelineToken(history) ?? ''
    if (divergence === undefined) return { timeline, seen: this.seen }
    // Each reader resumes with the token that it had read under.
    const error = new LogloomError('HISTORY_CHANGED', divergence.message, {
      ...divergence.details,
      timeline: this.text,
    })
    return { timeline, seen: this.seen, divergence: error.toWire() }
  }

  /** The push that must precede the next frame, if a timeline has begun, or if that frame lacks a newer `seen`. */
  takePush(lacksSeen: boolean): Frame | undefined {
    const { history, visiblePosition } = this.broker
    const current = history.timelines.at(-1)
    if (current === this.timeline) {
      return lacksSeen && visiblePosition > this.seen ? this.stamp({ op: 'timeline' }) : undefined
    }
    this.timeline = current
    this.seen = Math.max(this.seen, visiblePosition)
    return { op: 'timeline', timeline: formatTimelineToken(history), seen: this.seen }
  }

  /** Adopts what a client saw on the broker that it has moved from. @returns a push that supersedes those in flight */
  onArrive(seen: unknown): Frame {
    if (Number.isSafeInteger(seen)) this.seen = Math.max(this.seen, seen as number)
    return { op: 'timeline', seen: Math.max(this.seen, this.broker.visiblePosition) }
  }

  /** Adds `seen` to a frame if the log has advanced. */
  stamp(frame: Frame): Frame {
    const seen = this.broker.visiblePosition
    if (seen <= this.seen) return frame
    this.seen = seen
    // A spread with a further field can take twice as long as encoding the frame.
    return Object.assign({}, frame, { seen })
  }
}
