// Trims the log, once enough checkpoints cover the new trim point (architecture.md 5.2).

import type { Lsn } from '../../loglets/contract.ts'
import { LogloomError } from '../../wire/errors.ts'
import { pluralize } from '../../wire/text/plural.ts'
import type { Command, Decision } from '../state/commands.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { BrokerOptions } from './broker-options.ts'
import type { Checkpointer } from './checkpointer.ts'
import type { LiveBatches } from './live-batches.ts'
import type { Persister } from './persister.ts'

export interface LogTrimmerOptions extends Pick<BrokerOptions, 'log' | 'clock'> {
  readonly machine: StateMachine
  readonly liveBatches: LiveBatches
  readonly checkpointer: Checkpointer
  readonly persister: Persister
  /** Resolves once enough other nodes have a checkpoint at or after the position. */
  readonly replicateCheckpoint: (past: number) => Promise<void>
  readonly propose: (command: Command) => Promise<Decision>
  readonly sync: () => Promise<void>
}

/** Batches of one partition deleted per command, so that applying it takes a few milliseconds. */
export const deleteBatchesMax = 500
/** Partitions processed per event loop iteration. */
const partitionsPerSlice = 100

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
    if (!force) {
      const topics = await this.topicsBelow(before)
      if (topics.length > 0)
        throw new LogloomError(
          'TRIM_BLOCKED',
          `positions below ${before} hold live records of ${pluralize(topics.length, 'topic')}: ` +
            topics.slice(0, 10).join(', '),
          { topics: topics.slice(0, 100) },
        )
    }
    await this.deleteRecordsBelow(before)
    await this.trimDeadPrefix(before)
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
        const deleteBefore = (): void => {
          const target = { topicId: id, partition: partition.partition, before: offset }
          if (offset > partition.start) pending.push(propose({ type: 'deleteRecords', ...target }))
        }
        for (const entry of topics.entriesFrom(partition, partition.start)) {
          // Same rule as `startPast`.
          if (entry.lsn < before) offset = entry.base + entry.span
          else if (entry.base >= partition.movedTo) break
          if (++work < deleteBatchesMax) continue
          deleteBefore()
          await settle()
        }
        deleteBefore()
        work += deleteBatchesMax / partitionsPerSlice
        if (work >= deleteBatchesMax) await settle()
      }
    await settle()
  }

  /**
   * Trims up to `before` or the first live batch.
   * @returns the size of the changes in the checkpoint; 0 if nothing was trimmed
   */
  async trimDeadPrefix(before = Number.MAX_SAFE_INTEGER): Promise<number> {
    const { log, persister, checkpointer, liveBatches, propose, replicateCheckpoint } = this.options
    await persister.flush()
    const safe = Math.min(before, await liveBatches.lowest(this.stopping.signal))
    if (
      safe <= log.trimPoint &&
      !log.chain.segments.some(s => s.end !== undefined && s.end <= safe)
    )
      return 0
    const { bytes } = await checkpointer.write()
    await replicateCheckpoint(safe)
    await log.prefixTrim(safe as Lsn)
    await log.truncate()
    await propose({ type: 'trim', before: log.trimPoint, clean: true })
    return bytes
  }

  /** Resolves once enough nodes, including this one, have a checkpoint at or after `position`. */
  async ensureCheckpoint(position: number): Promise<void> {
    const { checkpointer, replicateCheckpoint } = this.options
    if ((await checkpointer.newest()) < position) await checkpointer.write()
    await replicateCheckpoint(position)
  }

  /** Names of the topics with live batches below `before`. */
  private async topicsBelow(before: number): Promise<readonly string[]> {
    const { machine, persister, liveBatches } = this.options
    await persister.flush()
    const names = new Set<string>()
    for await (const { topicId } of liveBatches.below(before, this.stopping.signal))
      names.add(machine.topics.byId.get(topicId)?.name ?? '')
    return [...names].sort()
  }
}
