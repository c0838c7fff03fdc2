// Trims the log, once enough checkpoints cover the new trim point (architecture.md 5.2).

import type { Lsn } from '../../../../loglets/contract.ts'
import { Knob } from '../../../../loglets/knob.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import { sourceTopicName } from '../../../../wire/topic-name.ts'
import type { Command, Decision } from '../../state/commands.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import { endOf, type TopicState } from '../../state/topics/topics.ts'
import type { BrokerOptions } from '../broker-options.ts'
import { isDiskFull, type Persister } from '../persister.ts'
import type { LiveBatches } from '../read/live-batches.ts'
import type { HistoryWindow } from '../undo/history-window.ts'
import type { TrimGuard } from '../undo/trim-guard.ts'
import type { CheckpointUploader } from './checkpoint-uploader.ts'
import type { Checkpointer } from './checkpointer.ts'

export interface LogTrimmerOptions extends Pick<BrokerOptions, 'log' | 'clock' | 'checkpoints'> {
  readonly machine: StateMachine
  readonly liveBatches: LiveBatches
  readonly checkpointer: Checkpointer
  readonly persister: Persister
  readonly uploader: Pick<CheckpointUploader, 'spec' | 'cover' | 'economicalTrim'>
  readonly propose: (command: Command) => Promise<Decision>
  readonly sync: () => Promise<void>
  /** Whether producers are rejected for lack of space. */
  readonly isFull?: () => boolean
  readonly window?: Pick<HistoryWindow, 'limit'>
  readonly guard?: Pick<TrimGuard, 'epoch' | 'reserve'>
  /** See `Mirroring.catchUp` and `limitTrim`. */
  readonly mirror?: {
    readonly catchUp: () => Promise<void>
    readonly limit: (before: number, isRequired: boolean) => number
  }
}

/** Batches of one partition deleted per command, so that applying it takes a few milliseconds. */
export const deleteBatchesMax = new Knob('trim.batches', 500)
/** Partitions processed per event loop iteration. */
const partitionsPerSlice = 100
const protectedHint =
  'force does not drop the hashes of a verifiable topic: delete the topic, or see `logloom proof reset --discard`'

export class LogTrimmer {
  private readonly options: LogTrimmerOptions
  private readonly stopping = new AbortController()

  constructor(options: LogTrimmerOptions) {
    this.options = options
  }

  /** Aborts scans for live batches. */
  stop(): void {
    this.stopping.abort()
  }

  /** Trims the log below `before`. @returns the resulting trim point */
  async trim(before: number, force: boolean): Promise<number> {
    const { log, machine, sync } = this.options
    await sync()
    if (before > machine.applied)
      throw new LogloomError(
        'OFFSET_OUT_OF_RANGE',
        `position ${before} is beyond the applied tail ${machine.applied}`,
        { start: log.trimPoint, end: machine.applied },
      )
    const topics = await this.topicsBelow(before, force)
    if (topics.length > 0)
      throw new LogloomError(
        'TRIM_BLOCKED',
        `positions below ${before} hold live records of ${pluralize(topics.length, 'topic')}: ` +
          topics.slice(0, 10).join(', '),
        { topics: topics.slice(0, 100) },
        force ? { hint: protectedHint } : {},
      )
    await this.deleteRecordsBelow(before)
    if (log.chain.mirror !== undefined) await this.options.mirror?.catchUp()
    await this.trimTo(dead => Math.min(before, dead), true)
    return log.trimPoint
  }

  /** Advances each partition's start past its batches below `before`, in small commands so that apply stays short. */
  private async deleteRecordsBelow(before: number): Promise<void> {
    const { clock, machine, propose } = this.options
    const { topics } = machine
    let work = 0
    let pending: Promise<Decision>[] = []
    const settle = async (): Promise<void> => {
      const decisions = await Promise.all(pending)
      pending = []
      // A topic that was deleted concurrently has nothing left to delete.
      for (const decision of decisions)
        if (!decision.ok && decision.code !== 'UNKNOWN_TOPIC')
          throw new LogloomError(decision.code, decision.message, decision.details)
      await clock.sleep(0)
      work = 0
    }
    for (const { id, partitions } of topics.byId.values())
      for (const partition of partitions) {
        if (partition.start === partition.next) continue
        let offset = partition.start
        let hasKept = false
        const deleteBefore = (): void => {
          const target = { topicId: id, partition: partition.partition, before: offset }
          const forced = machine.applications.isOwned(id) && ({ forced: true } as const)
          if (offset > partition.start)
            pending.push(propose({ type: 'deleteRecords', ...target, ...forced }))
        }
        for (const entry of topics.entriesFrom(partition, partition.start)) {
          // An offset jump needs no log, so it must not take the relocated batches before it along.
          if (entry.lsn < before && (entry.length > 0 || !hasKept)) offset = entry.base + entry.span
          else if (entry.base >= partition.movedTo) break
          else hasKept = true
          if (!deleteBatchesMax.isReachedBy(++work)) continue
          deleteBefore()
          await settle()
        }
        deleteBefore()
        work += deleteBatchesMax.value / partitionsPerSlice
        if (work >= deleteBatchesMax.value) await settle()
      }
    await settle()
  }

