// The state's use of the data directory (architecture.md 5.2 "A full log"). A trim needs a commit and a checkpoint, so
// their estimated size is reserved. As the disk fills, both are written early, which releases the reservation, and the
// space of deleted rows is taken back from the state store and the checkpoints.

import type { LogDir } from '../../../../loglets/file/log-dir.ts'
import { gainBytesMin } from '../../../../loglets/file/watermarks.ts'
import { abortable } from '../../../../wire/async/abortable.ts'
import { type BackgroundTasks, type Idle, idleIf } from '../../host/background-tasks.ts'
import { type Finding, finding } from '../../host/health.ts'
import { type LogSpace, limitByState } from '../../host/log-space.ts'
import { firstKey, pageAt } from '../../state/checkpoints/scan.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import { encodedSizeOf } from '../../state/store/op-codec.ts'
import type { StoreSize } from '../../state/store/store.ts'
import type { EngineOptions } from '../broker-options.ts'
import { writableBytes } from '../checkpoints/checkpoint-budget.ts'
import type { Checkpointer } from '../checkpoints/checkpointer.ts'
import { isDiskFull, type Persister } from '../persister.ts'
import { StoreCompactor } from './store-compactor.ts'

export interface StateSpaceOptions
  extends Pick<EngineOptions, 'store' | 'clock' | 'defer' | 'log' | 'logger'> {
  readonly dataDir: LogDir
  readonly machine: Pick<StateMachine, 'sessions'>
  readonly checkpointer: Checkpointer
  readonly persister: Persister
  /** Whether writes are rejected for lack of space. */
  readonly isFull: () => boolean
}

const checkIntervalMs = 100
/** The free space is measured no more often than this. */
const idleCheckMs = 1000
const commitIntervalMs = 500
const shrinkIntervalMs = 500
const retryMsMax = 10_000
/** Changes take space in the store's journal, in half-full pages, and in the next checkpoint. */
const commitAmplification = 4
/** The only checkpoint is removed to make space for a smaller one only after the cleaner has had this long. */
const cleanerWaitMs = 5000

export class StateSpace {
  private readonly options: StateSpaceOptions
  /** The size of the store's file when the free space was last measured here. */
  private measuredFileBytes: number
  private readonly compactor: StoreCompactor
  /** The size of a full checkpoint, and the most that the store has held since that was measured. */
  private scanned = {
    bytes: 0,
    rows: Infinity,
    usedBytes: Infinity,
    isPending: false,
    hasShrunk: false,
  }
  /** When the log was last trimmed, or had space. */
  private progress: { readonly trimPoint: number; readonly at: number } | undefined
  private shrinksAt = 0
  private committedAt = 0

  constructor(options: StateSpaceOptions) {
    this.options = options
    this.measuredFileBytes = this.size.fileBytes
    this.compactor = new StoreCompactor(options)
    options.dataDir.reservedBytes = () => this.reservedBytes
  }

  /** The limit on a log that is not on local disks. Other brokers' records reach the state anyway, so those pass. */
  get space(): LogSpace | undefined {
    const { dataDir, machine } = this.options
    const { path, space, watermark } = dataDir
    if (space === undefined) return undefined
    const unlimited = { name: path, watermark, available: Infinity }
    const sizes = {
      freeBytes: space.free,
      totalBytes: space.total,
      reservedBytes: this.reservedBytes,
    }
    const limited = limitByState(unlimited, { path, state: 'online', ...sizes })
    return machine.sessions.live.size > 1 ? { ...limited, ...unlimited } : limited
  }

  /** The previous process may have left an unfinished checkpoint, or the log trimmed beyond its checkpoints. */
  async load(): Promise<void> {
    const { checkpointer, log } = this.options
    if (this.isLow) await checkpointer.removeUnfinished()
    checkpointer.isMissing = log.checkpoints.kept.length === 0 && (await this.isCheckpointTrimmed())
  }

  /** Runs until the signal is aborted. Never rejects. */
  run(tasks: BackgroundTasks, signal: AbortSignal): Promise<void> {
    return tasks.every('state-space', checkIntervalMs, () => this.check(signal), 0, retryMsMax)
  }

  findings(): readonly Finding[] {
    const { checkpointer, dataDir } = this.options
    if (!checkpointer.isMissing) return []
    return [
      finding(
        'CHECKPOINT_MISSING',
        `free up space in ${dataDir.path}, and do not delete state/store: it is this node's only copy of the state ` +
          `until a checkpoint of up to ${Math.ceil(checkpointer.nextBytes)} bytes has been written`,
      ),
    ]
  }

  private get size(): StoreSize {
    return this.options.store.file?.size() ?? { fileBytes: 0, usedBytes: 0, spareBytes: 0 }
  }

  private get commitBytes(): number {
    return commitAmplification * this.options.persister.unstoredBytes
  }

  private get reservedBytes(): number {
    const { fileBytes, spareBytes } = this.size
    const unmeasuredBytes = Math.max(0, fileBytes - this.measuredFileBytes)
    const storeBytes = Math.max(0, this.commitBytes + unmeasuredBytes - spareBytes)
    return Math.ceil(storeBytes + this.options.checkpointer.nextBytes)
  }

  /** Whether writes are rejected, or soon will be. */
  private get isLow(): boolean {
    const { dataDir, isFull } = this.options
    const { capacity, watermark } = dataDir
    // A large write is rejected earlier.
    return capacity < watermark + this.commitBytes || (isFull() && capacity < this.size.fileBytes)
  }

  private get gainBytesMin(): number {
    return gainBytesMin(this.options.dataDir.watermark)
  }

