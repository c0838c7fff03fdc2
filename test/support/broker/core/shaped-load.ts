// Loads whose size is a function of time, and which count their acks as an application would.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../../../client/index.ts'

export interface LoadShape {
  /** `paced` sends `size` records per second, whatever the acks do. `waiting` keeps `size` records in flight. */
  readonly kind: 'paced' | 'waiting'
  /** By the seconds since the start. */
  readonly size: (seconds: number) => number
  readonly bytes: number
}

export class ShapedLoad {
  /** Unix time of each ack. */
  private readonly acks: number[] = []
  private readonly pending = new Set<Promise<void>>()
  private readonly done: Promise<void>
  private isStopping = false

  constructor(client: Client, shape: LoadShape) {
    this.done = this.run(client, shape)
  }

  /** Acks per second between two Unix times. */
  rate(fromMs: number, toMs: number): number {
    return (1000 * this.acks.filter(at => at >= fromMs && at < toMs).length) / (toMs - fromMs)
  }

  /** @throws the error of a record */
  async stop(): Promise<void> {
    this.isStopping = true
    await this.done
  }

  private async run(client: Client, { kind, size, bytes }: LoadShape): Promise<void> {
    const producer = client.producer()
    const value = 'x'.repeat(bytes)
    const startMs = performance.now()
    const sizeNow = (): number => size((performance.now() - startMs) / 1000)
    const fill = (): void => {
      if (kind === 'paced') return
      while (!this.isStopping && this.pending.size < sizeNow()) send()
    }
    const send = (): void => {
      const acked = producer.send('load', { value }).then(() => {
        this.acks.push(Date.now())
        this.pending.delete(acked)
        fill()
      })
      this.pending.add(acked)
    }
    for (let [due, lastMs] = [0, startMs]; !this.isStopping; await sleep(10)) {
      const nowMs = performance.now()
      if (kind === 'paced') due += (sizeNow() * (nowMs - lastMs)) / 1000
      lastMs = nowMs
      for (; due >= 1; due--) send()
      fill()
    }
    await Promise.all(this.pending)
    await producer.close()
  }
}
