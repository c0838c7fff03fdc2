// The life of each stream in log order, taken from the first state machine that applies each entry. Responses carry no
// log positions, so this is what tells when a stream was closed or removed, and what a snapshot must contain.

import { streamState } from '../../../broker/applications/streams/state/stream-machine.ts'
import {
  type StoredStreamState,
  streamKeys,
  streamStateOf,
} from '../../../broker/applications/streams/state/stream-topics.ts'
import { StateMachine } from '../../../broker/core/state/state-machine.ts'
import { isHidden } from '../../../broker/core/state/topics/topics.ts'
import { streamNameOf } from '../../../wire/streams.ts'
import { check } from '../service/checks.ts'

export interface Version {
  /** The first log position at which the stream is like this. */
  readonly position: number
  /** `deleted` also stands for an expired stream. */
  readonly state: StoredStreamState
  readonly end: number
  /** Whether the stream's row has a writer's lease. */
  readonly hasPipe: boolean
  /** Bounds of the time at which the change counts as applied (deadlines.ts). */
  readonly earliest: number
  readonly latest: number
}

export interface StreamLife {
  readonly topicId: number
  readonly stream: string
  readonly ttlMs: number
  readonly versions: Version[]
}

/** The bound in deadlines.ts. It is repeated here, so that a change to it fails the simulation. */
const clockLeadMsMax = 10_000

export const lastVersion = ({ versions }: StreamLife): Version => versions.at(-1) as Version
export const isVisible = ({ state }: Version): boolean =>
  state !== 'creating' && state !== 'deleted'

export class StreamHistory {
  readonly lives = new Map<number, StreamLife>()
  logTime = 0
  private position = 0
  private readonly fastestClock: () => number

  /** No broker's clock may be ahead of `fastestClock`. */
  constructor(fastestClock: () => number) {
    this.fastestClock = fastestClock
  }

  /** The streams that are not deleted. */
  get current(): readonly StreamLife[] {
    return [...this.lives.values()].filter(life => lastVersion(life).state !== 'deleted')
  }

  of(topicId: number): StreamLife {
    const life = this.lives.get(topicId)
    check(life !== undefined, `no stream ever had the id ${topicId}`)
    return life
  }

  /** The streams that clients can see at a log position. */
  at(position: number): readonly (StreamLife & Version)[] {
    return [...this.lives.values()].flatMap(life => {
      const version = life.versions.findLast(each => each.position <= position)
      return version !== undefined && isVisible(version) ? { ...life, ...version } : []
    })
  }

  observe(machine: StateMachine): void {
    const { applied: position, logTime, topics } = machine
    if (position <= this.position) return
    const latest = Math.min(logTime + clockLeadMsMax, Math.max(logTime, this.fastestClock()))
    const change = { position, earliest: this.logTime, latest }
    this.position = position
    this.logTime = logTime
    for (const life of this.current) {
      if (topics.byId.has(life.topicId)) continue
      life.versions.push({
        ...change,
        state: 'deleted',
        end: lastVersion(life).end,
        hasPipe: false,
      })
    }
    for (const topic of topics.byId.values()) {
      const [state, end] = [streamStateOf(topic), topic.partitions[0]?.next ?? 0]
      if (state === undefined || isHidden(topic)) continue
      const life = this.lives.get(topic.id) ?? {
        topicId: topic.id,
        stream: streamNameOf(topic.name),
        ttlMs: Number(topic.config[streamKeys.ttlMs] ?? Infinity),
        versions: [],
      }
      this.lives.set(topic.id, life)
      const last = life.versions.at(-1)
      const hasPipe = Boolean(machine.applications.machineOf(streamState).rows.get(topic.id).lease)
      if (last?.state !== state || last.end !== end || last.hasPipe !== hasPipe)
        life.versions.push({ ...change, state, end, hasPipe })
    }
  }
}

/**
 * Calls `observe` after each entry that any state machine applies. It spies on the prototype, so runs must not overlap.
 */
export async function observingApply<T>(
  observe: (machine: StateMachine) => void,
  run: () => Promise<T>,
): Promise<T> {
  const { prototype } = StateMachine
  const apply = Reflect.get(prototype, 'apply')
  prototype.apply = function (lsn, entry) {
    const result = apply.call(this, lsn, entry)
    observe(this)
    return result
  }
  try {
    return await run()
  } finally {
    prototype.apply = apply
  }
}
