// Derives the time from the machine's uptime, to detect changes to the system clock while no broker was running. The
// data directory stores the boot time according to the last trusted clock. A reboot invalidates that record.

import { readFileSync } from 'node:fs'
import { uptime } from 'node:os'
import { join } from 'node:path'
import { replaceFile } from '../../loglets/metastore/atomic-file.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import { bootIdOf, processStartId } from './process-liveness.ts'

export const bootClockFile = 'clock.json'

interface BootRecord {
  readonly boot: string
  /** Boot time according to the trusted clock, in ms since 1970. */
  readonly bootedAt: number
  /** Uptime in ms until which the system clock is untrusted. */
  readonly doubtedUntil: number
}

export class BootClock {
  private readonly disk: Disk
  private readonly boot = bootIdOf(processStartId(process.pid) ?? '')
  private readonly record: BootRecord | undefined

  constructor(directory: string, disk: Disk) {
    this.disk = disk
    const record = readBootRecord(directory)
    this.record = record?.boot === this.boot ? record : undefined
  }

  /** Milliseconds since 1970; undefined if unknown. */
  get time(): number | undefined {
    return this.record === undefined || this.untrustedMs > 0
      ? undefined
      : this.record.bootedAt + uptimeMs()
  }

  /** How much longer the system clock remains untrusted. */
  get untrustedMs(): number {
    return Math.max(0, (this.record?.doubtedUntil ?? 0) - uptimeMs())
  }

  /** Persists the broker's current `time` and how much longer the system clock remains untrusted. */
  async save(time: number, untrustedMs: number): Promise<void> {
    if (this.boot === '') return
    const now = uptimeMs()
    const record: BootRecord = {
      boot: this.boot,
      bootedAt: time - now,
      doubtedUntil: now + untrustedMs,
    }
    await replaceFile(this.disk, '.', bootClockFile, [
      new TextEncoder().encode(`${JSON.stringify(record)}\n`),
    ])
  }
}

/** When a broker last started in this directory, in ms since 1970 (up to an hour late). Undefined if unknown. */
export function lastStartOf(directory: string): number | undefined {
  const record = readBootRecord(directory)
  return record === undefined ? undefined : record.bootedAt + record.doubtedUntil
}

function readBootRecord(directory: string): BootRecord | undefined {
  try {
    const text = readFileSync(join(directory, bootClockFile), 'utf8')
    const { boot, bootedAt, doubtedUntil } = JSON.parse(text) as BootRecord
    return Number.isFinite(bootedAt + doubtedUntil) ? { boot, bootedAt, doubtedUntil } : undefined
  } catch {
    // The file is missing or truncated: treat that like a reboot.
    return undefined
  }
}

function uptimeMs(): number {
  return Math.round(uptime() * 1000)
}
