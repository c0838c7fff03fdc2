// Records the state that the running brokers have before each command, as the reference for a rebuilt past.

import { tableState } from '../../../broker/applications/tables/state/table-machine.ts'
import type { StateMachine } from '../../../broker/core/state/state-machine.ts'
import { isHidden, lastStableOffset } from '../../../broker/core/state/topics/topics.ts'
import { topicKind } from '../../../wire/topic-kind.ts'
import { textOf } from '../table-fold.ts'
import type { World } from '../world.ts'

export interface StateSummary {
  readonly topics: readonly {
    readonly id: number
    readonly name: string
    readonly isHidden: boolean
    readonly config: Readonly<Record<string, string>>
    readonly partitions: readonly {
      readonly start: number
      readonly stable: number
      readonly next: number
      readonly records: number
      readonly bytes: number
    }[]
    readonly rows: readonly string[]
  }[]
  /** Sorted lines of group, topic id, partition and offset. */
  readonly offsets: readonly string[]
  /** The same for share groups, with their unfinished records. */
  readonly shares: readonly string[]
}

/** The point just before a command. */
export interface ObservedMoment {
  readonly position: number
  readonly index: number
  /** The time of its entry, as the log has it. */
  readonly time: number
  /** The simulated time at which the first broker applied it. */
  readonly appliedAt: number
  readonly state: StateSummary
}

export class PastStates {
  /** Those that start an entry, in the order in which they were first applied. */
  readonly entries: ObservedMoment[] = []
  /** The state hash before each position. */
  readonly hashes = new Map<number, string>()
  private readonly world: World
  private readonly moments = new Map<string, ObservedMoment>()

  constructor(world: World) {
    this.world = world
  }

  /** It misses the entries that only the replay of a start has applied. */
  observe(machine: StateMachine): void {
    const apply = machine.apply.bind(machine)
    machine.apply = (lsn, entry) => {
      if (!this.hashes.has(lsn)) this.hashes.set(lsn, machine.digest())
      return apply(lsn, entry)
    }
    machine.isExcluded = ({ position, index, time }) => {
      if (this.at(position, index) !== undefined) return false
      const moment = { position, index, time, appliedAt: this.world.now, state: summarize(machine) }
      this.moments.set(`${position} ${index}`, moment)
      if (index === 0) this.entries.push(moment)
      return false
    }
  }

  at(position: number, index: number): ObservedMoment | undefined {
    return this.moments.get(`${position} ${index}`)
  }
}

export function summarize({ applications, groups, shares, topics }: StateMachine): StateSummary {
  const rowsOf = (topicId: number): readonly string[] =>
    applications
      .machineOf(tableState)
      .range(topicId, { from: new Uint8Array(0) }, { limit: 1000 })
      .rows.map(({ key, value, revision }) => `${textOf(key)} ${textOf(value)} ${revision}`)
  return {
    topics: [...topics.byId.values()]
      .sort((a, b) => a.id - b.id)
      .map(topic => ({
        id: topic.id,
        name: topic.name,
        isHidden: isHidden(topic),
        config: { ...topic.config },
        partitions: topic.partitions.map(each => {
          const { start, next, records, bytes } = each
          return { start, stable: lastStableOffset(each), next, records, bytes }
        }),
        rows: topicKind(topic) === 'table' ? rowsOf(topic.id) : [],
      })),
    offsets: [...groups.registry.byName.values()]
      .flatMap(({ name, offsets }) =>
        [...offsets].flatMap(([topicId, partitions]) =>
          [...partitions].map(
            ([partition, { offset }]) => `${name} ${topicId} ${partition} ${offset}`,
          ),
        ),
      )
      .sort(),
    shares: [...shares.registry.byName.values()]
      .flatMap(({ name, partitions }) =>
        [...partitions.values()].map(({ topicId, partition, start, end, records }) =>
          [name, topicId, partition, start, end, ...[...records.keys()].sort((a, b) => a - b)].join(
            ' ',
          ),
        ),
      )
      .sort(),
  }
}