  /**
   * Trims up to the first live batch, or as far as the checkpoints on the backend allow at a reasonable cost.
   * @returns the size of the changes in the last checkpoint; 0 if nothing was trimmed
   */
  trimDeadPrefix(ignoresCost = false): Promise<number> {
    if (ignoresCost) return this.trimTo(dead => dead)
    const { machine, uploader } = this.options
    // The cleaner asks every second while it waits for the next checkpoint.
    if (uploader.spec !== undefined && !this.frees(uploader.economicalTrim(machine.applied)))
      return Promise.resolve(0)
    return this.trimTo(dead => uploader.economicalTrim(dead))
  }

  /**
   * Resolves once the state no longer depends on the log below `position`: the backend or enough nodes have checkpoints
   * at or after it. With `acceptsStore`, the state store counts on a node that has no space for a checkpoint.
   */
  async ensureCheckpoint(position: number, acceptsStore = false): Promise<void> {
    const { checkpointer, checkpoints, uploader } = this.options
    const isRemote = uploader.spec !== undefined
    await uploader.cover(position)
    // The log may have been switched meanwhile.
    if (isRemote && uploader.spec !== undefined) return checkpoints?.spread(position, 1)
    await checkpointer.cover(position, acceptsStore)
    await checkpoints?.spread(position, undefined, acceptsStore)
  }

  /** Whether a mirror still needs the log below `position`. */
  isHeld(position: number): boolean {
    return (this.options.mirror?.limit(position, false) ?? position) < position
  }

  /** Tells the other brokers the trim point, unless the state has it. A crash may have prevented that after a trim. */
  async announce(): Promise<void> {
    const { log, machine, propose } = this.options
    if (log.trimPoint > machine.meter.trimPoint)
      await propose({ type: 'trim', before: log.trimPoint, clean: true })
  }

  /** `choose` gets the position of the first live batch, and returns the new trim point. */
  private async trimTo(choose: (dead: number) => number, isRequired = false): Promise<number> {
    const { log, persister, checkpointer, liveBatches, isFull, mirror, window, guard } =
      this.options
    // A checkpoint or a commit may need the space that this trim frees.
    const isUrgent = isFull?.() === true && log.volatileSegments().length === 0
    await persister.flush().catch((error: unknown) => {
      if (!isUrgent || !isDiskFull(error) || !this.frees(persister.persisted)) throw error
    })
    const epoch = guard?.epoch ?? 0
    const dead = await liveBatches.lowest(this.stopping.signal)
    const limitToWindow = (before: number): number => window?.limit(before, isRequired) ?? before
    const chosen = choose(limitToWindow(isUrgent ? Math.min(dead, persister.persisted) : dead))
    const safe = mirror?.limit(chosen, isRequired) ?? chosen
    if (!this.frees(safe)) return 0
    await this.ensureCheckpoint(safe, isUrgent)
    // An older state may cover the trim. Its replay then needs the entries that deleted or relocated the batches.
    if (checkpointer.isOutdated) await log.sync()
    if ((await guard?.reserve([0, safe], epoch)) === false) return this.trimTo(choose, isRequired)
    // A mirror or the window may have been started meanwhile.
    await log.prefixTrim(limitToWindow(mirror?.limit(safe, isRequired) ?? safe) as Lsn)
    await log.truncate()
    await this.announce()
    return checkpointer.lastChangedBytes
  }

  private frees(before: number): boolean {
    const { trimPoint, chain } = this.options.log
    return (
      before > trimPoint || chain.segments.some(({ end }) => end !== undefined && end <= before)
    )
  }

  /** Names of the topics with live batches below `before`. With `force`, only batches past a trim limit count. */
  private async topicsBelow(before: number, force: boolean): Promise<readonly string[]> {
    const { machine, persister, liveBatches } = this.options
    const { applications, topics } = machine
    const hasLimit = (topic: TopicState): boolean => applications.trimLimit(topic, 0) < Infinity
    if (force && ![...topics.byId.values()].some(hasLimit)) return []
    await persister.flush()
    const names = new Set<string>()
    for await (const { topicId, partition, entry } of liveBatches.below(
      before,
      this.stopping.signal,
    )) {
      const topic = topics.byId.get(topicId)
      if (
        topic !== undefined &&
        (!force || endOf(entry) > applications.trimLimit(topic, partition))
      )
        names.add(sourceTopicName(topic.name))
    }
    return [...names].sort()
  }
}
