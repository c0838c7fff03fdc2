// Logs this broker's lease renewals together: those that arrive while a command is in flight join the next one.

import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { type LeaseCommand, leasesPerCommandMax } from './state/lease-machine.ts'

interface Batch {
  readonly ids: Set<string>
  readonly applied: Promise<unknown>
}

export class Renewals {
  private readonly propose: (command: LeaseCommand) => Promise<unknown>
  private readonly queue = new SerialQueue()
  /** The batch that has not been proposed yet. One in flight may have been applied before a new renewal was sent. */
  private open: Batch | undefined

  constructor(propose: (command: LeaseCommand) => Promise<unknown>) {
    this.propose = propose
  }

  /** Resolves once a renewal that was proposed after this call has been applied. */
  add(id: string): Promise<unknown> {
    if (this.open === undefined) {
      const ids = new Set<string>()
      this.open = { ids, applied: this.queue.run(() => this.flush([...ids])) }
    }
    this.open.ids.add(id)
    return this.open.applied
  }

  private flush(ids: string[]): Promise<unknown> {
    this.open = undefined
    const proposals: Promise<unknown>[] = []
    while (ids.length > 0)
      proposals.push(this.propose({ type: 'renewLeases', ids: ids.splice(0, leasesPerCommandMax) }))
    return Promise.all(proposals)
  }
}
