// The sequencer of one native loglet: assigns each entry a position and replicates it to a quorum of the log servers
// (NativeLoglet in the Delos paper).
//
// An ack means that a quorum stored the entry and everything before it. An append is never abandoned or moved: it is
// retried at its position until it is committed or the loglet is sealed. The position counter is volatile, so a
// sequencer runs once, in one incarnation of one process, and is never restarted (sequencers.ts ensures that). There is
// no election and no successor.

import { windowBytesMin } from '../congestion-window.ts'
import {
  type Conflict,
  type Entry,
  LogletClosedError,
  LogletRefusedError,
  LogletSealedError,
  type Position,
  padding,
  position,
} from '../contract.ts'
import { entryBytes } from '../entry-size.ts'
import { majority } from '../majority.ts'
import type { PendingAppend } from '../pending-append.ts'
import type { NodeId } from '../ports/net.ts'
import type { Clock } from '../ports/ports.ts'
import { type CancelTimer, runAfter, runSoon } from '../ports/timers.ts'
import { type LogServerId, type NativePlacement } from './placement.ts'
import type { Origin } from './replica-link.ts'
import { ServerStream, type ServerStreamPorts, type StreamSource } from './server-stream.ts'
import { type Append, storeEntriesMax } from './stream-messages.ts'

export interface SequencerOptions extends ServerStreamPorts {
  readonly id: string
  readonly placement: NativePlacement
  /** Creates the loglet on a server that was unreachable when it was created. */
  readonly create: (server: LogServerId) => Promise<void>
  /** The process's sequencers that have not ended, which share a memory limit. Each adds and removes itself. */
  readonly active: Set<Sequencer>
  /** Called when a quorum has stored an entry, with the time since it arrived, ms. Runs on the hot path. */
  readonly onReplicated?: ((ms: number) => void) | undefined
}

interface RetainedEntry extends PendingAppend {
  /** The time of its arrival, by the monotonic clock, ms. */
  readonly arrivedAt: number
  /** The time of its commit, by the same clock; undefined until then. */
  committedAt: number | undefined
  /** The size of all entries before it. */
  readonly offset: number
  readonly origin: Origin | undefined
}

/** Bytes of entries that may wait for a quorum; further appends are refused. */
const backlogBytesMax = 64 << 20
/** Bytes of committed entries retained for lagging servers; beyond this limit those servers skip entries. */
const retainedBytesMax = 32 << 20
/** The same for all sequencers of a process: a server that is down lags on each stripe. */
const processRetainedBytesMax = 64 << 20
const entryOverheadBytes = 256
/**
 * A replica lags if it lacks more than its window, and an entry that was committed this long ago. With less, each
 * retransmission timeout on its connection would leave the link idle.
 */
const lagMsMax = 2000
const leadWindows = 2
/** The longest wait for a lagging replica between two commits. */
const backpressureMsMax = 500

/** Padding counts as no bytes, so that it shares the message and the sync of the entry after it. */
const paddingFields = { entry: padding, bytes: 0, origin: undefined, resolve() {}, reject() {} }

export class Sequencer implements StreamSource {
  readonly id: string
  readonly incarnation: string
  base = 0
  private readonly quorum: number
  private readonly stripeUnit: number
  private readonly streams: readonly ServerStream[]
  readonly create: (server: LogServerId) => Promise<void>
  /** Retained entries, starting at position `base`. */
  private retained: RetainedEntry[] = []
  private committed = 0
  private committedAt = 0
  private appendedBytes = 0
  /** How far a replica may be ahead of the quorum: a seal may have to copy that much. */
  private leadBytesMax = leadWindows * windowBytesMin
  /** Set while uncommitted entries are not sent, so that a replica can catch up. */
  private cancelBackpressure: CancelTimer | undefined
  private waitingBytes = 0
  private retainedBytes = 0
  private ended: Error | undefined
  private isSendScheduled = false
  private isSendQueued = false

  private readonly active: Set<Sequencer>
  private readonly clock: Clock
  private readonly onReplicated: ((ms: number) => void) | undefined

