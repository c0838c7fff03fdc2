// What the plots show: the load of the last five minutes, and a mark for each switch, failover and unreachable broker.
// A broker's history starts with its process, so the timeline keeps what an earlier process has reported.

import type { LoadDescription, LoadEvent, LoadPoint } from '../../client/index.ts'

export interface Mark {
  /** Unix time in ms. */
  readonly at: number
  readonly kind: 'switch' | 'failure' | 'info'
  readonly label: string
}

const spanMs = 300_000

export class Timeline {
  /** One per second, oldest first. Seconds are missing while the broker was down. */
  points: readonly LoadPoint[] = []
  /** Oldest first. Some may be outside the time of the points. */
  marks: readonly Mark[] = []
  /** The time of the last point that the current process has reported, or 0. */
  since = 0
  /** The marks that the current process does not report. */
  private earlierMarks: readonly Mark[] = []

  /** Call this when another process responds: after a restart, or behind a load balancer. */
  onNewProcess(): void {
    this.since = 0
  }

  /** Adds the response to `describeLoad({ since })`. */
  add({ points, switches, events }: LoadDescription): void {
    const [first] = points
    if (this.since === 0) {
      if (first === undefined) return
      this.keepBefore(first.at)
    }
    // Use the broker's clock, because the browser's may differ.
    this.since = points.at(-1)?.at ?? this.since
    this.points = [...this.points, ...points].filter(({ at }) => at > this.since - spanMs)
    const marks = [
      ...this.earlierMarks,
      ...switches.map(({ at, to }): Mark => ({ at, kind: 'switch', label: `switch to ${to}` })),
      ...events.map(markOf),
    ].filter(({ at }) => at > this.since - spanMs)
    const distinct = new Map(marks.map(mark => [`${mark.at} ${mark.label}`, mark]))
    this.marks = [...distinct.values()].sort((a, b) => a.at - b.at)
  }

  /** Keeps the part that precedes the history of a new process. */
  private keepBefore(start: number): void {
    const isRestart = start > (this.points.at(-1)?.at ?? start)
    const restart: Mark = { at: start, kind: 'failure', label: 'broker restarted' }
    this.points = this.points.filter(({ at }) => at < start)
    this.earlierMarks = [
      ...this.marks.filter(({ at }) => at < start),
      ...(isRestart ? [restart] : []),
    ]
  }
}

function markOf({ at, type, node }: LoadEvent): Mark {
  switch (type) {
    case 'failover':
      return { at, kind: 'failure', label: 'log failover' }
    case 'unreachable':
      return { at, kind: 'failure', label: `${node} unreachable` }
    case 'reachable':
      return { at, kind: 'info', label: `${node} back` }
    case 'placement':
      return { at, kind: 'info', label: 'new placement' }
    default:
      // A later release may report other types.
      return { at, kind: 'info', label: type }
  }
}
