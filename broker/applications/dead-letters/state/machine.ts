// The state side of replays (ADR 22). One publish appends records to a replay topic and marks their dead letters as
// replayed, and apply rejects it if any of them is marked already. So each letter is replayed once.

import { joinBytes } from '../../../../wire/bytes/join-bytes.ts'
import { keyAfter, rangeOfPrefix } from '../../../../wire/bytes/key-range.ts'
import { readU64 } from '../../../../wire/bytes/u64.ts'
import { deadLetterSourceOf, deadLettersConfigKey } from '../../../../wire/dead-letters.ts'
import { latin1Of } from '../../../core/batches/latin1.ts'
import type {
  ApplicationHost,
  ApplicationMachine,
  ApplicationSnapshot,
  PreparedAction,
  StateApplication,
  TopicRules,
} from '../../../core/state/application.ts'
import {
  type ApplyContext,
  done,
  type Outcome,
  type Rejection,
  rejected,
  unknownTopic,
} from '../../../core/state/decisions.ts'
import type { PartitionState, TopicState } from '../../../core/state/topics/topics.ts'
import { type OffsetRange, ReplayedRanges, topicKeyBytes, u64Bytes } from './replayed-ranges.ts'

export type ReplayCommand =
  | { readonly type: 'openReplayTopic'; readonly group: string; readonly topicId: number }
  /** The keys are without their topic id. */
  | {
      readonly type: 'restoreReplayed'
      readonly topicId: number
      readonly rows: readonly (readonly [key: Uint8Array, value: Uint8Array])[]
    }

/** The action of the publish that appends the records. */
export interface MarkReplayed {
  readonly type: 'markReplayed'
  /** The dead-letter topic. */
  readonly topicId: number
  readonly partition: number
  readonly targetId: Uint8Array
  readonly ranges: readonly OffsetRange[]
  /** For a compacted source: the batches in which the proposer found the originals. Requires `undoInPlaceLevel`. */
  readonly originals?: { readonly topicId: number; readonly batches: readonly CheckedBatch[] }
}

export type CheckedBatch = readonly [partition: number, base: number, records: number]

/** Rows in a page of a snapshot, which becomes one command. */
export const pageRowsMax = 200

/** Whether the topic is known to hold dead letters. A default one is known by its name. */
export const isMarked = ({ config, name }: Pick<TopicState, 'config' | 'name'>): boolean =>
  config[deadLettersConfigKey] === 'true' || deadLetterSourceOf(name) !== undefined

export class DeadLetterMachine implements ApplicationMachine {
  private readonly host: ApplicationHost
  /** For each open snapshot, the keys that were added after its start. */
  private readonly addedKeys = new Set<Set<string>>()

  /** The offset before which this broker has found no pending letter (expiry.ts). Apply must not read it. */
  readonly finishedBefore = new WeakMap<PartitionState, { offset: number; prependedAt: number }>()

  readonly topicRules: TopicRules = {
    trimLimit: () => Infinity,
    unfinishedFrom: (topic, partition) =>
      isMarked(topic) ? this.pendingFrom(topic.partitions[partition] as PartitionState) : Infinity,
    describeUnfinished: topic =>
      isMarked(topic)
        ? `pending dead letters: run \`logloom dead-letter replay ${topic.name} --all\`, or give them up with ` +
          `\`logloom topic alter ${topic.name} --config retention.ms=7d\``
        : undefined,
    deleted: ({ id }) => {
      const keys = rangeOfPrefix(u64Bytes(id))
      // A write would change the state hash, also of entries that are older than this application.
      if (this.host.rows.range({ ...keys, limit: 1 }).length > 0) this.host.rows.deleteRange(keys)
    },
  }

  constructor(host: ApplicationHost) {
    this.host = host
  }

  /** No pending letter precedes this offset. */
  pendingFrom(partition: PartitionState): number {
    const known = this.finishedBefore.get(partition)
    return Math.max(
      partition.start,
      known?.prependedAt === partition.prependedAt ? known.offset : 0,
    )
  }

  replayed(topicId: number, partition: number, targetId: Uint8Array): ReplayedRanges {
    return new ReplayedRanges(this.host.rows, topicId, partition, targetId)
  }

  apply(command: ReplayCommand, context: ApplyContext): Outcome {
    const topic = this.host.topics.byId.get(command.topicId)
    if (topic === undefined) return unknownTopic(command.topicId)
    if (command.type === 'openReplayTopic')
      return this.host.openReplayTopic(command.group, topic, context)
    for (const [key, value] of command.rows)
      this.host.rows.put(joinBytes([u64Bytes(topic.id), key]), value)
    return done
  }

  prepare({
    originals,
    partition,
    ranges,
    targetId,
    topicId,
  }: MarkReplayed): PreparedAction | Rejection {
    const state = this.host.topics.byId.get(topicId)?.partitions[partition]
    if (state === undefined) return unknownTopic(topicId)
    const replayed = this.replayed(topicId, partition, targetId)
    // The marks of trimmed letters are deleted, so a request that has read such a letter must not replay it.
    if (ranges.some(range => range[0] < state.start || replayed.overlaps(range)))
      return rejected('CONFLICT', 'a dead letter has been replayed or deleted', { topicId })
    // Compaction removes only the replayed records that exist when it removes their originals.
    if (originals?.batches.some(batch => this.hasChanged(originals.topicId, batch)))
      return rejected('CONFLICT', 'the original of a dead letter has been compacted', { topicId })
    return () => {
      replayed.trim(state.start)
      for (const range of ranges) {
        const key = latin1Of(replayed.add(range))
        for (const keys of this.addedKeys) keys.add(key)
      }
      return {}
    }
  }

  private hasChanged(topicId: number, [partition, base, records]: CheckedBatch): boolean {
    const { topics } = this.host
    const state = topics.byId.get(topicId)?.partitions[partition]
    return state !== undefined && base >= state.start && topics.at(state, base)?.count !== records
  }

  snapshot(): ApplicationSnapshot | undefined {
    if (this.host.rows.range({ from: u64Bytes(0), limit: 1 }).length === 0) return undefined
    const added = new Set<string>()
    this.addedKeys.add(added)
    return { pages: this.pages(added), close: () => void this.addedKeys.delete(added) }
  }

  private *pages(added: ReadonlySet<string>): ApplicationSnapshot['pages'] {
    for (let from = u64Bytes(0); ; ) {
      const scanned = this.host.rows.range({ from, limit: pageRowsMax })
      if (scanned[0] === undefined) return
      const topicId = readU64(scanned[0][0], 0)
      const items: Uint8Array[][] = []
      for (const [key, value] of scanned) {
        if (readU64(key, 0) !== topicId) break
        if (!added.has(latin1Of(key))) items.push([key.subarray(topicKeyBytes), value])
        from = keyAfter(key)
      }
      if (items.length > 0) yield { topicId, items }
    }
  }
}

export const deadLetterState: StateApplication<DeadLetterMachine> = {
  name: 'replays',
  prefix: 38,
  commands: {
    openReplayTopic: { code: 176 },
    markReplayed: { code: 177 },
    restoreReplayed: { code: 178 },
  },
  open: host => new DeadLetterMachine(host),
}
