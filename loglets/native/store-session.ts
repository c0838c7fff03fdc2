// The log server's end of a sequencer's link (replica-link.ts): stores its messages in order, and sends one ack for all
// that became durable together.
//
// The sequencer's window bounds what is in progress here. Messages wait only while the replica is being opened.

import { NativeError, type StoreStatus } from './messages.ts'
import type { Replica } from './replica.ts'
import { type LinkListener, type ReplicaLink, refusalError } from './replica-link.ts'
import type { ReplicaStore } from './replica-store.ts'
import type { StoreMessage } from './stream-messages.ts'

export interface StoreSessionOptions {
  readonly replicas: Pick<ReplicaStore, 'current' | 'get'>
  readonly id: string
  readonly incarnation: string
  readonly listener: LinkListener
  readonly onStatus: (status: StoreStatus) => void
}

/** More than a sequencer's window and its commit notices. */
const waitingMax = 16

export class StoreSession implements ReplicaLink {
  private readonly options: StoreSessionOptions
  private readonly waiting: StoreMessage[] = []
  private stored = -1
  private acked = -1
  private failure: Error | undefined
  private isReportScheduled = false
  private isClosed = false

  constructor(options: StoreSessionOptions) {
    this.options = options
  }

  store(message: StoreMessage): void {
    if (this.isClosed || this.failure !== undefined) return
    const { replicas, id } = this.options
    const replica = this.waiting.length === 0 ? replicas.current(id) : undefined
    if (replica !== undefined) this.storeIn(replica, message)
    else if (this.waiting.length === waitingMax)
      this.fail(new NativeError('LIMIT_EXCEEDED', `${waitingMax} messages wait for loglet ${id}`))
    else if (this.waiting.push(message) === 1) void this.storeOnceOpen()
  }

  close(): void {
    this.isClosed = true
  }

  private async storeOnceOpen(): Promise<void> {
    try {
      const replica = await this.options.replicas.get(this.options.id)
      for (const message of this.waiting.splice(0))
        if (this.failure === undefined) this.storeIn(replica, message)
    } catch (error) {
      this.fail(error as Error)
    }
  }

  private storeIn(replica: Replica, { at, knownTail, entries }: StoreMessage): void {
    const { incarnation, onStatus } = this.options
    replica.observeKnownTail(knownTail)
    replica.store({ incarnation, at, entries, repair: false }, status => {
      if (status instanceof Error) return this.fail(status)
      onStatus(status)
      if (status !== 'stored') return this.fail(refusalError(status))
      this.stored = Math.max(this.stored, at + entries.length)
      if (this.stored > this.acked) this.scheduleReport()
    })
  }

  private fail(error: Error): void {
    this.failure ??= error
    this.scheduleReport()
  }

  private scheduleReport(): void {
    if (this.isReportScheduled) return
    this.isReportScheduled = true
    queueMicrotask(this.report)
  }

  private readonly report = (): void => {
    this.isReportScheduled = false
    const { listener } = this.options
    if (!this.isClosed && this.stored > this.acked) {
      this.acked = this.stored
      listener.onStored(this.acked)
    }
    if (this.isClosed || this.failure === undefined) return
    this.isClosed = true
    listener.onFailure(this.failure)
  }
}