  constructor({ id, placement, create, active, onReplicated, ...ports }: SequencerOptions) {
    this.id = id
    this.active = active.add(this)
    this.clock = ports.clock
    this.onReplicated = onReplicated
    this.incarnation = placement.sequencer.incarnation
    this.quorum = majority(placement.servers.length)
    this.stripeUnit = placement.stripeUnit
    this.create = create
    this.streams = placement.servers.map(server => new ServerStream(server, this, ports))
  }

  get next(): number {
    return this.base + this.retained.length
  }

  get knownTail(): number {
    return this.committed
  }

  /** False once it has ended, and while too many servers have failed their last attempt. */
  get isWorking(): boolean {
    return (
      this.ended === undefined &&
      this.streams.filter(stream => !stream.isFailing).length >= this.quorum
    )
  }

  /** `origin` is absent for this process's appends. */
  append({ entry, limit, endsUnit }: Append, origin?: Origin): Promise<Position | Conflict> {
    if (this.ended !== undefined) return Promise.reject(this.ended)
    if (limit !== undefined && this.next >= limit)
      return Promise.resolve({ next: position(this.next) })
    const bytes = entryOverheadBytes + entryBytes(entry)
    if (this.waitingBytes + bytes > backlogBytesMax)
      return Promise.reject(
        new LogletRefusedError(
          'backlog',
          `loglet ${this.id} has ${this.waitingBytes} bytes waiting for a quorum, the limit is ${backlogBytesMax}`,
        ),
      )
    if (this.streams.filter(stream => !stream.full).length < this.quorum)
      return Promise.reject(
        new LogletRefusedError(
          'no-space',
          `the disks of too many log servers of loglet ${this.id} are full: ${this.quorum} are needed`,
        ),
      )
    return new Promise((resolve, reject) => {
      const offset = this.appendedBytes
      const arrivedAt = this.clock.now()
      const retained = {
        arrivedAt,
        committedAt: undefined,
        offset,
        origin,
        entry,
        bytes,
        resolve,
        reject,
      }
      if (endsUnit === true) this.padUnit({ ...retained, ...paddingFields })
      this.retained.push(retained)
      this.appendedBytes += bytes - entryOverheadBytes
      this.waitingBytes += bytes
      if (origin === undefined) this.sendAfterTick()
      else this.sendAfterPoll()
    })
  }

  /** Records the tail that a node has learned with the result of an append, which saves its commit notice. */
  onTailSent(node: NodeId, tail: number): void {
    const stream = this.streams.find(({ server }) => server.node === node)
    if (stream !== undefined) stream.sentKnownTail = tail
    if (stream?.canSend === true) this.sendAfterPoll()
  }

  maySend(at: number): boolean {
    const leadBytes = this.cancelBackpressure === undefined ? this.leadBytesMax : 0
    return (this.retained[at - this.base]?.offset ?? Infinity) < this.committedBytes + leadBytes
  }

  take(at: number, bytesMax: number): readonly Entry[] {
    const entries: Entry[] = []
    let bytes = 0
    for (
      let i = at - this.base;
      this.maySend(this.base + i) && entries.length < storeEntriesMax;
      i++
    ) {
      const retained = this.retained[i] as RetainedEntry
      if (bytes > 0 && bytes + retained.bytes > bytesMax) break
      entries.push(retained.entry)
      bytes += retained.bytes
    }
    return entries
  }

  originAt(at: number): Origin | undefined {
    return this.retained[at - this.base]?.origin
  }

  onStored(): void {
    const tails = this.streams.map(stream => stream.acked).sort((a, b) => b - a)
    const reached = Math.min(tails[this.quorum - 1] ?? 0, this.next)
    if (reached > this.committed) this.commit(reached)
    this.drop()
    const windows = this.streams.map(({ isFailing, window }) =>
      isFailing ? windowBytesMin : window.usualBytes,
    )
    this.leadBytesMax = leadWindows * (windows.sort((a, b) => b - a)[this.quorum - 1] as number)
    this.updateBackpressure()
    if (this.streams.some(stream => stream.canSend)) this.sendAfterPoll()
  }

  /** One sealed server is enough: the client that sealed it will seal the others too. */
  onSealed(): void {
    this.end(new LogletSealedError(`loglet ${this.id} was sealed`, 'unknown'))
  }

