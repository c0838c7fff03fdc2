// Admission control by free space (architecture.md 5.2 "A full log"). Freeing space takes appends, so commands are
// rejected in this order as the storage fills:
//
//   1  new records, at the watermark; new rows also when the data directory lacks the space to store them
//   2  dead letters, at about half of the headroom; retention waits for the records that they replace
//   3  commits, joins and the like, once they have used their part of the headroom
//   4  never: the commands that free space or keep a broker running

import type { Clock } from '../../../../loglets/ports/ports.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { type Finding, storageFull } from '../../host/health.ts'
import { describeReserved, type LogSpace } from '../../host/log-space.ts'
import type { StateApplication } from '../../state/application.ts'
import type { Command } from '../../state/commands.ts'
import { commandBytes } from '../../state/entry/command-writer.ts'

export interface SpaceGateOptions {
  readonly applications?: readonly StateApplication[] | undefined
  readonly clock: Clock
  readonly measure: () => LogSpace | undefined
  /** The size of all entries ever applied. */
  readonly appliedBytes: () => number
  readonly backlogBytes: () => number
  /** The number of brokers that write to the log. */
  readonly brokers: () => number
}

const essential: ReadonlySet<Command['type']> = new Set([
  'deleteTopic',
  'deleteRecords',
  'alterTopic',
  // Clients number their admin requests.
  'initProducer',
  'retain',
  'relocate',
  'compacting',
  'compacted',
  'abortedRemoved',
  'trim',
  'setWindow',
  'cutHistory',
  'recordEvent',
  'reserveTrim',
  // A restore keeps the log from being trimmed, so it must be able to say why it waits, and to end.
  'updateRestore',
  'endRestore',
  'stamp',
  'recordSwitch',
  'reportClock',
  'correctTime',
  'expire',
])
/** How much of the headroom may be in use after a dead letter. */
const deadLetterFractions = { later: 3 / 8, oldest: 3 / 4 }
const measureIntervalMs = 100
/** What an entry with a single command takes on disk besides that command. */
const entryOverheadBytes = 128
/** A write above the available space makes the log count as full for this long; in memory, until another one fits. */
const oversizeMs = 5000
/** A row takes space in the log, in the state store and its journal, and in a checkpoint. Pages may be half full. */
const rowAmplification = 5
/** What a row counts for besides its bytes in the command. */
const rowOverheadBytes = 64
const remedy =
  'free up space: add storage, or delete the oldest records by deleting their topic or lowering its retention ' +
  '(deleting newer records is slower, since the cleaner first relocates the older ones)'
const bucketRemedy = `${remedy}; if deletions are rejected too, raise the bucket's quota once`

/** Whether the command is rejected at the watermark. */
export function addsRecords(command: Command): boolean {
  if (command.type === 'publish')
    return (command.batches.length > 0 || command.action?.isBulk === true) && !command.usesHeadroom
  if (command.type === 'application') return command.isBulk === true && !command.usesHeadroom
  return command.type === 'produce' || command.type === 'restoreBatches'
}

/** For a command that {@link addsRecords}: the number of rows that it may write. */
function countRows(command: Command): number {
  if (command.type === 'application') return command.rows ?? 1
  if (command.type === 'produce') return command.inline ? command.header.count : 0
  if (command.type === 'restoreBatches') return command.inline ? command.items.length : 0
  if (command.type !== 'publish') return 0
  const batches = command.inline ? command.batches : []
  return batches.reduce((sum, { header }) => sum + header.count, command.action?.rows ?? 0)
}

export class SpaceGate {
  private readonly options: SpaceGateOptions
  private measured: LogSpace | undefined
  private measuredAt = Number.NEGATIVE_INFINITY
  private measuredBytes = 0
  /** What commits and joins have used since half of the headroom was last free, or a bucket became full. */
  private usedHeadroom = 0
  private oversize = { bytes: 0, at: Number.NEGATIVE_INFINITY }
  private oversizeRows = { bytes: 0, at: Number.NEGATIVE_INFINITY }

  constructor(options: SpaceGateOptions) {
    this.options = options
  }

  /** Undefined if the storage has no known limit. */
  get space(): LogSpace | undefined {
    const available = this.available()
    return this.measured && { ...this.measured, available }
  }

  /** Whether producers are rejected. */
  get isFull(): boolean {
    return this.isLogFull || this.isStateFull
  }

  /** Discards the cached measurement. */
  invalidate(): void {
    this.measuredAt = Number.NEGATIVE_INFINITY
  }

  /** Returns STORAGE_FULL if the command must not be appended. `now` saves reading the clock. */
  admit(command: Command, now?: number): LogloomError | undefined {
    const available = this.available(now)
    if (this.measured === undefined) this.usedHeadroom = 0
    const isEssential =
      command.type === 'application' ? command.freesSpace === true : essential.has(command.type)
    if (this.measured === undefined || isEssential) return undefined
    const { watermark, budgetBytes } = this.measured
    const { backlogBytes, brokers, clock } = this.options
    const hasHeadroom = budgetBytes === undefined && available >= -watermark / 2
    if (hasHeadroom) this.usedHeadroom = 0
    if (addsRecords(command)) {
      // The last writes may take a quarter of the headroom. The other brokers may have as much in flight as this one.
      const bytes = commandBytes(command) - watermark / 4
      const unclaimed = available - backlogBytes() * brokers()
      if (available > 0 && bytes <= unclaimed) {
        if (this.measured.isMemory) this.oversize.bytes = 0
        return this.admitRows(command)
      }
      if (this.admitsDeadLetters(command, this.measured, unclaimed)) {
        return 'inline' in command ? this.admitRows(command) : undefined
      }
      if (bytes > available) this.oversize = { bytes: Math.max(0, bytes), at: clock.now() }
    } else {
      if (hasHeadroom) return undefined
      const share = (budgetBytes ?? (available + watermark) / 4) / brokers()
      if (this.useHeadroom(command, share)) return undefined
    }
    const details = {
      limit: watermark,
      actual: Math.max(0, available + watermark),
      ...('deadLetters' in command && { deadLetter: true }),
    }
    const message = `the log is full: its storage ${describe({ ...this.measured, available })}`
    return new LogloomError('STORAGE_FULL', message, details, {
      hint: this.describeRemedy(this.measured),
    })
  }

