// The entries that this process has sent to remote sequencers, kept until its own log server has them. A sequencer then
// sends that server a reference instead of the bytes (protocol.md 9.3).
//
// A reference is a request number. All clients of a process take their numbers from one counter, and a sequencer sends
// a reference only to the incarnation that the entry came from, so it can name no other entry. If its entry is gone,
// the stream ends, and the sequencer sends the entry itself on the next one.

import { InFlightMap } from '../../wire/async/in-flight-map.ts'
import type { Entry } from '../contract.ts'
import { entryBytes } from '../entry-size.ts'
import { Knob } from '../knob.ts'
import { NativeError, nativeErrors } from './messages.ts'
import type { EntryReference } from './stream-messages.ts'

/** Committed entries that one client keeps for a lagging replica. A sequencer retains no more either. */
const committedBytesMax = new Knob('replica.sentEntryBytes', 32 << 20)
const entryOverheadBytes = 256

/** One for each incarnation. */
export class SentEntries {
  readonly incarnation: string
  /** By request number. */
  readonly entries = new InFlightMap<Entry>()
  private requests = 0

  constructor(incarnation: string) {
    this.incarnation = incarnation
  }

  nextRequest(): number {
    return this.requests++
  }

  /** Removes and returns the entry. @throws {NativeError} if it is gone */
  resolve({ request, bytes }: EntryReference): Entry {
    const entry = this.entries.get(request)
    if (entry === undefined || entryBytes(entry) !== bytes) {
      const text = `request ${request} has no entry of ${bytes} bytes here`
      throw new NativeError(nativeErrors.unknownReference, text)
    }
    this.entries.delete(request)
    return entry
  }
}

/** Removes one client's entries from {@link SentEntries} when no reference to them is expected any more. */
export class SentEntryTracker {
  private readonly entries: InFlightMap<Entry>
  /** Entries that were committed before the local replica received them, oldest first. */
  private readonly committed: { request: number; at: number; bytes: number }[] = []
  private committedBytes = 0

  constructor({ entries }: SentEntries) {
    this.entries = entries
  }

  onSent(request: number, entry: Entry): void {
    this.entries.set(request, entry)
  }

  /** The append was refused, or its outcome is unknown. */
  onFailed(request: number): void {
    this.entries.delete(request)
  }

  /** `received`: the first position that the local replica has not received. */
  onCommitted(request: number, at: number, received: number): void {
    const entry = this.entries.get(request)
    if (entry !== undefined) {
      const bytes = entryOverheadBytes + entryBytes(entry)
      this.committed.push({ request, at, bytes })
      this.committedBytes += bytes
    }
    this.dropBelow(received)
  }

  /** Removes the committed entries below `position`, and more if the rest exceeds the limit. */
  dropBelow(position: number): void {
    const { committed } = this
    for (let first = committed[0]; first !== undefined; first = committed[0]) {
      if (first.at >= position && !committedBytesMax.isExceededBy(this.committedBytes)) return
      committed.shift()
      this.committedBytes -= first.bytes
      this.entries.delete(first.request)
    }
  }
}