  close(): void {
    this.end(new LogletClosedError(`the sequencer of loglet ${this.id} has stopped`, 'unknown'))
  }

  private end(error: LogletSealedError | LogletClosedError): void {
    if (this.ended !== undefined) return
    this.active.delete(this)
    this.cancelBackpressure?.()
    // Later appends are refused, since they never started.
    this.ended =
      error instanceof LogletSealedError
        ? new LogletSealedError(error.message, 'refused')
        : new LogletClosedError(error.message, 'refused')
    for (const stream of this.streams) stream.stop()
    for (const { reject } of this.retained.slice(this.committed - this.base)) reject(error)
    this.retained = []
    this.base = this.committed
  }

  /** Leaves only the last position of the current stripe unit free. */
  private padUnit(retained: RetainedEntry): void {
    while ((this.next + 1) % this.stripeUnit > 0) this.retained.push(retained)
  }

  /** Batches the appends of one tick into one message. The proposer has already batched an event loop iteration. */
  private sendAfterTick(): void {
    if (this.isSendQueued) return
    this.isSendQueued = true
    queueMicrotask(() => {
      this.isSendQueued = false
      for (const stream of this.streams) stream.pump()
    })
  }

  /** Batches the appends and commits of one event loop iteration, which come from several sockets. */
  private sendAfterPoll(): void {
    if (this.isSendScheduled) return
    this.isSendScheduled = true
    runSoon(this.clock, () => {
      this.isSendScheduled = false
      for (const stream of this.streams) stream.pump()
    })
  }

  private commit(reached: number): void {
    const from = this.committed
    this.committed = reached
    const now = this.clock.now()
    this.committedAt = now
    for (let at = from; at < reached; at++) {
      const retained = this.retained[at - this.base] as RetainedEntry
      if (retained.entry !== padding) this.onReplicated?.(now - retained.arrivedAt)
      retained.committedAt = now
      this.waitingBytes -= retained.bytes
      this.retainedBytes += retained.bytes
      retained.resolve(position(at))
    }
  }

  /** See replica-lag.ts. A replica whose next ack is overdue is not waited for. */
  private updateBackpressure(): void {
    const now = this.clock.now()
    const { committedBytes } = this
    let until = now
    for (const { acked, ackedAt, inFlightBytes, lag, storedBytes, window } of this.streams) {
      const missing = this.retained[Math.max(0, acked - this.base)]
      const lagBytes = committedBytes - (missing?.offset ?? committedBytes)
      const isLate = lagBytes > window.usualBytes && now - (missing?.committedAt ?? now) > lagMsMax
      const isLagging = isLate || lagBytes - inFlightBytes > this.retainedBytesMax / 2
      if (lag.update({ committedBytes, storedBytes }, isLagging, now))
        until = Math.max(
          until,
          Math.min(ackedAt + 2 * window.targetMs, this.committedAt + backpressureMsMax),
        )
    }
    this.cancelBackpressure?.()
    this.cancelBackpressure =
      until > now ? runAfter(this.clock, until - now, this.endBackpressure) : undefined
  }

  private readonly endBackpressure = (): void => {
    this.cancelBackpressure = undefined
    this.sendAfterPoll()
  }

  private get committedBytes(): number {
    return this.retained[this.committed - this.base]?.offset ?? this.appendedBytes
  }

  private get retainedBytesMax(): number {
    return Math.min(retainedBytesMax, processRetainedBytesMax / this.active.size)
  }

  /** Drops entries that every server has, and more if lagging servers would exceed `retainedBytesMax`. */
  private drop(): void {
    let low = this.committed
    for (const stream of this.streams) low = Math.min(low, stream.acked)
    let count = Math.max(0, low - this.base)
    let bytes = 0
    for (let i = 0; i < count; i++) bytes += (this.retained[i] as RetainedEntry).bytes
    const bytesMax = this.retainedBytesMax
    while (this.retainedBytes - bytes > bytesMax && this.base + count < this.committed)
      bytes += (this.retained[count++] as RetainedEntry).bytes
    if (count === 0) return
    this.retained.splice(0, count)
    this.base += count
    this.retainedBytes -= bytes
  }
}