  findings(): readonly Finding[] {
    const { space } = this
    if (space === undefined || !this.isFull) return []
    if (!this.isLogFull) {
      const cause = `${space.state?.name} ${this.describeState(this.oversizeRows.bytes)}`
      const effect = `writes to ${this.stateContents} are rejected (STORAGE_FULL)`
      return [storageFull(`${this.stateRemedy}: ${effect}, because ${cause}`)]
    }
    const cause = `${space.name} ${describe(space)}`
    return [
      storageFull(
        `${this.describeRemedy(space)}: producers are rejected (STORAGE_FULL), because ${cause}`,
      ),
    ]
  }

  private get isLogFull(): boolean {
    const { bytes, at } = this.oversize
    return this.available() <= (this.options.clock.now() - at < oversizeMs ? bytes : 0)
  }

  private get isStateFull(): boolean {
    const { bytes, at } = this.oversizeRows
    return this.stateAvailable() <= (this.options.clock.now() - at < oversizeMs ? bytes : 0)
  }

  /** The oldest record gets more of the headroom, because no other dead letter frees space before it. */
  private admitsDeadLetters(command: Command, space: LogSpace, available: number): boolean {
    if (command.type !== 'publish' || command.deadLetters === undefined) return false
    const { budgetBytes, watermark } = space
    const fraction = deadLetterFractions[command.deadLetters]
    if (budgetBytes !== undefined) {
      return this.useHeadroom(command, (fraction * budgetBytes) / this.options.brokers())
    }
    // Only the last dead letter may end below half of the headroom, where acks and the cleaner need the space.
    return available >= -watermark / 2 && available - commandBytes(command) >= -fraction * watermark
  }

  /** @returns false if the command would exceed `share` */
  private useHeadroom(command: Command, share: number): boolean {
    const used = this.usedHeadroom + commandBytes(command) + entryOverheadBytes
    if (used <= share) this.usedHeadroom = used
    return used <= share
  }

  private admitRows(command: Command): LogloomError | undefined {
    const { appliedBytes, backlogBytes, brokers, clock } = this.options
    const rows = countRows(command)
    if (rows === 0) return undefined
    const size = commandBytes(command)
    const bytes = rowAmplification * (size + rows * rowOverheadBytes)
    // What the measurement does not include may be rows too.
    const otherBytes = backlogBytes() * brokers() + appliedBytes() - this.measuredBytes
    const needed = bytes + rowAmplification * otherBytes
    const available = this.stateAvailable()
    if (needed <= available) return undefined
    if (bytes > available) this.oversizeRows = { bytes, at: clock.now() }
    const message = `the data directory is full: it ${this.describeState(needed)}`
    const details = { limit: needed, actual: Math.max(0, available) }
    return new LogloomError('STORAGE_FULL', message, details, { hint: this.stateRemedy })
  }

  private stateAvailable(): number {
    return Math.floor(this.measured?.state?.available ?? Infinity)
  }

  private describeState(neededBytes: number): string {
    const available = this.stateAvailable()
    if (available <= 0) return 'has no space for the state to grow'
    return `has ${available} bytes for the state to grow, and the writes need up to ${neededBytes}`
  }

  /** The last measurement, less what was applied since. */
  private available(now = this.options.clock.now()): number {
    const { appliedBytes, measure } = this.options
    const bytes = appliedBytes()
    const hasGrown = bytes - this.measuredBytes > (this.measured?.watermark ?? Infinity) / 16
    if (hasGrown || now - this.measuredAt >= measureIntervalMs) {
      this.measured = measure()
      this.measuredAt = now
      this.measuredBytes = bytes
    }
    return (this.measured?.available ?? Infinity) - (bytes - this.measuredBytes)
  }

  private get stateContents(): string {
    return this.options.applications?.flatMap(({ contents }) => contents ?? []).join(', ') || 'rows'
  }

  private get stateRemedy(): string {
    return `free up space in the data directory: add storage, or delete ${this.stateContents} or topics`
  }

  private describeRemedy({ budgetBytes, reason, state }: LogSpace): string {
    if (reason !== undefined && state !== undefined) return this.stateRemedy
    return budgetBytes === undefined ? remedy : bucketRemedy
  }
}

function describe({ available, watermark, reason, disk, isMemory }: LogSpace): string {
  return (
    reason ??
    `has ${disk?.free ?? Math.max(0, available + watermark)} bytes free, and its watermark is ${watermark}` +
      (isMemory ? ' (memoryLogletBytesMax)' : describeReserved(disk?.reservedBytes))
  )
}
