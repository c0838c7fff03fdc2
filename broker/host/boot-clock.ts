// Carries a broker's time to the next process by the machine's uptime, to detect changes to the system clock while no
// broker was running. The data directory stores the boot time according to the broker. A reboot invalidates it.

import { readFileSync } from 'node:fs'
import { uptime } from 'node:os'
import { join } from 'node:path'
import { replaceFile } from '../../loglets/metastore/atomic-file.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import { bootIdOf, processStartId } from './process-liveness.ts'

export const bootClockFile = 'clock.json'

/** Times are in ms since 1970. */
export interface ClockState {
  readonly time: number
  /** The state is stale once log time has another epoch. */
  readonly epoch?: number
  /** Whether the system clock agreed. */
  readonly isTrusted?: boolean
  /** After a reboot: log time then, the time now if there was no downtime, and how long `time` stays unverified. */
  readonly unverified?: {
    readonly since: number
    readonly earliest: number
    readonly remainingMs: number
  }
}

/** Keeps a {@link ClockState} until the machine reboots. */
export interface ClockStore {
  /** The saved state, advanced by the time since. */
  load(): ClockState | undefined
  save(state: ClockState): Promise<void>
}

/** The state at uptime 0. Releases up to 0.10.0 know only the first three fields. */
interface BootRecord {
  readonly boot: string
  readonly bootedAt: number
  /** Uptime in ms until which the time is unverified. */
  readonly doubtedUntil: number
  readonly state?: ClockState
}

export class BootClock implements ClockStore {
  private readonly directory: string
  private readonly disk: Disk
  private readonly boot = bootIdOf(processStartId(process.pid) ?? '')

  constructor(directory: string, disk: Disk) {
    this.directory = directory
    this.disk = disk
  }

  load(): ClockState | undefined {
    const record = readBootRecord(this.directory)
    if (record?.boot !== this.boot) return undefined
    const { bootedAt, doubtedUntil, state } = record
    if (state === undefined && doubtedUntil > uptimeMs()) return undefined
    return advanceClockState(state ?? { time: bootedAt, epoch: 0 }, uptimeMs())
  }

  async save(current: ClockState): Promise<void> {
    if (this.boot === '') return
    const now = uptimeMs()
    const state = advanceClockState(current, -now)
    const doubtedUntil = state.unverified?.remainingMs ?? now
    const record: BootRecord = { boot: this.boot, bootedAt: state.time, doubtedUntil, state }
    await replaceFile(this.disk, '.', bootClockFile, [
      new TextEncoder().encode(`${JSON.stringify(record)}\n`),
    ])
  }
}

export function advanceClockState({ unverified, ...state }: ClockState, ms: number): ClockState {
  const advanced = { ...state, time: state.time + ms }
  if (unverified === undefined) return advanced
  const { since, earliest, remainingMs } = unverified
  return {
    ...advanced,
    unverified: { since, earliest: earliest + ms, remainingMs: remainingMs - ms },
  }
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
    return Number.isFinite(bootedAt + doubtedUntil + (state ? state.time : 0)) ? record : undefined
  } catch {
    // The file is missing or truncated: treat that like a reboot.
    return undefined
  }
}

function uptimeMs(): number {
  return Math.round(uptime() * 1000)
}
