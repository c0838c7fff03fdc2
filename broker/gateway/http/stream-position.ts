// The position of an event stream: the next offset of each partition, encoded as an SSE event id.
//
//   id: 0:12,1:5                                         the id of each event
//   id: 0:12,1:5,created:1767225600000,timeline:TOKEN    after each group of events, without data
//
// Browsers send the last id as Last-Event-ID, possibly to another broker. The creation time distinguishes the topic
// from a recreated one with the same name, and the timeline from a restored one. Both are left out of the event ids
// that applications see.

import type { StateView } from '../../core/api.ts'
import type { Timeline } from '../../core/state/history/history.ts'
import { formatTimelineToken, parseTimelineToken } from '../../core/state/history/timeline-token.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'

/** The stream continues at `next` instead of `offset`, because the topic was recreated or restored. */
export interface ResumeGap {
  readonly partition: number
  readonly gap: 'deleted' | 'rewound'
  readonly offset: number
  readonly next: number
}

type Broker = Pick<StateView, 'findResumePoint' | 'history'>

/** The token is sent with each group of events, so it reaches back only over the restart of a small cluster. */
const tokenDepth = 4

export class StreamPosition {
  /** The id of an event at this position. */
  id = ''
  private readonly byPartition: Map<number, number>
  /** The partition that was set last, and the parts of the id around its offset. */
  private partition = -1
  private before = ''
  private after = ''
  /** The last field of a checkpoint, and the timeline for which it was formatted. */
  private token = ''
  private timeline: Timeline | undefined
  private readonly broker: Broker
  private readonly topic: TopicState
  private readonly isWholeTopic: boolean

  /** `isWholeTopic`: the stream reads all partitions, including those that are added later. */
  constructor(
    broker: Broker,
    topic: TopicState,
    offsets: Map<number, number>,
    isWholeTopic: boolean,
  ) {
    this.broker = broker
    this.topic = topic
    this.byPartition = offsets
    this.isWholeTopic = isWholeTopic
    this.formatId()
  }

  /** By partition. */
  get offsets(): ReadonlyMap<number, number> {
    return this.byPartition
  }

  /** Moves within one of the partitions. It edits the id, so the other partitions cost no more than their text. */
  set(partition: number, next: number): void {
    if (partition !== this.partition) {
      const { id } = this
      const name = `${partition}:`
      const from = id.startsWith(name) ? name.length : id.indexOf(`,${name}`) + name.length + 1
      const to = id.indexOf(',', from)
      this.partition = partition
      this.before = id.slice(0, from)
      this.after = to < 0 ? '' : id.slice(to)
    }
    this.byPartition.set(partition, next)
    this.id = `${this.before}${next}${this.after}`
  }

  /** An id-only message: it dispatches no event, but a browser that reconnects resumes from it. */
  get checkpoint(): string {
    const { history } = this.broker
    if (this.timeline !== history.timelines.at(-1)) {
      this.timeline = history.timelines.at(-1)
      this.token = `,timeline:${formatTimelineToken(history, tokenDepth)}`
    }
    return `id: ${this.id},created:${this.topic.createdAt}${this.token}\n\n`
  }

  /**
   * Resumes at a Last-Event-ID. Partitions missing from it were added later. The topic state MUST be up to date.
   */
  resume(id: string): readonly ResumeGap[] {
    const resumed = new Map<number, number>()
    let isRecreated = false
    for (const [, name, digits] of id.matchAll(/(?:^|,)\s*(\d+|created):(\d{1,16})(?=,|$)/g)) {
      if (name === 'created') isRecreated ||= Number(digits) !== this.topic.createdAt
      else if (this.isWholeTopic || this.offsets.has(Number(name)))
        resumed.set(Number(name), Number(digits))
    }
    const gaps: ResumeGap[] = []
    const token = parseTimelineToken(/,timeline:([\w.]+)/.exec(id)?.[1] ?? '')
    for (const [partition, offset] of resumed) {
      if (token === undefined || isRecreated) break
      const state = this.topic.partitions[partition]
      const next = state ? this.broker.findResumePoint(token, this.topic, state, offset).offset : 0
      if (next !== offset) gaps.push({ partition, gap: 'rewound', offset, next })
      resumed.set(partition, next)
    }
    // Even without a creation time, an offset past the end reveals a recreated topic.
    for (const [partition, next] of resumed)
      isRecreated ||= next > (this.topic.partitions[partition]?.next ?? 0)
    for (const partition of this.offsets.keys())
      this.byPartition.set(partition, isRecreated ? 0 : (resumed.get(partition) ?? 0))
    this.formatId()
    if (!isRecreated) return gaps
    return [...resumed].map(([partition, offset]) => ({
      partition,
      gap: 'deleted',
      offset,
      next: 0,
    }))
  }

  /** Includes partitions that were added to the topic, from their beginning. */
  addPartitions(): void {
    if (!this.isWholeTopic || this.offsets.size >= this.topic.partitions.length) return
    for (let added = this.offsets.size; added < this.topic.partitions.length; added++)
      this.byPartition.set(added, 0)
    this.formatId()
  }

  /**
   * The offsets up to which the partitions may be sent now, if there are limits. Adding partitions remaps keys, so to
   * preserve key order, all records written before that change are sent first.
   */
  get limits(): readonly number[] | undefined {
    return this.topic.epochs.find(
      ({ ends }) => this.isWholeTopic && ends.some((end, i) => (this.offsets.get(i) ?? 0) < end),
    )?.ends
  }

  private formatId(): void {
    this.id = Array.from(this.offsets, ([partition, next]) => `${partition}:${next}`).join()
    this.partition = -1
  }
}
