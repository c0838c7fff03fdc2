// Bounds the memory of a peer's log reads. Their requests are tiny, so pausing the socket comes too late: one chunk can
// ask for gigabytes. Each loglet has its own bound, so that a hung disk does not hold up the reads of the others.

import { verbs } from '../../../loglets/native/messages.ts'
import { runRequestBytes } from '../../../loglets/native/run-reads.ts'
import type { Message } from '../../../loglets/ports/net.ts'
import { WeightedSemaphore } from '../../../wire/async/weighted-semaphore.ts'
import { readingBytesMax } from './peer-limits.ts'

export class ReadGate {
  /** By the id of each loglet that has reads. */
  private readonly loglets = new Map<
    unknown,
    { reads: number; readonly memory: WeightedSemaphore }
  >()
  /** Set while the peer's unsent replies exceed their limit. */
  private blocked: PromiseWithResolvers<void> | undefined
  private isEnded = false

  /** Calls `serve` immediately unless the request is a read. A read is dropped if the connection ends first. */
  run(verb: string, body: Message, serve: () => Promise<void>): Promise<void> {
    if (verb === verbs.read) return this.read(body['id'], clampReadBytes(body['maxBytes']), serve)
    if (verb === verbs.runs)
      return this.read(body['id'], clampReadBytes(2 * runRequestBytes), serve)
    if (verb !== verbs.slices || !Array.isArray(body['slices'])) return serve()
    let bytes = 0
    for (const slice of body['slices']) bytes += Array.isArray(slice) ? clampReadBytes(slice[2]) : 0
    return this.read(body['id'], bytes, serve)
  }

  setBlocked(isBlocked: boolean): void {
    if (isBlocked && !this.isEnded) this.blocked ??= Promise.withResolvers()
    else {
      this.blocked?.resolve()
      this.blocked = undefined
    }
  }

  end(): void {
    this.isEnded = true
    this.setBlocked(false)
  }

  private async read(id: unknown, bytes: number, serve: () => Promise<void>): Promise<void> {
    const loglet = this.loglets.getOrInsertComputed(id, () => ({
      reads: 0,
      memory: new WeightedSemaphore(readingBytesMax),
    }))
    loglet.reads++
    await loglet.memory.run(bytes, async () => {
      while (this.blocked !== undefined) await this.blocked.promise
      if (!this.isEnded) await serve()
    })
    if (--loglet.reads === 0) this.loglets.delete(id)
  }
}

/** The memory to reserve for a requested size. An invalid size needs none, because the handler rejects it. */
function clampReadBytes(value: unknown): number {
  return typeof value === 'number' && value > 0 ? Math.min(value, readingBytesMax / 4) : 0
}
