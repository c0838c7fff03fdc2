// Routes a handle's appends either to the loglet's sequencer on another node or directly to the store.
//
// The target changes only while nothing is in flight, which preserves append order. A request that gets no response is
// retried once, which is safe because the sequencer deduplicates. If the retry fails too, the outcome is unknown.

import {
  type Entry,
  LogletRefusedError,
  LogletUnavailableError,
  type Position,
  position,
} from '../contract.ts'
import { countField } from '../native/messages.ts'
import { decodeAppendError } from '../native/sequencers.ts'
import type { PendingAppend } from '../pending-append.ts'
import { NetError, type NodeId, RemoteError } from '../ports/net.ts'
import type { Clock } from '../ports/ports.ts'
import { UploadTimeout } from '../upload-timeout.ts'
import { notSequencedHereCode, otherIncarnationCode, type Sequencing } from './sequencing.ts'

export interface AppendRouterOptions {
  readonly kind: string
  readonly id: string
  /** The node named in the loglet's placement. */
  readonly preferred: NodeId
  readonly sequencing: Sequencing
  readonly clock: Clock
  /** Unique among all handles of all processes. */
  readonly client: string
  readonly closing: AbortSignal
  /** Appends directly to the store. */
  readonly write: (entry: Entry, bytes: number) => Promise<Position>
  /** Limit on pending bytes; beyond it, appends are refused. */
  readonly backlogBytesMax: number
  /** How long the sequencer may delay an append. */
  readonly flushMs: number
  /** Whether this is the only known writer. */
  readonly isSoleWriter: () => boolean
}

const timeoutMsMin = 5000
/** The timeout allows for at least this slow a store, and for a slower one once it has been measured. */
const bytesPerMsMin = 1000
/** A node stops reading from a peer at 32 MiB of requests in progress, which would delay all other requests. */
const forwardedBytesMax = 28 << 20
/** How long an unresponsive node is skipped. */
const avoidMs = 3000

export class AppendRouter {
  private readonly timeout = new UploadTimeout(timeoutMsMin)
  private readonly options: AppendRouterOptions
  /** The current sequencer; undefined when writing directly. */
  private target: NodeId | undefined
  private queued: PendingAppend[] = []
  private readonly inFlight = new Map<number, PendingAppend>()
  /** The total size of the pending appends, whether queued or in flight. */
  private bytes = 0
  private inFlightBytes = 0
  private nextRequest = 0
  /** Appends that had no effect, with their request numbers. They are resent to another target. */
  private notAppended: (readonly [number, PendingAppend])[] = []
  /** The highest request that may have taken effect. */
  private lastEffective = -1
  private readonly avoided = new Map<NodeId, number>()

  constructor(options: AppendRouterOptions) {
    this.options = options
  }

  append(entry: Entry, bytes: number): Promise<Position> {
    if (this.bytes + bytes > this.options.backlogBytesMax)
      return Promise.reject(
        new LogletRefusedError(
          'backlog',
          `loglet ${this.options.id} has ${this.bytes} bytes pending, the limit is ${this.options.backlogBytesMax}`,
        ),
      )
    this.bytes += bytes
    return new Promise((resolve, reject) => {
      this.queued.push({ entry, bytes, resolve, reject })
      this.flush()
    })
  }

  /** Rejects all pending appends. */
  fail(error: (wasSent: boolean) => Error): void {
    const sent = [...this.inFlight.values(), ...this.notAppended.map(([, append]) => append)]
    const { queued } = this
    this.inFlight.clear()
    this.notAppended = []
    this.queued = []
    this.bytes = 0
    this.inFlightBytes = 0
    for (const { reject } of sent) reject(error(true))
    for (const { reject } of queued) reject(error(false))
  }

  /** The first responsive node, starting at the preferred one; undefined if that is this node. */
  chooseTarget(): NodeId | undefined {
    const { sequencing, preferred, clock, isSoleWriter } = this.options
    if (isSoleWriter()) return undefined
    const now = clock.now()
    const nodes = sequencing
      .members()
      .map(({ node }) => node)
      .filter(node => (this.avoided.get(node) ?? 0) <= now)
      .sort()
    const node = nodes.find(name => name >= preferred) ?? nodes[0]
    return node === sequencing.self ? undefined : node
  }

