// Carries a broker's time to the next process by the machine's uptime, to detect changes to the system clock while no
// broker was running. The data directory stores the boot time according to the broker. After a reboot, only the
// time of the last save is known.

import { readFileSync } from 'node:fs'
import { uptime } from 'node:os'
import { join } from 'node:path'
import { replaceFile } from '../../../loglets/metastore/atomic-file.ts'
import type { Disk } from '../../../loglets/ports/ports.ts'
import { bootIdOf, processStartId } from './process-liveness.ts'

export const bootClockFile = 'clock.json'

/** Times are in ms since 1970. */
export interface ClockState {
  readonly time: number
  /** The state is stale once log time has another epoch. */
  readonly epoch?: number
  /** Whether the system clock agreed. */
  readonly isTrusted?: boolean
  /** The machine has rebooted since the save, so `time` lacks the downtime. */
  readonly isRebooted?: boolean
  /** The time of the save. */
  readonly savedAt?: number
}

/** Keeps a {@link ClockState} for the next process. */
export interface ClockStore {
  /** The saved state, advanced by the time since. */
  load(): ClockState | undefined
  save(state: ClockState): Promise<void>
}

/** The state at uptime 0. Releases up to 0.10.0 know only the first three fields. */
interface BootRecord {
  readonly boot: string
  readonly bootedAt: number
  /** The uptime at the save, in ms. Releases before 0.17.0 added up to an hour. */
  readonly doubtedUntil: number
  readonly state?: ClockState
}

export class BootClock implements ClockStore {
  private readonly directory: string
  private readonly disk: Disk
  private readonly boot: string | undefined
  private saved: ClockState | undefined

  /** The first start on a copy counts as a reboot, so that the records of an old backup do not expire at once. */
  constructor(directory: string, disk: Disk, copyId: string | undefined) {
    const boot = bootIdOf(processStartId(process.pid) ?? '')
    this.boot = boot && copyId !== undefined ? `${boot} ${copyId}` : boot
    this.directory = directory
    this.disk = disk
  }

  load(): ClockState | undefined {
    if (this.saved !== undefined) return advanceClockState(this.saved, uptimeMs())
    const record = readBootRecord(this.directory)
    if (record === undefined) return undefined
    const { boot, bootedAt, doubtedUntil, state } = record
    const savedAt = state?.savedAt
    if (boot !== this.boot) {
      return savedAt === undefined ? undefined : { ...state, time: savedAt, isRebooted: true }
    }
    if (state === undefined && doubtedUntil > uptimeMs()) return undefined
    return advanceClockState(state ?? { time: bootedAt, epoch: 0 }, uptimeMs())
  }

  async save(current: ClockState): Promise<void> {
    const now = uptimeMs()
    const state = advanceClockState({ ...current, savedAt: current.time }, -now)
    this.saved = state
    const record: BootRecord = {
      // Without a boot id, as on macOS, each start counts as a reboot.
      boot: this.boot || 'unknown',
      bootedAt: state.time,
      doubtedUntil: now,
      state,
    }
    await replaceFile(this.disk, '.', bootClockFile, [
      new TextEncoder().encode(`${JSON.stringify(record)}\n`),
    ])
  }
}

export function advanceClockState(state: ClockState, ms: number): ClockState {
  return { ...state, time: state.time + ms }
}

/** When a broker last ran in this directory, in ms since 1970 (up to an hour late). Undefined if unknown. */
export function lastStartOf(directory: string): number | undefined {
  const record = readBootRecord(directory)
  return record === undefined ? undefined : record.bootedAt + record.doubtedUntil
}

function readBootRecord(directory: string): BootRecord | undefined {
  try {
    const record = JSON.parse(readFileSync(join(directory, bootClockFile), 'utf8')) as BootRecord
    const { bootedAt, doubtedUntil, state } = record
    return Number.isFinite(
      bootedAt + (state?.savedAt ?? 0) + doubtedUntil + (state ? state.time : 0),
    )
      ? record
      : undefined
  } catch {
    // The file is missing or truncated: treat that like a reboot.
    return undefined
  }
}

function uptimeMs(): number {
  return Math.round(uptime() * 1000)
}
