// Appends entries in bulk to a new loglet that has no other writer, with bounded memory.

import { abortable } from '../../wire/async/abortable.ts'
import { type Entry, type Loglet, LogletUnavailableError } from '../contract.ts'
import { scaleToMemoryLimit } from '../ports/node-memory-limit.ts'
import type { Clock } from '../ports/ports.ts'

type Write = (entry: Entry, at: number) => Promise<number>

/** Bytes in flight to the copy, unless its `copyBytes` is higher. Loglets refuse appends beyond a backlog of 64 MiB. */
const inFlightBytesMax = 32 << 20
/** Added to each entry's size, which limits small entries to a few thousand acks per event loop iteration. */
const entryOverheadBytes = 16 << 10
/** Most entries in a group, which is appended and acknowledged without yielding. Fewer would mean more objects. */
const groupEntriesMax = 4096
/** Appending this many entries takes milliseconds, as do the acks that made room for them. */
const largeGroupEntries = 1024

/**
 * Appends to the copy that are in flight. For a loglet that stores blocks, entries are held back until they fill one,
 * however slow the source is.
 */
export class WriteWindow {
  private readonly copy: Loglet
  private readonly clock: Clock
  private readonly signal: AbortSignal
  private readonly write: Write
  private readonly bytesMax: number
  private bytes = 0
  private group: { readonly at: number; readonly entry: Entry; readonly cost: number }[] = []
  private groupBytes = 0
  private failure: Error | undefined
  private wake: (() => void) | undefined

  constructor(
    copy: Loglet,
    clock: Clock,
    signal: AbortSignal,
    write: Write = entry => copy.append(entry),
  ) {
    this.copy = copy
    this.clock = clock
    this.write = write
    this.bytesMax = Math.max(inFlightBytesMax, scaleToMemoryLimit(copy.copyBytes ?? 0))
    this.signal = signal
  }

  /** Appends an entry that must get position `at`. Waits while too much is in flight. @throws the first failure */
  async add(at: number, entry: Entry, length: number): Promise<void> {
    const { blockBytes = 0 } = this.copy
    if (this.group.length > 0 && this.groupBytes + length > blockBytes) await this.flush()
    this.group.push({ at, entry, cost: length + entryOverheadBytes })
    this.groupBytes += length
    if (this.groupBytes >= blockBytes || this.group.length === groupEntriesMax) await this.flush()
  }

  /** Resolves once everything is written. @throws the first failure */
  async done(): Promise<void> {
    await this.flush()
    while (this.bytes > 0 && this.failure === undefined) await this.progress()
    if (this.failure !== undefined) throw this.failure
  }

  /** Appends the entries that are held back. @throws the first failure */
  async flush(): Promise<void> {
    const { group } = this
    const cost = this.groupBytes + group.length * entryOverheadBytes
    this.group = []
    this.groupBytes = 0
    while (this.bytes > 0 && this.bytes + cost > this.bytesMax) await this.progress()
    if (group.length >= largeGroupEntries) await this.clock.sleep(0, this.signal)
    if (this.failure !== undefined) throw this.failure
    for (const { at, entry, cost } of group) this.append(at, entry, cost)
  }

  private append(at: number, entry: Entry, cost: number): void {
    this.bytes += cost
    this.write(entry, at).then(
      actual => {
        // The network may reorder appends, or the loglet refuse an earlier one. A new copy can succeed.
        if (actual !== at) {
          this.failure ??= new LogletUnavailableError(`position ${at} was copied to ${actual}`)
        }
        this.settled(cost)
      },
      error => {
        this.failure ??= error as Error
        this.settled(cost)
      },
    )
  }

  private progress(): Promise<void> {
    if (this.failure !== undefined) return Promise.reject(this.failure)
    const settled = new Promise<void>(resolve => {
      this.wake = resolve
    })
    return abortable(settled, this.signal)
  }

  private settled(cost: number): void {
    this.bytes -= cost
    const { wake } = this
    this.wake = undefined
    wake?.()
  }
}
