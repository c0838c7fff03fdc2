// One client's writes during a trial, and their history. Times are those of `performance.now`.

import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'

/** Resolves with the position at which the record was acknowledged. */
export type Write = (key: string, value: Buffer) => Promise<number>

export interface StoredRecord {
  readonly key: string
  readonly position: number
}

interface Attempt {
  readonly key: string
  readonly sentAt: number
  ack?: { readonly at: number; readonly position: number }
}

const intervalMs = 200
export const bulk = { recordBytes: 16_000, inFlight: 32 }

export class Writer {
  readonly node: string
  readonly errors: string[] = []
  ackedBytes = 0
  private readonly write: Write
  private readonly attempts: Attempt[] = []
  private isStopped = false

  constructor(node: string, write: Write) {
    this.node = node
    this.write = write
  }

  /** Writes five records a second without waiting for acks, until `stop`. `phase`, from 0 to 1, delays the first. */
  async writeSteadily(recordBytes: number, phase: number): Promise<void> {
    const value = randomBytes(recordBytes)
    await sleep(phase * intervalMs)
    for (; !this.isStopped; await sleep(intervalMs)) void this.send(value)
  }

  /** Writes as fast as the acks allow, until `stop`. */
  async saturate(inFlight = bulk.inFlight): Promise<void> {
    const value = randomBytes(bulk.recordBytes)
    const loop = async (): Promise<void> => {
      while (!this.isStopped) await this.send(value)
    }
    await Promise.all(Array.from({ length: inFlight }, loop))
  }

  stop(): void {
    this.isStopped = true
  }

  get acked(): readonly StoredRecord[] {
    return this.attempts.flatMap(({ key, ack }) => (ack ? [{ key, position: ack.position }] : []))
  }

  /** The latencies of the writes that were sent in a period. One without an ack counts with its age. */
  latenciesMs(from: number, to: number): readonly number[] {
    return this.attempts
      .filter(({ sentAt }) => sentAt >= from && sentAt < to)
      .map(({ sentAt, ack }) => (ack?.at ?? performance.now()) - sentAt)
  }

  /** The times without an ack, in order. The last one ends at `to`. */
  gapsMs(from: number, to: number): readonly number[] {
    return Writer.jointGapsMs([this], from, to)
  }

  /** The times in which none of the writers got an ack, as in {@link gapsMs}. */
  static jointGapsMs(writers: readonly Writer[], from: number, to: number): readonly number[] {
    const attempts = writers.flatMap(writer => writer.attempts)
    const times = attempts.flatMap(({ ack }) =>
      ack && ack.at > from && ack.at < to ? [ack.at] : [],
    )
    times.sort((a, b) => a - b)
    return [...times, to].map((at, i) => at - (times[i - 1] ?? from))
  }

  private async send(value: Buffer): Promise<void> {
    const attempt: Attempt = {
      key: `${this.node}-${this.attempts.length}`,
      sentAt: performance.now(),
    }
    this.attempts.push(attempt)
    try {
      const position = await this.write(attempt.key, value)
      attempt.ack = { at: performance.now(), position }
      this.ackedBytes += value.length
    } catch (error) {
      this.errors.push(String(error))
      await sleep(intervalMs)
    }
  }
}