  private async check(signal: AbortSignal): Promise<Idle | undefined> {
    const { clock, isFull, log } = this.options
    const { trimPoint } = log
    if (!isFull() || trimPoint !== this.progress?.trimPoint)
      this.progress = { trimPoint, at: clock.now() }
    const steps = [
      // A commit waits for the log, which must not delay a shutdown.
      () => abortable(this.commit(), signal),
      () => this.compactStore(signal),
      () => abortable(this.checkpoint(), signal),
      () => abortable(this.shrinkCheckpoints(signal), signal),
    ]
    const failures: unknown[] = []
    for (const step of steps) {
      signal.throwIfAborted()
      // Health reports a full disk, and a later step may free the space that this one lacks.
      await step().catch((error: unknown) => {
        if (!isDiskFull(error)) failures.push(error)
      })
    }
    if (failures.length > 0) throw failures[0]
    return idleIf(!this.isLow && !isFull(), idleCheckMs)
  }

  private async commit(): Promise<void> {
    const { clock, dataDir, persister, store } = this.options
    // A small change may delete a whole table.
    const bytesMin = clock.now() - this.committedAt >= commitIntervalMs ? 0 : this.gainBytesMin
    const isDue = this.commitBytes > bytesMin || !store.isBaseStored
    if (isDue && this.isLow && !persister.stalled) {
      this.committedAt = clock.now()
      await persister.commitNow()
    }
    const { fileBytes } = this.size
    if (fileBytes !== this.measuredFileBytes) await dataDir.refresh()
    this.measuredFileBytes = fileBytes
  }

  /** A state that has shrunk that much may also have far too large checkpoints. */
  private async compactStore(signal: AbortSignal): Promise<void> {
    const { checkpointer, dataDir } = this.options
    if (!(await this.compactor.compactIfDue(this.isLow, signal))) return
    const { usedBytes } = this.size
    const newestBytes = await abortable(checkpointer.removePrevious(Infinity), signal)
    if (newestBytes > 2 * usedBytes && usedBytes < writableBytes(dataDir)) {
      await abortable(checkpointer.replace(false), signal)
    }
  }

  private async checkpoint(): Promise<void> {
    const { checkpointer, persister } = this.options
    const gainBytes = checkpointer.nextBytes - checkpointer.nextBytesMin
    const isDue = checkpointer.isMissing || (this.isLow && gainBytes >= this.gainBytesMin)
    if (!isDue || persister.stalled) return
    try {
      await checkpointer.write()
    } catch (error) {
      const isUseless = checkpointer.isMissing && (await this.isCheckpointTrimmed())
      if (!isDiskFull(error) || !isUseless) throw error
      await checkpointer.replace(true)
    }
  }

  /** Checkpoints keep deleted rows until they are rewritten. */
  private async shrinkCheckpoints(signal: AbortSignal): Promise<void> {
    const { checkpointer, clock, dataDir, logger, persister, store } = this.options
    const { scanned } = this
    if (!this.isLow || clock.now() < this.shrinksAt) return
    // Until then, the previous checkpoint is the base after a restart.
    if (!store.isBaseStored && !persister.stalled) await persister.commitNow()
    this.shrinksAt = clock.now() + shrinkIntervalMs
    const newestBytes = await checkpointer.removePrevious(this.gainBytesMin)
    if (newestBytes < this.gainBytesMin || persister.stalled) return
    const [rows, { usedBytes }] = [store.rowCount(), this.size]
    const hasFewerPages = usedBytes < (15 / 16) * scanned.usedBytes
    if (hasFewerPages || rows < (15 / 16) * scanned.rows) {
      const hasShrunk =
        (hasFewerPages && scanned.bytes > 0) || (scanned.isPending && scanned.hasShrunk)
      this.scanned = {
        bytes: await this.measureRows(signal),
        rows,
        usedBytes,
        isPending: true,
        hasShrunk,
      }
      return
    }
    scanned.bytes += Math.max(0, usedBytes - scanned.usedBytes)
    scanned.rows = Math.max(scanned.rows, rows)
    scanned.usedBytes = Math.max(scanned.usedBytes, usedBytes)
    const gainBytes =
      newestBytes + checkpointer.nextBytes - checkpointer.nextBytesMin - scanned.bytes
    scanned.isPending &&= gainBytes >= this.gainBytesMin
    if (!scanned.isPending) return
    const missingBytes = scanned.bytes - writableBytes(dataDir)
    if (missingBytes > 0) {
      // The usual overhead of incremental checkpoints does not justify a time without any.
      if (!scanned.hasShrunk && gainBytes < (3 / 4) * scanned.bytes) return
      const waitedMs = clock.now() - (this.progress?.at ?? Infinity)
      if (waitedMs < cleanerWaitMs || missingBytes > newestBytes - this.gainBytesMin) return
      logger?.warn(
        { code: 'STORAGE_FULL', bytes: scanned.bytes },
        'no space for a checkpoint: removing the older one first, so state/store must not be deleted',
      )
    }
    scanned.isPending = false
    await checkpointer.replace(missingBytes > 0)
  }

  /** The exact size of a full checkpoint. The scan also shows that the store is readable. */
  private async measureRows(signal: AbortSignal): Promise<number> {
    const { defer, store } = this.options
    let bytes = 0
    for (let from: Uint8Array | undefined = firstKey; from !== undefined; ) {
      signal.throwIfAborted()
      const { rows, next } = pageAt(store, from)
      for (const [key, value] of rows) bytes += encodedSizeOf({ type: 'put', key, value })
      from = next
      await new Promise<void>(defer)
    }
    return bytes
  }

  private async isCheckpointTrimmed(): Promise<boolean> {
    const { checkpointer, log } = this.options
    return log.trimPoint > 0 && (await checkpointer.newest()) < log.trimPoint
  }
}
