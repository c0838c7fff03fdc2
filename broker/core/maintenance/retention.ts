// Enforces topic retention on the maintenance leader. The cleaner then frees the disk space (cleaner/).

import type { Clock } from '../../../loglets/ports/ports.ts'
import { sleepUntilTick } from '../../../loglets/ports/ticks.ts'
import { scanLimits, TimeSlicer } from '../../../wire/async/time-slice.ts'
import {
  isChosen,
  isLongerThanDefault,
  type RetentionSetting,
} from '../config/retention-defaults.ts'
import type { BrokerSettings } from '../engine/broker-options.ts'
import type { TaskReporter } from '../host/background-tasks.ts'
import type { RetainedPartition } from '../state/commands.ts'
import { safeDefaultsLevel } from '../state/feature-level.ts'
import { type RetentionDefaults, retained } from '../state/topics/retained-batches.ts'
import { rulesOf } from '../state/topics/topic-roles.ts'
import type { TopicState } from '../state/topics/topics.ts'
import type { TaskContext } from './task-context.ts'

export interface RetentionOptions extends TaskContext {
  readonly clock: Clock
  readonly settings: Pick<
    BrokerSettings,
    RetentionSetting | 'logRetentionBytes' | 'chosenRetention'
  >
  readonly intervalMs: number
  /** Writing this many bytes triggers a check before the interval ends. */
  readonly growthBytes: number
  readonly reporter: TaskReporter
}

/** Batches deleted per command, so that applying it blocks the event loop for only a few milliseconds. */
export const retainBatchesMax = 4000
/** The same until the index is migrated to blocks, since each batch then takes a store read. */
export const retainSinglesMax = 500
/** A command's fixed cost per partition, as a fraction of its limit. */
const partitionCost = 1 / 100
/** Interval between checks of the bytes written. */
const growthCheckMs = 500
const retentionRetryMs = 5000
/** The scan cost of a non-empty partition, which may need a store read; see `scanLimits`. */
const partitionScanCost = 100

export class Retention {
  private readonly options: RetentionOptions
  private wake = new AbortController()
  private hasFailed = false
  private hasStoredChoices = false

  constructor(options: RetentionOptions) {
    this.options = options
  }

  /** Triggers an early check, for example after a topic's retention has changed. */
  scheduleCheck(): void {
    this.wake.abort()
  }

  /** Runs until the signal is aborted. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { isLeader, reporter } = this.options
    const storing = this.storeChoices().catch((error: Error) => reporter.failed(error))
    while (!signal.aborted) {
      await this.untilDue(signal, this.wake.signal)
      // A request during the pass triggers another one.
      this.wake = new AbortController()
      try {
        if (!signal.aborted && !this.hasStoredChoices) await this.storeChoices()
        if (!signal.aborted && isLeader()) await this.retainAll(signal)
        this.hasFailed = false
        reporter.succeeded()
      } catch (error) {
        this.hasFailed = true
        reporter.failed(error as Error)
      }
    }
    await storing
  }

  /** Stores the times that this broker has set, once, so that brokers with different ones do not take turns. */
  private async storeChoices(): Promise<void> {
    const { machine, propose, settings } = this.options
    if (machine.level < safeDefaultsLevel) return
    const changed = (settings.chosenRetention ?? []).filter(
      name =>
        machine.topics.longRetention[name] !==
        (isLongerThanDefault(settings[name]) ? settings[name] : undefined),
    )
    const chosen = Object.fromEntries(changed.map(name => [name, settings[name]]))
    if (changed.length > 0)
      await propose({ type: 'retain', partitions: [], ms: -1, bytes: -1, chosen })
    this.hasStoredChoices = true
  }

  /** Resolves when the interval ends, `growthBytes` have been written, or `scheduleCheck` is called. */
  private async untilDue(...signals: readonly AbortSignal[]): Promise<void> {
    const { clock, growthBytes, intervalMs, machine } = this.options
    const due = clock.now() + (this.hasFailed ? Math.min(intervalMs, retentionRetryMs) : intervalMs)
    const { total } = machine.meter
    const isWoken = (): boolean => signals.some(({ aborted }) => aborted)
    while (!isWoken() && clock.now() < due && machine.meter.total - total < growthBytes)
      await sleepUntilTick(clock, Math.min(intervalMs, growthCheckMs), ...signals)
  }

  /** One pass over all partitions, with as many commands as it takes. */
  async retainAll(signal: AbortSignal): Promise<void> {
    const { machine, clock, now } = this.options
    const { defaults } = this
    const { topics } = machine
    // The command itself advances log time to this value.
    const time = now()
    const slicer = new TimeSlicer(clock, scanLimits)
    let due: RetainedPartition[] = []
    const batchesMax = topics.isIndexMigrated ? retainBatchesMax : retainSinglesMax
    let budget = batchesMax
    for (const topic of [...topics.byName.values(), ...topics.internal.values()].filter(
      hasRetention,
    ))
      for (const partition of topic.partitions)
        for (let hasMore = true; hasMore; ) {
          if (slicer.step(partition.bytes === 0 ? 1 : partitionScanCost)) await slicer.next()
          if (partition.bytes === 0 || machine.undo.operations.isLocked(topic.id)) break
          if (signal.aborted || machine.restores.holds.isActive(time)) return
          const { start } = partition
          const limit = machine.applications.trimLimit(topic, partition.partition)
          const unfinished = this.unfinishedFrom(topic, partition.partition)
          const { from, batches } = retained(
            topics,
            topic,
            partition,
            defaults,
            time,
            budget,
            limit,
            unfinished,
          )
          if (from <= start) break
          const target = [topic.id, partition.partition] as const
          due.push(unfinished === Infinity ? target : [...target, unfinished])
          budget -= batches + Math.ceil(batchesMax * partitionCost)
          if (budget > 0) break
          await this.retain(due, batchesMax)
          due = []
          budget = batchesMax
          hasMore = partition.start > start
        }
    if (due.length > 0) await this.retain(due, batchesMax)
  }

  private unfinishedFrom(topic: TopicState, partition: number): number {
    const { machine, settings } = this.options
    const isSpared = !isChosen(settings, 'logRetentionMs') && machine.level >= safeDefaultsLevel
    return isSpared ? machine.applications.unfinishedFrom(topic, partition) : Infinity
  }

  private get defaults(): RetentionDefaults {
    const downtime = this.options.downtime?.()
    return {
      ms: this.options.settings.logRetentionMs,
      bytes: this.options.settings.logRetentionBytes,
      ...(downtime && { downtime: { after: downtime.after, ms: downtime.ms } }),
    }
  }

  private async retain(
    partitions: readonly RetainedPartition[],
    batchesMax: number,
  ): Promise<void> {
    const { clock, propose } = this.options
    await propose({ type: 'retain', partitions, ...this.defaults, batchesMax })
    await clock.sleep(0)
  }
}

/** The retention of a replay topic deletes what its group has finished. */
function hasRetention(topic: TopicState): boolean {
  const { erasedBy } = rulesOf(topic)
  return erasedBy === 'settings' || erasedBy === 'source'
}