  private flush(): void {
    // Appends that must be resent come first.
    if (this.queued.length === 0 || this.notAppended.length > 0) return
    const target = this.chooseTarget()
    if (target !== this.target) {
      if (this.inFlight.size > 0) return
      this.target = target
    }
    const bytesMax = target === undefined ? Number.POSITIVE_INFINITY : forwardedBytesMax
    for (let [next] = this.queued; next !== undefined; [next] = this.queued) {
      if (this.inFlightBytes + next.bytes > bytesMax) return
      this.queued.shift()
      this.send(next)
    }
  }

  private send(append: PendingAppend): void {
    const request = this.nextRequest++
    this.inFlight.set(request, append)
    this.inFlightBytes += append.bytes
    const { target } = this
    const sending =
      target === undefined
        ? this.options.write(append.entry, append.bytes)
        : this.forward(target, request, append.entry)
    sending.then(
      at => this.settle(request, () => append.resolve(at)),
      error => {
        if (target === undefined || !(error instanceof NotAppendedError))
          this.settle(request, () => append.reject(error as Error))
        else if (this.inFlight.delete(request)) {
          this.inFlightBytes -= append.bytes
          this.avoided.set(target, this.options.clock.now() + avoidMs)
          this.notAppended.push([request, append])
          this.requeue()
        }
      },
    )
  }

  private settle(request: number, report: () => void): void {
    const append = this.inFlight.get(request)
    if (append === undefined) return
    this.inFlight.delete(request)
    this.inFlightBytes -= append.bytes
    this.bytes -= append.bytes
    this.lastEffective = Math.max(this.lastEffective, request)
    report()
    this.requeue()
    this.flush()
  }

  /** Once nothing is in flight, requeues the appends that had no effect, unless a later one may have been written. */
  private requeue(): void {
    if (this.inFlight.size > 0) return
    const notAppended = this.notAppended.sort(([a], [b]) => a - b)
    this.notAppended = []
    const retries: PendingAppend[] = []
    for (const [request, append] of notAppended)
      if (request > this.lastEffective) retries.push(append)
      else {
        this.bytes -= append.bytes
        append.reject(
          new LogletUnavailableError(
            `the sequencer of loglet ${this.options.id} did not accept the append`,
          ),
        )
      }
    this.queued = [...retries, ...this.queued]
    this.flush()
  }

  /** @throws {NotAppendedError} */
  private async forward(node: NodeId, request: number, entry: Entry): Promise<Position> {
    const { sequencing, kind, id, client, closing, clock, flushMs } = this.options
    const { incarnation } = sequencing.members().find(member => member.node === node) ?? {}
    const [settled = request] = this.inFlight.keys()
    const fields = { id, incarnation, client, request, settled, entry }
    const bytes = this.inFlightBytes
    const sentAt = clock.now()
    const observe = (): void => this.timeout.observe(bytes, clock.now() - sentAt - flushMs)
    for (let isFirst = true; ; isFirst = false)
      try {
        const initialMs = timeoutMsMin + Math.floor(bytes / bytesPerMsMin)
        const timeoutMs = flushMs + Math.max(initialMs, this.timeout.msFor(bytes))
        const options = { timeoutMs, signal: closing }
        const response = await sequencing.net.call(node, `${kind}.append`, fields, options)
        observe()
        return position(countField(response, 'position'))
      } catch (error) {
        observe()
        const isResponse = error instanceof RemoteError
        if (!isResponse || error.code === otherIncarnationCode)
          this.avoided.set(node, clock.now() + avoidMs)
        if (isResponse)
          throw error.code === notSequencedHereCode
            ? new NotAppendedError(error.message)
            : decodeAppendError(error.code, error.message)
        if (!(error instanceof NetError)) throw error
        if (isFirst && error.code === 'UNREACHABLE') throw new NotAppendedError(error.message)
        const isUp = sequencing.members().some(member => member.node === node)
        if (!isFirst || !isUp)
          throw new LogletUnavailableError(`the sequencer of loglet ${id}: ${error.message}`, error)
      }
  }
}

/** The append had no effect and never will. */
class NotAppendedError extends Error {
  override readonly name = 'NotAppendedError'
}
